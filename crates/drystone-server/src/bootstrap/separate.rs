//! Keeps a member that was first started without its settings from serving its own cluster at the address of another.

use anyhow::bail;
use drystone_common::text::shell_word;
use drystone_config::Config;
use drystone_datadir::StoredIdentity;
use drystone_discovery::same_text;
use drystone_machine::Membership;
use drystone_member::start::Origin;

/// Fails if the settings place the member in a cluster with others, but its data is of a cluster of its own.
/// `membership` includes the changes in the log.
pub(super) fn refuse_if_separate(
    config: &Config,
    identity: &StoredIdentity,
    membership: &Membership,
) -> anyhow::Result<()> {
    // After a restore, a recovery or a scale-down, a member is alone on purpose, and keeps its old settings.
    let Some(own) = membership.member(identity.owner.member) else { return Ok(()) };
    let has_bootstrapped_alone = identity.origin == Origin::Empty
        && membership.members().count() == 1
        && membership.removed().next().is_none();
    if !has_bootstrapped_alone || config.force_new_cluster {
        return Ok(());
    }

    // With etcd's flags alone, this is also how a member is moved, so it must start as in etcd.
    let lists_others = config.has_settings_dir && config.initial_cluster.len() > 1;
    let is_elsewhere = !same_text(&own.peer_urls, &config.initial_advertise_peer_urls);
    let to_keep = if config.join.is_some() {
        "remove --join".to_owned()
    } else if lists_others && is_elsewhere {
        format!(
            "start it with --initial-advertise-peer-urls={}, and then change that address with \
             `drystone ctl member update`",
            shell_word(own.peer_urls.join(","))
        )
    } else {
        return Ok(());
    };

    let dir = config.data_dir.display();
    bail!(
        "refusing to serve a second cluster: {dir} has the data of single-member cluster {}, but \
         the settings make this member part of another cluster. It was probably first started \
         without those settings. To join the other cluster, move {dir} out of the way and start \
         the member again; its keys are not carried over. To keep the single-member cluster, \
         {to_keep}",
        identity.owner.cluster
    )
}
