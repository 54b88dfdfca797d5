//! The archive in a directory or a bucket.

mod notes;
mod open;
mod plaintext;

use crate::image::Unpacker;
use crate::name::{self, BaseName, LogName};
use crate::plan::{Object, Timeline};
use crate::retention::Expired;
use crate::seal::{self, Opener, Sealer};
use crate::{Batch, Error, Head, ImageHeader, Invalid, Key, Listing, Target};
use bytes::Bytes;
use drystone_types::{ClusterId, LogIndex};
use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{GetOptions, ObjectMeta, ObjectStore, ObjectStoreExt, WriteMultipart};
use std::fmt::Display;
use std::sync::Arc;

/// The smallest part of an image that is sent at once. A bucket takes at most 10,000 parts.
const PART_BYTES_MIN: u64 = 8 << 20;
const PARTS_MAX: u64 = 9_000;
/// Parts of an image that are on their way at once.
const PARTS_WAITING_MAX: usize = 2;
/// A store answers only when it has removed all objects of a request, which must not take until the
/// read timeout.
const DELETED_AT_ONCE_MAX: usize = 50;
/// The newest timelines, among which a member looks for its own.
pub(crate) const TIMELINES_MAX: usize = 64;
/// Timelines that are listed concurrently.
const LISTED_AT_ONCE_MAX: usize = 16;

/// The archives of clusters below one URL. Clones are cheap.
#[derive(Clone, Debug)]
pub struct Archive {
    store: Arc<dyn ObjectStore>,
    root: Path,
    key: Option<Key>,
}

impl Archive {
    /// An archive at the root of any object store.
    #[must_use]
    pub fn in_store(store: Arc<dyn ObjectStore>, key: Option<Key>) -> Self {
        Self { store, root: Path::default(), key }
    }

    /// The id of the key for writing; 0 without one.
    pub(crate) fn key_id(&self) -> u64 {
        self.key.as_ref().map_or(0, Key::id)
    }

    /// The clusters that have an archive here.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn clusters(&self) -> Result<Vec<ClusterId>, Error> {
        Ok(self.folders(&self.root).await?.into_iter().map(ClusterId).collect())
    }

    async fn folders(&self, path: &Path) -> Result<Vec<u64>, Error> {
        let path = (!path.is_root()).then_some(path);
        let found = self.store.list_with_delimiter(path).await?.common_prefixes;
        let mut numbers: Vec<u64> =
            found.iter().filter_map(|folder| name::number(folder.filename()?)).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    fn cluster(&self, cluster: ClusterId) -> Path {
        self.root.clone().join(format!("{:016x}", cluster.0))
    }

    fn timeline_path(&self, cluster: ClusterId, timeline: u64) -> Path {
        self.cluster(cluster).join(format!("{timeline:016x}"))
    }

    fn path(&self, cluster: ClusterId, timeline: u64, kind: &str, name: impl Display) -> Path {
        self.timeline_path(cluster, timeline).join(kind).join(name.to_string())
    }

    /// Everything that is archived for a cluster, oldest timeline first.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn timelines(&self, cluster: ClusterId) -> Result<Vec<Timeline>, Error> {
        let mut timelines = Vec::new();
        for id in self.timeline_ids(cluster).await? {
            timelines.push(self.timeline(cluster, id, false).await?);
        }
        Ok(timelines)
    }

    pub(crate) async fn timeline_ids(&self, cluster: ClusterId) -> Result<Vec<u64>, Error> {
        self.folders(&self.cluster(cluster)).await
    }

    /// [`Archive::timelines`] with their heads, without those that have no objects.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn listings(&self, cluster: ClusterId) -> Result<Vec<Listing>, Error> {
        self.listings_from(cluster, usize::MAX, |_| LogIndex(0)).await
    }

    /// [`Archive::listings`] without the batches that are too old to matter for restoring `target`.
    pub async fn listings_for(
        &self,
        cluster: ClusterId,
        target: Target,
    ) -> Result<Vec<Listing>, Error> {
        self.listings_from(cluster, usize::MAX, |listing| listing.needed_from(target)).await
    }

    /// The newest timelines with just enough batches for [`Listing::last`]: those after the head.
    pub async fn ends(&self, cluster: ClusterId) -> Result<Vec<Listing>, Error> {
        self.listings_from(cluster, TIMELINES_MAX, |listing| listing.last().index).await
    }

    /// [`Archive::listing`] for the newest `count` timelines, oldest first.
    async fn listings_from(
        &self,
        cluster: ClusterId,
        count: usize,
        from: impl Fn(&Listing) -> LogIndex + Copy,
    ) -> Result<Vec<Listing>, Error> {
        let mut ids = self.timeline_ids(cluster).await?;
        ids.drain(..ids.len().saturating_sub(count));

        // The head first: it is written after the batches that it covers.
        let list = |id| async move {
            self.listing(cluster, id, self.head(cluster, id).await?, from).await
        };
        let listed = futures::stream::iter(ids).map(list).buffered(LISTED_AT_ONCE_MAX);
        let mut listings: Vec<Listing> = listed.try_collect().await?;
        listings.retain(|listing| listing.head.is_some() || listing.timeline.end().is_some());
        Ok(listings)
    }

    /// The newest timeline, from its newest image on.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn newest(&self, cluster: ClusterId) -> Result<Option<Timeline>, Error> {
        match self.timeline_ids(cluster).await?.last() {
            Some(id) => Ok(Some(self.timeline(cluster, *id, true).await?)),
            None => Ok(None),
        }
    }

    /// A timeline; with `newest_only`, without the batches before its newest image.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn timeline(
        &self,
        cluster: ClusterId,
        id: u64,
        newest_only: bool,
    ) -> Result<Timeline, Error> {
        let from = |listing: &Listing| if newest_only { listing.last().index } else { LogIndex(0) };
        Ok(self.listing(cluster, id, None, from).await?.timeline)
    }

    /// Lists the images of a timeline, and then its batches from the entry that `from` chooses by those images and
    /// the head. A busy cluster writes 17,280 batches a day, and a bucket lists 1,000 per request.
    pub(crate) async fn listing(
        &self,
        cluster: ClusterId,
        id: u64,
        head: Option<Head>,
        from: impl Fn(&Listing) -> LogIndex,
    ) -> Result<Listing, Error> {
        let folder = self.timeline_path(cluster, id);
        let bases = self.objects(&folder.clone().join("base"), None, BaseName::parse).await?;
        let mut listing = Listing { timeline: Timeline { id, bases, logs: Vec::new() }, head };

        let first = from(&listing);
        let folder = folder.join("log");
        let offset = (first.0 > 0).then(|| folder.clone().join(format!("{:016x}", first.0)));
        listing.timeline.logs = match self.objects(&folder, offset.as_ref(), LogName::parse).await {
            // Some stores refuse a listing that begins after a name.
            Err(_) if offset.is_some() => self.objects(&folder, None, LogName::parse).await?,
            listed => listed?,
        };
        listing.timeline.logs.retain(|log| log.name.first >= first);
        Ok(listing)
    }

    /// The objects in a folder, in the order of their names.
    async fn objects<N: Copy + Ord>(
        &self,
        folder: &Path,
        from: Option<&Path>,
        parse: impl Fn(&str) -> Option<N>,
    ) -> Result<Vec<Object<N>>, Error> {
        let listed = match from {
            Some(from) => self.store.list_with_offset(Some(folder), from),
            None => self.store.list(Some(folder)),
        };
        let parsed = |meta: ObjectMeta| {
            let name = parse(meta.location.filename()?)?;
            Some(Object { name, bytes: meta.size })
        };
        let found = listed.map_ok(parsed).try_filter_map(async |found| Ok(found));
        let mut found: Vec<_> = found.try_collect().await?;
        found.sort_by_key(|object| object.name);
        Ok(found)
    }

    /// Writes a batch of entries. Returns the number of bytes.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn put_log(
        &self,
        cluster: ClusterId,
        timeline: u64,
        name: LogName,
        batch: Vec<u8>,
    ) -> Result<u64, Error> {
        let bytes = match &self.key {
            Some(key) => {
                let mut sealer = Sealer::new(key, &name.to_string())?;
                let mut sealed = sealer.push(&batch)?;
                sealed.extend(sealer.finish()?);
                sealed
            }
            None => batch,
        };
        let written = bytes.len() as u64;
        let put = self.store.put(&self.path(cluster, timeline, "log", name), bytes.into()).await;
        let Err(error) = put.map_err(Error::from) else { return Ok(written) };
        // An earlier attempt may have written it, and only its answer was lost.
        if error.may_be_refused_replacement() && self.log(cluster, timeline, name).await.is_ok() {
            return Ok(written);
        }
        Err(error)
    }

    /// Reads a batch of entries.
    ///
    /// # Errors
    /// When the store fails, or the object is damaged.
    pub async fn log(
        &self,
        cluster: ClusterId,
        timeline: u64,
        name: LogName,
    ) -> Result<Batch, Error> {
        let path = self.path(cluster, timeline, "log", name);
        let found = self.store.get(&path).await?.bytes().await?;
        let mut plain = Plain::new(self.key.as_ref(), &name.to_string());
        let mut bytes = plain.push(found)?;
        let rest = plain.finish()?;
        if !rest.is_empty() {
            bytes = [bytes, rest].concat().into();
        }
        let batch = Batch::decode(&bytes).and_then(|batch| {
            let is_named =
                batch.first == name.first && batch.count() == name.last.0 + 1 - name.first.0;
            is_named.then_some(batch).ok_or(Invalid("its entries do not match its name"))
        });
        batch.map_err(|Invalid(reason)| Error::damaged(path.to_string(), reason))
    }

    /// Begins to write a base image of about `bytes`.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn put_base(
        &self,
        cluster: ClusterId,
        timeline: u64,
        name: BaseName,
        bytes: u64,
    ) -> Result<BaseUpload, Error> {
        let path = self.path(cluster, timeline, "base", name);
        let key = self.key.as_ref();
        let sealer = key.map(|key| Sealer::new(key, &name.to_string())).transpose()?;
        let part_bytes = PART_BYTES_MIN.max(bytes / PARTS_MAX);
        let part_bytes = usize::try_from(part_bytes).unwrap_or(usize::MAX);
        let parts = self.store.put_multipart(&path).await?;
        let parts = WriteMultipart::new_with_chunk_size(parts, part_bytes);
        Ok(BaseUpload { parts, sealer, bytes: 0 })
    }

    /// Reads the snapshot in a base image piece by piece. `out` also gets the image's header.
    ///
    /// # Errors
    /// When the store fails, the object is damaged, or `out` fails.
    pub async fn image(
        &self,
        cluster: ClusterId,
        timeline: u64,
        name: BaseName,
        out: impl FnMut(&ImageHeader, &[u8]) -> Result<(), Error>,
    ) -> Result<ImageHeader, Error> {
        let mut snapshot = Unpacker::new(name, out);
        let path = self.path(cluster, timeline, "base", name);
        let mut plain = Plain::new(self.key.as_ref(), &name.to_string());

        // The store's client resumes a broken download only during its first 30 seconds.
        let (mut offset, mut requested_at) = (0, 0);
        let mut pieces = self.store.get(&path).await?.into_stream();
        while let Some(piece) = pieces.next().await {
            if piece.is_err() && offset > requested_at {
                let rest = GetOptions::new().with_range(Some(offset..));
                pieces = self.store.get_opts(&path, rest).await?.into_stream();
                requested_at = offset;
                continue;
            }
            let piece = piece?;
            offset += piece.len() as u64;
            snapshot.push(&plain.push(piece)?)?;
        }
        snapshot.push(&plain.finish()?)?;
        snapshot.finish()
    }

    /// Removes objects. One that is gone already is no error.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn remove(&self, cluster: ClusterId, expired: &[Expired]) -> Result<(), Error> {
        let path = |object: &Expired| match object {
            Expired::Base(timeline, name) => self.path(cluster, *timeline, "base", name),
            Expired::Log(timeline, name) => self.path(cluster, *timeline, "log", name),
        };
        // All images are gone before the first batch goes.
        for kind in expired.chunk_by(|a, b| std::mem::discriminant(a) == std::mem::discriminant(b))
        {
            self.delete(kind.iter().map(path).collect()).await?;
        }
        Ok(())
    }

    /// Writes a small object and removes it again, to show that backups can be written and can expire.
    /// `time_ms` makes its name new. Returns why it cannot be removed, if so.
    ///
    /// # Errors
    /// When it cannot be written.
    pub async fn try_write(&self, time_ms: u64) -> Result<Option<Error>, Error> {
        let path = self.root.clone().join(format!("write-test-{time_ms}"));
        self.store.put(&path, "This object can be removed.\n".into()).await?;
        Ok(self.delete(vec![path]).await.err())
    }

    async fn delete(&self, paths: Vec<Path>) -> Result<(), Error> {
        for paths in paths.chunks(DELETED_AT_ONCE_MAX) {
            let paths: Vec<_> = paths.iter().cloned().map(Ok).collect();
            let mut deleted = self.store.delete_stream(futures::stream::iter(paths).boxed());
            while let Some(outcome) = deleted.next().await {
                match outcome {
                    Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                    Err(error) => return Err(error.into()),
                }
            }
        }
        Ok(())
    }
}

/// A base image that is being written. It exists when [`BaseUpload::finish`] returns.
#[derive(Debug)]
pub struct BaseUpload {
    parts: WriteMultipart,
    sealer: Option<Sealer>,
    bytes: u64,
}

impl BaseUpload {
    /// Writes the next bytes. Waits while too much is on its way.
    ///
    /// # Errors
    /// When the store fails. Call [`BaseUpload::abort`] then.
    pub async fn write(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.parts.wait_for_capacity(PARTS_WAITING_MAX).await?;

        let sealed = self.sealer.as_mut().map(|sealer| sealer.push(bytes)).transpose()?;
        let stored = sealed.as_deref().unwrap_or(bytes);
        self.bytes += stored.len() as u64;
        self.parts.write(stored);
        Ok(())
    }

    /// Completes the image. Returns its size.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn finish(mut self) -> Result<u64, Error> {
        if let Some(sealer) = self.sealer {
            let sealed = sealer.finish()?;
            self.bytes += sealed.len() as u64;
            self.parts.write(&sealed);
        }
        self.parts.finish().await?;
        Ok(self.bytes)
    }

    /// Drops what was written.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn abort(self) -> Result<(), Error> {
        Ok(self.parts.abort().await?)
    }
}

/// Gives the plain bytes of an object that may be encrypted.
struct Plain<'a> {
    key: Option<&'a Key>,
    name: String,
    /// `None` until the first bytes show whether it is encrypted.
    opener: Option<Option<Opener>>,
}

impl<'a> Plain<'a> {
    fn new(key: Option<&'a Key>, name: &str) -> Self {
        Self { key, name: name.to_owned(), opener: None }
    }

    fn push(&mut self, bytes: Bytes) -> Result<Bytes, Error> {
        if bytes.is_empty() {
            return Ok(bytes);
        }
        if self.opener.is_none() {
            let object = || self.name.clone();
            self.opener = Some(match (self.key, seal::is_sealed(&bytes)) {
                (Some(key), true) => Some(Opener::new(key, &self.name)),
                (None, false) => None,
                (None, true) => return Err(Error::NoKey { object: object() }),
                (Some(_), false) => return Err(Error::NotEncrypted { object: object() }),
            });
        }
        match self.opener.as_mut().and_then(Option::as_mut) {
            Some(opener) => Ok(opener.push(&bytes)?.into()),
            None => Ok(bytes),
        }
    }

    fn finish(self) -> Result<Bytes, Error> {
        match self.opener.flatten() {
            Some(opener) => Ok(opener.finish()?.into()),
            None => Ok(Bytes::new()),
        }
    }
}
