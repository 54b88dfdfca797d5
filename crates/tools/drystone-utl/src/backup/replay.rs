//! Restores an image into a temporary store and applies the entries after it.

use super::Opened;
use crate::print::{copying, progress, reading};
use crate::space::{bytes_below, check_space};
use anyhow::{Context, bail};
use drystone_archive::{
    BaseName, Error, ImageHeader, Object, Plan, Reached, Replay, ReplayObserver, Target,
};
use drystone_backend::Backend;
use drystone_rocks::RocksBackend;
use drystone_snapshot::{SnapshotFile, Trailer};
use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::Path;
use std::sync::Arc;

/// How [`replay`] gets to a state.
pub(super) struct Route {
    pub(super) plan: Plan,
    pub(super) target: Target,
    /// Whether an older image may take the place of a corrupted one.
    pub(super) tries_older_images: bool,
}

impl Route {
    pub(super) fn exactly(plan: Plan, target: Target) -> Self {
        Self { plan, target, tries_older_images: false }
    }
}

/// The least that [`replay`] needs on disk. The size of a compressed image is checked when it is read.
pub(super) fn needed_bytes(plan: &Plan) -> u64 {
    2 * plan.base.bytes + plan.logs.iter().map(|log| log.bytes).sum::<u64>()
}

/// Downloads an image and compares it with its SHA-256. The file gets its name when it is complete.
pub(super) fn download(
    opened: &Opened,
    timeline: u64,
    Object { name, bytes }: Object<BaseName>,
    path: &Path,
) -> anyhow::Result<(SnapshotFile, ImageHeader)> {
    let bar = progress("reading the base image", bytes)?;
    let part = path.with_file_name("image.part");
    let mut file = BufWriter::new(File::create(&part)?);
    let mut write = |header: &ImageHeader, piece: &[u8]| {
        if bar.position() == 0 && header.snapshot_bytes > 0 {
            bar.set_length(header.snapshot_bytes);
            let dir = path.parent().unwrap_or(path);
            // What an earlier attempt wrote there is kept or freed, so it counts as free.
            let needed = header.snapshot_bytes.saturating_mul(2).saturating_sub(bytes_below(dir));
            check_space(dir, needed)?;
        }
        bar.inc(piece.len() as u64);
        file.write_all(piece).with_context(|| format!("cannot write {}", path.display()))
    };

    // The callback can only return the archive's error type, so keep the real cause here.
    let mut failed = None;
    let out = |header: &ImageHeader, piece: &[u8]| {
        failed = write(header, piece).err();
        if failed.is_some() { Err(Error::Cancelled) } else { Ok(()) }
    };
    let read = opened.runtime.block_on(opened.archive.image(opened.cluster, timeline, name, out));
    bar.finish_and_clear();
    if let Some(error) = failed {
        return Err(error);
    }
    let header = read?;

    // A resumed restore trusts a file with the final name, so sync and verify it before the rename.
    file.into_inner()?.sync_all()?;
    let checked =
        reading("checking the SHA-256", bar.position(), || SnapshotFile::verify_trailer(&part));
    if checked? != Trailer::Valid {
        let object = format!("the base image {name}");
        bail!(Error::Damaged { object, reason: "SHA-256 mismatch" });
    }
    fs::rename(part, path)?;
    Ok((SnapshotFile::open(path)?, header))
}

/// Copies the image of `plan` into `store`, as far as an earlier attempt in `dir` has not. Returns its
/// header if it was downloaded.
fn load_image(
    opened: &Opened,
    plan: &Plan,
    store: &dyn Backend,
    dir: &Path,
) -> anyhow::Result<ImageHeader> {
    let path = dir.join(format!("{}.db", plan.base.name));
    // The file is removed when its copy has been compared with it.
    let (base, header) = if path.exists() {
        (SnapshotFile::open(&path)?, ImageHeader::default())
    } else if store.applied().index >= plan.base.name.index {
        return Ok(ImageHeader::default());
    } else {
        download(opened, plan.timeline, plan.base, &path)?
    };
    copying("copying the base image", &base, |progress| {
        drystone_snapshot::copy(&base, base.applied(), store, progress)?;
        base.copy_standby(store)
    })?;
    fs::remove_file(path)?;
    File::open(dir)?.sync_all()?;
    Ok(header)
}

/// Restores the target of a route into a store in `dir`, and shows each entry to `observer`. It continues
/// what an earlier attempt with the same route has left there.
pub(super) fn replay(
    opened: &Opened,
    Route { mut plan, target, tries_older_images }: Route,
    dir: &Path,
    observer: Option<Arc<dyn ReplayObserver>>,
) -> anyhow::Result<(Arc<dyn Backend>, Reached)> {
    let store = RocksBackend::open(&dir.join("store"), drystone_rocks::Config::default())?;
    let store: Arc<dyn Backend> = Arc::new(store);

    // An image is verified before it is copied, so a corrupted one leaves nothing in the store, and
    // an older one can take its place.
    let header = loop {
        let error = match load_image(opened, &plan, &*store, dir) {
            Ok(header) => break header,
            Err(error) => error,
        };
        if !tries_older_images || !matches!(error.downcast_ref(), Some(Error::Damaged { .. })) {
            return Err(error);
        }

        // The batches of older images have not been listed yet.
        let listed = opened.archive.timeline(opened.cluster, plan.timeline, false);
        let mut timeline = opened.runtime.block_on(listed)?;
        timeline.bases.retain(|base| base.name < plan.base.name);
        let Ok(older) = drystone_archive::plan(&[timeline], target) else { return Err(error) };
        eprintln!("warning: {error}; trying the previous base image");
        plan = older;
    };

    let applying = progress("applying entries", plan.logs.iter().map(|log| log.bytes).sum())?;
    let open = |settings| {
        let load = || anyhow::Ok(Replay::new(store.clone(), target, settings));
        let loaded = reading("loading the keys", store.size().allocated_bytes, load);
        let replay = loaded.map_err(|error| Error::Member(error.into()))??.after_image(&header);
        Ok(observer.into_iter().fold(replay, Replay::observed_by))
    };
    let archive = &opened.archive;
    let applied = store.applied().index;
    let replay = archive.replay(opened.cluster, (&plan, target), applied, open, |bytes| {
        applying.inc(bytes);
    });
    let reached = opened.runtime.block_on(replay);
    applying.finish_and_clear();
    let reached = reached?;

    // A later attempt must find the state that this one goes on to copy.
    store.flush()?;
    Ok((store, reached))
}
