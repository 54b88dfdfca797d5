//! Restores an image into a temporary store and applies the entries after it.

use super::Opened;
use crate::print::{copying, progress, reading};
use anyhow::{Context, bail};
use drystone_archive::{BaseName, Plan, Reached, Replay, Target};
use drystone_backend::Backend;
use drystone_rocks::RocksBackend;
use drystone_snapshot::{SnapshotFile, Trailer};
use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::Path;
use std::sync::Arc;

/// The bytes on disk that [`replay`] needs at once.
pub(super) fn needed_bytes(plan: &Plan) -> u64 {
    2 * plan.base.bytes + plan.logs.iter().map(|log| log.bytes).sum::<u64>()
}

/// Downloads an image and compares it with its SHA-256. The file gets its name when it is complete.
pub(super) fn download(
    opened: &Opened,
    timeline: u64,
    (name, bytes): (BaseName, u64),
    path: &Path,
) -> anyhow::Result<SnapshotFile> {
    let bar = progress("reading the base image", bytes)?;
    let part = path.with_extension("part");
    let mut file = BufWriter::new(File::create(&part)?);
    let mut failed = None;
    let out = |piece: &[u8]| {
        bar.inc(piece.len() as u64);
        file.write_all(piece).map_err(|error| {
            failed = Some(error);
            drystone_archive::Error::Cancelled
        })
    };
    let read = opened.runtime.block_on(opened.archive.base(opened.cluster, timeline, name, out));
    if let Some(error) = failed {
        return Err(error).with_context(|| format!("cannot write {}", path.display()));
    }
    read?;
    file.into_inner()?.sync_all()?;
    bar.finish_and_clear();
    if reading("checking the SHA-256", bytes, || SnapshotFile::verify_trailer(&part))?
        != Trailer::Valid
    {
        bail!("the SHA-256 of the base image {name} is wrong: it was damaged or cut");
    }
    fs::rename(part, path)?;
    Ok(SnapshotFile::open(path)?)
}

/// Copies the image of `plan` into a store in `dir`, as far as an earlier attempt has not.
fn load_image(opened: &Opened, plan: &Plan, dir: &Path) -> anyhow::Result<Arc<dyn Backend>> {
    let store = RocksBackend::open(&dir.join("store"), drystone_rocks::Config::default())?;
    let (path, image) = (dir.join("base.db"), plan.base);
    // The file is removed when its copy has been compared with it.
    let base = if path.exists() {
        SnapshotFile::open(&path)?
    } else if store.applied().index >= image.name.index {
        return Ok(Arc::new(store));
    } else {
        download(opened, plan.timeline, (image.name, image.bytes), &path)?
    };
    copying("copying the base image", &base, |progress| {
        drystone_snapshot::copy(&base, base.applied(), &store, progress)
    })?;
    fs::remove_file(path)?;
    File::open(dir)?.sync_all()?;
    Ok(Arc::new(store))
}

/// Restores what `plan` describes into a store in `dir`. It continues what an earlier attempt with the
/// same plan and target has left there.
pub(super) fn replay(
    opened: &Opened,
    plan: &Plan,
    target: Target,
    dir: &Path,
) -> anyhow::Result<(Arc<dyn Backend>, Reached)> {
    let store = load_image(opened, plan, dir)?;
    let applied = store.applied().index;
    let logs: Vec<_> = plan.logs.iter().filter(|log| log.name.last >= applied).collect();
    let read =
        |name| opened.runtime.block_on(opened.archive.log(opened.cluster, plan.timeline, name));
    let mut first = logs.first().map(|log| read(log.name)).transpose()?;
    let settings = first.as_ref().map(|batch| batch.settings).unwrap_or_default();
    let load = || Replay::with_settings(store.clone(), target, settings);
    let mut replay = reading("loading the keys", store.size().allocated_bytes, load)?;

    let applying = progress("applying entries", logs.iter().map(|log| log.bytes).sum())?;
    for log in logs {
        let batch = first.take().map_or_else(|| read(log.name), Ok)?;
        replay.apply(&log.name.to_string(), &batch)?;
        applying.inc(log.bytes);
        if replay.is_done() {
            break;
        }
    }
    applying.finish_and_clear();
    // A later attempt must find the state that this one goes on to copy.
    store.flush()?;
    let mut reached = replay.reached();
    if let Target::Revision(revision) = target
        && reached.revision != revision
    {
        bail!("the archive has no revision {revision}: it goes from there to {}", reached.revision);
    }
    if reached.time_ms == 0 {
        reached.time_ms = plan.base.name.time_ms;
    }
    Ok((store, reached))
}
