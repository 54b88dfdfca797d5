//! Free and used space on disks.

use anyhow::bail;
use std::path::Path;

pub(crate) use drystone_datadir::space::{bytes_below, existing, free_bytes};

/// Fails before anything is written if the disk is too small.
pub(crate) fn check_space(data_dir: &Path, needed: u64) -> anyhow::Result<()> {
    let free = free_bytes(data_dir)?;
    if free < needed {
        bail!(
            "not enough disk space: {needed} bytes are needed, but only {free} bytes are \
             free for {}",
            data_dir.display()
        );
    }
    Ok(())
}
