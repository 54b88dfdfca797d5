//! The keys at one revision, wherever they are.

use crate::cluster::{Cluster, request};
use crate::error::Result;
use crate::file::StoreFile;
use crate::point::Point;
use crate::progress::Progress;
use crate::temp_table::blocking;
use crate::time::format_time;
use bytes::Bytes;
use drystone_api::etcdserverpb::RangeRequest;
use drystone_api::mvccpb::KeyValue;
use drystone_common::KeySelection;
use drystone_types::{KeyRange, RangeEnd};
use std::fmt;
use std::sync::Arc;

/// Scans aim at pages of this size.
const PAGE_BYTES: usize = 2 << 20;
const PAGE_KEYS_MAX: usize = 10_000;
pub(crate) const FIRST_PAGE_KEYS: usize = 16;

#[derive(Clone, Debug)]
pub(crate) enum Source {
    Cluster(Cluster),
    File(Arc<StoreFile>),
}

/// The keys of a cluster or a snapshot at one revision. It prints as words that say which.
#[derive(Clone, Debug)]
pub struct View {
    pub(crate) source: Source,
    pub(crate) progress: Progress,
    /// The revision.
    pub revision: i64,
    /// For a view that was chosen by a time: when it was current.
    pub(crate) time_ms: Option<u64>,
    /// For such a view: how far the members' clocks are ahead of this machine's, if that is too far.
    pub(crate) clock_offset_ms: Option<i64>,
    /// True if the newest state was wanted, but no quorum confirmed that this is it.
    pub may_be_stale: bool,
}

/// The first keys of a range.
#[derive(Clone, Debug, Default)]
pub struct Page {
    /// In the order of keys.
    pub pairs: Vec<KeyValue>,
    /// Where the rest of the range starts, if it has more keys.
    pub next: Option<Bytes>,
}

impl Page {
    fn new(pairs: Vec<KeyValue>, more: bool) -> Self {
        let next = match pairs.last() {
            Some(last) if more => Some([&last.key[..], b"\0"].concat().into()),
            _ => None,
        };
        Self { pairs, next }
    }

    /// The limit for the next page of a scan.
    #[must_use]
    pub fn next_limit(&self) -> usize {
        let bytes: usize = self.pairs.iter().map(|pair| pair.key.len() + pair.value.len()).sum();
        let fitting = self.pairs.len() * PAGE_BYTES / bytes.max(1);
        fitting.min(4 * self.pairs.len()).clamp(2, PAGE_KEYS_MAX)
    }
}

/// Reads all pairs of a range, a page at a time.
pub(crate) struct Pages {
    view: View,
    rest: Option<KeyRange>,
    limit: usize,
    keys_only: bool,
}

impl Pages {
    pub(crate) fn new(view: &View, range: KeyRange) -> Self {
        Self { view: view.clone(), rest: Some(range), limit: FIRST_PAGE_KEYS, keys_only: false }
    }

    /// `None` at the end, and after an error.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<KeyValue>>> {
        let Some(range) = self.rest.take() else { return Ok(None) };
        let page = self.view.page(range.clone(), self.limit, self.keys_only).await?;
        self.limit = page.next_limit();
        self.rest = page.next.map(|start| KeyRange { start, ..range });
        Ok(Some(page.pairs))
    }
}

impl View {
    pub(crate) fn new(source: Source, revision: i64, progress: &Progress) -> Self {
        Self {
            source,
            progress: progress.clone(),
            revision,
            time_ms: None,
            clock_offset_ms: None,
            may_be_stale: false,
        }
    }

    /// The same source at another revision, which it must have.
    pub(crate) fn at(&self, revision: i64) -> Self {
        Self::new(self.source.clone(), revision, &self.progress)
    }

    /// Words for this view that mean the same later, given the point that chose it.
    #[must_use]
    pub fn pin(&self, point: &Point) -> String {
        match (point, &self.source, self.time_ms) {
            (Point::File(path), ..) => path.display().to_string(),
            // After a restore, a backup has some revisions twice.
            (Point::Backup(_), _, Some(time_ms)) => format!("backup:{}", format_time(time_ms)),
            (_, Source::File(_), Some(time_ms)) => format_time(time_ms),
            (Point::Backup(_), ..) => format!("backup:{}", self.revision),
            _ => self.revision.to_string(),
        }
    }

    /// Its revision and its source, without its time.
    #[must_use]
    pub fn name(&self) -> String {
        match &self.source {
            Source::Cluster(_) => format!("revision {}", self.revision),
            Source::File(file) => format!("revision {} of {}", self.revision, file.name),
        }
    }

    /// When it was current, if a time has chosen it.
    #[must_use]
    pub fn time_ms(&self) -> Option<u64> {
        self.time_ms
    }

    /// Why this may not be the state that was meant.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        if self.may_be_stale {
            return Some(
                "No quorum confirmed the read in time, because members are slow, far apart or \
                 down. This data comes from a single member."
                    .to_owned(),
            );
        }
        let offset_ms = self.clock_offset_ms?;
        Some(format!(
            "The members' clocks are {} s {} this machine's clock. The requested time was \
             interpreted using the members' clocks.",
            offset_ms.unsigned_abs().div_ceil(1_000),
            if offset_ms > 0 { "ahead of" } else { "behind" }
        ))
    }

    /// The cluster, unless this is a snapshot or a backup.
    #[must_use]
    pub fn cluster(&self) -> Option<&Cluster> {
        match &self.source {
            Source::Cluster(cluster) => Some(cluster),
            Source::File(_) => None,
        }
    }

    /// The oldest revision of its source. The user must be allowed to read `key`.
    ///
    /// # Errors
    /// If the source cannot be read; so for the other methods.
    pub async fn oldest_revision(&self, key: &[u8]) -> Result<i64> {
        match &self.source {
            Source::Cluster(cluster) => cluster.oldest_revision(key).await,
            Source::File(file) => Ok(file.oldest_revision(&KeyRange::key(key.to_vec()))),
        }
    }

    /// [`View::oldest_revision`] for all keys with a prefix.
    ///
    /// # Errors
    /// If the source cannot be read.
    pub async fn oldest_revision_below(&self, prefix: &[u8]) -> Result<i64> {
        match &self.source {
            Source::Cluster(cluster) => cluster.oldest_revision_below(prefix).await,
            Source::File(file) => Ok(file.oldest_revision(&KeyRange::prefix(prefix))),
        }
    }

    /// One key.
    pub async fn get(&self, key: &[u8]) -> Result<Option<KeyValue>> {
        Ok(self.page(KeyRange::key(key.to_vec()), 1, false).await?.pairs.pop())
    }

    /// At most `limit` keys, and a few MiB. With `keys_only`, a pair may have only its key and its
    /// modification revision.
    pub async fn page(&self, range: KeyRange, limit: usize, keys_only: bool) -> Result<Page> {
        let revision = self.revision;
        let file = match &self.source {
            _ if range.is_empty() => return Ok(Page::default()),
            Source::Cluster(cluster) => {
                let limit = i64::try_from(limit).unwrap_or(i64::MAX);
                let response = cluster
                    .range(RangeRequest { limit, keys_only, ..request(&range, revision) })
                    .await?;
                return Ok(Page::new(response.kvs, response.more));
            }
            Source::File(file) => file.clone(),
        };
        blocking(move || {
            let mut pairs = Vec::new();
            let mut bytes = 0;
            let mut more = false;
            file.index.live(&range, revision, |key, version| {
                more = pairs.len() >= limit || bytes >= PAGE_BYTES;
                if !more {
                    let pair = match keys_only {
                        true => KeyValue {
                            key: key.to_vec().into(),
                            mod_revision: version.main,
                            ..Default::default()
                        },
                        false => file.pair(version)?,
                    };
                    bytes += key.len() + pair.value.len();
                    pairs.push(pair);
                }
                Ok(!more)
            })?;
            Ok(Page::new(pairs, more))
        })
        .await
    }

    /// The pairs of some keys, which ascend.
    pub(crate) async fn get_all(&self, mut keys: &[Bytes]) -> Result<Vec<Option<KeyValue>>> {
        let mut pairs = Vec::new();
        while let (Some(first), Some(last)) = (keys.first(), keys.last()) {
            let end = RangeEnd::Before([last, &b"\0"[..]].concat().into());
            let page = self.page(KeyRange { start: first.clone(), end }, keys.len(), false).await?;
            let read = keys.partition_point(|key| page.next.as_ref().is_none_or(|next| key < next));
            for key in &keys[..read] {
                let found = page.pairs.binary_search_by_key(&key, |pair| &pair.key);
                pairs.push(found.ok().map(|at| page.pairs[at].clone()));
            }
            keys = &keys[read..];
        }
        Ok(pairs)
    }

    /// Whether any key is selected.
    pub async fn has_any(&self, selection: &KeySelection) -> Result<bool> {
        let mut pages = Pages { keys_only: true, ..Pages::new(self, selection.range()) };
        while let Some(pairs) = pages.next().await? {
            if pairs.iter().any(|pair| selection.contains(&pair.key)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The number of keys in a range.
    pub async fn count(&self, range: KeyRange) -> Result<i64> {
        let revision = self.revision;
        match self.source.clone() {
            Source::Cluster(cluster) => Ok(cluster
                .range(RangeRequest { count_only: true, ..request(&range, revision) })
                .await?
                .count),
            Source::File(file) => {
                blocking(move || {
                    let mut count = 0;
                    file.index.live(&range, revision, |_, _| {
                        count += 1;
                        Ok(true)
                    })?;
                    Ok(count)
                })
                .await
            }
        }
    }
}

impl fmt::Display for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name())?;
        self.time_ms.map_or(Ok(()), |time_ms| write!(f, " (as of {})", format_time(time_ms)))
    }
}
