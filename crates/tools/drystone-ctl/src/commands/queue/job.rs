//! A command in a process group of its own, so that it can be stopped together with its children.
//!
//! The group receives this process's signals and can use its terminal, as if both were still in one group.

mod guard;
mod processes;
mod terminal;

use std::io;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use futures::stream::{self, BoxStream, SelectAll, StreamExt as _};
use nix::errno::Errno;
use nix::sys::signal::Signal::{
    self, SIGCONT, SIGHUP, SIGINT, SIGKILL, SIGQUIT, SIGTERM, SIGTSTP, SIGTTIN, SIGTTOU, SIGUSR1,
    SIGUSR2, SIGWINCH,
};
use nix::sys::signal::killpg;
use nix::unistd::Pid;
use tokio::signal::unix::SignalKind;
use tokio::time::{Instant, timeout, timeout_at};

use guard::Guard;
use processes::Children;
use terminal::Terminal;

/// The longest time between SIGTERM and SIGKILL. Docker allows the same.
pub(super) const GRACE_MAX: Duration = Duration::from_secs(10);
/// No event reports that a process group has become empty.
const GROUP_POLL_PAUSE: Duration = Duration::from_millis(10);

const ENDING_SIGNALS: [Signal; 4] = [SIGHUP, SIGINT, SIGQUIT, SIGTERM];
const OTHER_SIGNALS: [Signal; 5] = [SIGUSR1, SIGUSR2, SIGTSTP, SIGCONT, SIGWINCH];

/// A running command.
pub(super) struct Job {
    /// The command's process ID, which is also the ID of its group.
    command: Pid,
    /// The groups that may still have processes: the command's, and any that an interrupted command has left behind.
    groups: Vec<Pid>,
    children: Children,
    guard: Guard,
    terminal: Option<Terminal>,
    signals: SelectAll<BoxStream<'static, Signal>>,
    status: Option<ExitStatus>,
    /// Whether the command was told to exit, or died by a signal. It may then have left its children at work.
    is_interrupted: bool,
    /// When SIGKILL follows, once SIGTERM was sent. No second SIGTERM is sent, because many programs abort at that.
    grace_ends: Option<Instant>,
}

impl Job {
    /// Starts the command. Its group is killed at `deadline`, and also if this process dies.
    pub(super) fn start(command: &mut Command, deadline: Instant) -> io::Result<Job> {
        processes::prepare_to_reap()?;
        let mut guard = Guard::start()?;
        let group = Pid::from_raw(command.process_group(0).spawn()?.id().cast_signed());
        guard.kill_at(group, deadline.into_std());

        // The handlers come after the spawn, so that the command inherits ignored signals, as under `nohup`.
        let signals = ENDING_SIGNALS.into_iter().chain(OTHER_SIGNALS).map(listen);
        let job = Job {
            command: group,
            groups: vec![group],
            signals: signals.collect::<io::Result<_>>()?,
            children: Children::reap()?,
            guard,
            terminal: Terminal::open(group),
            status: None,
            is_interrupted: false,
            grace_ends: None,
        };
        job.terminal.iter().for_each(Terminal::hand_over_if_interactive);
        Ok(job)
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
            self.send(SIGKILL);
            self.wait().await;
        }
    }

    /// Forwards signals until the command has exited. If it was interrupted, this also ends the processes that it has
    /// left behind. Those of a command that exits by itself keep running.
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
        self.terminal.iter().for_each(Terminal::take_back);
        status
    }

    async fn handle_event(&mut self) {
        tokio::select! {
            biased;
            Some(signal) = self.signals.next() => self.forward(signal),
            (child, status) = self.children.next_change() => {
                if child == self.command {
                    self.command_changed(status);
                }
            }
        }
    }

    /// Sends each remaining group the signal that is due. Returns whether there are any.
    fn stop_remaining_groups(&mut self) -> bool {
        self.groups.retain(|group| killpg(*group, None) != Err(Errno::ESRCH));
        self.terminate();

        // `timeout`, for example, moves itself and its command to a new group.
        for group in processes::groups_of_children() {
            if !self.groups.contains(&group) {
                self.groups.push(group);
                let _ = killpg(group, SIGTERM);
            }
        }
        if self.grace_ends.is_some_and(|end| end <= Instant::now()) {
            self.send(SIGKILL);
        }
        !self.groups.is_empty()
    }

    fn terminate(&mut self) {
        if self.grace_ends.is_none() {
            self.forward(SIGTERM);
        }
    }

    fn command_changed(&mut self, status: ExitStatus) {
        let Some(signal) = status.stopped_signal() else {
            self.is_interrupted |= status.signal().is_some();
            self.status = Some(status);
            return;
        };

        // Without job control, whoever has stopped the command will also continue it.
        let Some(terminal) = &self.terminal else { return };
        match Signal::try_from(signal) {
            Ok(SIGTSTP) => terminal.suspend_own_job(),
            Ok(SIGTTIN | SIGTTOU) if terminal.hand_over_when_in_foreground().is_ok() => {}
            // No shell will ever bring this job to the foreground. The kernel treats orphaned jobs in the same way.
            Ok(SIGTTIN | SIGTTOU) => self.forward(SIGHUP),
            _ => return,
        }
        self.forward(SIGCONT);
    }

    fn forward(&mut self, signal: Signal) {
        self.is_interrupted |= ENDING_SIGNALS.contains(&signal);
        match signal {
            SIGTERM => _ = self.grace_ends.get_or_insert(Instant::now() + GRACE_MAX),
            SIGCONT => self.terminal.iter().for_each(Terminal::hand_over_if_interactive),
            _ => {}
        }
        self.send(signal);
    }

    fn send(&self, signal: Signal) {
        for group in &self.groups {
            // This fails if the group is empty, or if all its processes belong to another user.
            let _ = killpg(*group, signal);
        }
    }
}

fn listen(signal: Signal) -> io::Result<BoxStream<'static, Signal>> {
    let mut received = drystone_go::process::signal(SignalKind::from_raw(signal as i32))?;
    Ok(stream::poll_fn(move |context| received.poll_recv(context)).map(move |()| signal).boxed())
}
