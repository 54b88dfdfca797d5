//! Finds the keys of one folder, or those that match a search. A folder is counted and skipped, not read.

mod search;

pub(crate) use search::Search;

use crate::parts::age;
use bytes::Bytes;
use drystone_api::etcdserverpb::LeaseTimeToLiveRequest;
use drystone_api::mvccpb::KeyValue;
use drystone_go::{format_bytes, format_duration};
use drystone_inspect::{Inspector, Result, View};
use drystone_types::{KeyRange, prefix_end};
use futures::{StreamExt as _, stream};
use maud::{Html, html};
use search::Found;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

pub(crate) const ENTRIES_MAX: usize = 100;
/// After this time a listing ends with the entries that it has. Their details may take as long again.
const READ_MAX: Duration = Duration::from_millis(500);
const CALLS_MAX: usize = 8;

pub(crate) enum Entry {
    Folder { prefix: Bytes, keys: i64 },
    Key(Key),
}

/// A detail is `None` if it was not read in time.
#[derive(Default)]
pub(crate) struct Key {
    pub(crate) name: Bytes,
    revision: i64,
    time_ms: Option<u64>,
    value_bytes: Option<usize>,
    ttl: Option<Duration>,
}

impl Key {
    pub(crate) fn size(&self) -> Option<String> {
        self.value_bytes.map(|bytes| format_bytes(bytes as u64))
    }

    pub(crate) fn changed(&self) -> Html {
        self.time_ms.map_or_else(|| html! { "revision " (self.revision) }, age)
    }

    pub(crate) fn ttl(&self) -> Option<String> {
        self.ttl.map(format_duration)
    }
}

#[derive(Default)]
pub(crate) struct Listing {
    pub(crate) entries: Vec<Entry>,
    /// The key with which the next listing starts.
    pub(crate) next: Option<Bytes>,
    /// The values without a match of which a search could see only a part.
    pub(crate) partly_searched: u64,
}

impl Listing {
    pub(crate) async fn of_folder(view: &View, prefix: &[u8], start: Bytes) -> Result<Self> {
        let mut entries = Vec::new();
        let mut next = Some(start);
        let began = Instant::now();
        // A slash at the very beginning is part of the first name.
        let folder = |key: &Bytes| {
            Some(key.slice(..=(prefix.len().max(1)..key.len()).find(|at| key[*at] == b'/')?))
        };
        while entries.len() < ENTRIES_MAX
            && began.elapsed() < READ_MAX
            && let Some(start) = next.take()
        {
            let page = view
                .page(
                    KeyRange { start, ..KeyRange::prefix(prefix) },
                    ENTRIES_MAX - entries.len(),
                    true,
                )
                .await?;
            next = page.next;
            let groups =
                page.pairs.chunk_by(|a, b| folder(&a.key).is_some_and(|it| b.key.starts_with(&it)));
            for group in Vec::from_iter(groups) {
                let Some(folder) = folder(&group[0].key) else {
                    entries.push(key_entry(&group[0]));
                    continue;
                };
                let mut keys = i64::try_from(group.len()).unwrap_or(i64::MAX);
                if next.as_ref().is_some_and(|next| next.starts_with(&folder)) {
                    keys = view.count(KeyRange::prefix(&folder)).await?;
                    next = prefix_end(&folder).map(Bytes::from);
                }
                entries.push(Entry::Folder { prefix: folder, keys });
            }
        }
        Ok(Self { entries, next, partly_searched: 0 })
    }

    pub(crate) async fn of_search(
        view: &View,
        prefix: &[u8],
        start: Bytes,
        search: &Search,
    ) -> Result<Self> {
        let mut entries = Vec::new();
        let mut next = Some(start);
        let mut limit = ENTRIES_MAX;
        let mut partly_searched = 0;
        let began = Instant::now();
        while began.elapsed() < READ_MAX
            && let Some(start) = next.take()
        {
            let page = view
                .page(KeyRange { start, ..KeyRange::prefix(prefix) }, limit, !search.is_in_values)
                .await?;
            (limit, next) = (page.next_limit(), page.next);
            for pair in page.pairs {
                match search.look_at(&pair) {
                    Found::No => {}
                    Found::NotInVisiblePart => partly_searched += 1,
                    Found::Yes if entries.len() < ENTRIES_MAX => entries.push(key_entry(&pair)),
                    Found::Yes => {
                        return Ok(Self { entries, next: Some(pair.key), partly_searched });
                    }
                }
            }
        }
        Ok(Self { entries, next, partly_searched })
    }

    /// Reads the size, the age and the time to live of each key, as far as that is quick.
    pub(crate) async fn add_details(&mut self, inspector: &Inspector, view: &View) {
        let mut keys = Vec::from_iter(self.entries.iter_mut().filter_map(|entry| match entry {
            Entry::Key(key) => Some(key),
            Entry::Folder { .. } => None,
        }));
        if keys.is_empty() {
            return;
        }
        let reads = Vec::from_iter(keys.iter_mut().map(|key| read_details(view, key)));
        let reads =
            stream::iter(reads).buffer_unordered(CALLS_MAX).take_until(sleep(READ_MAX)).count();
        let (times, _) = tokio::join!(timeout(2 * READ_MAX, inspector.times()), reads);
        if let (Ok(times), Some(_)) = (times, view.cluster()) {
            keys.into_iter().for_each(|key| key.time_ms = times.of(key.revision));
        }
    }
}

fn key_entry(pair: &KeyValue) -> Entry {
    // A copy does not hold on to the page with its values.
    Entry::Key(Key {
        name: Bytes::copy_from_slice(&pair.key),
        revision: pair.mod_revision,
        ..Key::default()
    })
}

async fn read_details(view: &View, key: &mut Key) {
    if let Ok(Some(pair)) = view.get(&key.name).await {
        key.value_bytes = Some(pair.value.len());
        key.ttl = time_to_live(view, pair.lease).await;
    }
}

/// `None` if there is no such lease, or it cannot be read.
pub(crate) async fn time_to_live(view: &View, lease: i64) -> Option<Duration> {
    if lease == 0 {
        return None;
    }
    let client = view.cluster()?.client();
    let response = timeout(
        READ_MAX,
        client.lease_time_to_live(LeaseTimeToLiveRequest { id: lease, keys: false }),
    )
    .await;
    Some(Duration::from_secs(response.ok()?.ok()?.ttl.try_into().ok()?))
}
