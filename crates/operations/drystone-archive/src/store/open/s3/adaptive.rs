//! Adapts requests to what a bucket demands or lacks, which only its answers show.
//!
//! A bucket with Object Lock refuses uploads without a checksum, while other stores refuse those with
//! one. Some stores have no `DeleteObjects`.

use async_trait::async_trait;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use object_store::aws::AmazonS3;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

/// The most objects of one `DeleteObjects`.
const BULK_MAX: usize = 1_000;
/// After `DeleteObjects` fails, this many batches do without it. The failure may have been temporary, so it is then
/// tried again.
const BATCHES_WITHOUT_BULK: u32 = 16;

/// Clones share what they have learnt.
#[derive(Clone, Debug)]
pub(in crate::store::open) struct Adaptive {
    /// As the variables say.
    usual: AmazonS3,
    /// The same bucket, with checksums on uploads and one request for each removal.
    fallback: AmazonS3,
    needs_checksums: Arc<AtomicBool>,
    batches_without_bulk: Arc<AtomicU32>,
}

impl Adaptive {
    pub(super) fn new(usual: AmazonS3, fallback: AmazonS3, needs_checksums: bool) -> Self {
        let needs_checksums = Arc::new(needs_checksums.into());
        Self { usual, fallback, needs_checksums, batches_without_bulk: Arc::default() }
    }

    fn for_uploads(&self) -> &AmazonS3 {
        if self.needs_checksums.load(Ordering::Relaxed) { &self.fallback } else { &self.usual }
    }

    async fn remove(&self, paths: Vec<Path>) -> Vec<Result<Path>> {
        let count_down = |left: u32| left.checked_sub(1);
        if self
            .batches_without_bulk
            .try_update(Ordering::Relaxed, Ordering::Relaxed, count_down)
            .is_ok()
        {
            return remove_from(&self.fallback, paths).await;
        }

        // Here "not found" may be about the request itself.
        let outcomes = remove_from(&self.usual, paths.clone()).await;
        if outcomes.iter().all(Result::is_ok) {
            return outcomes;
        }

        let outcomes = remove_from(&self.fallback, paths).await;
        if are_gone(&outcomes) {
            self.batches_without_bulk.store(BATCHES_WITHOUT_BULK, Ordering::Relaxed);
            tracing::info!(
                "DeleteObjects failed, so old backups are deleted one at a time for now"
            );
        }
        outcomes
    }
}

async fn remove_from(store: &AmazonS3, paths: Vec<Path>) -> Vec<Result<Path>> {
    store.delete_stream(stream::iter(paths).map(Ok).boxed()).collect().await
}

fn are_gone(outcomes: &[Result<Path>]) -> bool {
    outcomes.iter().all(|outcome| matches!(outcome, Ok(_) | Err(Error::NotFound { .. })))
}

/// `object_store` has the status and the body of an answer only in its text.
fn may_demand_a_checksum(error: &Error) -> bool {
    let text = error.to_string().to_ascii_lowercase();
    let words = ["checksum", "md5", "invalidrequest"];
    text.contains("400 bad request") && words.iter().any(|word| text.contains(word))
}

impl fmt::Display for Adaptive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.usual.fmt(f)
    }
}

#[async_trait]
impl ObjectStore for Adaptive {
    async fn put_opts(&self, path: &Path, bytes: PutPayload, how: PutOptions) -> Result<PutResult> {
        let had_checksum = self.needs_checksums.load(Ordering::Relaxed);
        match self.for_uploads().put_opts(path, bytes.clone(), how.clone()).await {
            Err(error) if !had_checksum && may_demand_a_checksum(&error) => {}
            outcome => return outcome,
        }
        let written = self.fallback.put_opts(path, bytes, how).await?;
        self.needs_checksums.store(true, Ordering::Relaxed);
        Ok(written)
    }

    /// A leader writes a head beside its first image. So at most that image fails for lack of checksums.
    async fn put_multipart_opts(
        &self,
        path: &Path,
        how: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.for_uploads().put_multipart_opts(path, how).await
    }

    async fn get_opts(&self, path: &Path, how: GetOptions) -> Result<GetResult> {
        self.usual.get_opts(path, how).await
    }

    fn delete_stream(
        &self,
        paths: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let store = self.clone();
        let remove = move |paths: Vec<Path>| {
            let store = store.clone();
            async move { Ok::<_, Error>(stream::iter(store.remove(paths).await)) }
        };
        paths.try_chunks(BULK_MAX).map_err(|error| error.1).and_then(remove).try_flatten().boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.usual.list(prefix)
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        self.usual.list_with_offset(prefix, offset)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.usual.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, how: CopyOptions) -> Result<()> {
        self.for_uploads().copy_opts(from, to, how).await
    }
}
