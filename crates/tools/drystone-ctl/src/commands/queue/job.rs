//! A command that runs below a guard process.
//!
//! ```text
//! lock ── guard ── command ── its descendants
//! ```
//!
//! The guard alone signals and stops the command, so that works the same if `lock` is suspended or killed. `lock` only
//! tells the guard about renewals and signals.
//!
//! The command has a process group of its own, unless there is a controlling terminal. Only one group can use a
//! terminal, so the command then stays in the group of `lock`, with the calling script and the rest of the pipeline.

mod channel;
mod guard;
mod processes;
mod witness;

use std::fs::File;
use std::io;
use std::process::{Command, ExitStatus};
use std::time::Instant;

use futures::stream::{self, BoxStream, SelectAll, StreamExt as _};
use nix::sys::signal::Signal::{
    self, SIGHUP, SIGINT, SIGKILL, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGWINCH,
};
use nix::unistd::Pid;
use tokio::signal::unix::SignalKind;
use tokio::task::{JoinHandle, spawn_blocking};

use super::lease::Lease;
use channel::{Channel, Message};
use processes::Processes;
use witness::Witness;

/// How a job ended.
pub(super) enum End {
    Exited(ExitStatus),
    /// The guard stopped the command, because the lease was about to expire.
    Expired,
    /// The guard stopped the command after [`Job::lose`].
    Lost,
    /// The guard was killed, and so was the command.
    Unguarded,
}

/// A running command.
pub(super) struct Job {
    command: Option<Pid>,
    guard: JoinHandle<io::Result<ExitStatus>>,
    channel: Channel,
    signals: SelectAll<BoxStream<'static, Signal>>,
}

impl Job {
    /// Starts the guard, which starts the command. [`Job::wait`] reports a command that cannot be run.
    pub(super) fn start(mut command: Command, lease: Lease) -> io::Result<Job> {
        // A handler for SIGCHLD wakes the guard. It also keeps exit codes, which are discarded if the signal is ignored.
        drop(drystone_go::process::signal(SignalKind::child())?);
        let mut signals = stream::select_all([listen(SIGINT)?, listen(SIGTERM)?]);

        let shares_group = File::open("/dev/tty").is_ok() && processes::can_find_descendants();
        let witness = shares_group.then(Witness::start).transpose()?;
        let mut channel = guard::insert(&mut command, lease, witness)?;
        let guard = spawn_blocking(move || command.status());
        let command = match channel.receive() {
            Ok(Message::Started(command)) => Some(command),
            _ => None,
        };
        channel.stop_blocking()?;

        // These handlers come after the fork, so that the command inherits ignored signals, as under `nohup`.
        for signal in [SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2, SIGWINCH] {
            signals.push(listen(signal)?);
        }
        Ok(Job { command, guard, channel, signals })
    }

    /// Reports a renewal, after which the lease expires at this time.
    pub(super) fn renew(&mut self, expires: Instant) {
        self.channel.send(Message::Renewed(expires));
    }

    /// Reports that the cluster no longer has the lock.
    pub(super) fn lose(&mut self) {
        self.channel.send(Message::Lost);
    }

    /// Forwards signals until the job has ended. Safe to drop and call again, as in `select!`.
    pub(super) async fn wait(&mut self) -> io::Result<End> {
        loop {
            tokio::select! {
                Some(signal) = self.signals.next() => self.channel.send(Message::Forward(signal)),
                exited = &mut self.guard => return exited?.and_then(|_| self.end()),
            }
        }
    }

    /// Reads the last message of the guard, which has exited.
    fn end(&mut self) -> io::Result<End> {
        match self.channel.receive() {
            Ok(Message::Exited(status)) => Ok(End::Exited(status)),
            Ok(Message::Expired) => Ok(End::Expired),
            Ok(Message::Lost) => Ok(End::Lost),
            _ => {
                if let Some(command) = self.command {
                    Processes::new()?.find(command, command).send(SIGKILL, |_| true);
                }
                Ok(End::Unguarded)
            }
        }
    }
}

fn listen(signal: Signal) -> io::Result<BoxStream<'static, Signal>> {
    let mut received = drystone_go::process::signal(SignalKind::from_raw(signal as i32))?;
    Ok(stream::poll_fn(move |context| received.poll_recv(context)).map(move |()| signal).boxed())
}
