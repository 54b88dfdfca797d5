//! A memory limit that the kernel enforces.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A memory cgroup of version 1 or 2, which is removed on drop.
#[derive(Debug)]
pub struct Cgroup(PathBuf);

impl Cgroup {
    /// Creates one below the cgroup of this process.
    ///
    /// # Panics
    /// Without root, or without the memory controller.
    #[must_use]
    pub fn create(limit_bytes: usize) -> Self {
        static CREATED: AtomicUsize = AtomicUsize::new(0);
        let own = fs::read_to_string("/proc/self/cgroup").unwrap();
        let path = |marker| own.lines().find_map(|line| Some(line.split_once(marker)?.1));
        let (parent, memory, swap) = if let Some(path) = path(":memory:/") {
            let parent = Path::new("/sys/fs/cgroup/memory").join(path);
            (parent, "memory.limit_in_bytes", ("memory.memsw.limit_in_bytes", limit_bytes))
        } else {
            // In version 2, a cgroup with processes cannot pass a controller to its children.
            let own = Path::new("/sys/fs/cgroup").join(path("0::/").unwrap());
            let parent = own.ancestors().find(|dir| {
                fs::read_to_string(dir.join("cgroup.subtree_control"))
                    .is_ok_and(|it| it.contains("memory"))
            });
            let parent = parent.expect("a cgroup delegates the memory controller");
            (parent.to_owned(), "memory.max", ("memory.swap.max", 0))
        };

        let number = CREATED.fetch_add(1, Ordering::Relaxed);
        let cgroup = Self(parent.join(format!("drystone-test-{}-{number}", std::process::id())));
        fs::create_dir(&cgroup.0).expect("creating a cgroup needs root");
        fs::write(cgroup.0.join(memory), limit_bytes.to_string()).unwrap();
        if cgroup.0.join(swap.0).exists() {
            fs::write(cgroup.0.join(swap.0), swap.1.to_string()).unwrap();
        }
        cgroup
    }

    /// A program, to be run in this cgroup with an empty environment.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("/bin/sh");
        command.env_clear().args(["-c", r#"echo $$ >"$0" && exec "$@""#]);
        command.arg(self.0.join("cgroup.procs")).arg(program);
        command
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}
