//! Finds the steps of a revert, and keeps them with their values: a compaction does not stop it then.

use super::step::{Action, Circumstances, Step};
use crate::cluster::Cluster;
use crate::diff::{Change, Diff};
use crate::error::{Error, Result};
use crate::inspector::Inspector;
use crate::point::Point;
use crate::temp_table::{TableWriter, TempTable};
use crate::view::View;
use bytes::Bytes;
use drystone_api::etcdserverpb::LeaseTimeToLiveRequest;
use drystone_types::{KeyRange, KeySelection, RangeEnd};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use redb::ReadableTable as _;
use std::collections::{BTreeMap, BTreeSet};

/// Leases that are asked for at the same time.
const LEASE_CALLS_MAX: usize = 32;

/// Keys are written in the order of their creation, which watchers have seen before: a namespace of
/// Kubernetes precedes its objects.
type Order = (i64, &'static [u8]);
/// Action, modification revision, lease and value.
type Row = (u8, i64, i64, &'static [u8]);

/// Settings of a revert.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Options {
    /// Keys that changed after this revision or time are left as they are.
    pub unchanged_since: Option<Point>,
    /// Whether keys whose lease is gone are put without a lease, or left as they are.
    pub detach_leases: bool,
}

/// What a revert will do.
#[derive(Debug)]
pub struct Plan {
    /// The state that the keys get.
    pub target: View,
    /// No key that changed after this revision is written. With it as [`Options::unchanged_since`], a
    /// later plan has what is left of this one.
    pub revision: i64,
    /// The number of keys for each action that occurs.
    pub counts: BTreeMap<Action, u64>,
    /// What else the writes may cause.
    pub warnings: BTreeSet<&'static str>,
    pub(super) cluster: Cluster,
    pub(super) selection: KeySelection,
    pub(super) detach_leases: bool,
    steps: TempTable<Order, Row>,
}

impl Plan {
    /// Compares the selected keys with their state at `to`. Changes nothing.
    ///
    /// # Errors
    /// If either state cannot be read, or the cluster has no quorum.
    pub async fn new(
        inspector: &Inspector,
        selection: KeySelection,
        to: &Point,
        options: &Options,
    ) -> Result<Self> {
        let cluster = inspector.cluster()?.clone();
        let since = match &options.unchanged_since {
            Some(Point::File(_) | Point::Backup(_)) => {
                return Err(Error::Invalid("--unchanged-since takes a revision or a time".into()));
            }
            Some(point) => Some(inspector.view(point, &selection).await?),
            None => None,
        };
        let target = inspector.view(to, &selection).await?;
        let now = inspector.confirmed(selection.prefix()).await?;
        let revision = since.as_ref().unwrap_or(&now).revision;
        let since = since.filter(|since| since.revision != now.revision);
        let (steps, mut counts, mut warnings) =
            (TableWriter::<Order, Row>::new()?, BTreeMap::new(), BTreeSet::new());
        let mut diff = Diff::new(now, target.clone(), selection.clone());
        while let Some(changes) = diff.next_page().await? {
            let gone = gone_leases(&cluster, &changes).await?;
            let deleted = deleted_since(since.as_ref(), &changes).await?;
            let mut rows = Vec::new();
            for change @ Change { key, before: current, after: wanted } in &changes {
                let given = Circumstances {
                    is_newer: current
                        .as_ref()
                        .map_or(deleted.contains(key), |it| it.mod_revision > revision),
                    is_lease_gone: wanted.as_ref().is_some_and(|it| gone.contains(&it.lease)),
                    may_detach: options.detach_leases,
                };
                let Some(step) = Step::decide(change, given) else { continue };
                *counts.entry(step.action).or_default() += 1;
                warnings.extend(step.warning(current.as_ref()));
                rows.push((
                    wanted.as_ref().or(current.as_ref()).map_or(0, |it| it.create_revision),
                    step,
                ));
            }
            steps.insert(rows.iter().map(|(created, it)| {
                (
                    (*created, &it.key[..]),
                    (it.action as u8, it.mod_revision, it.lease, &it.value[..]),
                )
            }))?;
        }
        let (steps, detach_leases) = (steps.finish()?, options.detach_leases);
        Ok(Self { target, revision, counts, warnings, cluster, selection, detach_leases, steps })
    }

    /// The number of keys that will be written.
    #[must_use]
    pub fn writes(&self) -> u64 {
        self.counts.iter().filter(|(action, _)| action.writes()).map(|(_, count)| count).sum()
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

    /// All steps, in the order in which they are written.
    ///
    /// # Errors
    /// If the temporary file cannot be read.
    pub fn steps(&self) -> Result<impl Iterator<Item = Result<Step>> + Send> {
        Ok(self.steps.rows.iter().map_err(Error::temporary)?.map(|row| {
            let (order, row) = row.map_err(Error::temporary)?;
            let ((_, key), (action, mod_revision, lease, value)) = (order.value(), row.value());
            let [key, value] = [key, value].map(Bytes::copy_from_slice);
            Ok(Step { key, action: Action::ALL[usize::from(action)], mod_revision, value, lease })
        }))
    }
}

/// The leases of the wanted states that no longer exist.
async fn gone_leases(cluster: &Cluster, changes: &[Change]) -> Result<BTreeSet<i64>> {
    let ids = changes.iter().filter_map(|change| Some(change.after.as_ref()?.lease));
    let ids: BTreeSet<i64> = ids.filter(|id| *id != 0).collect();
    let ask = |id| async move {
        let lease =
            cluster.client.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false }).await?;
        Ok::<_, Error>((lease.ttl < 0).then_some(id))
    };
    let gone: Vec<_> = stream::iter(ids).map(ask).buffered(LEASE_CALLS_MAX).try_collect().await?;
    Ok(gone.into_iter().flatten().collect())
}

/// The keys that do not exist now, but did at `since`.
async fn deleted_since(since: Option<&View>, changes: &[Change]) -> Result<BTreeSet<Bytes>> {
    let absent = changes.iter().filter(|change| change.before.is_none());
    let mut absent: BTreeSet<Bytes> = absent.map(|change| change.key.clone()).collect();
    let mut deleted = BTreeSet::new();
    while let (Some(since), Some(first), Some(last)) = (since, absent.first(), absent.last()) {
        let end = RangeEnd::Before([last, &b"\0"[..]].concat().into());
        let page = since.page(KeyRange { start: first.clone(), end }, absent.len(), true).await?;
        deleted.extend(page.pairs.iter().filter_map(|pair| absent.take(&pair.key)));
        absent = page.next.map(|next| absent.split_off(&next)).unwrap_or_default();
    }
    Ok(deleted)
}
