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

use crate::member::cluster::Cluster;
use crate::member::inputs::{Inbox, Input, ReadToken};
use crate::member::wait::receive;
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender};
use drystone_machine::MachineError;
use drystone_member::drive::{LogInput, LogLoop, LogLoopConfig};
use drystone_member::{LogHold, LogReader, LogWriter, Persisted};
use drystone_types::Applied;
use handover_state::Handover;
use shortcut::{ApplyShortcut, applying_afterwards};
use std::error::Error;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::oneshot;

/// [`fatal`] for an error of the store. If it is damaged, the process restarts for a repair instead.
fn store_failed(cluster: &Cluster, what: &str, error: &MachineError) -> ! {
    if error.is_damage() {
        crate::member::restart::after_damage(cluster, error);
    }
    fatal(what, error)
}

/// Ends the process after an error that leaves the state in memory unreliable. Nothing more is
/// acknowledged, and a restart continues from the durable state.
pub(crate) fn fatal(what: &str, error: &(dyn Error + 'static)) -> ! {
    let text = drystone_types::text::with_sources(error);
    let text = drystone_datadir::space::with_inode_advice(text, None);
    tracing::error!(level = "fatal", error = %text, "{what}; exiting");
    drystone_logging::flush();
    // Not `process::exit`: that destroys RocksDB's globals while other threads use them.
    signal_hook::low_level::exit(1);
}

pub(super) fn send<T>(reply: oneshot::Sender<T>, answer: T) {
    // This fails if the caller was cancelled, which is fine.
    let _ = reply.send(answer);
}

pub(super) fn release(reads: Vec<ReadToken>) {
    crate::wakeups::batch(|| reads.into_iter().for_each(|read| send(read, Ok(()))));
}

/// The log's thread: writes entries in batches, with one sync for each batch.
pub(crate) fn run_log(
    consensus: &Arc<Consensus>,
    log: LogWriter,
    hold: Option<Arc<dyn LogHold>>,
    inputs: &Receiver<LogInput>,
    synced: &Sender<()>,
    apply: Arc<dyn ApplyShortcut>,
) {
    let stop = |error: drystone_wal::Error| -> ! { fatal("the write-ahead log failed", &error) };
    let reader = Arc::new(parking_lot::Mutex::new(log.reader()));
    let mut readers: Vec<JoinHandle<()>> = Vec::new();
    let mut log = LogLoop::new(log, LogLoopConfig::default(), hold);

    loop {
        let first = match receive(inputs, log.idle_pause().unwrap_or(Duration::MAX)) {
            Ok(first) => first,
            Err(RecvTimeoutError::Timeout) => {
                // Idle time is used to prepare the next segment, and to mark the last batch as
                // durable.
                log.idle().unwrap_or_else(|e| stop(e));
                continue;
            }
            // The member's thread has ended, and all its appends are handled.
            Err(RecvTimeoutError::Disconnected) => break,
        };

        // After a failed write or sync, the file contents are unknown, so there is no retry.
        let work = consensus.cluster.metrics.log.work.mark();
        let batch = std::iter::once(first).chain(inputs.try_iter());
        let gathered = log.gather(batch, |wanted| {
            readers.retain(|thread| !thread.is_finished());
            readers.extend(read_back(consensus, &reader, wanted));
        });
        let appends = gathered.unwrap_or_else(|e| stop(e));
        let Persisted { number, send } = log.sync().unwrap_or_else(|e| stop(e));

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
        applying_afterwards(&apply, || {
            drystone_peer::write_directly(report);
            consensus.cluster.metrics.log.synced(work, appends);
        });

        log.compact().unwrap_or_else(|e| stop(e));
        log.erase(&consensus.cluster.log_erasure).unwrap_or_else(|e| stop(e));
    }

    // A reader keeps the store open, which would prevent a restart in the same process.
    for thread in readers {
        let _ = thread.join();
    }
    if let Err(error) = log.close() {
        tracing::error!(%error, "failed to close the write-ahead log");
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
    while requests.recv().is_ok() {
        flush(&consensus.cluster);
    }
}

/// Consensus learns of the flush at its next tick.
pub(crate) fn flush(cluster: &Cluster) {
    let Some(backend) = cluster.own_store() else { return };
    let durable = backend
        .flush()
        .unwrap_or_else(|error| store_failed(cluster, "failed to flush the store", &error.into()));
    cluster.durable.raise_flushed(durable.index);
    // A flush has the role of etcd's snapshot, and scripts wait for this line of etcd.
    tracing::info!("snapshot-index" = durable.index.0, "saved snapshot to disk");
}
