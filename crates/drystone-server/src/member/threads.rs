//! The member's threads: consensus, log, apply and flush. They communicate through channels.
//!
//! The channels to the log and the apply thread are unbounded, since raft limits their content:
//! `uncommitted_bytes_max` and `unapplied_bytes_max` bound the entries in progress, and further
//! proposals are refused. Progress is reported through atomic counters, so that no two threads can
//! wait for each other.

mod apply;
mod handover;
mod handover_state;
mod rounds;
mod shortcut;

pub(crate) use apply::{ApplyLinks, ApplyThread, OnApplied};
pub(crate) use handover::run_member;
pub(crate) use rounds::{Consensus, OnAppend, Rounds};

use crate::error::ErrorKind;
use crate::member::cluster::Cluster;
use crate::member::inputs::{Inbox, Input, ReadToken};
use crate::member::wait::receive;
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender};
use drystone_api::errors::EtcdError;
use drystone_machine::MachineError;
use drystone_member::drive::{LogInput, LogLoop, LogLoopConfig};
use drystone_member::{LogHold, LogReader, LogWriter, Persisted};
use drystone_types::Applied;
use handover_state::Handover;
use shortcut::{ApplyShortcut, applying_afterwards};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::oneshot;

/// Reports a fatal error of the store. If it is damaged, the process restarts for a repair instead.
fn store_failed(cluster: &Cluster, what: &str, error: &MachineError) {
    if error.is_damage() {
        crate::member::restart::after_damage(cluster, error);
    }

    let kind = match error {
        _ if error.is_damage() => ErrorKind::Corrupted,
        MachineError::Backend(_) | MachineError::Store(_) => ErrorKind::Storage,
        _ => ErrorKind::Other,
    };
    cluster.failure.report(kind, what, error);
}

pub(super) fn send<T>(reply: oneshot::Sender<T>, answer: T) {
    // This fails if the caller was cancelled, which is fine.
    let _ = reply.send(answer);
}

pub(super) fn release(reads: Vec<ReadToken>) {
    crate::wakeups::batch(|| reads.into_iter().for_each(|read| send(read, Ok(()))));
}

/// The log's thread: writes entries in batches, with one sync for each batch.
///
/// After a fatal error it returns the log, whose lock must be held until the other threads have ended.
pub(crate) fn run_log(
    consensus: &Arc<Consensus>,
    log: LogWriter,
    hold: Option<Arc<dyn LogHold>>,
    inputs: &Receiver<LogInput>,
    synced: &Sender<()>,
    apply: Arc<dyn ApplyShortcut>,
) -> Option<LogLoop> {
    let failure = &consensus.cluster.failure;
    let reader = Arc::new(parking_lot::Mutex::new(log.reader()));
    let mut readers: Vec<JoinHandle<()>> = Vec::new();
    let mut log = LogLoop::new(log, LogLoopConfig::default(), hold);

    let read = |wanted: Vec<Applied>| {
        readers.retain(|thread| !thread.is_finished());
        readers.extend(read_back(consensus, &reader, wanted));
    };
    let write = || write_batches(consensus, &mut log, inputs, synced, &apply, read);
    // After a failed write or sync, the file contents are unknown, so there is no retry.
    if let Some(Err(error)) = failure.catch_panic(write) {
        failure.report(ErrorKind::Storage, "the write-ahead log failed", &error);
    }

    // A reader keeps the store open, which would prevent a restart in the same process.
    for thread in readers {
        let _ = thread.join();
    }
    if failure.has_occurred() {
        return Some(log);
    }
    if let Err(error) = log.close() {
        tracing::error!(%error, "failed to close the write-ahead log");
    }
    None
}

/// Runs until consensus has stopped, or any part of the member has failed.
fn write_batches(
    consensus: &Arc<Consensus>,
    log: &mut LogLoop,
    inputs: &Receiver<LogInput>,
    synced: &Sender<()>,
    apply: &Arc<dyn ApplyShortcut>,
    mut read: impl FnMut(Vec<Applied>),
) -> Result<(), drystone_wal::Error> {
    let failure = &consensus.cluster.failure;
    loop {
        let first = receive(inputs, log.idle_pause().unwrap_or(Duration::MAX));
        if failure.has_occurred() {
            return Ok(());
        }
        let first = match first {
            Ok(first) => first,
            Err(RecvTimeoutError::Timeout) => {
                // Idle time is used to prepare the next segment, and to mark the last batch as
                // durable.
                log.idle()?;
                continue;
            }
            // The member's thread has ended, and all its appends are handled.
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        };

        let work = consensus.cluster.metrics.log.work.mark();
        let batch = std::iter::once(first).chain(inputs.try_iter());
        let appends = log.gather(batch, &mut read)?;
        let Persisted { number, send } = log.sync()?;

        let report = || {
            if let Some(number) = number {
                consensus.cluster.durable.set_persisted(number);
                let _ = synced.try_send(());
                // First, so that a follower's next proposals reach the leader before its next batch begins.
                let _ = consensus.submit(Input::Wake, usize::MAX);
            }
            // These messages acknowledge entries or votes, so they must follow the sync.
            if let (false, Some(transport)) = (send.is_empty(), consensus.cluster.transport.get()) {
                transport.send(send);
            }
        };
        applying_afterwards(apply, || {
            drystone_peer::write_directly(report);
            consensus.cluster.metrics.log.synced(work, appends);
        });

        // This thread may have applied entries, and failed.
        if failure.has_occurred() {
            return Ok(());
        }
        log.compact()?;
        log.erase(&consensus.cluster.log_erasure)?;
    }
}

/// Reads old entries for a member that lags. This runs on a separate thread, so that it does not
/// delay appends.
fn read_back(
    consensus: &Arc<Consensus>,
    reader: &Arc<parking_lot::Mutex<LogReader>>,
    wanted: Vec<Applied>,
) -> Option<JoinHandle<()>> {
    let receiver = consensus.clone();
    let reader = reader.clone();
    let read = move || {
        let entries = reader.lock().read(&wanted);
        receiver.send(Input::LogRead(entries));
    };
    let spawned = std::thread::Builder::new().name("log reader".to_owned()).spawn(read);
    if let Err(error) = &spawned {
        tracing::warn!(%error, "cannot read old WAL entries for a lagging member");
        consensus.send(Input::LogRead(Vec::new()));
    }
    spawned.ok()
}

/// The flusher's thread: flushes the store on request, one flush at a time.
pub(crate) fn run_flusher(consensus: &Consensus, requests: &Receiver<()>) {
    while requests.recv().is_ok() && flush(&consensus.cluster).is_ok() {}
}

/// Consensus learns of the flush at its next tick.
///
/// # Errors
/// [`EtcdError::Stopped`] after a fatal error, such as the failure of this flush.
pub(crate) fn flush(cluster: &Cluster) -> Result<(), EtcdError> {
    if cluster.failure.has_occurred() {
        return Err(EtcdError::Stopped);
    }
    let Some(backend) = cluster.own_store() else { return Ok(()) };
    let durable = backend.flush().map_err(|error| {
        store_failed(cluster, "failed to flush the store", &error.into());
        EtcdError::Stopped
    })?;
    cluster.durable.raise_flushed(durable.index);
    // A flush has the role of etcd's snapshot, and scripts wait for this line of etcd.
    tracing::info!("snapshot-index" = durable.index.0, "saved snapshot to disk");
    Ok(())
}
