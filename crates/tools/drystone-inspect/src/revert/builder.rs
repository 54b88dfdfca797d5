//! Decides the step for each change of a plan, which needs some reads from the cluster.

use super::plan::{Options, Order, Plan, Recreated, Row};
use super::readers::Readers;
use super::record::Header;
use super::step::{Action, Circumstances, Step};
use crate::cluster::Cluster;
use crate::diff::Change;
use crate::error::{Error, Result};
use crate::roots::{Roots, may_be_namespace};
use crate::temp_table::TableWriter;
use crate::text::escape;
use crate::view::View;
use bytes::Bytes;
use drystone_api::etcdserverpb::LeaseTimeToLiveRequest;
use drystone_api::mvccpb::KeyValue;
use drystone_common::kubernetes::DEFAULT_ROOT;
use drystone_values::stored_as;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use prost::Message as _;
use std::collections::{BTreeMap, BTreeSet};

/// Leases that are asked for at the same time.
const LEASE_CALLS_MAX: usize = 32;

const NAMESPACE_DELETED: &str = "This plan deletes a Namespace object. Any objects in that namespace that the plan skips or \
     does not include will be orphaned. To delete a namespace with all its objects, use `kubectl \
     delete namespace`.";
const OBJECTS_UNCHECKED: &str = "The file contains Kubernetes keys whose values no API server has validated. A single \
     invalid field could make every list request for that resource fail.";

/// Collects the steps of a plan.
pub(super) struct PlanBuilder {
    cluster: Cluster,
    /// The same for all keys.
    given: Circumstances,
    roots: Roots,
    readers: Readers,
    /// Whether the wanted values come from outside the cluster.
    pub(super) is_import: bool,
    may_write_unreadable: bool,
    steps: TableWriter<Order, Row>,
    pub(super) counts: BTreeMap<Action, u64>,
    pub(super) warnings: BTreeSet<&'static str>,
}

impl PlanBuilder {
    pub(super) fn new(
        cluster: &Cluster,
        now: &View,
        roots: Roots,
        options: &Options,
    ) -> Result<Self> {
        Ok(Self {
            cluster: cluster.clone(),
            given: Circumstances {
                may_detach: options.detach_leases,
                may_write_owned: options.include_owned,
                ..Circumstances::default()
            },
            roots,
            is_import: false,
            readers: Readers::new(now.clone()),
            // An undo must be able to bring back the only values with the current encryption key.
            may_write_unreadable: options.include_unreadable || options.undo,
            steps: TableWriter::new()?,
            counts: BTreeMap::new(),
            warnings: BTreeSet::new(),
        })
    }

    /// Takes changes from the current state to the wanted one. Those of `newer` keys are not made.
    pub(super) async fn add(
        &mut self,
        changes: Vec<Change>,
        newer: &BTreeSet<Bytes>,
    ) -> Result<()> {
        let gone = gone_leases(&self.cluster, &changes).await?;
        let mut rows = Vec::new();
        for change in changes {
            let mut given = Circumstances { is_newer: newer.contains(&change.key), ..self.given };
            given.is_lease_gone =
                change.after.as_ref().is_some_and(|wanted| gone.contains(&wanted.lease));
            let is_object = [&change.before, &change.after]
                .into_iter()
                .flatten()
                .any(|it| stored_as(&it.value).is_some());
            given.is_owned = self.roots.is_owned(&change.key, is_object).await?;
            if is_object && !given.is_newer {
                self.examine_object(&change, &mut given).await?;
            }
            if self.is_import && (is_object || self.roots.covers(&change.key).await?) {
                self.warnings.insert(OBJECTS_UNCHECKED);
                given.is_unreadable = !self.may_write_unreadable;
            }

            let Some(step) = Step::decide(change, given) else { continue };
            let is_of_kubernetes = is_object || step.key.starts_with(DEFAULT_ROOT);
            if step.action == Action::Delete && is_of_kubernetes && may_be_namespace(&step.key) {
                self.warnings.insert(NAMESPACE_DELETED);
            }
            *self.counts.entry(step.action).or_default() += 1;
            self.warnings.extend(step.warnings());
            let created = step
                .wanted
                .as_ref()
                .or(step.current.as_ref())
                .map_or(0, |pair| pair.create_revision);
            let pairs =
                [&step.current, &step.wanted].map(|pair| pair.as_ref().map(encode_without_key));
            rows.push((created, step.key, step.action, pairs));
        }

        self.steps.insert(rows.iter().map(|(created, key, action, [current, wanted])| {
            ((*created, &key[..]), (*action as u8, current.as_deref(), wanted.as_deref()))
        }))
    }

    async fn examine_object(&mut self, change: &Change, given: &mut Circumstances) -> Result<()> {
        let object = self.roots.parse(&change.key).await?;
        let Some(wanted) = &change.after else { return Ok(()) };
        let is_unreadable = self.readers.is_unreadable(&change.key, object, &wanted.value).await?;
        given.is_unreadable = is_unreadable && !self.may_write_unreadable;
        Ok(())
    }

    pub(super) fn note(&mut self, note: Option<String>) {
        self.readers.notes.extend(note);
    }

    /// A key that is misspelt or a folder would be left out, or be written, against the user's will.
    pub(super) fn note_unknown(&mut self, flag: &str, key: Option<&Bytes>) {
        self.note(key.map(|key| {
            let key = escape(key);
            format!(
                "{flag} {key} has no effect, because it does not match any of the selected keys. \
                 Specify a full key, not a folder."
            )
        }));
    }

    pub(super) fn finish(
        self,
        target: View,
        to: String,
        revision: i64,
        header: Header,
    ) -> Result<Plan> {
        let Self { cluster, counts, warnings, readers, steps, .. } = self;
        let steps = steps.finish()?;
        let notes = readers.notes;
        let recreated = Recreated::default();
        Ok(Plan {
            target,
            to,
            revision,
            counts,
            recreated,
            deleted_nearby: None,
            warnings,
            notes,
            header,
            cluster,
            steps,
        })
    }
}

fn encode_without_key(pair: &KeyValue) -> Vec<u8> {
    KeyValue { key: Bytes::new(), ..pair.clone() }.encode_to_vec()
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
