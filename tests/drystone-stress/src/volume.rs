//! A member's own disk: an ext4 file system in a file, with power cuts, no space, errors and
//! freezes.

use crate::tools;
use anyhow::{Context as _, ensure};
use rustix::fs::{FallocateFlags, fallocate, statvfs, syncfs};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::task::spawn_blocking;

/// The programs that making and freezing file systems needs.
pub(crate) const PROGRAMS: [&str; 5] = ["timeout", "mount", "umount", "mkfs.ext4", "fsfreeze"];
/// Usual size of a file system. Its file is sparse.
pub(crate) const BYTES: u64 = 2 << 30;
/// Less free space than this counts as none.
const PIECE_MIN: u64 = 4 << 10;
/// How long a file system may stay busy after its last process is gone.
const RELEASE_MAX: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(10);

/// Shuts file systems down at once, as a power failure would: nothing is written any more, not even
/// the journal (`EXT4_IOC_SHUTDOWN` with `EXT4_GOING_FLAGS_NOLOGFLUSH`).
const SHUTDOWN: &str = "\
import fcntl, os, struct, sys
mounts = [os.open(path, os.O_RDONLY) for path in sys.argv[1:]]
for mount in mounts:
    fcntl.ioctl(mount, 0x8004587D, struct.pack('I', 2))
";

/// One file system. It is unmounted when this is dropped.
#[derive(Debug)]
pub(crate) struct Volume {
    image: PathBuf,
    root: PathBuf,
    mounted: bool,
}

impl Volume {
    /// Creates and mounts a file system, with its image and its root in `dir`.
    pub(crate) fn create(dir: &Path, name: &str, bytes: u64) -> anyhow::Result<Volume> {
        let image = dir.join(format!("{name}.ext4"));
        let root = dir.join(name);
        fs::create_dir_all(dir).with_context(|| format!("cannot make {}", dir.display()))?;
        let file = File::create_new(&image);
        let file = file.with_context(|| format!("cannot make {}", image.display()))?;
        file.set_len(bytes).context("cannot size a file system")?;
        tools::run(["mkfs.ext4", "-q", "-F", "-m", "0", tools::path_arg(&image)?])?;
        let mut volume = Volume { image, root, mounted: false };
        volume.mount().context("loop devices do not work here")?;
        Ok(volume)
    }

    fn mount(&mut self) -> anyhow::Result<()> {
        let image = tools::path_arg(&self.image)?;
        let root = tools::path_arg(&self.root)?;
        fs::create_dir_all(root).with_context(|| format!("cannot make {root}"))?;
        tools::run(["mount", "-o", "loop,errors=remount-ro", image, root])?;
        self.mounted = true;
        Ok(())
    }

    /// Ends a power cut, once no process uses it any more.
    pub(crate) fn remount(&mut self) -> anyhow::Result<()> {
        self.unmount().and_then(|()| self.mount())
    }

    fn unmount(&mut self) -> anyhow::Result<()> {
        if !self.mounted {
            return Ok(());
        }

        let root = tools::path_arg(&self.root)?;
        let until = Instant::now() + RELEASE_MAX;
        while let Err(error) = tools::run(["umount", root]) {
            if Instant::now() > until {
                return Err(error);
            }
            std::thread::sleep(POLL);
        }
        self.mounted = false;

        // Every mount namespace created since the mount has a copy of it, so the next mount would get the same
        // failed file system. Removing the mount point detaches those copies.
        fs::remove_dir(root).with_context(|| format!("cannot remove {root}"))
    }

    /// Takes all free space but so many bytes.
    pub(crate) fn fill_but(&self, free_bytes: u64) -> anyhow::Result<()> {
        let ballast = File::create(self.ballast()).context("cannot create the ballast file")?;
        let free = statvfs(&self.root).context("cannot read the free space")?;
        let mut length = 0;
        let mut piece = free.f_bfree * free.f_frsize;
        while piece >= PIECE_MIN {
            match fallocate(&ballast, FallocateFlags::empty(), length, piece) {
                Ok(()) => length += piece,
                Err(rustix::io::Errno::NOSPC) => piece /= 2,
                Err(error) => return Err(error).context("cannot grow the ballast file"),
            }
        }
        ensure!(length > 0, "there was no free space to take");
        if free_bytes > 0 {
            ballast
                .set_len(length.saturating_sub(free_bytes))
                .context("cannot leave free space")?;
            // Freed blocks can be used only after the journal has them.
            ballast.sync_all().context("cannot sync the ballast file")?;
        }
        Ok(())
    }

    /// Frees the space again, and syncs that, so that no power cut reverts it.
    pub(crate) fn drain(&self) -> anyhow::Result<()> {
        // A power cut may have taken the file.
        if self.ballast().exists() {
            fs::remove_file(self.ballast()).context("cannot remove the ballast file")?;
        }
        let root = File::open(&self.root).context("cannot open the volume")?;
        root.sync_all().context("cannot sync the volume's folder")
    }

    pub(crate) fn sync(&self) -> anyhow::Result<()> {
        syncfs(File::open(&self.root)?).context("cannot sync the volume")
    }

    fn ballast(&self) -> PathBuf {
        self.root.join("ballast")
    }

    /// Triggers a file system error in the kernel, which makes the file system read-only. What was
    /// synced stays. [`Volume::repair`] ends it.
    pub(crate) fn refuse_writes(&self) -> anyhow::Result<()> {
        let device = tools::run(["findmnt", "-n", "-o", "SOURCE", tools::path_arg(&self.root)?])?;
        let name = Path::new(device.trim()).file_name().context("a device without a name")?;
        let trigger = Path::new("/sys/fs/ext4").join(name).join("trigger_fs_error");
        fs::write(&trigger, "1").with_context(|| format!("cannot write {}", trigger.display()))
    }

    /// Blocks every write and every sync on it, as a hung disk does, until the [`Freeze`] is dropped.
    /// It first flushes the disk, which must not hold up the caller's other work.
    pub(crate) async fn freeze(&self) -> anyhow::Result<Freeze> {
        let root = tools::path_arg(&self.root)?.to_owned();
        spawn_blocking(move || tools::run(["fsfreeze", "-f", &root]).map(|_| Freeze(root))).await?
    }

    /// Checks and repairs it, once no process uses it any more.
    pub(crate) fn repair(&mut self) -> anyhow::Result<()> {
        self.unmount()?;
        let image = tools::path_arg(&self.image)?;
        let output = tools::output(&["e2fsck", "-fy", image], "")?;
        // e2fsck(8): 0 found nothing, 1 mended what it found.
        let mended = output.status.code().is_some_and(|code| code <= 1);
        let printed = String::from_utf8_lossy(&output.stdout);
        ensure!(mended, "{image} cannot be repaired: {}: {printed}", output.status);
        self.mount()
    }
}

/// A frozen file system. A process that waits for it cannot be killed.
#[derive(Debug)]
pub(crate) struct Freeze(String);

impl Drop for Freeze {
    fn drop(&mut self) {
        if let Err(error) = tools::run(["fsfreeze", "-u", &self.0]) {
            eprintln!("chaos: {} may be left frozen: {error:#}", self.0);
        }
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        if let Err(error) = self.unmount() {
            eprintln!("chaos: {} is left mounted: {error:#}", self.root.display());
        }
    }
}

/// Cuts the power of these file systems at the same instant.
pub(crate) fn cut_power<'a>(volumes: impl IntoIterator<Item = &'a Volume>) -> anyhow::Result<()> {
    let mut args = vec!["python3", "-c", SHUTDOWN];
    for volume in volumes {
        args.push(tools::path_arg(&volume.root)?);
    }
    tools::run(args).map(drop)
}

#[cfg(test)]
mod tests {
    use super::{Volume, fs};
    use std::io::Read as _;
    use std::process::{Command, Stdio};

    #[test]
    #[ignore = "needs root and loop devices; the nightly workflow runs it"]
    fn a_repaired_volume_is_writable_although_another_namespace_had_it_mounted() {
        let dir = tempfile::tempdir().unwrap();
        let mut volume = Volume::create(dir.path(), "disk", 64 << 20).unwrap();
        let mut other = Command::new("unshare")
            .args(["--mount", "sh", "-c", "echo; exec cat"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        other.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();

        volume.refuse_writes().unwrap();
        assert!(fs::write(volume.root.join("file"), "data").is_err());

        volume.repair().unwrap();
        fs::write(volume.root.join("file"), "data").unwrap();
        other.wait().unwrap();
    }
}
