//! Finds the steps of a revert, and keeps them with their values: a compaction does not stop it then.

use super::newer::Newer;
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
use drystone_types::KeySelection;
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
    /// Takes back the revert that these points describe, however far it got: keys that are as it left
    /// them get their state at `unchanged_since`.
    pub undo: bool,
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
        if matches!(options.unchanged_since, Some(Point::File(_) | Point::Backup(_))) {
            return Err(Error::Invalid("--unchanged-since takes a revision or a time".into()));
        }
        let mut target = inspector.view(to, &selection).await?;
        let to = target.pin(to);
        let (newer, now) = match (&options.unchanged_since, options.undo) {
            (None, true) => {
                return Err(Error::Invalid(
                    "--undo needs the --to and --unchanged-since that the revert printed".into(),
                ));
            }
            (None, false) => (Newer::None, inspector.confirmed(selection.prefix()).await?),
            (Some(since), false) => Newer::since(inspector, &selection, since).await?,
            (Some(since), true) => {
                let reverted =
                    std::mem::replace(&mut target, inspector.view(since, &selection).await?);
                (Newer::Unlike(reverted), inspector.confirmed(selection.prefix()).await?)
            }
        };
        let revision = match newer {
            Newer::None => now.revision,
            Newer::Since { revision, .. } => revision,
            Newer::Unlike(_) => target.revision,
        };
        let (steps, mut counts, mut warnings) =
            (TableWriter::<Order, Row>::new()?, BTreeMap::new(), BTreeSet::new());
        let mut diff = Diff::new(now, target.clone(), selection.clone());
        while let Some(changes) = diff.next_page().await? {
            let gone = gone_leases(&cluster, &changes).await?;
            let newer = newer.among(&changes).await?;
            let mut rows = Vec::new();
            for change @ Change { key, before: current, after: wanted } in &changes {
                let given = Circumstances {
                    is_newer: newer.contains(key),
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
        if counts.is_empty()
            && options.unchanged_since.is_none()
            && !target.has_any(&selection).await?
        {
            return Err(Error::Invalid(format!(
                "no key is selected, now or at {target}: a prefix has no wildcards, and a pattern must match the whole key"
            )));
        }
        if newer.misses_deletions() && counts.contains_key(&Action::Create) {
            warnings.insert("The revision of --unchanged-since is compacted. A key that somebody deleted between it and the compaction is put again.");
        }
        let (steps, detach_leases) = (steps.finish()?, options.detach_leases);
        Ok(Self {
            target,
            to,
            revision,
            counts,
            warnings,
            cluster,
            selection,
            detach_leases,
            steps,
        })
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
        let lease = cluster
            .hedged(|| {
                cluster.client.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false })
            })
            .await?;
        Ok::<_, Error>((lease.ttl < 0).then_some(id))
    };
    let gone: Vec<_> = stream::iter(ids).map(ask).buffered(LEASE_CALLS_MAX).try_collect().await?;
    Ok(gone.into_iter().flatten().collect())
}
