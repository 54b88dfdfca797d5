//! The command of `lock`, which runs only while the lock is certainly held.
//!
//! A client cannot tell a cluster without a quorum, which keeps its leases, from a cluster that it cannot reach, which
//! expires them. In both cases, the lease lasts for one TTL after the last confirmed renewal was sent. The command is
//! killed before that time, so it never runs beside the command of the next holder.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStringExt as _;
use std::pin::pin;
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use drystone_client::{LockGuard, Session};
use futures::FutureExt as _;

use super::job::{End, Job};
use super::lease::Lease;
use crate::exit::{Exit, Failure};
use crate::go;

/// How the command ended.
pub(super) enum Ending {
    /// It exited or failed to start while the lock was held.
    Finished(Result<Exit, Failure>),
    /// It was stopped, because the lock is lost or may soon be.
    Lost(Failure),
}

/// The process for these words, with the lock's key and revision in its environment.
pub(super) fn prepare(words: Vec<Vec<u8>>, key: &[u8], revision: i64) -> Command {
    let mut words = words.into_iter().map(OsString::from_vec);
    let mut command = Command::new(words.next().unwrap_or_default());
    command.args(words).stdin(Stdio::null());

    let key = String::from_utf8_lossy(key).into_owned();
    for (name, value) in [("ETCD_LOCK_KEY", key), ("ETCD_LOCK_REV", revision.to_string())] {
        // Existing variables take precedence, as in etcdctl.
        if std::env::var_os(name).is_none() {
            command.env(name, value);
        }
    }
    command
}

/// Runs the command, and returns when it has exited.
pub(super) async fn run(command: Command, session: &Session, lock: &LockGuard) -> Ending {
    let mut expires = session.expires_at();
    let lease = Lease { ttl: session.ttl(), expires: expires.into_std() };
    if Instant::now() >= lease.stop_at() {
        return Ending::Lost(unconfirmed("not started", lease.ttl));
    }

    let program = command.get_program().to_owned();
    let not_started = |error| Ending::Finished(Err(not_run(&program, &error).into()));
    let mut job = match Job::start(command, lease) {
        Ok(job) => job,
        Err(error) => return not_started(error),
    };

    let mut lost = pin!(lock.lost().fuse());
    loop {
        tokio::select! {
            biased;
            end = job.wait() => return match end {
                Ok(End::Exited(status)) => Ending::Finished(outcome(status)),
                Ok(End::Expired) => Ending::Lost(unconfirmed("stopped", lease.ttl)),
                Ok(End::Lost) => Ending::Lost(taken_away()),
                Ok(End::Unguarded) => {
                    job.kill_orphans().await;
                    Ending::Lost(unguarded())
                }
                Err(error) => not_started(error),
            },
            () = session.renewed_beyond(expires) => {
                expires = session.expires_at();
                job.renew(expires.into_std());
            }
            () = &mut lost => job.lose(),
        }
    }
}

/// The failure for a lock that the cluster no longer has.
pub(super) fn taken_away() -> Failure {
    let message = "the lock was lost while the command ran, because its key was deleted or its lease \
                   has ended. Another client may have acquired it, so check the command's results";
    Failure::new(Exit::ERROR, message)
}

fn unconfirmed(fate: &str, ttl: Duration) -> Failure {
    let message = format!(
        "the command was {fate}, because the lock could not be renewed within its TTL of {}s, and \
         another client may now acquire it. Unless this process was suspended, check that the \
         cluster is reachable and has a quorum. \
         To tolerate longer outages, increase --ttl",
        ttl.as_secs()
    );
    Failure::new(Exit::ERROR, message)
}

fn unguarded() -> Failure {
    let message = "the command was killed, because its parent process, lock-guard, was killed. \
                   Check the command's results";
    Failure::new(Exit::ERROR, message)
}

/// The command's exit code, with etcdctl's message.
fn outcome(status: ExitStatus) -> Result<Exit, Failure> {
    match status.code() {
        Some(0) => Ok(Exit::SUCCESS),
        Some(code) => {
            let exit = Exit(u8::try_from(code).unwrap_or(u8::MAX));
            Err(Failure::new(exit, format!("exit status {code}")))
        }
        // Go reports -1 for a command that a signal has ended.
        None => Err(Failure::new(Exit(u8::MAX), status.to_string())),
    }
}

fn not_run(program: &OsStr, error: &std::io::Error) -> String {
    let name = program.to_string_lossy();
    match error.kind() {
        std::io::ErrorKind::NotFound if !name.contains('/') => {
            format!("exec: {}: executable file not found in $PATH", go::quote(name.as_bytes()))
        }
        _ => format!("fork/exec {name}: {}", drystone_common::text::io_error(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_that_is_not_there() {
        let missing = std::io::Error::from_raw_os_error(2);
        let message = |program: &str| not_run(OsStr::new(program), &missing);
        assert_eq!(message("/x"), "fork/exec /x: no such file or directory");
        assert_eq!(message("x"), "exec: \"x\": executable file not found in $PATH");
    }
}
