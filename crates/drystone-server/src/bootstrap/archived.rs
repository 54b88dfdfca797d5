//! Keeps members that lost their disks from bootstrapping an empty cluster next to their own backup.

use crate::backup::archived_ends;
use anyhow::{Context as _, bail};
use drystone_archive::Listing;
use drystone_config::Config;
use drystone_types::ClusterId;
use std::time::Duration;
use tokio::time::Instant;

/// Long enough for a name server that is down, or for a bucket that is created together with the cluster.
const LIST_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// Fails unless `--backup-url` is known to have no writes of the cluster that this member is about to bootstrap.
pub(super) async fn refuse_if_archived(config: &Config, cluster: ClusterId) -> anyhow::Result<()> {
    let ends = list(config, cluster).await.with_context(|| {
        format!(
            "refusing to bootstrap an empty cluster: {} has no data, and this member cannot check \
             whether --backup-url has a backup of cluster {cluster}. Make the backup reachable, \
             and start the member again. If this is a new cluster, you can also start it without \
             --backup-url and add the flag later. Listing the backup failed",
            config.data_dir.display()
        )
    })?;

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

async fn list(config: &Config, cluster: ClusterId) -> anyhow::Result<Vec<Listing>> {
    let deadline = Instant::now() + LIST_TIMEOUT;
    loop {
        // Each attempt gets the whole timeout, so that the last one fails with its own cause.
        match archived_ends(config, cluster, LIST_TIMEOUT).await {
            Err(error) if Instant::now() < deadline => {
                tracing::warn!(error = format!("{error:#}"), "cannot list the backup; retrying");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            listed => return listed,
        }
    }
}
