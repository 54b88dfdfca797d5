//! The small objects of a timeline that change: its head, and the request for an image.
//!
//! Each has one name, and is replaced. A bucket with a retention policy refuses that. There, each later
//! version is a new object in a folder beside the first, with a name that sorts before all earlier ones.

use crate::name::number;
use crate::{Archive, BaseName, Error, Head};
use bytes::Bytes;
use drystone_types::ClusterId;
use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};

/// The most that is read of a note.
const NOTE_BYTES_MAX: u64 = 4 << 10;
/// Buckets list by name, so the newest version is on the first page, which has so many.
const FIRST_PAGE: usize = 1_000;

#[derive(Clone, Copy, Debug)]
struct Note {
    name: &'static str,
    /// The folder of its later versions.
    folder: &'static str,
}

const HEAD: Note = Note { name: "head", folder: "heads" };
const REQUEST: Note = Note { name: "request", folder: "requests" };

/// The name of a later version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Version {
    /// Falls with each version.
    countdown: u64,
    time_ms: u64,
}

impl Version {
    fn parse(name: &str) -> Option<Self> {
        let (countdown, time_ms) = name.split_once('-')?;
        Some(Self { countdown: number(countdown)?, time_ms: number(time_ms)? })
    }

    fn path(self, folder: &Path) -> Path {
        folder.clone().join(format!("{:016x}-{:016x}", self.countdown, self.time_ms))
    }
}

impl Archive {
    /// `None` if it is missing or damaged. No state depends on it.
    pub(crate) async fn head(&self, cluster: ClusterId, id: u64) -> Result<Option<Head>, Error> {
        let notes = self.read_note(&self.timeline_path(cluster, id), HEAD).await?;
        let heads = notes.iter().filter_map(|bytes| Head::decode(bytes).ok());
        Ok(heads.max_by_key(|head| (head.index, head.time_ms)))
    }

    pub(crate) async fn put_head(
        &self,
        cluster: ClusterId,
        id: u64,
        head: &Head,
    ) -> Result<(), Error> {
        let timeline = self.timeline_path(cluster, id);
        self.put_note(&timeline, HEAD, head.time_ms, head.encode().into()).await
    }

    /// Asks the leader for an image after `newest`, the newest one of its timeline. It sees that at
    /// its next check.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn request_image(
        &self,
        cluster: ClusterId,
        timeline: u64,
        newest: BaseName,
    ) -> Result<(), Error> {
        let timeline = self.timeline_path(cluster, timeline);
        self.put_note(&timeline, REQUEST, newest.time_ms, newest.to_string().into()).await
    }

    /// The images after which another one was requested.
    pub(crate) async fn image_requests(
        &self,
        cluster: ClusterId,
        id: u64,
    ) -> Result<Vec<BaseName>, Error> {
        let notes = self.read_note(&self.timeline_path(cluster, id), REQUEST).await?;
        Ok(notes.iter().filter_map(|text| BaseName::parse(str::from_utf8(text).ok()?)).collect())
    }

    /// Removes the versions from before `time_ms`, but not the newest.
    pub(crate) async fn remove_old_notes(
        &self,
        cluster: ClusterId,
        id: u64,
        time_ms: u64,
    ) -> Result<(), Error> {
        for note in [REQUEST, HEAD] {
            let folder = self.timeline_path(cluster, id).join(note.folder);
            let versions = self.versions(&folder, usize::MAX).await?;
            let old = versions.iter().skip(1).rev().filter(|version| version.time_ms < time_ms);
            self.delete(old.map(|version| version.path(&folder)).collect()).await?;
        }
        Ok(())
    }

    /// Removes all notes of a timeline, the newest head last.
    pub(crate) async fn remove_notes(&self, cluster: ClusterId, id: u64) -> Result<(), Error> {
        let timeline = self.timeline_path(cluster, id);
        for note in [REQUEST, HEAD] {
            let folder = timeline.clone().join(note.folder);
            let versions = self.versions(&folder, usize::MAX).await?;
            let mut paths = vec![timeline.clone().join(note.name)];
            paths.extend(versions.iter().rev().map(|version| version.path(&folder)));
            self.delete(paths).await?;
        }
        Ok(())
    }

    /// The object with the note's name, and its newest version. Either may be the later one: a
    /// bucket lets an object be replaced when its retention is over.
    async fn read_note(&self, timeline: &Path, note: Note) -> Result<Vec<Bytes>, Error> {
        let folder = timeline.clone().join(note.folder);
        let mut paths = vec![timeline.clone().join(note.name)];
        paths.extend(self.newest_version(&folder).await?.map(|version| version.path(&folder)));
        let mut notes = Vec::new();
        for path in paths {
            match self.store.get(&path).await {
                Ok(found) if found.meta.size <= NOTE_BYTES_MAX => notes.push(found.bytes().await?),
                Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(notes)
    }

    async fn put_note(
        &self,
        timeline: &Path,
        note: Note,
        time_ms: u64,
        bytes: Bytes,
    ) -> Result<(), Error> {
        let replaced =
            self.store.put(&timeline.clone().join(note.name), bytes.clone().into()).await;
        match replaced.map_err(Error::from) {
            Err(error) if error.may_be_refused_replacement() => {}
            replaced => return replaced.map(drop),
        }
        let folder = timeline.clone().join(note.folder);
        let newest = self.newest_version(&folder).await?;
        let countdown = newest.map_or(u64::MAX, |newest| newest.countdown.saturating_sub(1));
        self.store.put(&Version { countdown, time_ms }.path(&folder), bytes.into()).await?;
        Ok(())
    }

    async fn newest_version(&self, folder: &Path) -> Result<Option<Version>, Error> {
        Ok(self.versions(folder, FIRST_PAGE).await?.first().copied())
    }

    /// At most `count` versions, the newest first.
    async fn versions(&self, folder: &Path, count: usize) -> Result<Vec<Version>, Error> {
        let parse = async |meta: object_store::ObjectMeta| {
            Ok(meta.location.filename().and_then(Version::parse))
        };
        let listed = self.store.list(Some(folder)).take(count).try_filter_map(parse);
        let mut versions: Vec<Version> = listed.try_collect().await?;
        versions.sort_unstable();
        Ok(versions)
    }
}
