//! The flags for a member of a new cluster that begins with data.

use crate::failure::Failure;
use anyhow::{Context, bail};
use clap::Args;
use drystone_config::{Config, Settings};
use drystone_snapshot::RestoreOptions;
use std::path::{Path, PathBuf};

#[derive(Debug, Args)]
pub(crate) struct NewMember {
    /// The data directory to create. Default: NAME.etcd, where NAME is the value of --name.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// A separate directory for the WAL.
    #[arg(long, value_name = "DIR")]
    wal_dir: Option<PathBuf>,
    /// The member's name.
    #[arg(long, default_value = "default")]
    name: String,
    /// The members of the new cluster, as comma-separated name=url pairs.
    #[arg(long, default_value = "default=http://localhost:2380", value_name = "MEMBERS")]
    initial_cluster: String,
    /// The new cluster's token. Different tokens produce different cluster IDs.
    #[arg(long, default_value = "etcd-cluster", value_name = "TOKEN")]
    initial_cluster_token: String,
    /// The member's peer URLs, separated by commas.
    #[arg(long, default_value = "http://localhost:2380", value_name = "URLS")]
    initial_advertise_peer_urls: String,
    /// Increase the revision by this amount, so that clients holding newer data detect the
    /// restore. Requires --mark-compacted, unless it is 0. Default: 0 for a snapshot. A continuous
    /// backup is raised at least a billion past its highest revision, and compacted.
    #[arg(long, value_name = "REVISIONS")]
    pub(crate) bump_revision: Option<u64>,
    /// Mark all earlier revisions as compacted, which forces clients to restart their watches.
    #[arg(long)]
    mark_compacted: bool,
}

impl NewMember {
    /// How the revision is raised.
    pub(crate) fn options(&self) -> anyhow::Result<RestoreOptions> {
        let bump_revision = self.bump_revision.unwrap_or(0);
        if (bump_revision > 0) != self.mark_compacted {
            return Err(Failure::arguments("--mark-compacted required if --revision-bump > 0"));
        }
        Ok(RestoreOptions { bump_revision })
    }

    /// The configuration of the member, read from the same flags as a server's.
    pub(crate) fn config(&self) -> anyhow::Result<Config> {
        let default = PathBuf::from(format!("{}.etcd", self.name));
        let data_dir = self.data_dir.as_ref().unwrap_or(&default);
        let mut flags = vec![
            format!("--name={}", self.name),
            format!("--data-dir={}", text(data_dir)?),
            format!("--initial-cluster={}", self.initial_cluster),
            format!("--initial-cluster-token={}", self.initial_cluster_token),
            format!("--initial-advertise-peer-urls={}", self.initial_advertise_peer_urls),
        ];
        if let Some(wal_dir) = &self.wal_dir {
            flags.push(format!("--wal-dir={}", text(wal_dir)?));
        }
        match Settings::parse(flags, []) {
            Ok(settings) => Ok(settings.into_config()),
            Err(error) => bail!(error.message),
        }
    }
}

fn text(path: &Path) -> anyhow::Result<&str> {
    path.to_str().with_context(|| format!("{} is not valid UTF-8", path.display()))
}
