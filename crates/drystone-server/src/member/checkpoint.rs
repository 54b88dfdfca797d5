//! Snapshots for members that lag behind the start of the log.
//!
//! A checkpoint flushes the store first, which may take long on a slow disk. So each one is made on
//! a thread of its own, one at a time for each member: a leader that stops applying would give up
//! its leadership.

use crate::member::inputs::ApplyInput;
use crate::member::snapshots;
use crate::member::threads::ApplyThread;
use drystone_backend::Backend;
use drystone_datadir::Layout;
use drystone_types::{Applied, LogIndex, MemberId};
use std::path::Path;

impl ApplyThread {
    /// Starts a checkpoint for `to`; [`ApplyInput::SnapshotMade`] follows.
    pub(crate) fn make_snapshot(&self, to: MemberId) {
        let backend = self.apply.machine().backend().clone();
        let shared = self.shared.clone();
        let make = move || {
            let made = make(&*backend, &shared.layout, to);
            let _ = shared.apply.send(ApplyInput::SnapshotMade(to, made));
        };
        let spawned = std::thread::Builder::new().name("checkpoint".to_owned()).spawn(make);
        if let Err(error) = spawned {
            let failed = ApplyInput::SnapshotMade(to, Err(error.to_string()));
            let _ = self.shared.apply.send(failed);
        }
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
