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
use anyhow::{Context, anyhow, bail};
use clap::{Args, Subcommand};
use drystone_archive::{Archive, Choice, Error, Key, Listing, Target};
use drystone_common::url::without_passwords;
use drystone_go::read;
use drystone_inspect::now_ms;
use drystone_machine::HistoryId;
use drystone_types::ClusterId;
use futures::future::join_all;
use std::path::PathBuf;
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
    #[arg(long, hide = true, value_name = "ID", value_parser = read::id)]
    history: Option<u64>,
    /// For `drystone ctl`: they are not left out, and a note says if one is used.
    #[arg(long, hide = true, requires = "history")]
    any_history: bool,
    /// For `drystone ctl`: among several clusters, this one is meant, unless it may have replaced another one.
    #[arg(long, hide = true, value_name = "ID", value_parser = read::id)]
    prefer_cluster: Option<u64>,
    /// For `drystone ctl`: among several clusters, this one is not meant.
    #[arg(long, hide = true, value_name = "ID", value_parser = read::id)]
    avoid_cluster: Option<u64>,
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
    /// With a `target`, older batches than it needs are left out.
    fn listings(&self, target: Option<Target>) -> anyhow::Result<Vec<Listing>> {
        let mut listings = match target {
            Some(target) => self.runtime.block_on(self.archive.listings_for(self.cluster, target)),
            None => self.runtime.block_on(self.archive.listings(self.cluster)),
        }?;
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

/// Whether `target` may mean a state of `other`, a lost cluster that `own` replaces.
fn may_succeed(own: &[Listing], other: &[Listing], target: Target) -> bool {
    const CLOCK_SKEW_MS: u64 = 60_000;
    /// By default, a running cluster rewrites its head every minute.
    const STOPPED_MS: u64 = 60_000 + 2 * CLOCK_SKEW_MS;

    let end = |listings: &[Listing]| listings.iter().map(Listing::last).max_by_key(|it| it.time_ms);
    let began = own.iter().map(Listing::first).min_by_key(|it| it.time_ms);
    let (Some(began), Some(now), Some(ended)) = (began, end(own), end(other)) else { return false };

    // A standby starts before the loss.
    let came_first = ended.time_ms <= began.time_ms + CLOCK_SKEW_MS;
    let is_lost = came_first || ended.time_ms + STOPPED_MS < now.time_ms;
    match target {
        _ if ended.revision <= 1 => false,
        // Restoring its own newest state would change nothing.
        Target::Newest => true,
        _ if came_first && now.revision < ended.revision => true,
        Target::Time(time_ms) => is_lost && time_ms <= ended.time_ms.max(began.time_ms),
        Target::Revision(revision) => is_lost && revision <= ended.revision,
        Target::Index(_) => is_lost,
    }
}

fn hex(id: u64) -> String {
    format!("{id:016x}")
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
    async fn refuse_folder_of_cluster(&self, archive: &Archive) -> anyhow::Result<()> {
        let path = self.url.split('?').next().unwrap_or_default().trim_end_matches('/');
        let name = path.rsplit('/').next().unwrap_or_default();
        if name.len() != 16 || u64::from_str_radix(name, 16).is_err() {
            return Ok(());
        }
        for cluster in archive.clusters().await? {
            if !archive.ends(cluster).await?.is_empty() {
                return Ok(());
            }
        }
        bail!(
            "the URL ends with {name}, which is a directory inside the archive; use the \
             same URL as the servers' --backup-url"
        )
    }

    /// The cluster that the operator means. Fails if that is ambiguous.
    async fn cluster(&self, archive: &Archive, target: Target) -> anyhow::Result<ClusterId> {
        self.refuse_folder_of_cluster(archive).await?;
        if let Some(id) = &self.cluster {
            return read::id(id).ok().map(ClusterId).with_context(|| {
                format!("--cluster={id} is not a valid cluster ID; expected a hexadecimal number")
            });
        }

        let mut clusters = archive.clusters().await?;
        if clusters.len() > 1 {
            clusters.retain(|id| self.avoid_cluster != Some(id.0));
        }
        match clusters[..] {
            [] => bail!("there are no backups at {}", without_passwords(&self.url)),
            [only] => return Ok(only),
            _ => {}
        }

        // A cluster that these credentials cannot read is nobody's predecessor.
        let ends = join_all(clusters.iter().map(|id| archive.ends(*id))).await;
        let all = || clusters.iter().zip(&ends);
        if let Some((own, listed)) = all().find(|(id, _)| self.prefer_cluster == Some(id.0)) {
            let listed = listed.as_ref().map_err(|error| anyhow!("{error}"))?;
            let mut others = all().filter(|(id, _)| *id != own).flat_map(|(_, other)| other);
            if !others.any(|other| may_succeed(listed, other, target)) {
                return Ok(*own);
            }
        }

        let ids = Vec::from_iter(clusters.iter().map(|id| hex(id.0))).join(" ");
        let summaries = String::from_iter(all().map(|(id, listed)| {
            let summary = listed.as_deref().map_or_else(Error::to_string, list::summary);
            format!("\n  {}: {summary}", hex(id.0))
        }));
        bail!("the archive contains several clusters; choose one with --cluster: {ids}{summaries}")
    }

    /// `target` helps to choose among several clusters.
    fn open(&self, target: Target) -> anyhow::Result<Opened> {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let keys: Vec<Key> =
            self.key_file.iter().map(|file| Key::read(file)).collect::<Result<_, _>>()?;
        let key = keys.into_iter().reduce(Key::and);
        let archive = Archive::open(&self.url, key, Archive::environment())?;
        let cluster = runtime.block_on(self.cluster(&archive, target))?;
        let history = self.history.map(HistoryId);
        Ok(Opened { runtime, archive, cluster, history, any_history: self.any_history })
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

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_archive::{BaseName, Object};
    use drystone_types::{LogIndex, Term};

    const HOUR_MS: u64 = 3_600_000;

    /// A timeline with one state.
    fn state(hour: u64, revision: i64) -> Vec<Listing> {
        let name =
            BaseName { index: LogIndex(9), revision, time_ms: hour * HOUR_MS, term: Term(1) };
        let mut listing = Listing::default();
        listing.timeline.bases.push(Object { name, bytes: 1 });
        vec![listing]
    }

    #[test]
    fn the_cluster_must_be_named_only_if_a_lost_one_may_be_meant() {
        let (before, after) = (Target::Time(4 * HOUR_MS), Target::Time(7 * HOUR_MS));
        let empty = state(6, 1);
        let restored = [state(6, 1), state(7, 9_000)].concat();
        let standby = [state(1, 1), state(8, 9_000)].concat();
        for (own, other, target, is_ambiguous) in [
            (&empty, state(5, 50), Target::Newest, true),
            (&empty, state(5, 50), after, true),
            (&standby, state(8, 50), Target::Newest, true),
            (&standby, state(5, 50), before, true),
            (&standby, state(5, 50), after, false),
            (&restored, state(5, 50), Target::Newest, true),
            (&restored, state(5, 50), before, true),
            (&restored, state(5, 50), Target::Revision(40), true),
            (&restored, state(5, 50), after, false),
            (&restored, state(5, 50), Target::Revision(9_001), false),
            // It never had a key, or it runs beside this one.
            (&restored, state(5, 1), Target::Newest, false),
            (&empty, state(5, 1), Target::Newest, false),
            (&standby, state(8, 50), before, false),
        ] {
            assert_eq!(may_succeed(own, &other, target), is_ambiguous, "{own:?} {target:?}");
        }
    }
}
