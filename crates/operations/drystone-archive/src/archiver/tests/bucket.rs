//! A bucket in memory with the restrictions of real ones.

use crate::Archive;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, ObjectStoreExt, PutMode, PutMultipartOptions, PutOptions, PutPayload, PutResult,
    Result,
};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use tokio::sync::watch;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Rules {
    pub(super) refuses_replacements: bool,
    pub(super) refuses_offsets: bool,
    /// Every download breaks after so many bytes.
    pub(super) download_bytes_max: Option<usize>,
}

/// Clones share the objects.
#[derive(Clone, Debug)]
pub(super) struct Bucket {
    objects: Arc<InMemory>,
    rules: Rules,
    hangs: watch::Sender<bool>,
    images_hang: watch::Sender<bool>,
    largest_removal: Arc<AtomicUsize>,
    /// For this many more requests, it looks empty and refuses writes.
    pub(super) unmounted_requests: Arc<AtomicUsize>,
    /// It can be listed, but objects cannot be read or written.
    pub(super) denies_objects: Arc<AtomicBool>,
    pub(super) listed_batches: Arc<AtomicUsize>,
    pub(super) downloaded_bytes: Arc<AtomicUsize>,
}

impl Bucket {
    pub(super) fn new(rules: Rules) -> Self {
        let hangs = watch::Sender::new(false);
        Self {
            objects: Arc::default(),
            rules,
            hangs,
            images_hang: watch::Sender::new(false),
            largest_removal: Arc::default(),
            unmounted_requests: Arc::default(),
            denies_objects: Arc::default(),
            listed_batches: Arc::default(),
            downloaded_bytes: Arc::default(),
        }
    }

    pub(super) fn archive(&self) -> Archive {
        Archive::in_store(Arc::new(self.clone()), None)
    }

    /// Whether listings of folders wait.
    pub(super) fn hang(&self, hangs: bool) {
        self.hangs.send_replace(hangs);
    }

    /// Whether uploads of images wait.
    pub(super) fn hang_images(&self, hang: bool) {
        self.images_hang.send_replace(hang);
    }

    fn is_unmounted(&self) -> bool {
        let left = &self.unmounted_requests;
        left.try_update(Ordering::Relaxed, Ordering::Relaxed, |it| it.checked_sub(1)).is_ok()
    }

    fn check_access(&self, path: &Path) -> Result<()> {
        if self.denies_objects.load(Ordering::Relaxed) {
            return Err(Error::PermissionDenied { path: path.to_string(), source: "403".into() });
        }
        Ok(())
    }

    fn counted(
        &self,
        listed: BoxStream<'static, Result<ObjectMeta>>,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        let batches = self.listed_batches.clone();
        let count = move |object: &ObjectMeta| {
            batches.fetch_add(object.location.as_ref().contains("/log/").into(), Ordering::Relaxed);
        };
        listed.inspect_ok(count).boxed()
    }

    async fn wait_to_upload(&self, path: &Path) {
        if path.as_ref().contains("/base/") {
            self.images_hang.subscribe().wait_for(|hang| !hang).await.map(drop).unwrap();
        }
    }

    /// The most objects that one request has removed.
    pub(super) fn largest_removal(&self) -> usize {
        self.largest_removal.load(Ordering::Relaxed)
    }

    /// The objects with `part` in their paths.
    pub(super) async fn paths(&self, part: &str) -> Vec<Path> {
        let all = self.objects.list(None).map_ok(|object| object.location);
        let mut paths: Vec<Path> = all.try_collect().await.unwrap();
        paths.retain(|path| path.as_ref().contains(part));
        paths
    }

    /// Every object with the tag of its last write.
    pub(super) async fn versions(&self) -> Vec<ObjectMeta> {
        self.objects.list(None).try_collect().await.unwrap()
    }

    /// Replaces the objects with `part` in their paths, or deletes them.
    pub(super) async fn replace(&self, part: &str, bytes: Option<&'static str>) {
        for path in self.paths(part).await {
            match bytes {
                Some(bytes) => drop(self.objects.put(&path, bytes.into()).await.unwrap()),
                None => self.objects.delete(&path).await.unwrap(),
            }
        }
    }

    /// Exchanges all objects for those of `share`.
    pub(super) async fn mount(&self, share: &Self) {
        self.replace("", None).await;
        for path in share.paths("").await {
            let bytes = share.objects.get(&path).await.unwrap().bytes().await.unwrap();
            self.objects.put(&path, bytes.into()).await.unwrap();
        }
    }

    pub(super) async fn damage(&self, path: &Path) {
        let mut bytes = self.objects.get(path).await.unwrap().bytes().await.unwrap().to_vec();
        bytes[50] ^= 1;
        self.objects.put(path, bytes.into()).await.unwrap();
    }
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("bucket")
    }
}

#[async_trait::async_trait]
impl ObjectStore for Bucket {
    async fn put_opts(&self, path: &Path, bytes: PutPayload, _: PutOptions) -> Result<PutResult> {
        self.wait_to_upload(path).await;
        self.check_access(path)?;
        if self.is_unmounted() {
            return Err(Error::Generic { store: "bucket", source: "not mounted".into() });
        }
        let mode =
            if self.rules.refuses_replacements { PutMode::Create } else { PutMode::Overwrite };
        self.objects.put_opts(path, bytes, mode.into()).await
    }

    async fn put_multipart_opts(
        &self,
        path: &Path,
        how: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.wait_to_upload(path).await;
        self.check_access(path)?;
        self.objects.put_multipart_opts(path, how).await
    }

    async fn get_opts(&self, path: &Path, how: GetOptions) -> Result<GetResult> {
        self.check_access(path)?;
        let mut found = self.objects.get_opts(path, how.clone()).await?;
        let bytes = self.objects.get_opts(path, how).await?.bytes().await?;
        self.downloaded_bytes.fetch_add(bytes.len(), Ordering::Relaxed);

        if let Some(limit) = self.rules.download_bytes_max.filter(|limit| *limit < bytes.len()) {
            let reset = Error::Generic { store: "bucket", source: "connection reset".into() };
            let pieces = stream::iter([Ok(bytes.slice(..limit)), Err(reset)]);
            found.payload = object_store::GetResultPayload::Stream(pieces.boxed());
        }
        Ok(found)
    }

    fn delete_stream(
        &self,
        paths: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let largest = self.largest_removal.clone();
        let counted = paths.enumerate().map(move |(number, path)| {
            largest.fetch_max(number + 1, Ordering::Relaxed);
            path
        });
        self.objects.delete_stream(counted.boxed())
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.counted(self.objects.list(prefix))
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        if self.rules.refuses_offsets {
            let refusal = Error::Generic { store: "bucket", source: "no start-after".into() };
            return stream::iter([Err(refusal)]).boxed();
        }
        self.counted(self.objects.list_with_offset(prefix, offset))
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.hangs.subscribe().wait_for(|hangs| !hangs).await.map(drop).unwrap();
        if self.is_unmounted() {
            return InMemory::new().list_with_delimiter(prefix).await;
        }
        self.objects.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, how: CopyOptions) -> Result<()> {
        self.objects.copy_opts(from, to, how).await
    }
}
