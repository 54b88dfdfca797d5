//! Keeps members that lost their disks from bootstrapping an empty cluster next to their own backup.

use crate::backup::{CHECK_TIMEOUT, archived_ends};
use anyhow::bail;
use drystone_archive::Listing;
use drystone_config::Config;
use drystone_types::ClusterId;

/// Fails if `--backup-url` has writes of the cluster that this member is about to bootstrap.
pub(super) async fn refuse_if_archived(config: &Config, cluster: ClusterId) -> anyhow::Result<()> {
    let ends = match archived_ends(config, cluster, CHECK_TIMEOUT).await {
        Ok(ends) => ends,
        Err(error) => {
            // An outage of the backup store must not block a new cluster, which overwrites no timeline.
            tracing::warn!(
                error = format!("{error:#}"),
                "cannot check whether --backup-url already contains a backup of this cluster, so \
                 this member is bootstrapping an empty cluster. If this member lost its data, \
                 stop it and run `drystone utl backup restore`"
            );
            return Ok(());
        }
    };

    let Some(last) = ends.iter().map(Listing::last).rfind(|last| last.revision > 1) else {
        return Ok(());
    };
    bail!(
        "refusing to bootstrap an empty cluster: {} has no data, but --backup-url has a backup of \
         cluster {cluster} up to revision {}. If the data is on another disk or member, mount \
         that disk or start that member first. Otherwise run `drystone utl backup restore URL` \
         with this member's --name, --data-dir and --initial-* flags. To start empty, use a \
         different --initial-cluster-token or --backup-url. `drystone init --start-over` \
         generates the settings for an empty start. You can then restore the data into the new \
         cluster with `drystone ctl cluster restore URL`",
        config.data_dir.display(),
        last.revision
    )
}
