//! A command that runs in a process group of its own, below a guard process.
//!
//! ```text
//! lock ── guard ── command ── its descendants
//! ```
//!
//! The guard alone stops the command, so that works the same if `lock` is suspended or killed. `lock` only
//! tells the guard about renewals and signals, and shares its terminal with the command.

mod channel;
mod fork;
mod guard;
mod processes;
mod terminal;

use std::io;
use std::process::{Command, ExitStatus};
use std::time::Instant;

use futures::future::OptionFuture;
use futures::stream::{self, BoxStream, SelectAll, StreamExt as _};
use nix::sys::signal::Signal::{
    self, SIGCONT, SIGHUP, SIGINT, SIGKILL, SIGQUIT, SIGTERM, SIGTSTP, SIGTTIN, SIGTTOU, SIGUSR1,
    SIGUSR2, SIGWINCH,
};
use nix::unistd::Pid;
use rustix::process::{WaitOptions, wait};
use tokio::signal::unix::SignalKind;
use tokio::task::{JoinHandle, spawn_blocking};

use super::lease::Lease;
use channel::{Channel, Message};
use processes::{Processes, SEARCH_PAUSE};
use terminal::Terminal;

/// How a job ended.
pub(super) enum End {
    Exited(ExitStatus),
    /// The guard stopped the command, because the lease was about to expire.
    Expired,
    /// The guard stopped the command after [`Job::lose`].
    Lost,
    /// The guard was killed. Call [`Job::kill_orphans`].
    Unguarded,
}

/// A running command.
pub(super) struct Job {
    group: Option<Pid>,
    guard: JoinHandle<io::Result<ExitStatus>>,
    channel: Channel,
    terminal: Option<Terminal>,
    signals: SelectAll<BoxStream<'static, Signal>>,
}

impl Job {
    /// Starts the guard, which starts the command. [`Job::wait`] reports a command that cannot be run.
    pub(super) fn start(mut command: Command, lease: Lease) -> io::Result<Job> {
        // A handler for SIGCHLD wakes the guard. It also keeps exit codes, which are discarded if the signal is ignored.
        drop(drystone_go::process::signal(SignalKind::child())?);
        let mut signals = stream::select_all([listen(SIGINT)?, listen(SIGTERM)?]);

        // If the guard is killed, this process adopts its children.
        #[cfg(target_os = "linux")]
        nix::sys::prctl::set_child_subreaper(true)?;
        let mut channel = guard::insert(&mut command, lease)?;
        let guard = spawn_blocking(move || command.status());
        let group = match channel.receive() {
            Ok(Message::Started(group)) => Some(group),
            _ => None,
        };
        channel.stop_blocking()?;
        let terminal = group.map(Terminal::share_with).transpose()?.flatten();

        // These handlers come after the fork, so that the command inherits ignored signals, as under `nohup`.
        for signal in
            [SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2, SIGWINCH, SIGTSTP, SIGCONT, SIGTTIN, SIGTTOU]
        {
            signals.push(listen(signal)?);
        }
        Ok(Job { group, guard, channel, terminal, signals })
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
            let for_terminal =
                OptionFuture::from(self.terminal.as_mut().map(Terminal::next_signal));
            let signal = tokio::select! {
                biased;
                Some(signal) = self.signals.next() => signal,
                exited = &mut self.guard => {
                    exited??;
                    break;
                }
                Some(signal) = for_terminal => signal,
            };

            if let Some(terminal) = &mut self.terminal {
                terminal.notice(signal);
            }
            if !matches!(signal, SIGTTIN | SIGTTOU) {
                self.channel.send(Message::Forward(signal));
            }
        }

        Ok(match self.channel.receive() {
            Ok(Message::Exited(status)) => End::Exited(status),
            Ok(Message::Expired) => End::Expired,
            Ok(Message::Lost) => End::Lost,
            _ => End::Unguarded,
        })
    }

    /// Kills the processes that a killed guard has left, and waits until they are gone.
    pub(super) async fn kill_orphans(&mut self) {
        let (Some(group), Ok(mut processes)) = (self.group, Processes::new()) else { return };
        processes.accept_no_new_daemons();
        while !processes.are_gone(group) {
            processes.send(group, SIGKILL);
            tokio::time::sleep(SEARCH_PAUSE).await;
            while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
        }
    }
}

fn listen(signal: Signal) -> io::Result<BoxStream<'static, Signal>> {
    let mut received = drystone_go::process::signal(SignalKind::from_raw(signal as i32))?;
    Ok(stream::poll_fn(move |context| received.poll_recv(context)).map(move |()| signal).boxed())
}
