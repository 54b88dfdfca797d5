//! `lock` and `elect`: queues ordered by create revision, as in etcd's client library. They are
//! compatible with the lock and election services and with other clients.

use std::process::{Command as Process, Stdio};
use std::time::Duration;

use bytes::Bytes;
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use drystone_api::mvccpb::{KeyValue, event::EventType};
use drystone_client::{Client, Error, WatchOptions};

use super::range::bounds;
use crate::context::{Context, Limit, Session};
use crate::exit::{Exit, Failure};
use crate::go;
use crate::print::{ANY, Answer, GetStyle, RPC};
use crate::signals::Signals;

/// TTL of an election's lease in seconds (etcd's).
const ELECTION_TTL_SECONDS: i64 = 60;

pub(crate) async fn lock(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let Some((name, command)) = context.args().split_first() else {
        return Err(Failure::arguments(
            "lock takes a lock name argument and an optional command to execute",
        ));
    };
    let name = name.clone();
    let command = command.to_vec();
    let ttl = context.flags.int("ttl");
    // With a command, nothing is printed.
    let formats = if command.is_empty() { RPC } else { ANY };
    let session = context.session(formats, Limit::None).await?;
    let mut signals = Signals::new()?;

    let place = Place::new(&session.client, &name, ttl).await?;
    let guard = place.wait(place.lease.lock(name), &mut signals).await?;

    if !command.is_empty() {
        let ran = place.run(command, guard.fencing_token()).await;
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
        (None, true) => observe(context, &name).await,
        (Some(proposal), false) => campaign(context, name, proposal).await,
    }
}

async fn campaign(
    context: &mut Context<'_>,
    name: Vec<u8>,
    proposal: Vec<u8>,
) -> Result<Exit, Failure> {
    let session = context.session(RPC, Limit::None).await?;
    let mut signals = Signals::new()?;

    let place = Place::new(&session.client, &name, ELECTION_TTL_SECONDS).await?;
    let _leadership = place.wait(place.lease.campaign(name, proposal), &mut signals).await?;

    place.show(context, &session, "elect: session expired").await?;
    place.hold(&mut signals, "elect: session expired").await
}

/// Prints the current leader and all later ones, until a signal arrives.
async fn observe(context: &mut Context<'_>, name: &[u8]) -> Result<Exit, Failure> {
    let session = context.session(RPC, Limit::None).await?;
    let mut signals = Signals::new()?;
    tokio::select! {
        () = signals.received() => Ok(Exit::SUCCESS),
        lost = print_leaders(context, &session, name) => lost.map(|()| Exit::SUCCESS),
    }
}

/// `Kv::observe` would skip quick changes, and has neither the keys nor the headers to print.
async fn print_leaders(
    context: &mut Context<'_>,
    session: &Session,
    name: &[u8],
) -> Result<(), Failure> {
    let lost = |_: Error| Failure::new(Exit::ERROR, "elect: observer lost");
    let client = &session.client;
    let (key, range_end) = queue(name);
    let oldest = pb::RangeRequest {
        key,
        range_end,
        sort_target: SortTarget::Create.into(),
        sort_order: SortOrder::Ascend.into(),
        limit: 1,
        ..Default::default()
    };

    loop {
        let found = client.range(oldest.clone()).await.map_err(lost)?;
        let at = found.revision();
        let (kv, at) = match found.kvs.into_iter().next() {
            Some(kv) => (kv, at),
            None => match first_put(client, name, at + 1).await.map_err(lost)? {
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
async fn first_put(client: &Client, name: &[u8], from: i64) -> Result<Option<KeyValue>, Error> {
    let (key, range_end) = queue(name);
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

/// The range of keys that a lock or an election uses.
fn queue(name: &[u8]) -> (Bytes, Bytes) {
    bounds(&[name, b"/"].concat(), None, true, false)
}

/// The key that the client library creates for a lease. Servers choose only positive lease IDs.
fn own_key(name: &[u8], lease: i64) -> Bytes {
    [name, format!("/{lease:x}").as_bytes()].concat().into()
}

/// This command's key in a queue, and the lease that keeps it alive.
struct Place {
    client: Client,
    lease: drystone_client::Session,
    key: Bytes,
}

impl Place {
    async fn new(client: &Client, name: &[u8], ttl: i64) -> Result<Place, Failure> {
        let ttl = Duration::from_secs(ttl.max(0).unsigned_abs());
        let lease = client.kv().session(ttl).await?;
        let key = own_key(name, lease.lease());
        Ok(Place { client: client.clone(), lease, key })
    }

    /// Waits until `acquire` has reached the front of the queue. Leaves it on an error or a signal.
    async fn wait<T>(
        &self,
        acquire: impl Future<Output = Result<T, Error>>,
        signals: &mut Signals,
    ) -> Result<T, Failure> {
        let failure = tokio::select! {
            acquired = acquire => match acquired {
                Ok(guard) => return Ok(guard),
                Err(Error::SessionLost | Error::LockLost) => {
                    Failure::new(Exit::ERROR, "mutex: session is expired")
                }
                Err(error) => Failure::call(&error),
            },
            () = signals.received() => Failure::new(Exit::ERROR, "context canceled"),
        };
        // If this fails too, the key expires with its lease.
        let _ = self.leave().await;
        Err(failure)
    }

    /// Stays in the queue until a signal arrives or the lease is lost.
    async fn hold(&self, signals: &mut Signals, expired: &str) -> Result<Exit, Failure> {
        tokio::select! {
            () = signals.received() => self.leave().await.map(|()| Exit::SUCCESS),
            () = self.lease.lost() => Err(Failure::new(Exit::ERROR, expired)),
        }
    }

    /// Prints this key.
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
        context.show(session, Answer::Get(&found, GetStyle { value_only: false }))
    }

    /// Deletes this key. Unlike unlocking, that also works after the session is lost.
    async fn leave(&self) -> Result<(), Failure> {
        let delete = pb::DeleteRangeRequest { key: self.key.clone(), ..Default::default() };
        self.client.delete_range(delete).await.map(drop).map_err(|e| Failure::call(&e))
    }

    /// Runs a command with the lock's key in its environment; returns its exit code.
    async fn run(&self, command: Vec<Vec<u8>>, revision: i64) -> Result<Exit, Failure> {
        use std::os::unix::ffi::OsStringExt as _;
        let mut args = command.into_iter().map(std::ffi::OsString::from_vec);
        let Some(program) = args.next() else { return Ok(Exit::SUCCESS) };
        let mut process = Process::new(&program);
        process.args(args).stdin(Stdio::null());
        let key = String::from_utf8_lossy(&self.key).into_owned();
        for (name, value) in [("ETCD_LOCK_KEY", key), ("ETCD_LOCK_REV", revision.to_string())] {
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
                None => Err(Failure::new(Exit::ERROR, status.to_string())),
            },
            Err(error) => Err(Failure::new(Exit::ERROR, not_run(&program, &error))),
        }
    }
}

fn not_run(program: &std::ffi::OsStr, error: &std::io::Error) -> String {
    let name = program.to_string_lossy();
    match error.kind() {
        std::io::ErrorKind::NotFound if name.contains('/') => {
            format!("fork/exec {name}: no such file or directory")
        }
        std::io::ErrorKind::NotFound => {
            format!("exec: {}: executable file not found in $PATH", go::quote(name.as_bytes()))
        }
        _ => format!("fork/exec {name}: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_named_as_etcdctl_names_them() {
        assert_eq!(own_key(b"L", 0x12c8_a1f9_6b3e_8a53), "L/12c8a1f96b3e8a53");
        assert_eq!(queue(b"L"), ("L/".into(), "L0".into()));
    }

    #[test]
    fn a_program_that_is_not_there() {
        let missing = std::io::Error::from(std::io::ErrorKind::NotFound);
        let message = |program: &str| not_run(std::ffi::OsStr::new(program), &missing);
        assert_eq!(message("/x"), "fork/exec /x: no such file or directory");
        assert_eq!(message("x"), "exec: \"x\": executable file not found in $PATH");
    }
}
