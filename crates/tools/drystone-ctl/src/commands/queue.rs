//! `lock` and `elect`: queues ordered by create revision, as in etcd's client library. They are
//! compatible with the lock and election services and with other clients.
//!
//! This does not use `drystone_client::Session`, which gives up after one TTL without a response. As with
//! etcdctl, a waiter here survives a longer outage if the cluster still has its lease.

use std::process::{Command as Process, Stdio};

use bytes::Bytes;
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use drystone_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use drystone_api::etcdserverpb::request_op::Request as Op;
use drystone_api::mvccpb::{KeyValue, event::EventType};
use drystone_client::{Client, Error, WatchOptions};
use tokio::task::JoinHandle;

use crate::context::{Context, Limit, Session};
use crate::exit::{Exit, Failure};
use crate::go;
use crate::print::{ANY, Answer, GetStyle, RPC};
use crate::signals::Signals;

/// etcd's session TTL in seconds, for elections and for a `--ttl` that is not positive.
const DEFAULT_TTL_SECONDS: i64 = 60;

pub(crate) async fn lock(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let Some((name, command)) = context.args().split_first() else {
        return Err(Failure::arguments(
            "lock takes a lock name argument and an optional command to execute",
        ));
    };
    let queue = Queue::of(name);
    let command = command.to_vec();
    let ttl = context.flags.int("ttl");
    // With a command, nothing is printed.
    let formats = if command.is_empty() { RPC } else { ANY };
    let session = context.session(formats, Limit::None).await?;
    let mut signals = Signals::new()?;
    let mut place = QueueEntry::new(&session.client, queue, ttl).await?;
    place.take(Bytes::new(), &mut signals, "mutex: session is expired").await?;
    if !command.is_empty() {
        let ran = place.run(command).await;
        place.leave().await?;
        return ran;
    }
    place.show(context, &session, "lock lost on init").await?;
    tokio::select! {
        () = signals.received() => {
            place.leave().await?;
            Ok(Exit::SUCCESS)
        }
        () = place.lost() => Err(Failure::new(Exit::ERROR, "session expired")),
    }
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
    let queue = Queue::of(name);
    match (proposal, listen) {
        (None, false) => Err(Failure::arguments("no proposal argument but -l not set")),
        (Some(_), true) => Err(Failure::arguments("proposal given but -l is set")),
        (None, true) => observe(context, queue).await,
        (Some(proposal), false) => campaign(context, queue, proposal.into()).await,
    }
}

async fn campaign(
    context: &mut Context<'_>,
    queue: Queue,
    proposal: Bytes,
) -> Result<Exit, Failure> {
    let session = context.session(RPC, Limit::None).await?;
    let mut signals = Signals::new()?;
    let mut place = QueueEntry::new(&session.client, queue, DEFAULT_TTL_SECONDS).await?;
    place.take(proposal, &mut signals, "elect: session expired").await?;
    place.show(context, &session, "elect: session expired").await?;
    tokio::select! {
        () = signals.received() => {
            place.leave().await?;
            Ok(Exit::SUCCESS)
        }
        () = place.lost() => Err(Failure::new(Exit::ERROR, "elect: session expired")),
    }
}

/// Prints the current leader and all later ones, until a signal arrives.
async fn observe(context: &mut Context<'_>, queue: Queue) -> Result<Exit, Failure> {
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
    queue: &Queue,
) -> Result<(), Failure> {
    let lost = |_: Error| Failure::new(Exit::ERROR, "elect: observer lost");
    let client = &session.client;
    loop {
        let found = client.range(queue.first()).await.map_err(lost)?;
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
async fn first_put(client: &Client, queue: &Queue, from: i64) -> Result<Option<KeyValue>, Error> {
    let pb::RangeRequest { key, range_end, .. } = queue.whole();
    let start_revision = from;
    let watch = pb::WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
    let mut watch = client.watch(watch, WatchOptions::default());
    while let Some(response) = watch.next().await? {
        let put = response.events.into_iter().find(|event| event.is_put());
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

/// The keys with a common prefix.
#[derive(Clone, Debug)]
struct Queue {
    prefix: Bytes,
}

impl Queue {
    fn of(name: &[u8]) -> Queue {
        Queue { prefix: [name, b"/"].concat().into() }
    }

    /// As in etcd: the lease in hexadecimal, with its sign.
    fn own_key(&self, lease: i64) -> Bytes {
        let sign = if lease < 0 { "-" } else { "" };
        [&self.prefix[..], format!("{sign}{:x}", lease.unsigned_abs()).as_bytes()].concat().into()
    }

    /// All keys. The prefix ends in `/`, so its range end is the same with a `0`.
    fn whole(&self) -> pb::RangeRequest {
        let mut end = self.prefix.to_vec();
        end.pop();
        end.push(b'0');
        let key = self.prefix.clone();
        pb::RangeRequest { key, range_end: end.into(), ..Default::default() }
    }

    /// The key with the lowest create revision.
    fn first(&self) -> pb::RangeRequest {
        pb::RangeRequest {
            sort_target: SortTarget::Create.into(),
            sort_order: SortOrder::Ascend.into(),
            limit: 1,
            ..self.whole()
        }
    }

    /// The last key created at `made_max` or before.
    fn last_before(&self, made_max: i64) -> pb::RangeRequest {
        pb::RangeRequest {
            sort_target: SortTarget::Create.into(),
            sort_order: SortOrder::Descend.into(),
            limit: 1,
            max_create_revision: made_max,
            ..self.whole()
        }
    }
}

/// A key in a queue, with a lease of its own that is kept alive.
struct QueueEntry {
    client: Client,
    queue: Queue,
    key: Bytes,
    lease: i64,
    /// A revision at which this key was first in the queue. It grows from holder to holder, also with etcdctl.
    acquired: i64,
    keeper: JoinHandle<()>,
}

impl Drop for QueueEntry {
    fn drop(&mut self) {
        self.keeper.abort();
    }
}

impl QueueEntry {
    async fn new(client: &Client, queue: Queue, ttl: i64) -> Result<QueueEntry, Failure> {
        let ttl = if ttl > 0 { ttl } else { DEFAULT_TTL_SECONDS };
        let grant = pb::LeaseGrantRequest { ttl, id: 0 };
        let lease = client.lease_grant(grant).await?.id;
        let mut keep = client.keep_alive(lease);
        let keeper = tokio::spawn(async move { while let Ok(Some(_)) = keep.next().await {} });
        let key = queue.own_key(lease);
        Ok(QueueEntry { client: client.clone(), queue, key, lease, acquired: 0, keeper })
    }

    /// Returns when the lease is no longer kept alive.
    async fn lost(&mut self) {
        let _ = (&mut self.keeper).await;
    }

    /// Joins the queue and waits until this key is the first. A signal meanwhile makes it leave.
    async fn take(
        &mut self,
        value: Bytes,
        signals: &mut Signals,
        if_expired: &str,
    ) -> Result<(), Failure> {
        let taken = tokio::select! {
            taken = self.wait(value, if_expired) => taken,
            () = signals.received() => Err(Failure::new(Exit::ERROR, "context canceled")),
        };
        if taken.is_err() {
            // The error was reported already; the lease's expiry removes the key.
            let _ = self.leave().await;
        }
        taken
    }

    async fn wait(&mut self, value: Bytes, if_expired: &str) -> Result<(), Failure> {
        let failed = |error: Error| Failure::call(&error);
        let key = self.key.clone();
        let new = pb::Compare {
            key: key.clone(),
            target: CompareTarget::Create.into(),
            result: CompareResult::Equal.into(),
            target_union: Some(TargetUnion::CreateRevision(0)),
            ..Default::default()
        };
        let put = pb::PutRequest { key, value, lease: self.lease, ..Default::default() };
        let put = pb::RequestOp { request: Some(Op::RequestPut(put)) };
        let txn = pb::TxnRequest { compare: vec![new], success: vec![put], ..Default::default() };
        let entered = self.client.txn(txn).await.map_err(failed)?;
        // The lease was created for this key, so the key cannot have existed before.
        let created = revision(entered.header.as_ref());

        loop {
            let older = self.queue.last_before(created - 1);
            let older = self.client.range(older).await.map_err(failed)?;
            let from = revision(older.header.as_ref());
            let Some(before) = older.kvs.into_iter().next() else { break };
            wait_for_delete(&self.client, before.key, from).await.map_err(failed)?;
        }

        // The lease may have expired during the wait.
        let own =
            pb::RangeRequest { key: self.key.clone(), count_only: true, ..Default::default() };
        let own = self.client.range(own).await.map_err(failed)?;
        self.acquired = revision(own.header.as_ref());
        match own.count {
            0 => Err(Failure::new(Exit::ERROR, if_expired)),
            _ => Ok(()),
        }
    }

    /// Prints this key. If the output fails, the command ends, so it deletes the key.
    async fn show(
        &self,
        context: &mut Context<'_>,
        session: &Session,
        otherwise: &str,
    ) -> Result<(), Failure> {
        let own = pb::RangeRequest { key: self.key.clone(), ..Default::default() };
        let found = self.client.range(own).await?;
        if found.kvs.is_empty() {
            return Err(Failure::new(Exit::ERROR, otherwise));
        }

        let shown = context.show(session, Answer::Get(&found, GetStyle { value_only: false }));
        if shown.is_err() {
            // If this fails too, the lease's expiry removes the key.
            let _ = self.leave().await;
        }
        shown
    }

    /// Deletes this key.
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
        let key = String::from_utf8_lossy(&self.key).into_owned();
        for (name, value) in [("ETCD_LOCK_KEY", key), ("ETCD_LOCK_REV", self.acquired.to_string())]
        {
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

/// Waits until a key is deleted at `from` or later; may return early when the history was
/// compacted.
async fn wait_for_delete(client: &Client, key: Bytes, from: i64) -> Result<(), Error> {
    let watch = pb::WatchCreateRequest { key, start_revision: from, ..Default::default() };
    let mut watch = client.watch(watch, WatchOptions::default());
    while let Some(response) = watch.next().await? {
        if response.events.iter().any(|event| event.is_delete()) {
            return Ok(());
        }
        if response.canceled && response.compact_revision == 0 {
            return Err(Error::Lost { message: response.cancel_reason });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_named_as_etcdctl_names_them() {
        let queue = Queue::of(b"L");
        assert_eq!(queue.own_key(0x12c8_a1f9_6b3e_8a53), "L/12c8a1f96b3e8a53");
        assert_eq!(queue.own_key(-31), "L/-1f");
        assert_eq!((queue.whole().key, queue.whole().range_end), ("L/".into(), "L0".into()));
    }

    #[test]
    fn a_program_that_is_not_there() {
        let missing = std::io::Error::from_raw_os_error(2);
        let message = |program: &str| not_run(std::ffi::OsStr::new(program), &missing);
        assert_eq!(message("/x"), "fork/exec /x: no such file or directory");
        assert_eq!(message("x"), "exec: \"x\": executable file not found in $PATH");
    }
}
