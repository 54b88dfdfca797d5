//! Snapshots for members that lag behind the start of the log.
//!
//! A checkpoint flushes the store first, which may take long on a slow disk. So each one is made on
//! a thread of its own, one at a time for each member: a leader that stops applying would give up
//! its leadership.

use crate::member::inputs::ApplyInput;
use crate::member::snapshots;
use crossbeam_channel::Sender;
use drystone_backend::Backend;
use drystone_datadir::Layout;
use drystone_types::{Applied, LogIndex, MemberId};
use std::path::Path;
use std::sync::Arc;

/// Starts a checkpoint for `to`; [`ApplyInput::SnapshotMade`] follows.
pub(crate) fn start(
    backend: Arc<dyn Backend>,
    layout: &Layout,
    to: MemberId,
    apply: &Sender<ApplyInput>,
) {
    let (layout, done) = (layout.clone(), apply.clone());
    let make = move || {
        let _ = done.send(ApplyInput::SnapshotMade(to, make(&*backend, &layout, to)));
    };
    if let Err(error) = std::thread::Builder::new().name("checkpoint".to_owned()).spawn(make) {
        let _ = apply.send(ApplyInput::SnapshotMade(to, Err(error.to_string())));
    }
}

/// Makes a checkpoint where [`snapshots::outgoing`] expects it, and returns the last entry it
/// contains: batches that were written meanwhile may be in it.
fn make(backend: &dyn Backend, layout: &Layout, to: MemberId) -> Result<Applied, String> {
    let unfinished = snapshots::outgoing(layout, LogIndex(0), to);
    let rename = |from: &Path, to: &Path| {
        drystone_datadir::make_room(to)
            .and_then(|()| std::fs::rename(from, to))
            .map_err(|e| e.to_string())
    };
    drystone_datadir::make_room(&unfinished).map_err(|error| error.to_string())?;
    let copy = backend.checkpoint(&unfinished).map_err(|error| error.to_string())?;
    rename(&unfinished, &snapshots::outgoing(layout, copy.index, to))?;
    Ok(copy)
}
