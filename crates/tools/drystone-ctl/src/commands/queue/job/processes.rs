//! Finds and signals the processes of a command. A daemon does not count: it has left both its parent and the session.
//!
//! Only [`Processes::new`] allocates memory, because the guard uses the rest after a fork.

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::{Pid, getpgid, getpgrp, getsid};

/// A search finds no more than this.
const PROCESSES_MAX: usize = 1 << 16;

pub(super) struct Processes {
    session: Pid,
    /// This group also has processes that are not the command's, so it is never signaled as a whole.
    lock_group: Pid,
    /// Parents come before their children.
    found: Vec<Pid>,
    /// The groups that only the command uses. Signaling a group also reaches a child that is just being forked.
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
            found: Vec::with_capacity(PROCESSES_MAX),
            groups: Vec::with_capacity(PROCESSES_MAX + 1),
            daemon_sessions: Vec::with_capacity(PROCESSES_MAX),
            accepts_new_daemons: true,
        })
    }

    /// Finds the command, the group that it leads, and the descendants of `root`.
    pub(super) fn find(&mut self, root: Pid, command: Pid) -> &Processes {
        if self.accepts_new_daemons {
            self.daemon_sessions.clear();
            for_each_child(root, |child| {
                if let Ok(session) = getsid(Some(child))
                    && ![self.session, command].contains(&session)
                    && self.daemon_sessions.len() < PROCESSES_MAX
                {
                    self.daemon_sessions.push(session);
                }
            });
        }

        self.found.clear();
        self.add(command);
        for_each_child(root, |child| self.add(child));
        let mut next = 0;
        while let Some(&parent) = self.found.get(next) {
            for_each_child(parent, |child| self.add(child));
            next += 1;
        }

        self.groups.clear();
        if killpg(command, None) != Err(Errno::ESRCH) {
            self.groups.push(command);
        }
        for group in self.found.iter().flat_map(|process| getpgid(Some(*process))) {
            if group != self.lock_group && !self.groups.contains(&group) {
                self.groups.push(group);
            }
        }
        self
    }

    fn add(&mut self, process: Pid) {
        let counts = getsid(Some(process)).is_ok_and(|it| !self.daemon_sessions.contains(&it));
        if counts && self.found.len() < PROCESSES_MAX && !self.found.contains(&process) {
            self.found.push(process);
        }
    }

    /// Call when parents are about to be killed. The child of `su -c` or `setsid -w` would then look like a daemon.
    pub(super) fn accept_no_new_daemons(&mut self) {
        self.accepts_new_daemons = false;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.found.is_empty() && self.groups.is_empty()
    }

    /// Signals the processes whose group is selected. Those that have exited or belong to another user are skipped.
    pub(super) fn send(&self, signal: Signal, is_selected: impl Fn(Pid) -> bool) {
        for &process in &self.found {
            if is_selected(self.lock_group) && getpgid(Some(process)) == Ok(self.lock_group) {
                let _ = kill(process, signal);
            }
        }
        for &group in self.groups.iter().filter(|group| is_selected(**group)) {
            let _ = killpg(group, signal);
        }
    }
}

/// Without this, only the command and the group that it leads are found.
pub(super) fn can_find_descendants() -> bool {
    std::path::Path::new("/proc/thread-self/children").exists()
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

#[cfg(not(target_os = "linux"))]
fn for_each_child(_: Pid, _: impl FnMut(Pid)) {}
