//! A directory as an object store.
//!
//! `object_store` reads it. Writing is done here, because the library's files are readable by everyone,
//! and it leaves files behind when its process is killed.

mod files;
mod mount;

pub(super) use mount::Opener;

use async_trait::async_trait;
use files::Staged;
use futures::stream::BoxStream;
use futures::{StreamExt, TryFutureExt};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMode, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
    UploadPart,
};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fmt, fs, io};

/// How often small writes look for what other processes left behind. That reads every folder.
const SWEEP_INTERVAL: Duration = Duration::from_secs(3600);

/// Like a bucket, it lists no folder without objects. An object is on disk when its write returns.
#[derive(Debug)]
pub(super) struct Directory {
    reader: PrefixStore<LocalFileSystem>,
    root: Arc<std::path::Path>,
    opener: Opener,
    /// When each folder in the root was swept.
    swept: Mutex<BTreeMap<String, Instant>>,
}

/// Fails unless `root` is a directory. Blocks.
pub(super) fn check(root: &std::path::Path) -> io::Result<()> {
    if fs::metadata(root)?.is_dir() { Ok(()) } else { Err(io::ErrorKind::NotADirectory.into()) }
}

/// [`check`], after creating what is missing. Blocks.
pub(super) fn create(root: &std::path::Path) -> io::Result<()> {
    // Nothing is created below a bare mount point. The first listing or write reports it.
    if mount::check(root, Opener::Member).is_err() {
        return Ok(());
    }
    files::create_folders(root).and_then(|()| check(root))
}

impl Directory {
    /// Does no I/O, unlike [`LocalFileSystem::new_with_prefix`], because `root` may be on a share that is down.
    /// A missing `root` looks empty unless its share is not mounted, and the first write creates it.
    pub(super) fn new(root: &std::path::Path, opener: Opener) -> io::Result<Self> {
        let prefix = Path::from_absolute_path(root).map_err(io::Error::other)?;
        let reader = PrefixStore::new(LocalFileSystem::new(), prefix);
        Ok(Self { reader, root: root.into(), opener, swept: Mutex::default() })
    }

    /// Begins a file, after a sweep unless there was one within `sweep_interval`.
    async fn stage(&self, location: &Path, sweep_interval: Duration) -> Result<Staged> {
        let (root, opener) = (self.root.clone(), self.opener);
        let path = root.join(location.as_ref());
        // Only the folder that is written to: the root may have those of other programs.
        let folder = location.as_ref().split_once('/').map(|(folder, _)| folder).filter(|folder| {
            let mut swept = self.swept.lock();
            let is_due = swept.get(*folder).is_none_or(|at| at.elapsed() >= sweep_interval);
            if is_due {
                swept.insert((*folder).to_owned(), Instant::now());
            }
            is_due
        });
        let folder = folder.map(|folder| root.join(folder));
        blocking(path.clone(), move || {
            mount::check(&root, opener)?;
            if let Some(folder) = folder {
                files::sweep(&folder);
            }
            Staged::create(root, path)
        })
        .await
    }

    fn unsupported(&self, operation: &str) -> Error {
        Error::NotImplemented { operation: operation.to_owned(), implementer: self.to_string() }
    }
}

impl fmt::Display for Directory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.root.display().fmt(f)
    }
}

#[async_trait]
impl ObjectStore for Directory {
    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        let replaces = match options.mode {
            PutMode::Overwrite => true,
            PutMode::Create => false,
            PutMode::Update(_) => return Err(self.unsupported("a conditional update")),
        };
        let staged = self.stage(location, SWEEP_INTERVAL).await?;
        blocking(staged.destination.clone(), move || {
            staged.write(0, &payload)?;
            staged.publish(payload.content_length() as u64, replaces)
        })
        .await?;
        Ok(written())
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        _: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        // The rest of another image may take the room that this one needs.
        let staged = self.stage(location, Duration::ZERO).await?;
        Ok(Box::new(Upload { staged: Some(Arc::new(staged)), bytes: 0 }))
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        self.reader.get_opts(location, options).await
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let root = self.root.clone();
        let delete = move |location: Result<Path>| {
            let root = root.clone();
            async move {
                let location = location?;
                let path = root.join(location.as_ref());
                blocking(path.clone(), move || files::remove(&root, &path)).await?;
                Ok(location)
            }
        };
        locations.then(delete).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.reader.list(prefix)
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        self.reader.list_with_offset(prefix, offset)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        // Every reader starts here, to find the clusters or the timelines. The check comes first, because a mount
        // between the two steps must not confirm a listing of the bare mount point.
        let (root, opener) = (self.root.clone(), self.opener);
        blocking(root.to_path_buf(), move || mount::check(&root, opener)).await?;

        let mut found = self.reader.list_with_delimiter(prefix).await?;
        let root = self.root.clone();
        blocking(root.to_path_buf(), move || {
            found.common_prefixes.retain(|folder| !files::is_empty(&root.join(folder.as_ref())));
            Ok(found)
        })
        .await
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> Result<()> {
        Err(self.unsupported("copying"))
    }
}

#[derive(Debug)]
struct Upload {
    /// `None` once it is completed or aborted.
    staged: Option<Arc<Staged>>,
    bytes: u64,
}

#[async_trait]
impl MultipartUpload for Upload {
    fn put_part(&mut self, part: PutPayload) -> UploadPart {
        let offset = self.bytes;
        self.bytes += part.content_length() as u64;
        let write = move |staged: Arc<Staged>| {
            blocking(staged.destination.clone(), move || staged.write(offset, &part))
        };
        Box::pin(std::future::ready(self.staged.clone().ok_or_else(ended)).and_then(write))
    }

    async fn complete(&mut self) -> Result<PutResult> {
        let staged = self.staged.take().ok_or_else(ended)?;
        let bytes = self.bytes;
        blocking(staged.destination.clone(), move || staged.publish(bytes, true)).await?;
        Ok(written())
    }

    async fn abort(&mut self) -> Result<()> {
        let Some(staged) = self.staged.take() else { return Ok(()) };
        blocking(staged.destination.clone(), move || {
            staged.discard();
            Ok(())
        })
        .await
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        // Removing a large file takes long.
        if let (Some(staged), Ok(runtime)) =
            (self.staged.take(), tokio::runtime::Handle::try_current())
        {
            runtime.spawn_blocking(move || drop(staged));
        }
    }
}

fn written() -> PutResult {
    PutResult { e_tag: None, version: None, extensions: Default::default() }
}

fn ended() -> Error {
    Error::Generic {
        store: "directory",
        source: "the upload was already completed or aborted".into(),
    }
}

/// Errors name `path`.
async fn blocking<T: Send + 'static>(
    path: PathBuf,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(work).await?.map_err(|error| {
        let path = path.display().to_string();
        match error.kind() {
            io::ErrorKind::NotFound => Error::NotFound { path, source: error.into() },
            io::ErrorKind::AlreadyExists => Error::AlreadyExists { path, source: error.into() },
            _ => Error::Generic { store: "directory", source: format!("{path}: {error}").into() },
        }
    })
}
