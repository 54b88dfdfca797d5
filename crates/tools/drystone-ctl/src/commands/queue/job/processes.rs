//! Finds and signals the process groups of a command: its own, and those that programs such as `timeout` create.
//! A daemon does not count. It has left both its parent and the session.
//!
//! Only [`Processes::new`] allocates memory, because the guard uses the rest after a fork.

use std::iter;
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::{Pid, getpgid, getpgrp, getpid, getsid};

/// The pause between searches while a command is being stopped. No event reports the exit of a grandchild.
pub(super) const SEARCH_PAUSE: Duration = Duration::from_millis(10);
/// A search finds no more than this.
const PROCESSES_MAX: usize = 1 << 16;

/// The descendants of the calling process.
pub(super) struct Processes {
    session: Pid,
    /// The calling script may be in this group, so it is never signaled.
    lock_group: Pid,
    command: Option<Pid>,
    found: Vec<Pid>,
    groups: Vec<Pid>,
    daemon_sessions: Vec<Pid>,
    accepts_new_daemons: bool,
}

impl Processes {
    /// Call in the process of `lock`.
    pub(super) fn new() -> nix::Result<Processes> {
        Ok(Processes {
            session: getsid(None)?,
            lock_group: getpgrp(),
            command: None,
            found: Vec::with_capacity(PROCESSES_MAX),
            groups: Vec::with_capacity(PROCESSES_MAX),
            daemon_sessions: Vec::with_capacity(PROCESSES_MAX),
            accepts_new_daemons: true,
        })
    }

    /// A session or group that this process starts counts as the job's, even once it has exited.
    pub(super) fn set_command(&mut self, command: Pid) {
        self.command = Some(command);
    }

    /// Signals the job's own group and the others. Processes of another user are skipped.
    pub(super) fn send(&mut self, job: Pid, signal: Signal) {
        // The search comes first, while the parents are still alive.
        self.search();
        let others = self.groups.iter().copied().filter(|group| *group != job);
        for group in iter::once(job).chain(others) {
            let _ = killpg(group, signal);
        }
    }

    /// Call only when no exit status is needed anymore, because this may discard one.
    pub(super) fn are_gone(&mut self, job: Pid) -> bool {
        self.search();
        // This part also works without `/proc`.
        let in_group = waitpid(Pid::from_raw(-job.as_raw()), Some(WaitPidFlag::WNOHANG));
        self.groups.is_empty() && in_group == Err(Errno::ECHILD)
    }

    /// Call when parents are being killed. The child of `su -c` or `setsid -w` would then look like a daemon.
    pub(super) fn accept_no_new_daemons(&mut self) {
        self.accepts_new_daemons = false;
    }

    /// Call before a signal that may kill parents, while they still show which processes are no daemons.
    pub(super) fn search(&mut self) {
        if self.accepts_new_daemons {
            self.daemon_sessions.clear();
            for_each_child(getpid(), |child| match getsid(Some(child)) {
                Ok(session) if session != self.session && Some(session) != self.command => {
                    add(&mut self.daemon_sessions, session)
                }
                _ => {}
            });
        }

        self.found.clear();
        self.groups.clear();
        self.groups.extend(self.command.filter(|command| killpg(*command, None).is_ok()));
        self.found.push(getpid());
        let mut next = 0;
        while let Some(&parent) = self.found.get(next) {
            for_each_child(parent, |child| {
                if getsid(Some(child)).is_ok_and(|it| !self.daemon_sessions.contains(&it))
                    && let Ok(group) = getpgid(Some(child))
                    && group != self.lock_group
                {
                    add(&mut self.found, child);
                    add(&mut self.groups, group);
                }
            });
            next += 1;
        }
    }
}

/// Never lets the list grow, which would allocate memory.
fn add(list: &mut Vec<Pid>, id: Pid) {
    if list.len() < list.capacity() && !list.contains(&id) {
        list.push(id);
    }
}

#[cfg(target_os = "linux")]
fn for_each_child(parent: Pid, mut visit: impl FnMut(Pid)) {
    use rustix::fs::{Mode, OFlags, RawDir, open, openat};
    use rustix::path::DecInt;
    use std::fs::File;
    use std::io::Read as _;
    use std::mem::MaybeUninit;

    let threads = open(c"/proc", OFlags::RDONLY, Mode::empty())
        .and_then(|all| openat(all, DecInt::new(parent.as_raw()), OFlags::RDONLY, Mode::empty()))
        .and_then(|process| openat(process, c"task", OFlags::RDONLY, Mode::empty()));
    let Ok(threads) = threads else { return };

    let mut entries = [MaybeUninit::uninit(); 512];
    let mut entries = RawDir::new(&threads, &mut entries);
    while let Some(Ok(thread)) = entries.next() {
        let list = openat(&threads, thread.file_name(), OFlags::RDONLY, Mode::empty())
            .and_then(|thread| openat(thread, c"children", OFlags::RDONLY, Mode::empty()));
        let mut text = [0; 4096];
        let Ok(Ok(length)) = list.map(|list| File::from(list).read(&mut text)) else { continue };

        // A space follows each number, so one that the buffer has cut short is left out.
        let text = str::from_utf8(&text[..length]).unwrap_or_default();
        let numbers = text.split_inclusive(' ').filter_map(|it| it.strip_suffix(' '));
        numbers.flat_map(str::parse).for_each(|child| visit(Pid::from_raw(child)));
    }
}

/// Other systems stop only the command's own group.
#[cfg(not(target_os = "linux"))]
fn for_each_child(_: Pid, _: impl FnMut(Pid)) {}
