//! Snapshots for members that lag behind the start of the log.
//!
//! A checkpoint flushes the store first, which may take long on a slow disk. So each one is made on
//! a thread of its own, one at a time for each member: a leader that stops applying would give up
//! its leadership.

use crate::member::cluster::Cluster;
use crate::member::inputs::ApplyInput;
use crate::member::snapshots;
use crossbeam_channel::Sender;
use drystone_backend::Backend;
use drystone_datadir::Layout;
use drystone_types::{Applied, MemberId};
use std::sync::Arc;

/// Starts a checkpoint for `to`; [`ApplyInput::SnapshotMade`] follows.
pub(crate) fn start(
    backend: Arc<dyn Backend>,
    cluster: &Cluster,
    to: MemberId,
    apply: &Sender<ApplyInput>,
) {
    let layout = cluster.layout.clone();
    let writers = cluster.writers.clone();
    let done = apply.clone();
    let make = move || {
        if let Some(made) = writers.run(move || make(&*backend, &layout, to)) {
            let _ = done.send(ApplyInput::SnapshotMade(to, made));
        }
    };
    if let Err(error) = std::thread::Builder::new().name("checkpoint".to_owned()).spawn(make) {
        let _ = apply.send(ApplyInput::SnapshotMade(to, Err(error.to_string())));
    }
}

/// Makes a checkpoint where [`snapshots::outgoing`] expects it, and returns the last entry it
/// contains: batches that were written meanwhile may be in it.
fn make(backend: &dyn Backend, layout: &Layout, to: MemberId) -> Result<Applied, String> {
    // Raft asks for one only when none is being sent to the member. Those that are left were never sent.
    snapshots::remove_outgoing(layout, to);
    let unfinished = snapshots::unfinished(layout, to);
    let made =
        backend.checkpoint(&unfinished).map_err(|error| error.to_string()).and_then(|copy| {
            let finished = snapshots::outgoing(layout, copy.index, to);
            std::fs::rename(&unfinished, finished).map_err(|error| error.to_string())?;
            Ok(copy)
        });
    if let Err(error) = drystone_datadir::make_room(&unfinished) {
        tracing::warn!(%error, "failed to remove a checkpoint");
    }
    made
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_backend::MemBackend;

    #[test]
    fn the_end_of_a_transfer_removes_no_checkpoint_that_is_being_made_or_is_for_another_member() {
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout::new(folder.path(), None);
        layout.create().unwrap();
        let one = MemberId(0xa);
        let other = MemberId(0xab);
        let being_made = [(); 2].map(|()| snapshots::unfinished(&layout, one));
        being_made.iter().for_each(|dir| std::fs::create_dir(dir).unwrap());
        let [for_one, for_other] = [one, other].map(|to| {
            // The second replaces the first.
            let [_, copy] = [(); 2].map(|()| make(&MemBackend::new(), &layout, to).unwrap());
            snapshots::outgoing(&layout, copy.index, to)
        });
        assert_eq!(std::fs::read_dir(layout.snapshots()).unwrap().count(), 4);
        snapshots::remove_outgoing(&layout, one);
        assert!(!for_one.exists());
        assert!(for_other.exists() && being_made.iter().all(|dir| dir.exists()));
    }
}
