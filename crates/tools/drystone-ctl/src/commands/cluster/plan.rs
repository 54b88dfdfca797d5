//! What `cluster restore` tells the operator before it changes anything.

use super::states::{describe_staged, effects};
use super::{access, tenants};
use crate::commands::inspect::keys;
use drystone_admin::restore::Restore;
use drystone_admin::restore::plan::Plan as Effects;
use drystone_api::adminpb::{ClusterSurvey, RestoresDescription};
use drystone_go::format_bytes;
use drystone_machine::restore::accounts::Origin;

pub(super) struct Plan<'a> {
    pub(super) restore: &'a Restore<'a>,
    pub(super) cluster: &'a RestoresDescription,
    pub(super) survey: &'a ClusterSurvey,
    pub(super) effects: &'a Effects,
    pub(super) snapshot: tenants::SnapshotOfSource,
    pub(super) includes_owned: bool,
    /// Keys of the source whose leases are active, but no longer have them.
    pub(super) released_keys: u64,
}

impl Plan<'_> {
    /// Whether clients may have seen revisions that this cluster has not reached.
    pub(super) fn is_foreign(&self) -> bool {
        self.restore.as_earlier(self.cluster).origin == Origin::AnotherCluster
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let Restore { source, state } = self.restore;
        let description = &source.description;
        let mut lines = vec![
            format!("Restore cluster {:x} from {}.", self.cluster.cluster_id, description.name),
            format!("  current: {} at revision {}", keys(self.cluster.keys), self.cluster.revision),
            format!(
                "  source:  {} at revision {} ({})",
                keys(description.keys),
                description.revision,
                format_bytes(description.bytes)
            ),
        ];
        if self.is_foreign() {
            lines.push(
                "The source is from another cluster, or was saved before this cluster was \
                 recovered or migrated."
                    .to_owned(),
            );
        }

        let Effects { present, keeps_users, .. } = self.effects;
        lines.extend(access::lines(self.effects, |range| source.has_keys(range)));
        lines.extend(tenants::lines(self.effects));
        lines.extend(tenants::how_to_bring_back(self.effects, source, &self.snapshot));
        if self.is_foreign() {
            lines.extend(tenants::missed_moves(present, &self.effects.source, *keeps_users));
        }

        if self.released_keys > 0 {
            let effect = if self.includes_owned {
                "Such keys will return to their leases, unless another lease has them now"
            } else {
                "Such keys will not be restored unless you pass --include-owned"
            };
            lines.push(format!(
                "Active leases no longer have {} that they had in the source. {effect}.",
                keys(self.released_keys)
            ));
        }
        lines.extend(effects(self.effects, self.survey, self.restore.bytes_to_write()));

        if let Some(staged) = &state.staged {
            let verb = if self.restore.resumed().is_some() { "continues" } else { "cancels" };
            lines.push(format!(
                "This command {verb} the unfinished restore of {}.",
                describe_staged(staged)
            ));
        }
        if let Some(last) = state.last.as_ref().filter(|last| !last.is_acknowledged) {
            lines.push(format!(
                "An interrupted restore or rollback has already taken effect, at revision {}.",
                last.revision
            ));
        }
        if let Some(last) =
            state.last.as_ref().filter(|last| self.restore.is_same(last.source.as_ref()))
        {
            lines.push(format!(
                "Warning: this source was already restored at revision {}. Restoring the source \
                 again discards all writes made since then.",
                last.revision
            ));
        }
        lines
    }
}
