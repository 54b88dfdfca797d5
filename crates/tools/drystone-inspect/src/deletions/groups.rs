//! Sorts deletions into groups, in bounded memory. Nothing here does I/O.
//!
//! A group has *all* deletions below its prefix in its [`Revisions`]. So those two name its keys exactly,
//! however many it has.

use super::batches::{Batch, batch_bytes, common_folder};
use super::namespace::{Object, likely_mark};
use crate::authors::client_of;
use crate::backup_log::Logged;
use crate::roots::may_be_namespace;
use crate::text::folder;
use bytes::Bytes;
use drystone_api::activitypb::Authorship;
use drystone_api::mvccpb::KeyValue;
use drystone_types::kubernetes::ObjectKey;
use drystone_values::{is_being_deleted, is_encrypted, stored_as};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;

/// Groups that are shown of each kind: namespaces, keys with a lease, and other keys.
const SHOWN_MAX: usize = 100;
/// More are kept, because those that a namespace takes with it are known only at the end.
const KEPT_MAX: usize = 10_000;
/// Groups that can still grow.
const OPEN_MAX: usize = 100;
/// Keys that a group names.
const KEYS_MAX: usize = 3;
/// A group that has grown by so many revisions ends.
const REVISIONS_MAX: usize = 10_000;
/// Objects whose deletion may have begun and not ended.
const MARKED_MAX: usize = 100_000;
/// Versions of an object that are looked at for the beginning of its deletion.
pub(super) const VERSIONS_MAX: usize = 100;
/// A group ends after such a pause, or when it is so old.
const PAUSE_MS_MAX: u64 = 10_000;
const SPAN_MS_MAX: u64 = 120_000;
/// Of [`Revisions::others`]. A link to the restore has to list them.
const OTHERS_MAX: usize = 200;

/// The revisions of a group's deletions.
#[derive(Clone, Debug)]
pub struct Revisions {
    /// From the first to the last.
    pub span: RangeInclusive<i64>,
    /// Those in between that belong to other groups.
    pub others: BTreeSet<i64>,
}

impl Revisions {
    pub(crate) fn contains(&self, revision: i64) -> bool {
        self.span.contains(&revision) && !self.others.contains(&revision)
    }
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
    /// At least one of them.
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
    last_revision: i64,
    /// See [`Revisions::others`]. While the group is open, some may be after its last revision.
    others: BTreeSet<i64>,
    last_ms: u64,
    /// Whether it began with a revision that deleted several keys, or is made of batches.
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

/// A group that can still grow.
#[derive(Debug)]
struct Open {
    group: Deleted,
    /// The hashes of its keys, so that a key that is deleted again counts once.
    seen: BTreeSet<u32>,
    /// Its last transaction.
    batch: Batch,
    /// A shorter prefix would cover a deletion that is neither the group's nor among its `others`.
    prefix_bytes_min: usize,
}

impl Open {
    /// Whether `next` belongs to a deletion that was too large for one transaction.
    fn is_next_batch(&self, next: &Deleted, batch: &Batch) -> bool {
        let folder = common_folder(&self.group.prefix, &next.prefix);
        // Newer keys belong to another deletion, as when a folder is filled and deleted again.
        next.last_created <= self.group.first_revision
            && folder.len() >= self.prefix_bytes_min
            && self.group.had_lease == next.had_lease
            && self.batch.is_followed_by(batch, &self.group.prefix, &folder)
    }

    /// Notes a deletion of another group. False if this one must end, because it would cover that.
    fn pass(&mut self, other: &Deleted) -> bool {
        let folder = common_folder(&self.group.prefix, &other.prefix);
        let is_covered = self.group.may_cover(other);
        // Unrelated folders share at most the root, and would use up the list on a busy cluster.
        let is_near = is_covered || folder.len() > 1;
        if is_near && self.batch.may_be_full() && self.group.others.len() < OTHERS_MAX {
            self.group.others.insert(other.last_revision);
            return true;
        }

        self.prefix_bytes_min = self.prefix_bytes_min.max(folder.len() + 1);
        !is_covered
    }
}

#[derive(Debug, Default)]
pub(super) struct Groups {
    /// The deletions of the revision that is being read.
    current: Option<(Deleted, Batch)>,
    /// The oldest first, like the next three.
    open: Vec<Open>,
    /// Keys that look like namespaces.
    namespaces: VecDeque<Deleted>,
    leased: VecDeque<Deleted>,
    others: VecDeque<Deleted>,
    has_dropped: bool,
    /// What the backup has of [`Deleted::marks`].
    marks: BTreeMap<Bytes, Vec<Authorship>>,
}

impl Groups {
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

        if self.current.as_ref().is_some_and(|(it, _)| it.last_revision != author.revision) {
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

        let bytes = batch_bytes(key, before.map_or(0, |it| it.value.len()));
        match &mut self.current {
            Some((current, batch)) => {
                current.is_bulk = true;
                current.extend(deleted);
                batch.add(bytes);
            }
            None => self.current = Some((deleted, Batch::new(author, bytes))),
        }
    }

    fn end_revision(&mut self) {
        let Some((next, batch)) = self.current.take() else { return };
        let hash = crc32c::crc32c(&next.first_keys[0]);
        let is_namespace = !next.is_bulk
            && self.namespaces.back().is_some_and(|it| it.last_revision == next.last_revision);
        let batched = self.open.iter().rposition(|it| it.is_next_batch(&next, &batch));
        let continued = match batched {
            _ if is_namespace => None,
            Some(at) => Some(at),
            None => self.open.iter().position(|it| it.group.is_continued_by(&next)),
        };
        let continued = continued.map(|at| self.open.remove(at));

        // No group may span a deletion that is not its own.
        let ended = Vec::from_iter(self.open.extract_if(.., |it| !it.pass(&next)));
        ended.into_iter().for_each(|it| self.close(it.group));
        if is_namespace {
            return;
        }

        let open = match continued {
            Some(mut open) => {
                // A batch's keys are all different, and their number has no limit.
                let is_repeated = batched.is_none() && !open.seen.insert(hash) && !next.is_bulk;
                open.group.is_bulk |= batched.is_some();
                open.batch = batch;
                open.group.extend(if is_repeated {
                    Deleted { keys: 0, first_keys: Vec::new(), ..next }
                } else {
                    next
                });
                open
            }
            None => Open { group: next, seen: BTreeSet::from([hash]), batch, prefix_bytes_min: 0 },
        };
        if open.seen.len() == REVISIONS_MAX {
            return self.close(open.group);
        }
        self.open.push(open);
        if self.open.len() > OPEN_MAX {
            let oldest = self.open.remove(0);
            self.close(oldest.group);
        }
    }

    fn close(&mut self, mut group: Deleted) {
        group.others.retain(|revision| *revision < group.last_revision);
        let kept = if group.had_lease { &mut self.leased } else { &mut self.others };
        kept.push_back(group);
        self.has_dropped |= kept.len() > KEPT_MAX && kept.pop_front().is_some();
    }

    /// Ends the input, and returns the keys that look like namespaces. The caller says which of them are.
    pub(super) fn namespaces(&mut self) -> &mut [Deleted] {
        self.close_all();
        let namespaces = self.namespaces.make_contiguous();
        namespaces.sort_by_key(|group| group.last_revision);
        namespaces
    }

    /// Announces deletions from `revision` on, which may be before those that were added.
    pub(super) fn continue_at(&mut self, revision: i64) {
        self.end_revision();
        if self.open.iter().any(|it| it.group.last_revision >= revision) {
            self.close_all();
        }
    }

    pub(super) fn close_all(&mut self) {
        self.end_revision();
        for open in std::mem::take(&mut self.open) {
            self.close(open.group);
        }
    }

    /// The groups in the order in which they are shown, and whether some are left out.
    pub(super) fn finish(self) -> (Vec<Deleted>, bool) {
        let Self { namespaces, leased, mut others, mut has_dropped, .. } = self;
        let (mut namespaces, lookalikes): (Vec<_>, Vec<_>) =
            namespaces.into_iter().partition(|it| it.namespace.is_some());
        for lookalike in lookalikes {
            // One that was deleted with other keys is in their group.
            let has_it = |it: &Deleted| {
                it.revisions().contains(lookalike.last_revision)
                    && lookalike.prefix.starts_with(&it.prefix)
            };
            if !others.iter().chain(&leased).any(has_it) {
                others.push_back(lookalike);
            }
        }
        for namespace in &mut namespaces {
            namespace.begin_at(namespace.find_mark(&others));
        }

        let mut all = Vec::new();
        for groups in [others, leased] {
            let mut groups = Vec::from(groups);
            groups.retain(|group| {
                !namespaces
                    .iter()
                    .any(|it| it.has(group) && it.author.revision <= group.first_revision)
            });
            groups.sort_by_key(|group| Reverse(group.last_revision));
            has_dropped |= groups.len() > SHOWN_MAX;
            all.extend(groups.into_iter().take(SHOWN_MAX));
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
        Revisions { span: self.first_revision..=self.last_revision, others: self.others.clone() }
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

        // Wiping a folder is never part of a routine, or of what an unknown client did.
        let is_alike = (self.is_bulk, self.had_lease) == (next.is_bulk, next.had_lease)
            && !(self.is_bulk && self.author.operation.is_empty());
        self.prefix == next.prefix
            && is_soon
            && is_alike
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
        self.last_revision = next.last_revision;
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
    fn find_mark(&self, others: &VecDeque<Self>) -> Option<i64> {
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
