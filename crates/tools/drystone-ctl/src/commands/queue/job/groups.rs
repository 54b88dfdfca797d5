//! The process groups of a job. Besides the command's own, these are the groups that programs such as `timeout` create.
//! A daemon has left the session, and does not count.
//!
//! Nothing here allocates memory, because the guard uses it after a fork.

use nix::errno::Errno;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

/// Further groups are added as earlier ones become empty.
const GROUPS_MAX: usize = 256;

#[derive(Clone)]
pub(super) struct Groups {
    known: [Option<Pid>; GROUPS_MAX],
    /// Those of children that `lock` has inherited through `exec`.
    foreign: [Option<Pid>; GROUPS_MAX],
    /// The session and the process group of `lock`, which the guard has left.
    session: Pid,
    own_group: Pid,
}

impl Groups {
    /// Call in the process of `lock`, before it starts the command.
    pub(super) fn new() -> nix::Result<Groups> {
        let none = [None; GROUPS_MAX];
        let session = nix::unistd::getsid(None)?;
        let mut earlier =
            Groups { known: none, foreign: none, session, own_group: nix::unistd::getpgrp() };
        earlier.add_descendants(nix::unistd::getpid(), None);
        Ok(Groups { known: none, foreign: earlier.known, ..earlier })
    }

    /// Returns whether the group was added.
    pub(super) fn add(&mut self, group: Pid) -> bool {
        let is_new = group != self.own_group
            && !self.known.contains(&Some(group))
            && !self.foreign.contains(&Some(group));
        let free = self.known.iter_mut().find(|place| place.is_none());
        is_new && free.is_some_and(|place| place.replace(group).is_none())
    }

    /// Adds the groups of all descendants of a process, and sends `signal` to those that are new.
    pub(super) fn add_descendants(&mut self, parent: Pid, signal: Option<Signal>) {
        self.add_below(parent, signal, 0);
    }

    fn add_below(&mut self, parent: Pid, signal: Option<Signal>, depth: usize) {
        /// Bounds the stack.
        const DEPTH_MAX: usize = 64;

        for_each_child(parent, &mut |child| {
            if depth == DEPTH_MAX || nix::unistd::getsid(Some(child)) != Ok(self.session) {
                return;
            }
            // The children come first, because they get another parent once this one has died.
            self.add_below(child, signal, depth + 1);
            if let Ok(group) = nix::unistd::getpgid(Some(child))
                && self.add(group)
            {
                let _ = killpg(group, signal);
            }
        });
    }

    pub(super) fn send(&self, signal: Signal) {
        for group in self.known.iter().flatten() {
            // This fails if the group is empty, or if all its processes belong to another user.
            let _ = killpg(*group, signal);
        }
    }

    /// Forgets the groups without processes, whose IDs can be reused. Returns whether any group remains.
    pub(super) fn retain_living(&mut self) -> bool {
        for place in &mut self.known {
            place.take_if(|group| killpg(*group, None) == Err(Errno::ESRCH));
        }
        self.known.iter().any(Option::is_some)
    }
}

#[cfg(target_os = "linux")]
fn for_each_child(parent: Pid, visit: &mut dyn FnMut(Pid)) {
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
fn for_each_child(_: Pid, _: &mut dyn FnMut(Pid)) {}
