//! What `cluster restore` tells the operator before it changes anything.

use super::lockout::Caller;
use super::states::{describe_staged, effects_on_clients};
use crate::commands::inspect::keys;
use drystone_admin::restore::plan::Plan as Effects;
use drystone_admin::restore::{Restore, has_safe_switch};
use drystone_api::adminpb::{Account, ClusterSurvey, RestoresDescription};
use drystone_auth::ROOT;
use drystone_client::Credentials;
use drystone_go::format_bytes;
use drystone_machine::tenancy::Tenancy as _;

pub(super) struct Plan<'a> {
    pub(super) restore: &'a Restore<'a>,
    pub(super) cluster: &'a RestoresDescription,
    pub(super) survey: &'a ClusterSurvey,
    pub(super) effects: &'a Effects,
    pub(super) credentials: &'a Credentials,
    pub(super) keeps_users: bool,
    pub(super) includes_owned: bool,
    /// Keys of the source whose leases are active, but no longer have them.
    pub(super) released_keys: u64,
}

impl Plan<'_> {
    /// Whether clients may have seen revisions that this cluster has not reached.
    pub(super) fn is_foreign(&self) -> bool {
        let source = self.restore.source;
        source.history.0 != self.cluster.history_id
            || source.description.revision > self.cluster.revision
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
        lines.extend(self.accounts());
        lines.extend(self.tenants());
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
        lines.extend(effects_on_clients(self.effects, self.survey));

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

    fn accounts(&self) -> Option<String> {
        if self.keeps_users {
            return Some("The current users, roles and tenants are kept.".to_owned());
        }
        (self.restore.source.auth.is_enabled() || self.cluster.is_auth_enabled).then(|| {
            "Users, roles and tenants are restored too. To keep the current ones, pass \
             --keep-users."
                .to_owned()
        })
    }

    fn tenants(&self) -> Vec<String> {
        let auth = &self.restore.source.auth;
        if has_safe_switch(self.survey) {
            let source = self.restore.source.as_earlier().tenants;
            let mut lines = super::tenants::lines(&self.effects.tenants, &source, self.keeps_users);
            if self.is_foreign() {
                lines.extend(super::tenants::missed_moves(self.cluster, &source, self.keeps_users));
            }
            return lines;
        }

        // Drystone 0.3 reports only their names.
        let present = &self.cluster.tenants;
        let lost = present.iter().map(String::as_str).filter(|name| auth.tenant(name).is_none());
        let back = auth.tenants().filter(|it| !present.contains(&it.name)).map(|it| &*it.name);
        [("deleted", Vec::from_iter(lost)), ("restored", Vec::from_iter(back))]
            .into_iter()
            .filter(|(_, names)| !self.keeps_users && !names.is_empty())
            .map(|(effect, names)| format!("Tenants that will be {effect}: {}.", names.join(", ")))
            .collect()
    }

    /// Why the restore needs `--force`.
    pub(super) fn objection(&self) -> Option<String> {
        if self.restore.source.description.keys == 0 {
            return Some(
                "the source has no keys. Check that you chose the right snapshot or backup"
                    .to_owned(),
            );
        }
        self.lockout()
    }

    /// Why the caller's login would no longer work.
    pub(super) fn lockout(&self) -> Option<String> {
        let auth = &self.restore.source.auth;
        let caller = Caller::new(self.credentials, self.cluster);
        let account = auth.user(caller.name).map(|user| Account {
            is_root: user.has_role(ROOT),
            password_hash: user.password_hash().to_vec().into(),
        });
        caller.objection("the source", auth.is_enabled(), account).filter(|_| !self.keeps_users)
    }
}
