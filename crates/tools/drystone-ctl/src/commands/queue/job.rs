//! A command in a process group of its own, so that it can be stopped together with its children.
//!
//! The group receives this process's signals and can use its terminal, as if both were still in one group.

mod children;
mod fork;
mod groups;
mod guard;
mod terminal;

use std::io;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use futures::future::OptionFuture;
use futures::stream::{self, BoxStream, SelectAll, StreamExt as _};
use nix::sys::signal::Signal::{
    self, SIGCONT, SIGHUP, SIGINT, SIGKILL, SIGQUIT, SIGTERM, SIGTSTP, SIGTTIN, SIGTTOU, SIGUSR1,
    SIGUSR2, SIGWINCH,
};
use nix::sys::signal::killpg;
use nix::unistd::{Pid, getpgrp, getpid};
use tokio::signal::unix::SignalKind;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use children::Children;
use groups::Groups;
use guard::Guard;
use terminal::Terminal;

/// The longest time between SIGTERM and SIGKILL. Docker allows the same.
pub(super) const GRACE_MAX: Duration = Duration::from_secs(10);
/// No event reports that a process group has become empty.
const GROUP_POLL_PAUSE: Duration = Duration::from_millis(10);
/// The time for the runtime to report the SIGCONT that has ended a suspension.
const CONTINUE_WAIT: Duration = Duration::from_secs(1);

const ENDING_SIGNALS: [Signal; 4] = [SIGHUP, SIGINT, SIGQUIT, SIGTERM];
const OTHER_SIGNALS: [Signal; 7] = [SIGUSR1, SIGUSR2, SIGTSTP, SIGCONT, SIGWINCH, SIGTTIN, SIGTTOU];

/// A running command.
pub(super) struct Job {
    /// The command's process ID, which is also the ID of its group.
    command: Pid,
    groups: Groups,
    children: Children,
    guard: Guard,
    terminal: Option<Terminal>,
    signals: SelectAll<BoxStream<'static, Signal>>,
    status: Option<ExitStatus>,
    /// Whether the command was told to exit, or has failed. It may then have left its children at work.
    is_interrupted: bool,
    /// When SIGKILL follows, once SIGTERM was sent. No second SIGTERM is sent, because many programs abort at that.
    grace_ends: Option<Instant>,
    /// Set while the job waits for the terminal in the background. Without a SIGCONT by this time, this process was
    /// never suspended, so no shell controls it.
    continue_due: Option<Instant>,
}

impl Job {
    /// Starts the command. Its group is killed at `deadline`, and also if this process dies.
    pub(super) fn start(command: &mut Command, deadline: Instant) -> io::Result<Job> {
        children::prepare_to_reap()?;
        let mut groups = Groups::new()?;
        let mut guard = Guard::start(groups.clone())?;

        let command = Pid::from_raw(command.process_group(0).spawn()?.id().cast_signed());
        guard.kill_at(command, deadline.into_std());
        groups.add(command);
        let terminal = Terminal::share_with(command)?;

        // The handlers come after the spawn, so that the command inherits ignored signals, as under `nohup`.
        let signals = ENDING_SIGNALS.into_iter().chain(OTHER_SIGNALS).map(listen);
        Ok(Job {
            command,
            groups,
            signals: signals.collect::<io::Result<_>>()?,
            children: Children::reap()?,
            guard,
            terminal,
            status: None,
            is_interrupted: false,
            grace_ends: None,
            continue_due: None,
        })
    }

    /// Moves the time at which the group is killed.
    pub(super) fn kill_at(&mut self, deadline: Instant) {
        self.guard.kill_at(self.command, deadline.into_std());
    }

    /// Sends SIGTERM now and SIGKILL at `deadline`, and waits until the job's processes are gone.
    pub(super) async fn stop(&mut self, deadline: Instant) {
        self.terminate();
        if timeout_at(deadline, self.wait()).await.is_err() {
            self.grace_ends = Some(deadline);
            self.groups.add_descendants(getpid(), None);
            self.groups.send(SIGKILL);
            self.wait().await;
        }
    }

    /// Forwards signals until the command has exited. If it has failed or was interrupted, this also ends the
    /// processes that it has left behind. Those of a command that succeeds keep running.
    ///
    /// Safe to drop and call again, as in `select!`.
    pub(super) async fn wait(&mut self) -> ExitStatus {
        let status = loop {
            match self.status {
                Some(status) => break status,
                None => self.handle_event().await,
            }
        };

        // A signal that was sent proves nothing: the process may belong to another user, or wait for its disk.
        while self.is_interrupted && self.stop_remaining_groups() {
            let _ = timeout(GROUP_POLL_PAUSE, self.handle_event()).await;
        }

        self.guard.dismiss();
        if let Some(terminal) = &self.terminal {
            terminal.take_back();
        }
        status
    }

    async fn handle_event(&mut self) {
        tokio::select! {
            biased;
            Some(signal) = self.signals.next() => self.received(signal),
            (child, status) = self.children.next_change() => self.child_changed(child, status),
            // The kernel treats a stopped job that has lost its shell in the same way.
            Some(()) = OptionFuture::from(self.continue_due.map(sleep_until)) => {
                self.continue_due = None;
                self.forward(SIGHUP);
            }
        }
    }

    /// Sends each remaining group the signal that is due. Returns whether there are any.
    fn stop_remaining_groups(&mut self) -> bool {
        self.terminate();
        self.groups.add_descendants(getpid(), Some(SIGTERM));
        if self.grace_ends.is_some_and(|end| end <= Instant::now()) {
            self.groups.send(SIGKILL);
        }
        self.groups.retain_living()
    }

    fn terminate(&mut self) {
        if self.grace_ends.is_none() {
            self.forward(SIGTERM);
        }
    }

    fn child_changed(&mut self, child: Pid, status: ExitStatus) {
        match status.stopped_signal().map(Signal::try_from) {
            None if child == self.command => {
                self.is_interrupted |= !status.success();
                self.status = Some(status);
                self.terminal.iter().for_each(Terminal::remove_witness);
            }
            Some(Ok(signal @ (SIGTSTP | SIGTTIN | SIGTTOU))) => self.child_stopped(child, signal),
            _ => {}
        }
    }

    fn child_stopped(&mut self, child: Pid, signal: Signal) {
        let Some(terminal) = &self.terminal else { return };
        if !terminal.is_witness(child) {
            return;
        }

        if signal == SIGTSTP {
            terminal.suspend_own_group(signal);
            self.received(SIGCONT);
        } else if terminal.hand_over() {
            self.groups.send(SIGCONT);
        } else if self.grace_ends.is_none() {
            terminal.suspend_own_group(signal);
            self.continue_due = Some(Instant::now() + CONTINUE_WAIT);
        }
    }

    fn received(&mut self, signal: Signal) {
        match signal {
            // Another process of this group, such as a pager, needs the terminal that the job has.
            SIGTTIN | SIGTTOU => {
                if self.terminal.as_ref().is_some_and(Terminal::take_back) {
                    let _ = killpg(getpgrp(), SIGCONT);
                }
            }
            SIGCONT => {
                self.continue_due = None;
                self.terminal.iter().for_each(Terminal::hand_over_if_interactive);
                self.forward(signal);
            }
            _ => self.forward(signal),
        }
    }

    fn forward(&mut self, signal: Signal) {
        // These often ask a supervisor to reload, and would kill the workers that it keeps in other groups.
        if matches!(signal, SIGHUP | SIGUSR1 | SIGUSR2 | SIGWINCH) && self.status.is_none() {
            let _ = killpg(self.command, signal);
            if signal == SIGHUP {
                self.is_interrupted = true;
                let _ = killpg(self.command, SIGCONT);
            }
            return;
        }

        self.groups.retain_living();
        self.groups.add_descendants(getpid(), None);
        self.groups.send(signal);
        if ENDING_SIGNALS.contains(&signal) {
            self.is_interrupted = true;
            // A stopped process would not act on the signal.
            self.groups.send(SIGCONT);
        }
        if signal == SIGTERM {
            self.grace_ends.get_or_insert(Instant::now() + GRACE_MAX);
        }
    }
}

fn listen(signal: Signal) -> io::Result<BoxStream<'static, Signal>> {
    let mut received = drystone_go::process::signal(SignalKind::from_raw(signal as i32))?;
    Ok(stream::poll_fn(move |context| received.poll_recv(context)).map(move |()| signal).boxed())
}
