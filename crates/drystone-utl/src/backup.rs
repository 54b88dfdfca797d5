//! `backup`: what a server archives with `--backup-url`.

mod alarms;
mod export;
mod image;
mod list;
mod moment;
mod replay;
mod restore;
mod verify;

use crate::print::Format;
use anyhow::{Context, bail};
use clap::{Args, Subcommand};
use drystone_archive::{Archive, Choice, Key, Listing, Target};
use drystone_types::ClusterId;
use std::path::PathBuf;
use std::time::UNIX_EPOCH;
use tokio::runtime::Runtime;

#[derive(Debug, Subcommand)]
pub(crate) enum Backup {
    /// Print what can be restored, and what is missing.
    List(list::List),
    /// Restore the newest state into a temporary directory and compare it with the base images.
    Verify(verify::Verify),
    /// Create the data directory of a member of a new cluster as of a revision or a point in time.
    Restore(restore::BackupRestore),
    /// Write the state of a revision or a point in time as a snapshot that etcd restores.
    Export(export::BackupExport),
    /// Make the running cluster archive a base image now, and wait for it.
    Image(image::Image),
}

/// Where the backups are.
#[derive(Debug, Args)]
pub(crate) struct Source {
    /// The server's --backup-url: file:///dir or s3://bucket/prefix (or gs://, az://).
    #[arg(value_name = "URL")]
    url: String,
    /// The server's --backup-key-file. Repeat it if the key was changed.
    #[arg(long, value_name = "FILE")]
    key_file: Vec<PathBuf>,
    /// The id of the cluster in hexadecimal digits, if there are several.
    #[arg(long, value_name = "ID")]
    cluster: Option<String>,
    /// Look only at this timeline, as `backup list` shows it.
    #[arg(long, value_name = "ID")]
    timeline: Option<String>,
}

/// The backups of one cluster.
struct Opened {
    runtime: Runtime,
    archive: Archive,
    cluster: ClusterId,
}

impl Opened {
    fn listings(&self) -> anyhow::Result<Vec<Listing>> {
        Ok(self.runtime.block_on(self.archive.listings(self.cluster))?)
    }

    fn choose<'a>(&self, listings: &'a [Listing], target: Target) -> anyhow::Result<Choice<'a>> {
        Ok(self.runtime.block_on(self.archive.choose(self.cluster, listings, target, now_ms()))?)
    }
}

fn hex(id: u64) -> String {
    format!("{id:016x}")
}

pub(crate) fn now_ms() -> u64 {
    u64::try_from(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or_default()
}

impl Source {
    /// All timelines, or that of `--timeline`.
    fn chosen<'a>(&self, all: &'a [Listing]) -> anyhow::Result<&'a [Listing]> {
        let Some(name) = &self.timeline else { return Ok(all) };
        let id = u64::from_str_radix(name, 16).ok();
        let found = all.iter().find(|listing| Some(listing.timeline.id) == id);
        found.map(std::slice::from_ref).with_context(|| {
            let names: Vec<String> = all.iter().map(Listing::name).collect();
            format!("there is no timeline {name}; the archive has: {}", names.join(" "))
        })
    }

    fn open(&self) -> anyhow::Result<Opened> {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let keys: Vec<Key> =
            self.key_file.iter().map(|file| Key::read(file)).collect::<Result<_, _>>()?;
        let key = keys.into_iter().reduce(Key::and);
        let archive = Archive::open(&self.url, key, Archive::environment())?;
        let cluster = match &self.cluster {
            Some(id) => ClusterId(
                u64::from_str_radix(id, 16)
                    .with_context(|| format!("--cluster={id} is not an id"))?,
            ),
            None => match runtime.block_on(archive.clusters())?.as_slice() {
                [cluster] => *cluster,
                [] => bail!(
                    "there are no backups at {}",
                    drystone_types::url::without_passwords(&self.url)
                ),
                several => {
                    let ids: Vec<String> = several.iter().map(|cluster| hex(cluster.0)).collect();
                    let mut text = format!(
                        "there are several clusters; choose one with --cluster: {}",
                        ids.join(" ")
                    );
                    for cluster in several {
                        let listings = runtime.block_on(archive.listings(*cluster));
                        let summary = listings
                            .map_or_else(|error| error.to_string(), |it| list::summary(&it));
                        text += &format!("\n  {}: {summary}", hex(cluster.0));
                    }
                    bail!(text)
                }
            },
        };
        Ok(Opened { runtime, archive, cluster })
    }
}

pub(crate) fn run(command: Backup, format: Format) -> anyhow::Result<()> {
    match command {
        Backup::List(args) => list::run(&args, format),
        Backup::Image(args) => image::run(&args),
        Backup::Verify(args) => verify::run(&args),
        Backup::Restore(args) => restore::run(&args),
        Backup::Export(args) => export::run(&args),
    }
}
