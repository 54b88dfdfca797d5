//! Sorts deletions into groups, in bounded memory. Nothing here does I/O.
//!
//! A group is one transaction, the transactions in one revert's record, or a routine: a run of single
//! deletions in a folder. Its prefix and its [`Revisions`] name its keys exactly, however many it has.

mod thinning;

use self::thinning::thin_out;
use super::namespace::{Object, likely_mark};
use crate::authors::client_of;
use crate::backup_log::Logged;
use crate::revert::{Fingerprint, RecordedDeletions};
use crate::roots::may_be_namespace;
use crate::text::{common_folder, folder};
use bytes::Bytes;
use drystone_api::activitypb::Authorship;
use drystone_api::mvccpb::KeyValue;
use drystone_common::kubernetes::ObjectKey;
use drystone_values::{is_being_deleted, is_encrypted, stored_as};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;

/// Groups that are shown of each kind: namespaces, keys with a lease, and other keys.
const SHOWN_MAX: usize = 100;
/// More are kept, because those that a namespace takes with it are known only at the end.
const KEPT_MAX: usize = 10_000;
/// Routines that can still grow.
const OPEN_MAX: usize = 100;
/// Keys that a group names.
const KEYS_MAX: usize = 3;
/// A routine that has deleted so many keys ends.
const ROUTINE_KEYS_MAX: usize = 10_000;
/// Objects whose deletion may have begun and not ended.
const MARKED_MAX: usize = 100_000;
/// Versions of an object that are looked at for the beginning of its deletion.
pub(super) const VERSIONS_MAX: usize = 100;
/// A routine ends after such a pause, or when it is so old.
const PAUSE_MS_MAX: u64 = 10_000;
const SPAN_MS_MAX: u64 = 120_000;

/// The revisions of a group's deletions.
#[derive(Clone, Debug)]
pub struct Revisions {
    /// From the first to the last.
    pub span: RangeInclusive<i64>,
    /// The ID of the revert record that lists them. Without one, the group has all deletions below its prefix
    /// in the span.
    pub record: Option<String>,
    /// Those that the record does not list, because their response was lost.
    pub unconfirmed: BTreeSet<i64>,
}

/// Keys that were deleted together.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Deleted {
    /// Of the revision with which the deletion began.
    pub author: Authorship,
    /// The longest folder with all its keys; for a namespace, the root of Kubernetes' keys.
    pub prefix: Bytes,
    /// The name of the namespace of Kubernetes that was deleted. Its objects are not counted.
    pub namespace: Option<Bytes>,
    /// How many keys.
    pub keys: u64,
    /// How many separate deletions. Only a routine has more than one.
    pub deletions: u64,
    /// At least one of its keys.
    pub first_keys: Vec<Bytes>,
    /// Whether all had a lease, so that a program has deleted them or let them expire.
    pub had_lease: bool,
    /// Those of the first keys that exist now.
    pub recreated: Vec<Bytes>,
    /// Whether the first was encrypted. The beginning of a namespace's deletion is then inferred.
    pub is_encrypted: bool,
    /// The writes that may have marked the first key for deletion, ascending.
    pub marks: Vec<Authorship>,
    first_revision: i64,
    pub(super) last_revision: i64,
    /// See [`Revisions`] for both.
    record: Option<String>,
    unconfirmed: BTreeSet<i64>,
    versions: Fingerprint,
    last_ms: u64,
    /// Whether it was deleted with other keys or by a revert, and so is part of no routine.
    is_bulk: bool,
    /// Whether its first key may have earlier versions with a deletion mark.
    pub(super) may_be_marked: bool,
    /// Of its first key.
    pub(super) created: i64,
    pub(super) last_write: i64,
    /// Of all its keys: the one that was unchanged longest, and the newest creation.
    oldest: Object,
    last_created: i64,
}

/// A run of single deletions that can still grow.
#[derive(Debug)]
struct Routine {
    group: Deleted,
    /// The hashes of its keys, so that a key that is deleted again counts once.
    seen: BTreeSet<u32>,
}

#[derive(Debug, Default)]
pub(super) struct Groups {
    records: RecordedDeletions,
    /// The deletions of the revision that is being read.
    current: Option<Deleted>,
    /// By the IDs of their records. They grow until the input ends.
    recorded: BTreeMap<String, Deleted>,
    /// The oldest first, like the next.
    routines: Vec<Routine>,
    /// Keys that look like namespaces.
    namespaces: VecDeque<Deleted>,
    leased: Vec<Deleted>,
    others: Vec<Deleted>,
    has_dropped: bool,
    /// What the backup has of [`Deleted::marks`].
    marks: BTreeMap<Bytes, Vec<Authorship>>,
}

impl Groups {
    pub(super) fn new(records: RecordedDeletions) -> Self {
        Self { records, ..Self::default() }
    }

    /// Takes any change from the backup.
    pub(super) fn add_logged(&mut self, change: &Logged, is_recent: bool) {
        let Logged { author, key, before, after } = change;
        match after {
            Some(after) => self.note_write(author, key, after),
            None if is_recent => self.add(author, key, before.as_ref()),
            None => drop(self.marks.remove(key)),
        }
    }

    fn note_write(&mut self, author: &Authorship, key: &[u8], pair: &KeyValue) {
        let may_mark = match self.marks.get(key) {
            _ if is_encrypted(&pair.value) => pair.version > 1 && may_be_namespace(key),
            Some(_) => false,
            None => is_being_deleted(&pair.value),
        };
        if may_mark && self.marks.len() < MARKED_MAX {
            // A copy, which does not hold on to the values.
            let marks = self.marks.entry(Bytes::copy_from_slice(key)).or_default();
            marks.drain(..marks.len().saturating_sub(VERSIONS_MAX - 1));
            marks.push(author.clone());
        }
    }

    /// Takes the deletions in the order of their revisions. `before` is the deleted pair, if that is known.
    pub(super) fn add(&mut self, author: &Authorship, key: &[u8], before: Option<&KeyValue>) {
        let mut deleted = Deleted::single(author, key, before);
        deleted.marks = self.marks.remove(key).unwrap_or_default();

        if self.current.as_ref().is_some_and(|it| it.last_revision != author.revision) {
            self.end_revision();
        }
        if before.is_some_and(|it| may_be_namespace(key) && stored_as(&it.value).is_some()) {
            self.namespaces.push_back(Deleted {
                may_be_marked: deleted.is_encrypted || deleted.may_be_marked,
                ..deleted.clone()
            });
            self.has_dropped |=
                self.namespaces.len() > SHOWN_MAX && self.namespaces.pop_front().is_some();
        }

        let record = before.and_then(|pair| self.records.record_of(author.revision, pair));
        match &mut self.current {
            Some(current) => {
                // A record has all keys of its transactions.
                current.record.take_if(|id| Some(id.as_str()) != record);
                current.is_bulk = true;
                current.extend(deleted);
            }
            None => {
                let record = record.map(str::to_owned);
                self.current = Some(Deleted { record, ..deleted });
            }
        }
    }

    fn end_revision(&mut self) {
        let Some(mut next) = self.current.take() else { return };
        if next.record.is_none()
            && let Some(id) = self.records.record_of_unconfirmed(next.versions)
        {
            next.record = Some(id.to_owned());
            next.unconfirmed.insert(next.last_revision);
        }
        next.is_bulk |= next.record.is_some();

        let mut is_namespace = false;
        for it in self.namespaces.iter_mut().filter(|it| it.last_revision == next.last_revision) {
            it.is_bulk = next.is_bulk;
            is_namespace = true;
        }

        let may_be_routine = !next.is_bulk && !is_namespace;
        let continued =
            self.routines.iter().position(|it| may_be_routine && it.group.is_continued_by(&next));
        let continued = continued.map(|at| self.routines.remove(at));

        // No routine may span a deletion that is not its own.
        let ended = Vec::from_iter(self.routines.extract_if(.., |it| it.group.may_cover(&next)));
        ended.into_iter().for_each(|it| self.close(it.group));

        if may_be_routine {
            self.add_to_routine(continued, next);
        } else if let Some(id) = next.record.clone() {
            self.add_to_record(id, next);
        } else if next.is_bulk {
            self.close(next);
        }
    }

    fn add_to_routine(&mut self, continued: Option<Routine>, mut next: Deleted) {
        let hash = crc32c::crc32c(&next.first_keys[0]);
        let routine = match continued {
            Some(mut routine) => {
                if !routine.seen.insert(hash) {
                    (next.keys, next.first_keys) = (0, Vec::new());
                }
                routine.group.deletions += 1;
                routine.group.extend(next);
                routine
            }
            None => Routine { group: next, seen: BTreeSet::from([hash]) },
        };
        if routine.seen.len() == ROUTINE_KEYS_MAX {
            return self.close(routine.group);
        }

        self.routines.push(routine);
        if self.routines.len() > OPEN_MAX {
            let oldest = self.routines.remove(0);
            self.close(oldest.group);
        }
    }

    fn add_to_record(&mut self, id: String, mut group: Deleted) {
        if let Some(mut rest) = self.recorded.remove(&id) {
            // The revisions that the backup lacks are read after those that it has.
            if rest.first_revision < group.first_revision {
                std::mem::swap(&mut group, &mut rest);
            }
            group.extend(rest);
        }
        self.recorded.insert(id, group);
    }

    fn close(&mut self, group: Deleted) {
        let kept = if group.had_lease { &mut self.leased } else { &mut self.others };
        kept.push(group);
        self.has_dropped |= kept.len() == 2 * KEPT_MAX && thin_out(kept, KEPT_MAX);
    }

    /// Ends the input, and returns the keys that look like namespaces. The caller says which of them are.
    pub(super) fn namespaces(&mut self) -> &mut [Deleted] {
        self.interrupt();
        std::mem::take(&mut self.recorded).into_values().for_each(|group| self.close(group));

        let namespaces = self.namespaces.make_contiguous();
        namespaces.sort_by_key(|group| group.last_revision);
        namespaces
    }

    /// Announces deletions that may not directly follow those that were added.
    pub(super) fn interrupt(&mut self) {
        self.end_revision();
        for routine in std::mem::take(&mut self.routines) {
            self.close(routine.group);
        }
    }

    /// The groups in the order in which they are shown, and whether some are left out.
    pub(super) fn finish(self) -> (Vec<Deleted>, bool) {
        let Self { namespaces, leased, mut others, mut has_dropped, .. } = self;
        let (mut namespaces, lookalikes): (Vec<_>, Vec<_>) =
            namespaces.into_iter().partition(|it| it.namespace.is_some());
        // One that was deleted in bulk is in that group.
        others.extend(lookalikes.into_iter().filter(|it| !it.is_bulk));
        for namespace in &mut namespaces {
            namespace.begin_at(namespace.find_mark(&others));
        }

        let mut all = Vec::new();
        for mut groups in [others, leased] {
            groups.retain(|group| {
                !namespaces
                    .iter()
                    .any(|it| it.has(group) && it.author.revision <= group.first_revision)
            });
            has_dropped |= thin_out(&mut groups, SHOWN_MAX);
            all.extend(groups);
        }
        (namespaces.into_iter().rev().chain(all).collect(), has_dropped)
    }
}

impl Deleted {
    fn single(author: &Authorship, key: &[u8], before: Option<&KeyValue>) -> Self {
        let key = Bytes::copy_from_slice(key);
        let before = before.cloned().unwrap_or_default();
        Self {
            author: author.clone(),
            prefix: folder(&key),
            keys: 1,
            deletions: 1,
            versions: Fingerprint::of(&key, before.mod_revision),
            first_keys: vec![key],
            had_lease: before.lease != 0,
            is_encrypted: is_encrypted(&before.value),
            first_revision: author.revision,
            last_revision: author.revision,
            last_ms: author.time_ms,
            may_be_marked: is_being_deleted(&before.value),
            created: before.create_revision,
            last_write: before.mod_revision,
            oldest: Object { last_written: before.mod_revision, deleted: author.revision },
            last_created: before.create_revision,
            ..Self::default()
        }
    }

    /// The revisions of its deletions.
    #[must_use]
    pub fn revisions(&self) -> Revisions {
        Revisions {
            span: self.first_revision..=self.last_revision,
            record: self.record.clone(),
            unconfirmed: self.unconfirmed.clone(),
        }
    }

    /// Takes one of [`Deleted::marks`] as the beginning of the deletion.
    pub(super) fn begin_at(&mut self, revision: Option<i64>) {
        if let Some(mark) = self.marks.iter().find(|mark| Some(mark.revision) == revision) {
            self.author = mark.clone();
        }
    }

    fn is_continued_by(&self, next: &Self) -> bool {
        let is_soon = self.last_ms > 0
            && next.last_ms.abs_diff(self.last_ms) <= PAUSE_MS_MAX
            && next.last_ms.abs_diff(self.author.time_ms) <= SPAN_MS_MAX;
        self.prefix == next.prefix
            && is_soon
            && self.had_lease == next.had_lease
            && client_of(&self.author) == client_of(&next.author)
    }

    /// Whether a key of `other` may have this group's prefix.
    fn may_cover(&self, other: &Self) -> bool {
        other.prefix.starts_with(&self.prefix)
            || other.is_bulk && self.prefix.starts_with(&other.prefix)
    }

    fn extend(&mut self, next: Self) {
        self.prefix = common_folder(&self.prefix, &next.prefix);
        self.keys += next.keys;
        let room = KEYS_MAX - self.first_keys.len();
        self.first_keys.extend(next.first_keys.into_iter().take(room));

        self.had_lease &= next.had_lease;
        self.unconfirmed.extend(next.unconfirmed);
        self.versions = self.versions.union(next.versions);
        self.last_revision = self.last_revision.max(next.last_revision);
        self.last_ms = next.last_ms;
        self.last_created = self.last_created.max(next.last_created);
        if next.oldest.last_written < self.oldest.last_written {
            self.oldest = next.oldest;
        }
    }

    /// Whether this is a namespace, and all keys of the other group were in it.
    fn has(&self, other: &Self) -> bool {
        let Some(name) = &self.namespace else { return false };
        let is_in_it = |object: ObjectKey<'_>| {
            object.namespace == Some(&name[..]) && other.prefix.len() > object.resource_prefix.len()
        };
        (self.created..=self.last_revision).contains(&other.last_revision)
            && ObjectKey::below(&self.prefix, &other.first_keys[0]).is_some_and(is_in_it)
    }

    /// The revision that marked this namespace for deletion.
    fn find_mark(&self, others: &[Self]) -> Option<i64> {
        let writes = Vec::from_iter(self.marks.iter().map(|mark| mark.revision));
        if !self.is_encrypted {
            return writes.first().copied();
        }

        let own = Vec::from_iter(others.iter().filter(|group| self.has(group)));
        let last_created = own.iter().map(|group| group.last_created).max().unwrap_or(0);
        likely_mark(&writes, &Vec::from_iter(own.iter().map(|group| group.oldest)), last_created)
    }
}

#[cfg(test)]
mod tests;
