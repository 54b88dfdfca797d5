//! The steps of a revert. They are kept with their values, so that a compaction cannot stop it.

use super::record::Header;
use super::records::{ID_DIGITS, Records};
use super::step::{Action, Step};
use crate::cluster::Cluster;
use crate::diff::Change;
use crate::error::{Error, Result};
use crate::identity::Identity;
use crate::point::Point;
use crate::temp_table::TempTable;
use crate::text::escape;
use crate::view::View;
use bytes::Bytes;
use drystone_api::mvccpb::KeyValue;
use drystone_common::KeySelection;
use prost::Message as _;
use redb::ReadableTable as _;
use sha2::{Digest as _, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// A plan that deletes so many keys needs a typed confirmation.
const MANY_DELETIONS: u64 = 20;

/// Keys are written in the order of their creation, which watchers have seen before: a namespace of
/// Kubernetes precedes its objects.
pub(super) type Order = (i64, &'static [u8]);
/// The action, and the encoded current and wanted pairs.
pub(super) type Row = (u8, Option<&'static [u8]>, Option<&'static [u8]>);

/// Settings of a revert.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Keys that changed after this revision or time are left as they are.
    pub unchanged_since: Option<Point>,
    /// Whether keys whose lease is gone are put without a lease, or left as they are.
    pub detach_leases: bool,
    /// Takes back the revert that these points describe, however far it got: keys that are as it left
    /// them get their state at `unchanged_since`.
    pub undo: bool,
    /// Whether keys are written that a running program owns ([`Action::Owned`]).
    pub include_owned: bool,
    /// Whether values are written that may no longer be readable ([`Action::Unreadable`]).
    pub include_unreadable: bool,
    /// Whether only missing keys are put back, and all others are left as they are.
    pub only_deleted: bool,
    /// Any other cluster is refused.
    pub cluster: Option<Identity>,
    /// Where an undo looks for the record of its revert.
    pub records: Records,
}

impl Options {
    /// Whether `only_deleted` allows `change` in a plan that was first made at `revision`.
    fn includes(&self, change: &Change, revision: i64) -> bool {
        match change {
            _ if !self.only_deleted => true,
            Change { after, .. } if self.undo => after.is_none(),
            Change { before: None, .. } => true,
            // It was missing when the plan was first made, and is named as changed since.
            Change { before: Some(current), after, .. } => {
                after.is_some() && current.create_revision > revision
            }
        }
    }
}

/// The deleted keys that a restore leaves out, because they existed again when it was first planned.
#[derive(Debug, Default)]
pub struct Recreated {
    /// How many there are.
    pub count: u64,
    /// The first of them.
    pub first_keys: Vec<Bytes>,
}

impl Recreated {
    const NAMED_MAX: usize = 200;

    /// Removes the changes that `only_deleted` forbids in a plan that was first made at `revision`.
    pub(super) fn take_from(
        &mut self,
        changes: &mut Vec<Change>,
        options: &Options,
        revision: i64,
    ) {
        for change in changes.extract_if(.., |change| !options.includes(change, revision)) {
            let pairs = change.before.zip(change.after);
            if pairs.is_none_or(|(now, then)| now.create_revision == then.create_revision) {
                continue;
            }

            self.count += 1;
            if self.first_keys.len() < Self::NAMED_MAX {
                // A copy, which does not hold on to the values.
                self.first_keys.push(Bytes::copy_from_slice(&change.key));
            }
        }
    }
}

/// Deleted keys that a restore leaves missing, and that may belong to the same deletion.
#[derive(Debug)]
pub struct DeletedNearby {
    /// One of them.
    pub key: Bytes,
    /// Covers them, and the deletion to restore.
    pub span: RangeInclusive<i64>,
    /// The folder that they share with the selected one, if they are outside the selection.
    pub parent: Option<Bytes>,
}

/// What a revert will do.
#[derive(Debug)]
pub struct Plan {
    /// The state that the keys get.
    pub target: View,
    /// The point `to`, in words that mean the same later.
    pub to: String,
    /// With this as [`Options::unchanged_since`] and with `to`, a later plan has what is left of this one.
    pub revision: i64,
    /// The number of keys for each action that occurs.
    pub counts: BTreeMap<Action, u64>,
    /// These keys have no step.
    pub recreated: Recreated,
    /// Whether selected keys were deleted just before or after the deletion to restore, and stay missing.
    pub deleted_nearby: Option<DeletedNearby>,
    /// What else the writes may cause.
    pub warnings: BTreeSet<&'static str>,
    /// More warnings, which name resources.
    pub notes: BTreeSet<String>,
    /// What its record begins with, without user and time.
    pub header: Header,
    pub(super) cluster: Cluster,
    pub(super) steps: TempTable<Order, Row>,
}

impl Plan {
    /// Why a selection may have no key.
    #[must_use]
    pub fn hint(selection: &KeySelection) -> &'static str {
        if selection.namespace().is_some() {
            "check the namespace name, and use the API server's --etcd-prefix as the prefix"
        } else if selection.patterns().iter().any(|pattern| pattern.contains(&b',')) {
            "commas do not separate patterns. To use several patterns, repeat --match"
        } else {
            "a prefix cannot contain wildcards, and a --match pattern must match the whole key"
        }
    }

    /// The number of keys that will be written.
    #[must_use]
    pub fn writes(&self) -> u64 {
        self.count(Action::writes)
    }

    fn count(&self, is_wanted: impl Fn(Action) -> bool) -> u64 {
        self.counts.iter().filter(|(action, _)| is_wanted(**action)).map(|(_, count)| count).sum()
    }

    /// The number of keys that it deletes, if a person must type that to confirm the plan.
    #[must_use]
    pub fn many_deletions(&self) -> Option<u64> {
        self.counts.get(&Action::Delete).copied().filter(|count| *count >= MANY_DELETIONS)
    }

    /// Such as `3 to create, 1 to delete`.
    #[must_use]
    pub fn summary(&self) -> String {
        let parts =
            self.counts.iter().map(|(action, count)| format!("{count} to {}", action.name()));
        parts
            .reduce(|all, part| format!("{all}, {part}"))
            .unwrap_or_else(|| "no key differs".into())
    }

    /// The steps that have a wanted action, in the order in which they are written.
    ///
    /// # Errors
    /// If the temporary file cannot be read.
    pub fn steps(
        &self,
        is_wanted: impl Fn(Action) -> bool + Send,
    ) -> Result<impl Iterator<Item = Result<Step>> + Send> {
        let count = usize::try_from(self.count(&is_wanted)).unwrap_or(usize::MAX);
        let rows = self.steps.rows.iter().map_err(Error::temporary)?;
        let steps = rows.map(move |row| {
            let (order, row) = row.map_err(Error::temporary)?;
            let (action, current, wanted) = row.value();
            let action = Action::ALL[usize::from(action)];
            if !is_wanted(action) {
                return Ok(None);
            }
            let pair = |bytes: Option<&[u8]>| {
                bytes.map(KeyValue::decode).transpose().map_err(Error::temporary)
            };
            Ok(Some(Step {
                key: Bytes::copy_from_slice(order.value().1),
                action,
                current: pair(current)?,
                wanted: pair(wanted)?,
            }))
        });

        // Stop after the last wanted step instead of reading the remaining rows.
        Ok(steps.filter_map(Result::transpose).take(count))
    }
}

/// For a list of reverts.
pub(super) fn describe(selection: &KeySelection) -> String {
    let named =
        Vec::from_iter(selection.patterns().iter().chain(selection.keys()).map(|it| escape(it)));
    match (selection.namespace(), &named[..]) {
        (Some(name), _) => format!("namespace {}", escape(name)),
        (None, []) if selection.prefix().is_empty() => "all keys".to_owned(),
        (None, []) => escape(selection.prefix()),
        (None, [one]) => one.clone(),
        (None, [first, others @ ..]) => format!("{first} and {} more", others.len()),
    }
}

/// Covers all that decides which keys a revert writes. So only the command that continues a revert has the same
/// id, and the same record.
pub(super) fn record_id(
    cluster: Identity,
    selection: &KeySelection,
    to: &str,
    since: i64,
    options: &Options,
) -> String {
    let mut hash = Sha256::new();
    hash.update(
        [cluster.id, cluster.history, since.cast_unsigned()].map(u64::to_le_bytes).concat(),
    );
    if cluster.tenant != 0 {
        hash.update(cluster.tenant.to_le_bytes());
    }
    let Options { detach_leases, include_owned, include_unreadable, only_deleted, .. } = *options;
    hash.update([detach_leases, include_owned, include_unreadable, only_deleted].map(u8::from));
    let to = Bytes::copy_from_slice(to.as_bytes());
    let lists = [
        vec![&to, selection.prefix()],
        Vec::from_iter(selection.patterns()),
        Vec::from_iter(selection.keys()),
        Vec::from_iter(selection.excluded()),
        Vec::from_iter(selection.namespace()),
    ];
    for list in lists {
        hash.update((list.len() as u64).to_le_bytes());
        for item in list {
            hash.update((item.len() as u64).to_le_bytes());
            hash.update(item);
        }
    }
    hash.finalize()[..ID_DIGITS / 2].iter().map(|byte| format!("{byte:02x}")).collect()
}

impl Header {
    pub(super) fn new(cluster: Identity, prefix: &Bytes, now: &View, options: &Options) -> Self {
        Self {
            cluster_id: cluster.id,
            history_id: cluster.history,
            tenant: cluster.tenant,
            prefix: prefix.clone(),
            revision: now.revision,
            detach_leases: options.detach_leases,
            include_owned: options.include_owned,
            ..Self::default()
        }
    }
}
