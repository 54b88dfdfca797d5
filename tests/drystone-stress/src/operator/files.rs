//! The files of a data directory (`docs/internals/formats/data-directory.md`), and their faults.

use super::plan::{Damage, File, FileFault};
use crate::tools;
use anyhow::Context as _;
use rand::RngExt as _;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rustix::fs::{XattrFlags, fsetxattr};
use std::fs;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

/// Folders whose files the member does not depend on.
const UNUSED: [&str; 3] = ["damaged", "etcd", "snapshots"];
/// Where a repair moves the member's data.
const DAMAGED: [&str; 2] = ["member/damaged", "member/wal/damaged"];
const SECTOR: usize = 512;
/// The exit code of rsync if source files were deleted while it ran.
const RSYNC_FILES_VANISHED: i32 = 24;

/// The files below a directory with their sizes, by name. Those that vanish meanwhile are left out.
fn below(dir: &Path, except: &[&str]) -> Vec<(PathBuf, u64)> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let Ok(metadata) = entry.metadata() else { continue };
        if !metadata.is_dir() {
            files.push((entry.path(), metadata.len()));
        } else if !except.iter().any(|name| entry.file_name() == *name) {
            files.extend(below(&entry.path(), except));
        }
    }
    files.sort();
    files
}

fn kind(path: &Path) -> File {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if name.ends_with(".wal") {
        File::Log
    } else if name.ends_with(".sst") {
        File::Table
    } else if name == "CURRENT" || name.starts_with("MANIFEST") {
        File::Catalogue
    } else {
        File::Other
    }
}

fn table_bytes(files: &[(PathBuf, u64)]) -> u64 {
    files.iter().filter(|(path, _)| kind(path) == File::Table).map(|(_, bytes)| bytes).sum()
}

/// The size of the store's tables.
pub(super) fn store_bytes(data_dir: &Path) -> u64 {
    table_bytes(&below(data_dir, &UNUSED))
}

/// The same, with the tables that a repair has moved.
pub(super) fn kept_bytes(data_dir: &Path) -> u64 {
    table_bytes(&below(data_dir, &[]))
}

/// A young store may have no tables yet.
pub(super) fn has_store(data_dir: &Path) -> bool {
    below(data_dir, &UNUSED).iter().any(|(path, _)| kind(path) == File::Catalogue)
}

/// Whether a repair has begun to move the member's data.
pub(super) fn has_given_up_data(data_dir: &Path) -> bool {
    DAMAGED.iter().any(|name| data_dir.join(name).exists())
}

/// Deletes what repairs have kept, and lifts their daily limit. A list of one repair stays, to be corrupted too.
pub(super) fn forget_repairs(data_dir: &Path) -> anyhow::Result<()> {
    let list = data_dir.join("member/repairs.json");
    if fs::read(&list).is_ok_and(|text| text.contains(&b',')) {
        fs::remove_file(list)?;
    }
    DAMAGED.iter().try_for_each(|name| remove(&data_dir.join(name)))
}

/// Changes a byte before the zeros at the end of any file. A single bit more often leaves a text valid.
pub(super) fn flip_any(data_dir: &Path, random: &mut SmallRng) -> anyhow::Result<String> {
    // The member deletes files meanwhile.
    let open = |(path, _): (PathBuf, u64)| {
        Some((fs::read(&path).ok()?, fs::File::options().write(true).open(&path).ok()?, path))
    };
    let mut files = Vec::from_iter(below(data_dir, &[]).into_iter().filter_map(open));
    files.retain(|(bytes, ..)| !bytes.is_empty());
    let (bytes, file, path) = files.choose(random).context("there are no files")?;

    let place = random.random_range(0..=bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0));
    let masks = [1 << random.random_range(0..8), random.random_range(1..=u8::MAX)];
    let mask = masks[random.random_range(0..2)];
    file.write_all_at(&[bytes[place] ^ mask], place as u64)?;
    Ok(format!("byte {place} of {} is flipped with {mask:#04x}", path.display()))
}

/// The file that a damage hits, if the directory has one of that kind.
pub(super) fn choose(data_dir: &Path, damage: Damage) -> Option<PathBuf> {
    let wanted = if damage.file == File::LargestTable { File::Table } else { damage.file };
    let mut files = below(data_dir, &UNUSED);
    files.retain(|(path, bytes)| kind(path) == wanted && *bytes > 0);
    let chosen = match damage.file {
        File::Log => files.last(),
        File::LargestTable => files.iter().max_by_key(|(_, bytes)| *bytes),
        _ => files.get(usize::from(damage.percent) % files.len().max(1)),
    };
    chosen.map(|(path, _)| path.clone())
}

/// Damages a file. One that goes missing is moved to `aside`.
pub(super) fn damage(path: &Path, damage: Damage, aside: &Path) -> io::Result<()> {
    let bytes = fs::read(path)?;
    let mut length = bytes.len();
    if damage.file == File::Log {
        // A segment ends in zeros. Damage in its last batch cannot be told from a torn write.
        let sectors = bytes.chunks(SECTOR).take_while(|sector| *sector != [0; SECTOR]).count();
        length = sectors * SECTOR / 2;
    }
    let place = length * usize::from(damage.percent) / 100;
    let offset = place as u64;
    let file = fs::OpenOptions::new().write(true).open(path)?;
    match damage.fault {
        FileFault::Flipped => file.write_all_at(&[!bytes.get(place).copied().unwrap_or(0)], offset),
        FileFault::BadSector => {
            Ok(fsetxattr(&file, "user.bad-sector", &offset.to_ne_bytes(), XattrFlags::empty())?)
        }
        FileFault::Cut => file.set_len(offset),
        FileFault::Missing => fs::rename(path, aside),
    }
}

/// Removes a directory, if it is there.
pub(super) fn remove(dir: &Path) -> anyhow::Result<()> {
    if dir.exists() {
        fs::remove_dir_all(dir).with_context(|| format!("cannot remove {}", dir.display()))?;
    }
    Ok(())
}

/// Puts the directory `from` in the place of `to`.
pub(super) fn replace(from: &Path, to: &Path) -> anyhow::Result<()> {
    remove(to)?;
    fs::rename(from, to).with_context(|| format!("cannot move {}", from.display()))
}

/// Puts a copy of the directory `from` in the place of `to`.
pub(super) fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    remove(to)?;
    tools::run(["cp", "-a", tools::path_arg(from)?, tools::path_arg(to)?]).map(drop)
}

/// Copies new and changed files of the directory `from` into `to`, and deletes nothing.
pub(super) fn rsync(from: &Path, to: &Path) -> anyhow::Result<()> {
    let from = format!("{}/", tools::path_arg(from)?);
    // By default, rsync misses a change in the same second as the previous pass.
    let args = ["rsync", "-a", "--sparse", "--modify-window=-1", &from, tools::path_arg(to)?];
    let output = tools::output(&args, "")?;
    anyhow::ensure!(
        matches!(output.status.code(), Some(0 | RSYNC_FILES_VANISHED)),
        "rsync failed ({}): {}",
        output.status,
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}
