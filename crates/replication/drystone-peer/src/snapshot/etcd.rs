//! Snapshots in etcd's form: the MsgSnap, then a bbolt database up to the end of the body.

use super::dir::Partial;
use super::receive::{Pieces, Reader, ReceiveError};
use crate::EtcdSnapshots;
use crate::peer::Shared;
use crate::server::Answer;
use bytes::Bytes;
use drystone_raft::Message;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;

/// As [`super::receive::receive`]. The conversion goes on if the future is dropped, and keeps `permit`.
pub(crate) async fn receive(
    shared: &Shared,
    mut reader: Reader<'_>,
    mut admit: impl FnMut(&Message) -> Result<(), Answer>,
    mut converter: Box<dyn EtcdSnapshots>,
    permit: Arc<OwnedSemaphorePermit>,
) -> Result<(Message, PathBuf), ReceiveError> {
    let mut message = reader.message().await?;
    admit(&message).map_err(ReceiveError::Refused)?;
    let (sender, mut pieces) = Pieces::channel();
    let parent = shared.handler.snapshots.snapshot_dir();
    let convert = move || -> io::Result<_> {
        let _permit = permit;
        let scratch = Partial::create(&parent, "etcd")?;
        let converted = scratch.path().join("converted");
        converter.read(&message, &mut pieces, &converted)?;
        if let Some(snapshot) = &mut message.snapshot {
            // The members are in the converted state now.
            snapshot.data = Bytes::new();
        }
        let dir = Partial::create(&parent, "converted")?;
        std::fs::rename(converted, dir.path())?;
        Ok((message, dir))
    };
    let converting = shared.tasks.spawn_blocking_on(convert, &shared.runtime);
    reader.pass_rest(sender).await?;
    let completed = async {
        let (message, dir) = converting.await??;
        let completing = shared.tasks.spawn_blocking_on(|| dir.complete(), &shared.runtime);
        io::Result::Ok((message, completing.await??))
    };
    let completed = completed.await;
    if completed.is_err() {
        hold_back(shared).await;
    }
    completed.map_err(|error| ReceiveError::Save(error.to_string()))
}

/// Delays a refusal: etcd sends the next snapshot as soon as it has the response.
pub(crate) async fn hold_back(shared: &Shared) {
    shared.stop.run_until_cancelled(tokio::time::sleep(shared.config.snapshot_no_room_pause)).await;
}
