//! Restores exactly the keys that some revisions have deleted, each as it was before its own deletion.

use super::listed::Draft;
use super::newer::KEYS_PER_READ;
use super::plan::{DeletedNearby, Options, Plan};
use super::recorded_deletions::RecordedDeletions;
use crate::backup_log::{LogStart, Logged};
use crate::deletions::{Revisions, earlier_version};
use crate::error::{Error, Result};
use crate::events::Wanted;
use crate::inspector::Inspector;
use crate::temp_table::{Messages, TableWriter, blocking};
use crate::text::{common_folder, folder};
use crate::time::now_ms;
use crate::times::Times;
use crate::view::View;
use bytes::Bytes;
use drystone_api::mvccpb::KeyValue;
use drystone_common::KeySelection;
use drystone_types::KeyRange;
use drystone_values::is_being_deleted;
use prost::Message as _;
use std::ops::RangeInclusive;

/// Another deletion within this time may be the rest of the same one, continued after an outage.
const NEARBY_MS_MAX: u64 = 300_000;
/// The same if the times are unknown.
const NEARBY_REVISIONS_MAX: i64 = 1_000;

const ONLY_A_PART: &str = "These keys are only part of a larger deletion. The other keys are outside the period or the \
     prefix that you chose, or their history has been compacted. If the Reverts page lists the \
     deletion, its Undo restores all of them.";

type PairWriter = TableWriter<&'static [u8], &'static [u8]>;

impl Plan {
    /// Restores the selected keys that were deleted in `revisions` and are still missing. Kubernetes marks an object
    /// before it deletes it, and `before` is a revision before the first such mark.
    ///
    /// # Errors
    /// If neither the cluster nor the backup has those revisions, or their record cannot be read.
    pub async fn restore_deleted(
        inspector: &Inspector,
        selection: &KeySelection,
        before: i64,
        revisions: &Revisions,
        options: &Options,
    ) -> Result<Self> {
        let options = Options { only_deleted: true, ..options.clone() };
        let span = &revisions.span;
        let goal = match (span.start(), span.end()) {
            (first, last) if first == last => format!("before the deletion in revision {first}"),
            (first, last) => format!("before the deletions in revisions {first} to {last}"),
        };
        let mut draft = Draft::new(inspector, selection, goal, &options).await?;
        if span.is_empty()
            || *span.end() > draft.now.revision
            || !(1..*span.start()).contains(&before)
        {
            return Err(Error::Invalid(
                "this deletion does not exist in this cluster. Choose one on the Recently deleted page".into(),
            ));
        }

        let (records, id) = (options.records.clone(), revisions.record.clone());
        let recorded =
            blocking(move || id.map(|id| RecordedDeletions::of(&records, &id)).transpose()).await?;
        let is_own = |revision: i64, pair: &KeyValue| {
            let is_listed =
                recorded.as_ref().is_none_or(|it| it.record_of(revision, pair).is_some());
            span.contains(&revision) && (is_listed || revisions.unconfirmed.contains(&revision))
        };

        let around = around(span, &inspector.times().await, draft.now.revision);
        let Found { deleted, unmarked, nearby, nearby_span } =
            read_deletions(inspector, selection, before, span, is_own, around).await?;
        let missing = first_missing(&nearby, &deleted, &draft.now).await?;
        let mut deleted_nearby =
            missing.map(|key| DeletedNearby { key, span: nearby_span, parent: None });
        if deleted_nearby.is_none() && recorded.is_none() && !selection.prefix().is_empty() {
            deleted_nearby =
                missing_outside(inspector, selection.prefix(), span, &draft.now).await?;
        }

        let mut rows = deleted.all::<KeyValue>()?;
        let mut count = 0;
        loop {
            let mut pairs = rows.by_ref().take(KEYS_PER_READ).collect::<Result<Vec<_>>>()?;
            if pairs.is_empty() {
                break;
            }

            for pair in &mut pairs {
                unmark(pair, &unmarked, &draft.now).await?;
            }
            count += pairs.len() as u64;
            inspector.progress().set("keys compared", count);
            draft.put(pairs).await?;
        }

        let mut plan = Self { deleted_nearby, ..draft.finish(Some(before))? };
        plan.warnings.extend(recorded.filter(|it| it.has_any_outside(span)).map(|_| ONLY_A_PART));
        Ok(plan)
    }

    /// The one of [`Plan::warnings`] that says that it restores only part of a deletion.
    #[must_use]
    pub fn only_a_part(&self) -> Option<&'static str> {
        self.warnings.contains(ONLY_A_PART).then_some(ONLY_A_PART)
    }
}

/// The revisions from just before `span` to just after it. `now` is the newest revision.
fn around(span: &RangeInclusive<i64>, times: &Times, now: i64) -> RangeInclusive<i64> {
    let revision_at = |time_ms: u64| {
        if time_ms >= now_ms() {
            return Some(now);
        }
        times.revision_at(time_ms).ok().map(|(revision, _)| revision)
    };
    let first =
        times.of(*span.start()).and_then(|it| revision_at(it.saturating_sub(NEARBY_MS_MAX)));
    let last = times.of(*span.end()).and_then(|it| revision_at(it + NEARBY_MS_MAX));

    let first = first.map_or(span.start() - NEARBY_REVISIONS_MAX, |it| it + 1);
    let last = last.unwrap_or(span.end() + NEARBY_REVISIONS_MAX);
    first.clamp(1, *span.start())..=last.clamp(*span.end(), now)
}

/// Tables of pairs.
struct Found {
    deleted: Messages,
    /// What the backup has of objects before they were marked.
    unmarked: Messages,
    /// Those that other revisions have deleted, without their values.
    nearby: Messages,
    /// See [`DeletedNearby::span`].
    nearby_span: RangeInclusive<i64>,
}

/// Of the revisions `around` the deletion, it reads those that are available. `is_own` says whether the
/// deletion of a pair in a revision is to be undone.
async fn read_deletions(
    inspector: &Inspector,
    selection: &KeySelection,
    before: i64,
    span: &RangeInclusive<i64>,
    is_own: impl Fn(i64, &KeyValue) -> bool,
    around: RangeInclusive<i64>,
) -> Result<Found> {
    let cluster = inspector.cluster()?;
    let oldest = cluster.oldest_revision_below(selection.prefix()).await?;
    let deleted = PairWriter::new()?;
    let unmarked = PairWriter::new()?;
    let nearby = PairWriter::new()?;
    let last = *span.end();

    let mut nearby_span = span.clone();
    let mut as_nearby = |revision: i64, pair: KeyValue| {
        // Nobody misses a key with a lease.
        if pair.lease != 0 {
            return None;
        }
        nearby_span = revision.min(*nearby_span.start())..=revision.max(*nearby_span.end());
        Some(KeyValue { key: pair.key, ..KeyValue::default() })
    };

    let mut read_until = oldest.clamp(around.start() - 1, span.start() - 1);
    if before < oldest && inspector.backup().is_some() {
        let add = |change: Logged| match (change.before, change.after) {
            (Some(pair), None) if is_own(change.author.revision, &pair) => insert(&deleted, [pair]),
            (Some(pair), None) if around.contains(&change.author.revision) => {
                insert(&nearby, as_nearby(change.author.revision, pair))
            }
            (Some(pair), Some(after))
                if change.author.revision <= last
                    && is_being_deleted(&after.value)
                    && !is_being_deleted(&pair.value) =>
            {
                insert(&unmarked, [pair])
            }
            _ => Ok(()),
        };
        let logged = inspector
            .read_log(selection, LogStart::Revision(before + 1), *around.end(), add)
            .await?;
        if logged.after_revision <= read_until {
            read_until = read_until.max(logged.last_revision);
        }
    }

    if read_until < last.min(oldest) {
        return Err(Error::NotKept(format!(
            "revision {read_until} is compacted and is not available from a backup. Use --backup \
             URL with a backup that covers it"
        )));
    }
    let rest = read_until.max(oldest) + 1..=*around.end();
    let mut events = cluster.read_events(&selection.range(), rest, Wanted::DeletedPairs).await?;
    while let Some(events) = events.next().await? {
        let mut own = Vec::new();
        let mut others = Vec::new();
        for event in events {
            let revision = event.revision();
            match event.prev_kv {
                Some(pair) if !selection.contains(&pair.key) => {}
                Some(pair) if is_own(revision, &pair) => own.push(pair),
                Some(pair) => others.extend(as_nearby(revision, pair)),
                None if span.contains(&revision) => {
                    return Err(Error::NotKept(
                        "the deleted values have just been compacted".into(),
                    ));
                }
                None => {}
            }
        }
        insert(&deleted, own)?;
        insert(&nearby, others)?;
    }
    Ok(Found {
        deleted: deleted.finish()?,
        unmarked: unmarked.finish()?,
        nearby: nearby.finish()?,
        nearby_span,
    })
}

/// The first of the `nearby` keys that neither exists nor is `restored`.
async fn first_missing(
    nearby: &Messages,
    restored: &Messages,
    now: &View,
) -> Result<Option<Bytes>> {
    let mut rows = nearby.all::<KeyValue>()?;
    loop {
        let keys = rows.by_ref().take(KEYS_PER_READ).map(|row| row.map(|pair| pair.key));
        let keys = keys.collect::<Result<Vec<_>>>()?;
        if keys.is_empty() {
            return Ok(None);
        }

        let pairs = now.get_all(&keys).await?;
        for (key, pair) in keys.into_iter().zip(pairs) {
            if pair.is_none() && restored.get::<KeyValue>(&key)?.is_none() {
                return Ok(Some(key));
            }
        }
    }
}

/// Looks for a missing key outside `prefix` that was deleted in one transaction with keys below it.
async fn missing_outside(
    inspector: &Inspector,
    prefix: &Bytes,
    span: &RangeInclusive<i64>,
    now: &View,
) -> Result<Option<DeletedNearby>> {
    // The visitor may be allowed to read only the parent folder, and its history may reach further back.
    let mut searched = vec![folder(&prefix.slice(..prefix.len() - 1)), Bytes::new()];
    searched.dedup();

    for outer in searched {
        match missing_between(inspector, &outer, prefix, span, now).await {
            Ok(Some(key)) => {
                let parent = Some(common_folder(prefix, &key));
                return Ok(Some(DeletedNearby { key, span: span.clone(), parent }));
            }
            Ok(None) => {}
            Err(error) if error.is_denied() => break,
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

/// [`missing_outside`] among the keys below `outer`.
async fn missing_between(
    inspector: &Inspector,
    outer: &Bytes,
    prefix: &Bytes,
    span: &RangeInclusive<i64>,
    now: &View,
) -> Result<Option<Bytes>> {
    let cluster = inspector.cluster()?;
    let oldest = cluster.oldest_revision_below(outer).await?;
    let kept = (oldest + 1).max(*span.start())..=*span.end();
    let mut events = cluster.read_events(&KeyRange::prefix(outer), kept, Wanted::Deletions).await?;

    // The first keys outside `prefix`: of the transactions with a key inside, and of the one that is being read.
    let (mut related, mut outside) = (Vec::new(), Vec::new());
    let (mut revision, mut has_key_inside) = (0, false);
    while let Some(events) = events.next().await? {
        for pair in events.into_iter().filter_map(|event| event.kv) {
            if pair.mod_revision != revision {
                (revision, has_key_inside) = (pair.mod_revision, false);
                outside.clear();
            }

            if pair.key.starts_with(prefix) {
                has_key_inside = true;
            } else if related.len() + outside.len() < KEYS_PER_READ {
                outside.push(pair.key);
            }
            if has_key_inside {
                related.append(&mut outside);
            }
        }
    }
    if related.is_empty() {
        return Ok(None);
    }

    related.sort();
    let pairs = now.get_all(&related).await?;
    Ok(related.into_iter().zip(pairs).find_map(|(key, pair)| pair.is_none().then_some(key)))
}

/// Goes back to the last version without a deletion mark, as far as the history reaches.
async fn unmark(pair: &mut KeyValue, unmarked: &Messages, now: &View) -> Result<()> {
    const VERSIONS_MAX: usize = 100;
    for _ in 0..VERSIONS_MAX {
        if !is_being_deleted(&pair.value) {
            break;
        }

        let logged = unmarked.get::<KeyValue>(&pair.key)?;
        let logged = logged.filter(|it| it.create_revision == pair.create_revision);
        let earlier = match logged {
            Some(logged) => Some(logged),
            None => earlier_version(now, &pair.key, pair.mod_revision).await?,
        };
        let Some(earlier) = earlier else { break };
        *pair = earlier;
    }
    Ok(())
}

fn insert(table: &PairWriter, pairs: impl IntoIterator<Item = KeyValue>) -> Result<()> {
    let rows = Vec::from_iter(pairs.into_iter().map(|pair| (pair.encode_to_vec(), pair.key)));
    table.insert(rows.iter().map(|(encoded, key)| (&key[..], &encoded[..])))
}
