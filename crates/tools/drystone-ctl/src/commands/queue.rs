//! `lock` and `elect`, with etcdctl's output and messages. The client's `Session` does the queueing.

mod command;
mod job;
mod lease;

use std::time::Duration;

use bytes::Bytes;
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use drystone_api::mvccpb::{KeyValue, event::EventType};
use drystone_client::{Client, Error, Keys, LockGuard, TryStreamExt as _, Update, WatchOptions};
use tokio::time::Instant;

use crate::context::{Context, Limit, Session};
use crate::exit::{Exit, Failure};
use crate::print::{ANY, Answer, GetStyle, RPC};
use command::Ending;
use drystone_go::signals::Signals;

/// etcd's session TTL in seconds, for elections and for a `--ttl` that is not positive.
const DEFAULT_TTL_SECONDS: i64 = 60;
const LOCK_EXPIRED: &str = "mutex: session is expired";
/// How long a failing command tries to leave the queue. The cluster may be unreachable.
const GIVE_UP_MAX: Duration = Duration::from_secs(5);

pub(crate) async fn lock(context: &mut Context<'_>, ttl: i64) -> Result<Exit, Failure> {
    let Some((name, command)) = context.args().split_first() else {
        return Err(Failure::arguments(
            "lock takes a lock name argument and an optional command to execute",
        ));
    };
    let (name, command) = (name.clone(), command.to_vec());
    // With a command, nothing is printed.
    let formats = if command.is_empty() { RPC } else { ANY };
    let session = context.session(formats, Limit::None).await?;
    let mut signals = Signals::new()?;
    let place = QueueEntry::new(&session.client, &name, ttl).await?;
    let lock = place.take(place.lease.lock(&name), &mut signals, LOCK_EXPIRED).await?;
    if !command.is_empty() {
        return place.run(context, command, &lock, &mut signals).await;
    }
    place.show(context, &session, "lock lost on init").await?;
    place.hold(&mut signals, "session expired").await
}

pub(crate) async fn elect(context: &mut Context<'_>, listen: bool) -> Result<Exit, Failure> {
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

    /// Waits for a step towards the first place. A signal or an error makes it leave the queue.
    async fn take<T>(
        &self,
        acquire: impl Future<Output = Result<T, Error>>,
        signals: &mut Signals,
        if_expired: &str,
    ) -> Result<T, Failure> {
        let failure = tokio::select! {
            biased;
            () = signals.received() => Failure::new(Exit::ERROR, "context canceled"),
            acquired = acquire => match acquired {
                Ok(guard) => return Ok(guard),
                Err(error) => failure(&error, if_expired),
            },
        };
        self.give_up(failure).await
    }

    /// Keeps the first place until a signal arrives.
    async fn hold(&self, signals: &mut Signals, if_expired: &str) -> Result<Exit, Failure> {
        tokio::select! {
            () = signals.received() => self.leave().await.map(|_| Exit::SUCCESS),
            () = self.lease.lost() => Err(Failure::new(Exit::ERROR, if_expired)),
        }
    }

    /// Reads this key, which must still exist.
    async fn read(&self) -> Result<pb::RangeResponse, Error> {
        let own = pb::RangeRequest { key: self.key.clone(), ..Default::default() };
        let found = self.client.range(own).await?;
        if found.kvs.is_empty() { Err(Error::LockLost) } else { Ok(found) }
    }

    /// Prints this key. If the output fails, the command ends, so it deletes the key.
    async fn show(
        &self,
        context: &mut Context<'_>,
        session: &Session,
        otherwise: &str,
    ) -> Result<(), Failure> {
        let found = self.read().await.map_err(|error| failure(&error, otherwise))?;
        match context.show(session, Answer::Get(&found, GetStyle { value_only: false })) {
            Ok(()) => Ok(()),
            Err(failure) => self.give_up(failure).await,
        }
    }

    /// Deletes this key, also after the session is lost: the cluster may still have its lease. Returns whether the
    /// key existed.
    async fn leave(&self) -> Result<bool, Failure> {
        let delete = pb::DeleteRangeRequest { key: self.key.clone(), ..Default::default() };
        Ok(self.client.delete_range(delete).await?.deleted > 0)
    }

    /// Tries to delete this key, and fails. If the key stays, the lease's expiry removes it.
    async fn give_up<T>(&self, failure: Failure) -> Result<T, Failure> {
        let _ = tokio::time::timeout(GIVE_UP_MAX, self.leave()).await;
        Err(failure)
    }

    /// Runs a command under the lock, releases the lock, and returns the command's exit code.
    async fn run(
        &self,
        context: &mut Context<'_>,
        words: Vec<Vec<u8>>,
        lock: &LockGuard,
        signals: &mut Signals,
    ) -> Result<Exit, Failure> {
        // A revision at which this key was first in the queue. It grows from holder to holder, also with etcdctl.
        let acquired = self.take(self.read(), signals, LOCK_EXPIRED).await?.revision();

        let process = command::prepare(words, &self.key, acquired);
        match command::run(process, &self.lease, lock).await {
            Ending::Finished(outcome) => {
                // If the release takes long, the lease may expire after the command has ended, which is harmless.
                let expires = self.lease.expires_at();
                match self.leave().await {
                    Ok(false) if Instant::now() < expires => return Err(command::taken_away()),
                    Ok(_) => {}
                    // A failure here would make the caller run a successful command again.
                    Err(failure) => context.err(format!(
                        "Warning: the command has ended, but the lock stays held until its lease \
                         expires, because it could not be released: {}",
                        failure.message
                    )),
                }
                outcome
            }
            Ending::Lost(failure) => self.give_up(failure).await,
        }
    }
}

/// The failure for an error, with etcdctl's message if the place in the queue is lost.
fn failure(error: &Error, if_lost: &str) -> Failure {
    match error {
        Error::SessionLost | Error::LockLost => Failure::new(Exit::ERROR, if_lost),
        _ => Failure::call(error),
    }
}
