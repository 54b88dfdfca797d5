//! `lock` and `elect`, with etcdctl's output and messages. The client's `Session` does the queueing.

use std::process::{Command as Process, Stdio};
use std::time::Duration;

use bytes::Bytes;
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use drystone_api::mvccpb::{KeyValue, event::EventType};
use drystone_client::{Client, Error, Keys, TryStreamExt as _, Update, WatchOptions};

use crate::context::{Context, Limit, Session};
use crate::exit::{Exit, Failure};
use crate::go;
use crate::print::{ANY, Answer, GetStyle, RPC};
use drystone_go::signals::Signals;

/// etcd's session TTL in seconds, for elections and for a `--ttl` that is not positive.
const DEFAULT_TTL_SECONDS: i64 = 60;
const LOCK_EXPIRED: &str = "mutex: session is expired";

pub(crate) async fn lock(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let Some((name, command)) = context.args().split_first() else {
        return Err(Failure::arguments(
            "lock takes a lock name argument and an optional command to execute",
        ));
    };
    let (name, command) = (name.clone(), command.to_vec());
    let ttl = context.flags.int("ttl");
    // With a command, nothing is printed.
    let formats = if command.is_empty() { RPC } else { ANY };
    let session = context.session(formats, Limit::None).await?;
    let mut signals = Signals::new()?;
    let place = QueueEntry::new(&session.client, &name, ttl).await?;
    let _lock = place.take(place.lease.lock(&name), &mut signals, LOCK_EXPIRED).await?;
    if !command.is_empty() {
        let ran = place.run(command).await;
        place.leave().await?;
        return ran;
    }
    place.show(context, &session, "lock lost on init").await?;
    place.hold(&mut signals, "session expired").await
}

pub(crate) async fn elect(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let listen = context.flags.bool("listen");
    let (name, proposal) = match context.args() {
        [name] => (name, None),
        [name, proposal] => (name, Some(proposal.clone())),
        _ => {
            return Err(Failure::arguments(
                "elect takes one election name argument and an optional proposal argument",
            ));
        }
    };
    let name = name.clone();
    match (proposal, listen) {
        (None, false) => Err(Failure::arguments("no proposal argument but -l not set")),
        (Some(_), true) => Err(Failure::arguments("proposal given but -l is set")),
        (None, true) => observe(context, Keys::prefix([&name[..], b"/"].concat())).await,
        (Some(proposal), false) => campaign(context, &name, &proposal).await,
    }
}

async fn campaign(
    context: &mut Context<'_>,
    name: &[u8],
    proposal: &[u8],
) -> Result<Exit, Failure> {
    const EXPIRED: &str = "elect: session expired";
    let session = context.session(RPC, Limit::None).await?;
    let mut signals = Signals::new()?;
    let place = QueueEntry::new(&session.client, name, DEFAULT_TTL_SECONDS).await?;
    let _lead = place.take(place.lease.campaign(name, proposal), &mut signals, EXPIRED).await?;
    place.show(context, &session, EXPIRED).await?;
    place.hold(&mut signals, EXPIRED).await
}

/// Prints the current leader and all later ones, until a signal arrives.
async fn observe(context: &mut Context<'_>, queue: Keys) -> Result<Exit, Failure> {
    let session = context.session(RPC, Limit::None).await?;
    let mut signals = Signals::new()?;
    tokio::select! {
        () = signals.received() => Ok(Exit::SUCCESS),
        lost = print_leaders(context, &session, &queue) => {
            lost.map(|()| Exit::SUCCESS)
        }
    }
}

async fn print_leaders(
    context: &mut Context<'_>,
    session: &Session,
    queue: &Keys,
) -> Result<(), Failure> {
    let lost = |_: Error| Failure::new(Exit::ERROR, "elect: observer lost");
    let client = &session.client;
    loop {
        let oldest = client.kv().range(queue.clone()).sort(SortTarget::Create, SortOrder::Ascend);
        let found = oldest.limit(1).await.map_err(lost)?;
        let at = revision(found.header.as_ref());
        let (kv, at) = match found.kvs.into_iter().next() {
            Some(kv) => (kv, at),
            None => match first_put(client, queue, at + 1).await.map_err(lost)? {
                Some(kv) => (kv.clone(), kv.mod_revision),
                None => continue,
            },
        };
        let key = kv.key.clone();
        let header = pb::ResponseHeader { revision: at, ..found.header.unwrap_or_default() };
        show(context, session, kv, Some(header))?;
        let watch = pb::WatchCreateRequest { key, start_revision: at + 1, ..Default::default() };
        let mut watch = client.watch(watch, WatchOptions::default());
        'leads: while let Some(response) = watch.next().await.map_err(lost)? {
            for event in response.events {
                match (event.r#type(), event.kv) {
                    (EventType::Put, Some(kv)) => show(context, session, kv, response.header)?,
                    _ => break 'leads,
                }
            }
        }
    }
}

/// The first put in a queue; nothing when a compaction happened meanwhile.
async fn first_put(client: &Client, queue: &Keys, from: i64) -> Result<Option<KeyValue>, Error> {
    let mut watch = client.kv().watch(queue.clone()).start_revision(from).await?;
    while let Some(Update::Events(events)) = watch.try_next().await? {
        let put = events.into_iter().find(|event| event.is_put());
        if let Some(kv) = put.and_then(|event| event.kv) {
            return Ok(Some(kv));
        }
    }
    Ok(None)
}

fn show(
    context: &mut Context<'_>,
    session: &Session,
    kv: KeyValue,
    header: Option<pb::ResponseHeader>,
) -> Result<(), Failure> {
    let response = pb::RangeResponse { header, kvs: vec![kv], ..Default::default() };
    context.show(session, Answer::Get(&response, GetStyle { value_only: false }))
}

fn revision(header: Option<&pb::ResponseHeader>) -> i64 {
    header.map_or(0, |header| header.revision)
}

/// A key in a queue, with a lease of its own.
struct QueueEntry {
    client: Client,
    lease: drystone_client::Session,
    key: Bytes,
}

impl QueueEntry {
    async fn new(client: &Client, name: &[u8], ttl: i64) -> Result<QueueEntry, Failure> {
        let ttl = if ttl > 0 { ttl } else { DEFAULT_TTL_SECONDS };
        let lease = client.kv().patient_session(Duration::from_secs(ttl.unsigned_abs())).await?;
        let key = [name, format!("/{:x}", lease.lease()).as_bytes()].concat().into();
        Ok(QueueEntry { client: client.clone(), lease, key })
    }

    /// Waits until this key is the first. A signal meanwhile makes it leave.
    async fn take<T>(
        &self,
        acquire: impl Future<Output = Result<T, Error>>,
        signals: &mut Signals,
        if_expired: &str,
    ) -> Result<T, Failure> {
        let failure = tokio::select! {
            acquired = acquire => match acquired {
                Ok(guard) => return Ok(guard),
                Err(Error::SessionLost | Error::LockLost) => Failure::new(Exit::ERROR, if_expired),
                Err(error) => Failure::call(&error),
            },
            () = signals.received() => Failure::new(Exit::ERROR, "context canceled"),
        };
        // If this fails too, the lease's expiry removes the key.
        let _ = self.leave().await;
        Err(failure)
    }

    /// Keeps the first place until a signal arrives.
    async fn hold(&self, signals: &mut Signals, if_expired: &str) -> Result<Exit, Failure> {
        tokio::select! {
            () = signals.received() => self.leave().await.map(|()| Exit::SUCCESS),
            () = self.lease.lost() => Err(Failure::new(Exit::ERROR, if_expired)),
        }
    }

    /// Reads this key, which must still exist.
    async fn read(&self, otherwise: &str) -> Result<pb::RangeResponse, Failure> {
        let own = pb::RangeRequest { key: self.key.clone(), ..Default::default() };
        let found = self.client.range(own).await?;
        if found.kvs.is_empty() { Err(Failure::new(Exit::ERROR, otherwise)) } else { Ok(found) }
    }

    /// Prints this key. If the output fails, the command ends, so it deletes the key.
    async fn show(
        &self,
        context: &mut Context<'_>,
        session: &Session,
        otherwise: &str,
    ) -> Result<(), Failure> {
        let found = self.read(otherwise).await?;
        let shown = context.show(session, Answer::Get(&found, GetStyle { value_only: false }));
        if shown.is_err() {
            // If this fails too, the lease's expiry removes the key.
            let _ = self.leave().await;
        }
        shown
    }

    /// Deletes this key, also after the session is lost: the cluster may still have its lease.
    async fn leave(&self) -> Result<(), Failure> {
        let delete = pb::DeleteRangeRequest { key: self.key.clone(), ..Default::default() };
        self.client.delete_range(delete).await.map(drop).map_err(|e| Failure::call(&e))
    }

    /// Runs a command with the lock's key in its environment; returns its exit code.
    async fn run(&self, command: Vec<Vec<u8>>) -> Result<Exit, Failure> {
        use std::os::unix::ffi::OsStringExt as _;
        let mut args = command.into_iter().map(std::ffi::OsString::from_vec);
        let Some(program) = args.next() else { return Ok(Exit::SUCCESS) };
        let mut process = Process::new(&program);
        process.args(args).stdin(Stdio::null());

        // A revision at which this key was first in the queue. It grows from holder to holder, also with etcdctl.
        let acquired = revision(self.read(LOCK_EXPIRED).await?.header.as_ref());
        let key = String::from_utf8_lossy(&self.key).into_owned();
        for (name, value) in [("ETCD_LOCK_KEY", key), ("ETCD_LOCK_REV", acquired.to_string())] {
            // Existing variables take precedence, as in etcdctl.
            if std::env::var_os(name).is_none() {
                process.env(name, value);
            }
        }
        // On a separate thread, because the lease has to be renewed meanwhile.
        let ended = tokio::task::spawn_blocking(move || process.status()).await;
        let ended = ended.map_err(|died| Failure::new(Exit::ERROR, died.to_string()))?;
        match ended {
            Ok(status) if status.success() => Ok(Exit::SUCCESS),
            Ok(status) => match status.code() {
                Some(code) => {
                    let exit = Exit(u8::try_from(code).unwrap_or(u8::MAX));
                    Err(Failure::new(exit, format!("exit status {code}")))
                }
                // Go reports -1 for a command that a signal has ended.
                None => Err(Failure::new(Exit(u8::MAX), status.to_string())),
            },
            Err(error) => Err(Failure::new(Exit::ERROR, not_run(&program, &error))),
        }
    }
}

fn not_run(program: &std::ffi::OsStr, error: &std::io::Error) -> String {
    let name = program.to_string_lossy();
    match error.kind() {
        std::io::ErrorKind::NotFound if !name.contains('/') => {
            format!("exec: {}: executable file not found in $PATH", go::quote(name.as_bytes()))
        }
        _ => format!("fork/exec {name}: {}", drystone_types::text::io_error(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_that_is_not_there() {
        let missing = std::io::Error::from_raw_os_error(2);
        let message = |program: &str| not_run(std::ffi::OsStr::new(program), &missing);
        assert_eq!(message("/x"), "fork/exec /x: no such file or directory");
        assert_eq!(message("x"), "exec: \"x\": executable file not found in $PATH");
    }
}
