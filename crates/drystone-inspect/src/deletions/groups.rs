//! Sorts deletions into groups, in bounded memory. Nothing here does I/O.

use crate::backup_log::Logged;
use crate::text::folder;
use bytes::Bytes;
use drystone_api::activitypb::Authorship;
use drystone_types::kubernetes::ObjectKey;
use drystone_values::{is_being_deleted, stored_as};
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

/// Of each: namespaces, and other groups.
const GROUPS_MAX: usize = 100;
/// Keys that a group names.
const KEYS_MAX: usize = 3;
/// Objects whose deletion has begun and not ended.
const MARKED_MAX: usize = 100_000;
/// Deletions in one folder that are not further apart form one group.
const PAUSE_MS_MAX: u64 = 10_000;

/// Keys that were deleted together.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Deleted {
    /// Of the revision with which the deletion began. The state to restore is the one before it.
    pub author: Authorship,
    /// The longest folder with all its keys; for a namespace, the root of Kubernetes' keys.
    pub prefix: Bytes,
    /// The name of the namespace of Kubernetes that was deleted. Its objects are not counted.
    pub namespace: Option<Bytes>,
    /// How many keys.
    pub keys: u64,
    /// At least one of them.
    pub first_keys: Vec<Bytes>,
    /// Whether the first had a lease, so that a program has deleted it or let it expire.
    pub had_lease: bool,
    /// Whether the first exists now.
    pub exists_again: bool,
    last_revision: i64,
    last_ms: u64,
    /// Whether the values before the deletion were seen.
    is_examined: bool,
}

#[derive(Debug, Default)]
pub(super) struct Groups {
    /// The oldest first, like the next.
    namespaces: VecDeque<Deleted>,
    others: VecDeque<Deleted>,
    /// The last revision of the groups that were dropped.
    dropped_until: i64,
    /// Who has marked an object for deletion.
    marked: BTreeMap<Bytes, Authorship>,
}

impl Groups {
    /// Takes any change from the backup.
    pub(super) fn add_logged(&mut self, change: &Logged, is_recent: bool) {
        let Logged { author, key, before, after } = change;
        if let Some(after) = after {
            let is_object = ObjectKey::parse(key).is_some();
            if is_object
                && self.marked.len() < MARKED_MAX
                && !self.marked.contains_key(key)
                && is_being_deleted(&after.value)
            {
                // A copy, which does not hold on to the values.
                self.marked.insert(Bytes::copy_from_slice(key), author.clone());
            }
            return;
        }
        let marked_by = self.marked.remove(key);
        if !is_recent || author.operation == "lease_expire" {
            return;
        }
        let mut deleted = Self::single(key, author);
        deleted.author = marked_by.unwrap_or(deleted.author);
        deleted.had_lease = before.as_ref().is_some_and(|pair| pair.lease != 0);
        if before.as_ref().and_then(|it| stored_as(&it.value)).is_none() {
            deleted.namespace = None;
        }
        self.add(Deleted { is_examined: true, ..deleted });
    }

    /// Takes a deletion from the cluster. `time_ms` is 0 if it is unknown.
    pub(super) fn add_kept(&mut self, key: &Bytes, revision: i64, time_ms: u64) {
        let mut deleted =
            Self::single(key, &Authorship { revision, time_ms, ..Authorship::default() });
        if let Some(author) = self.marked.remove(key) {
            (deleted.author, deleted.is_examined) = (author, true);
        }
        self.add(deleted);
    }

    fn single(key: &[u8], author: &Authorship) -> Deleted {
        let key = Bytes::copy_from_slice(key);
        let namespace = ObjectKey::parse(&key).filter(ObjectKey::is_namespace);
        Deleted {
            author: author.clone(),
            prefix: folder(&key),
            namespace: namespace.map(|object| key.slice_ref(object.name)),
            keys: 1,
            first_keys: vec![key],
            last_revision: author.revision,
            last_ms: author.time_ms,
            ..Deleted::default()
        }
    }

    fn add(&mut self, deleted: Deleted) {
        if deleted.namespace.is_some() {
            self.namespaces.push_back(deleted);
        } else if let Some(at) =
            self.others.iter().rposition(|group| group.is_continued_by(&deleted))
        {
            let mut group = self.others.remove(at).expect("it was just found");
            group.extend(deleted);
            self.others.push_back(group);
        } else {
            self.others.push_back(deleted);
        }
        for groups in [&mut self.namespaces, &mut self.others] {
            if groups.len() > GROUPS_MAX {
                let dropped = groups.pop_front().expect("there are many");
                self.dropped_until = self.dropped_until.max(dropped.last_revision);
            }
        }
    }

    pub(super) fn unexamined(&mut self) -> Vec<&mut Deleted> {
        self.namespaces
            .iter_mut()
            .chain(&mut self.others)
            .filter(|group| !group.is_examined)
            .collect()
    }

    /// The groups in the order in which they are shown, and whether some were dropped.
    pub(super) fn finish(self) -> (Vec<Deleted>, bool) {
        let Self { mut namespaces, mut others, .. } = self;
        for group in namespaces.iter_mut().filter(|group| group.namespace.is_some()) {
            let root = ObjectKey::parse(&group.first_keys[0]).map_or(0, |object| object.root.len());
            group.prefix.truncate(root);
        }
        others.retain(|group| !namespaces.iter().any(|namespace| namespace.contains(group)));
        let mut all = Vec::from_iter(namespaces.into_iter().chain(others));
        all.sort_by_key(|group| (group.namespace.is_none(), Reverse(group.last_revision)));
        (all, self.dropped_until > 0)
    }
}

impl Deleted {
    fn is_continued_by(&self, next: &Self) -> bool {
        let is_same_client =
            (&self.author.user, &self.author.address) == (&next.author.user, &next.author.address);
        let is_soon = self.last_ms > 0 && next.last_ms.abs_diff(self.last_ms) <= PAUSE_MS_MAX;
        next.last_revision == self.last_revision
            || (self.prefix == next.prefix && is_same_client && is_soon)
    }

    fn extend(&mut self, next: Self) {
        while !next.prefix.starts_with(&self.prefix) {
            self.prefix = folder(&self.prefix.slice(..self.prefix.len() - 1));
        }
        if next.author.revision < self.author.revision {
            self.author = next.author;
        }
        self.keys += 1;
        if self.first_keys.len() < KEYS_MAX {
            self.first_keys.extend(next.first_keys);
        }
        (self.last_revision, self.last_ms) = (next.last_revision, next.last_ms);
    }

    /// Whether this is a namespace, and the other group was deleted with it.
    fn contains(&self, other: &Self) -> bool {
        let Some(name) = &self.namespace else { return false };
        let is_in_it = |key: &Bytes| {
            ObjectKey::below(&self.prefix, key).is_some_and(|object| object.belongs_to(name))
        };
        other.prefix.len() > self.prefix.len()
            && other.first_keys.iter().all(is_in_it)
            && (self.author.revision..=self.last_revision).contains(&other.last_revision)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_api::mvccpb::KeyValue;

    const OBJECT: &str = r#"{"apiVersion":"v1","metadata":{}}"#;
    const MARKED: &str = r#"{"apiVersion":"v1","metadata":{"deletionTimestamp":"now"}}"#;

    /// Each change has its revision, which is also its second, its user, its key and its new value.
    fn grouped(changes: &[(i64, &str, &str, Option<&'static str>)]) -> Vec<String> {
        let pair = |value: &'static str| KeyValue { value: value.into(), ..KeyValue::default() };
        let mut groups = Groups::default();
        for &(revision, user, key, after) in changes {
            let author = Authorship {
                revision,
                time_ms: 1_000 * revision.unsigned_abs(),
                user: user.into(),
                ..Authorship::default()
            };
            groups.add_logged(
                &Logged {
                    author,
                    key: key.to_owned().into(),
                    before: Some(pair(OBJECT)),
                    after: after.map(pair),
                },
                true,
            );
        }
        let describe = |it: Deleted| {
            let name = [it.prefix, it.namespace.unwrap_or_default()].concat();
            format!("{} {} {} {}", name.escape_ascii(), it.keys, it.author.revision, it.author.user)
        };
        groups.finish().0.into_iter().map(describe).collect()
    }

    #[test]
    fn a_namespace_is_one_group_that_begins_when_it_was_marked() {
        let changes = [
            (2, "ann", "/registry/pods/shop/earlier", None),
            (20, "bob", "/registry/namespaces/shop", Some(MARKED)),
            (21, "api", "/registry/pods/shop/web", Some(MARKED)),
            (22, "api", "/registry/pods/shop/web", None),
            (23, "api", "/registry/example.com/shop/other/a", None),
            (24, "api", "/registry/namespaces/shop", Some(MARKED)),
            (25, "api", "/registry/namespaces/shop", None),
        ];
        let expected = [
            "/registry/shop 1 20 bob",
            "/registry/example.com/shop/other/ 1 23 api",
            "/registry/pods/shop/ 1 2 ann",
        ];
        assert_eq!(grouped(&changes), expected);
    }

    #[test]
    fn one_revision_or_one_clients_run_in_a_folder_is_one_group() {
        let changes = [
            (2, "ann", "/a/b/1", None),
            (2, "ann", "/a/bc/1", None),
            (3, "ann", "/c/1", None),
            (4, "bob", "/c/2", None),
            (5, "ann", "/c/3", None),
            (50, "ann", "/c/4", None),
        ];
        assert_eq!(
            grouped(&changes),
            ["/c/ 1 50 ann", "/c/ 2 3 ann", "/c/ 1 4 bob", "/a/ 2 2 ann"]
        );
    }
}
