//! `backup`: what a server archives with `--backup-url`.

mod alarms;
mod export;
mod image;
mod list;
mod log;
mod moment;
mod replay;
mod restore;
mod verify;

use crate::print::Format;
use anyhow::{Context, bail};
use clap::{Args, Subcommand};
use drystone_archive::{Archive, Choice, Error, Key, Listing, Target};
use drystone_go::read;
use drystone_machine::HistoryId;
use drystone_types::ClusterId;
use std::path::PathBuf;
use std::time::UNIX_EPOCH;
use tokio::runtime::Runtime;

#[derive(Debug, Subcommand)]
pub(crate) enum Backup {
    /// List the restorable time ranges and any gaps.
    List(list::List),
    /// Test the backup by restoring the latest state into a temporary directory and comparing it
    /// with the base images.
    Verify(verify::Verify),
    /// Restore a revision or point in time into a data directory for a member of a new cluster.
    Restore(restore::BackupRestore),
    /// Export a revision or point in time as a snapshot that etcd can restore.
    Export(export::BackupExport),
    /// Ask the running cluster to archive a base image now, and wait until it is done.
    Image(image::Image),
    /// Print who changed what, in the audit log format.
    Log(log::Log),
}

/// Where the backups are.
#[derive(Debug, Args)]
pub(crate) struct Source {
    /// The server's --backup-url: file:///dir or s3://bucket/prefix (or gs://, az://).
    #[arg(value_name = "URL")]
    url: String,
    /// The server's --backup-key-file. Repeat this flag if the key was rotated.
    #[arg(long, visible_alias = "backup-key-file", value_name = "FILE")]
    key_file: Vec<PathBuf>,
    /// The cluster ID in hexadecimal, if the archive contains several clusters.
    #[arg(long, visible_alias = "backup-cluster", value_name = "ID")]
    cluster: Option<String>,
    /// Use only this timeline, as shown by `backup list`.
    #[arg(long, visible_alias = "backup-timeline", value_name = "ID")]
    timeline: Option<String>,
    /// For `drystone ctl`: the history id of the running cluster. Timelines of other histories are left out.
    #[arg(long, hide = true, value_name = "ID", value_parser = parse_history)]
    history: Option<HistoryId>,
    /// For `drystone ctl`: they are not left out, and a note says if one is used.
    #[arg(long, hide = true, requires = "history")]
    any_history: bool,
    /// For `drystone ctl`: among several clusters, this one is meant.
    #[arg(long, hide = true, value_name = "ID", value_parser = read::id)]
    prefer_cluster: Option<u64>,
    /// For `drystone ctl`: unless it may have been started to replace another one.
    #[arg(long, hide = true, requires = "prefer_cluster")]
    unless_successor: bool,
    /// For `drystone ctl`: among several clusters, this one is not meant.
    #[arg(long, hide = true, value_name = "ID", value_parser = read::id)]
    avoid_cluster: Option<u64>,
}

fn parse_history(text: &str) -> Result<HistoryId, String> {
    read::id(text).map(HistoryId)
}

/// The backups of one cluster.
struct Opened {
    runtime: Runtime,
    archive: Archive,
    cluster: ClusterId,
    /// As in [`Source`].
    history: Option<HistoryId>,
    any_history: bool,
}

impl Opened {
    fn listings(&self) -> anyhow::Result<Vec<Listing>> {
        let mut listings = self.runtime.block_on(self.archive.listings(self.cluster))?;
        if self.history.is_some() && listings.is_empty() {
            bail!(Error::Refused(format!(
                "the archive has no backup of cluster {}",
                hex(self.cluster.0)
            )));
        }
        if !self.any_history && !listings.is_empty() {
            listings.retain(|listing| !self.is_of_other_history(listing));
            if listings.is_empty() {
                bail!(Error::Refused(
                    "the archive has no timeline from this cluster's lineage: its backups \
                     come from a different cluster with the same ID, or from before a \
                     restore"
                        .to_owned()
                ));
            }
        }
        Ok(listings)
    }

    /// The same revision means something else in such a timeline.
    fn is_of_other_history(&self, listing: &Listing) -> bool {
        let found = listing.history();
        found != HistoryId::NONE && self.history.is_some_and(|meant| meant != found)
    }

    fn choose<'a>(&self, listings: &'a [Listing], target: Target) -> anyhow::Result<Choice<'a>> {
        Ok(self.runtime.block_on(self.archive.choose(self.cluster, listings, target, now_ms()))?)
    }
}

/// Whether a cluster began without the data of `other`, after `other` had stopped writing.
fn may_succeed(own: &[Listing], other: &[Listing]) -> bool {
    const CLOCK_SKEW_MS: u64 = 60_000;
    let began = own.iter().map(Listing::first).min_by_key(|it| it.time_ms);
    let ended = other.iter().map(Listing::last).max_by_key(|it| it.time_ms);
    began.zip(ended).is_some_and(|(began, ended)| {
        ended.revision > began.revision && ended.time_ms <= began.time_ms + CLOCK_SKEW_MS
    })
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
        let id = read::id(name).ok();
        let found = all.iter().find(|listing| Some(listing.timeline.id) == id);
        found.map(std::slice::from_ref).with_context(|| {
            let names: Vec<String> = all.iter().map(Listing::name).collect();
            format!("there is no timeline {name}; the available timelines are: {}", names.join(" "))
        })
    }

    /// The folders of timelines have names like those of clusters, so the archive would look empty.
    fn refuse_folder_of_cluster(&self, runtime: &Runtime, archive: &Archive) -> anyhow::Result<()> {
        let path = self.url.split('?').next().unwrap_or_default().trim_end_matches('/');
        let name = path.rsplit('/').next().unwrap_or_default();
        if name.len() != 16 || u64::from_str_radix(name, 16).is_err() {
            return Ok(());
        }
        for cluster in runtime.block_on(archive.clusters())? {
            if !runtime.block_on(archive.listings(cluster))?.is_empty() {
                return Ok(());
            }
        }
        bail!(
            "the URL ends with {name}, which is a directory inside the archive; use the \
             same URL as the servers' --backup-url"
        )
    }

    /// The clusters that the operator may mean.
    async fn candidates(&self, archive: &Archive) -> anyhow::Result<Vec<ClusterId>> {
        let clusters = archive.clusters().await?;
        if let Some(own) = self.prefer_cluster.filter(|_| self.unless_successor).map(ClusterId) {
            let listings = archive.listings(own).await?;
            for other in clusters.iter().filter(|id| **id != own) {
                // A cluster that has another key is not this one's predecessor.
                if archive.listings(*other).await.is_ok_and(|it| may_succeed(&listings, &it)) {
                    return Ok(clusters);
                }
            }
        }

        let is_meant = |id: &ClusterId| {
            self.prefer_cluster.is_none_or(|it| it == id.0) && self.avoid_cluster != Some(id.0)
        };
        let meant = Vec::from_iter(clusters.iter().copied().filter(is_meant));
        Ok(if meant.is_empty() { clusters } else { meant })
    }

    fn open(&self) -> anyhow::Result<Opened> {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let keys: Vec<Key> =
            self.key_file.iter().map(|file| Key::read(file)).collect::<Result<_, _>>()?;
        let key = keys.into_iter().reduce(Key::and);
        let archive = Archive::open(&self.url, key, Archive::environment())?;
        self.refuse_folder_of_cluster(&runtime, &archive)?;
        let cluster = match &self.cluster {
            Some(id) => ClusterId(read::id(id).ok().with_context(|| {
                format!("--cluster={id} is not a valid cluster ID; expected a hexadecimal number")
            })?),
            None => match runtime.block_on(self.candidates(&archive))?.as_slice() {
                [cluster] => *cluster,
                [] => bail!(
                    "there are no backups at {}",
                    drystone_types::url::without_passwords(&self.url)
                ),
                several => {
                    let ids: Vec<String> = several.iter().map(|cluster| hex(cluster.0)).collect();
                    let mut text = format!(
                        "the archive contains several clusters; choose one with --cluster: {}",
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
        Ok(Opened {
            runtime,
            archive,
            cluster,
            history: self.history,
            any_history: self.any_history,
        })
    }
}

pub(crate) fn run(command: Backup, format: Format) -> anyhow::Result<()> {
    match command {
        Backup::List(args) => list::run(&args, format),
        Backup::Image(args) => image::run(&args),
        Backup::Log(args) => log::run(&args),
        Backup::Verify(args) => verify::run(&args),
        Backup::Restore(args) => restore::run(&args),
        Backup::Export(args) => export::run(&args, format),
    }
}
