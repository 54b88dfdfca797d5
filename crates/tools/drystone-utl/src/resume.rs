//! Commands that write a data directory continue after an interruption.

use crate::cancel::advise_if_cancelled;
use anyhow::Context;
use drystone_config::Config;
use drystone_datadir::{Layout, NewDataDir, SEGMENT_BYTES};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// A text that changes when the file is changed or replaced.
pub(crate) fn identify(file: &Path) -> anyhow::Result<String> {
    let found = file.metadata().with_context(|| format!("open {}", file.display()))?;
    let inode = found.ino();
    let bytes = found.len();
    Ok(format!(
        "inode {inode}, {bytes} bytes, modified {}.{:09}",
        found.mtime(),
        found.mtime_nsec()
    ))
}

/// Checks that a restore of `store_bytes` can be written, with its log.
pub(crate) fn check_room(config: &Config, store_bytes: u64) -> anyhow::Result<()> {
    let layout = Layout::new(&config.data_dir, config.wal_dir.as_deref());
    drystone_datadir::space::check_room(&layout, store_bytes, SEGMENT_BYTES.into())
}

/// Tells the user that an attempt is continued, and after Ctrl-C how to continue this one.
pub(crate) fn announce(dir: &NewDataDir, data_dir: &Path) -> anyhow::Result<()> {
    let shown = data_dir.display();
    advise_if_cancelled(format!(
        "{shown} is incomplete; run the same command again to continue, or remove the directory"
    ))?;
    if dir.is_resumed() {
        eprintln!("continuing an interrupted attempt in {shown}");
    }
    Ok(())
}
