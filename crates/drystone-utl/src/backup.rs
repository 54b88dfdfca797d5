//! `backup`: what a server archives with `--backup-url`.

mod export;
mod list;
mod moment;
mod replay;
mod restore;
mod verify;

use crate::print::Format;
use anyhow::{Context, bail};
use clap::{Args, Subcommand};
use drystone_archive::{Archive, Key, Plan, Target};
use drystone_types::ClusterId;
use std::path::PathBuf;
use tokio::runtime::Runtime;

#[derive(Debug, Subcommand)]
pub(crate) enum Backup {
    /// Print what can be restored, and what is missing.
    List(Source),
    /// Restore the newest state into a temporary directory and compare it with the base images.
    Verify(verify::Verify),
    /// Create the data directory of a member of a new cluster as of a revision or a moment.
    Restore(restore::BackupRestore),
    /// Write the state of a revision or a moment as a snapshot that etcd restores.
    Export(export::BackupExport),
}

/// Where the backups are.
#[derive(Debug, Args)]
pub(crate) struct Source {
    /// The server's --backup-url: file:///dir or s3://bucket/prefix (or gs://, az://).
    #[arg(value_name = "URL")]
    url: String,
    /// The server's --backup-key-file.
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// The id of the cluster in hexadecimal digits, if there are several.
    #[arg(long, value_name = "ID")]
    cluster: Option<String>,
}

/// The backups of one cluster.
struct Opened {
    runtime: Runtime,
    archive: Archive,
    cluster: ClusterId,
}

impl Opened {
    /// The objects that lead to a target.
    fn plan(&self, target: Target) -> anyhow::Result<Plan> {
        let timelines = self.runtime.block_on(self.archive.timelines(self.cluster))?;
        Ok(drystone_archive::plan(&timelines, target)?)
    }
}

impl Source {
    fn open(&self) -> anyhow::Result<Opened> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let key = self.key_file.as_deref().map(Key::read).transpose()?;
        let archive = Archive::open(&self.url, key, Archive::environment())?;
        let cluster = match &self.cluster {
            Some(id) => ClusterId(
                u64::from_str_radix(id, 16).with_context(|| format!("--cluster={id} is no id"))?,
            ),
            None => match runtime.block_on(archive.clusters())?.as_slice() {
                [cluster] => *cluster,
                [] => bail!(
                    "there are no backups at {}",
                    drystone_types::url::without_passwords(&self.url)
                ),
                several => {
                    let ids: Vec<String> =
                        several.iter().map(|cluster| format!("{:016x}", cluster.0)).collect();
                    bail!(
                        "there are several clusters; choose one with --cluster: {}",
                        ids.join(" ")
                    )
                }
            },
        };
        Ok(Opened { runtime, archive, cluster })
    }
}

pub(crate) fn run(command: Backup, format: Format) -> anyhow::Result<()> {
    match command {
        Backup::List(source) => list::run(&source, format),
        Backup::Verify(args) => verify::run(&args),
        Backup::Restore(args) => restore::run(&args),
        Backup::Export(args) => export::run(&args),
    }
}
