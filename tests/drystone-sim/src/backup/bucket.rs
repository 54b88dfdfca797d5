//! A bucket in memory that is slow, fails, stalls, denies and loses.

use crate::random::Draw;
use drystone_machine::HistoryId;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, ObjectStoreExt, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use parking_lot::Mutex;
use rand::RngExt;
use rand::rngs::StdRng;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Sound,
    Down,
    /// Some requests fail, writes also after they were done.
    Flaky,
    /// Some requests take long.
    Stalling,
    DeniesWrites,
    DeniesImages,
    DeniesDeletes,
}

impl Mode {
    pub(super) const ALL: [Self; 9] = [
        Self::Sound,
        Self::Sound,
        Self::Sound,
        Self::Down,
        Self::DeniesWrites,
        Self::Flaky,
        Self::Stalling,
        Self::DeniesImages,
        Self::DeniesDeletes,
    ];
}

/// The cluster that makes requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Client {
    pub(super) cluster: usize,
    pub(super) history: u64,
}

/// Who has written what.
#[derive(Default)]
struct Owners {
    by_timeline: BTreeMap<u64, BTreeSet<Client>>,
    /// The first object that a cluster has removed from a timeline of another history.
    foreign_removal: Option<String>,
    /// The timelines that members with a key have written to, each with its history.
    encrypted: BTreeMap<u64, u64>,
    /// The timelines that have lost objects.
    incomplete: BTreeSet<u64>,
    /// The newest timeline that a member without a key has tried to write to.
    newest_plaintext: Option<u64>,
    /// The first such attempt that an encrypted timeline forbade.
    leak: Option<String>,
}

pub(super) fn timeline_of(path: &Path) -> Option<u64> {
    u64::from_str_radix(path.parts().nth(1)?.as_ref(), 16).ok()
}

/// Clones share the objects.
#[derive(Clone)]
pub(super) struct Bucket {
    pub(super) objects: Arc<InMemory>,
    state: Arc<Mutex<(Mode, StdRng)>>,
    owners: Arc<Mutex<Owners>>,
    client: Client,
    has_key: bool,
    /// [`Owners::encrypted`] when the client started. It cannot have overlooked those in a race.
    encrypted_before: BTreeMap<u64, u64>,
}

impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "bucket {:?}", self.state.lock().0)
    }
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl Bucket {
    pub(super) fn new(random: StdRng) -> Self {
        let state = Arc::new(Mutex::new((Mode::Sound, random)));
        Self {
            objects: Arc::default(),
            state,
            owners: Arc::default(),
            client: Client::default(),
            has_key: false,
            encrypted_before: BTreeMap::new(),
        }
    }

    /// The same bucket, for the requests of a member that starts now.
    pub(super) fn for_client(&self, client: Client, has_key: bool) -> Self {
        let encrypted_before = self.owners.lock().encrypted.clone();
        Self { client, has_key, encrypted_before, ..self.clone() }
    }

    pub(super) fn leak(&self) -> Option<String> {
        self.owners.lock().leak.clone()
    }

    pub(super) fn foreign_removal(&self) -> Option<String> {
        self.owners.lock().foreign_removal.clone()
    }

    fn note_write(&self, path: &Path) {
        let Some(timeline) = timeline_of(path) else { return };
        let owners = &mut *self.owners.lock();
        owners.by_timeline.entry(timeline).or_default().insert(self.client);
        if self.has_key {
            return;
        }

        let forbids = |(id, history): &(&u64, &u64)| {
            let is_own = **history == self.client.history;
            let follows_plaintext =
                owners.newest_plaintext.is_some_and(|plaintext| plaintext > **id || !is_own);
            !follows_plaintext && !owners.incomplete.contains(id)
        };
        if let Some((id, _)) = self.encrypted_before.iter().find(forbids) {
            owners.leak.get_or_insert(format!("{:x?} wrote {path} after {id:x}", self.client));
        }
        owners.newest_plaintext = owners.newest_plaintext.max(Some(timeline));
    }

    fn note_stored(&self, path: &Path) {
        if self.has_key {
            let written = timeline_of(path).map(|id| (id, self.client.history));
            self.owners.lock().encrypted.extend(written);
        }
    }

    fn note_removal(&self, path: &Path) {
        let Owners { by_timeline, foreign_removal, incomplete, .. } = &mut *self.owners.lock();
        incomplete.extend(timeline_of(path));

        let Some(writers) = timeline_of(path).and_then(|id| by_timeline.get(&id)) else { return };
        let client = self.client;
        let has_id = client.history != HistoryId::NONE.0;
        let is_own =
            |writer: &Client| *writer == client || has_id && writer.history == client.history;
        if !writers.iter().any(is_own) {
            foreign_removal.get_or_insert(format!("{client:x?} removed {path} of {writers:x?}"));
        }
    }

    pub(super) fn set(&self, mode: Mode) {
        self.state.lock().0 = mode;
    }

    /// Loses one object or all, or changes a byte. Returns their paths.
    pub(super) async fn damage(&self) -> Vec<Path> {
        let all = self.objects.list(None).map_ok(|object| object.location);
        let mut paths: Vec<Path> = all.try_collect().await.unwrap_or_default();
        let (kind, at) = {
            let random = &mut self.state.lock().1;
            (random.random_range(0..5), random.random_range(0..10_000))
        };
        if kind > 0 && !paths.is_empty() {
            paths = vec![paths.swap_remove(at % paths.len())];
        }
        self.owners.lock().incomplete.extend(paths.iter().filter_map(timeline_of));
        for path in &paths {
            let read = async { self.objects.get(path).await?.bytes().await };
            let mut bytes = read.await.unwrap_or_default().to_vec();
            let _ = self.objects.delete(path).await;
            if kind > 2 && !bytes.is_empty() {
                let at = at % bytes.len();
                bytes[at] ^= 0x10;
                let _ = self.objects.put(path, bytes.into()).await;
            }
        }
        paths
    }

    /// The way of a request or of its answer. `denied` is the mode in which it fails.
    async fn pass(&self, denied: Mode) -> Result<()> {
        let (pause_ms, fails) = {
            let (mode, random) = &mut *self.state.lock();
            let is_hit = random.percent(25);
            let pause_ms =
                if *mode == Mode::Stalling && is_hit { 9_000 } else { random.pick(&[0, 0, 20]) };
            (pause_ms, [denied, Mode::Down].contains(mode) || *mode == Mode::Flaky && is_hit)
        };
        if pause_ms > 0 {
            tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        }
        if fails {
            Err(Error::Generic { store: "bucket", source: "it fails".into() })
        } else {
            Ok(())
        }
    }
}

#[async_trait::async_trait]
impl ObjectStore for Bucket {
    async fn put_opts(&self, path: &Path, bytes: PutPayload, how: PutOptions) -> Result<PutResult> {
        self.note_write(path);
        self.pass(Mode::DeniesWrites).await?;
        let done = self.objects.put_opts(path, bytes, how).await;
        self.note_stored(path);
        self.pass(Mode::Down).await.and(done)
    }

    async fn put_multipart_opts(
        &self,
        path: &Path,
        how: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.note_write(path);
        self.pass(Mode::DeniesImages).await?;
        self.objects.put_multipart_opts(path, how).await
    }

    async fn get_opts(&self, path: &Path, how: GetOptions) -> Result<GetResult> {
        self.pass(Mode::Down).await?;
        self.objects.get_opts(path, how).await
    }

    fn delete_stream(
        &self,
        paths: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let bucket = self.clone();
        let delete = move |path: Path| {
            let bucket = bucket.clone();
            async move {
                bucket.pass(Mode::DeniesDeletes).await?;
                bucket.note_removal(&path);
                bucket.objects.delete(&path).await.map(|()| path)
            }
        };
        paths.and_then(delete).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let bucket = self.clone();
        let prefix = prefix.cloned();
        let list = async move {
            bucket.pass(Mode::Down).await.map(|()| bucket.objects.list(prefix.as_ref()))
        };
        stream::once(list).try_flatten().boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.pass(Mode::Down).await?;
        self.objects.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, how: CopyOptions) -> Result<()> {
        self.objects.copy_opts(from, to, how).await
    }
}
