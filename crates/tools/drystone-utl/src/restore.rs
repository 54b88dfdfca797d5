//! `snapshot restore`.

use crate::args::Restore;
use crate::failure::Failure;
use crate::print::{copying, log};
use crate::resume::{announce, check_room, identify};
use crate::snapshot::Snapshot;
use drystone_backend::{Backend, Read, Table};
use drystone_config::Config;
use drystone_datadir::NewDataDir;
use drystone_machine::{Alarms, cluster_id, member_id};
use drystone_snapshot::RestoreOptions;
use serde_json::json;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

pub(crate) fn run(args: &Restore) -> anyhow::Result<()> {
    let [path] = args.files.as_slice() else {
        return Err(Failure::arguments("snapshot restore requires exactly one argument"));
    };
    let options = args.member.options()?;
    let mut config = args.member.config()?;
    let snapshot = Snapshot::at(path)?;
    drystone_datadir::check_unused(&config.data_dir, config.wal_dir.as_deref())?;
    let copies = if snapshot.is_native { 2 } else { 1 };
    check_room(&config, copies * snapshot.bytes)?;
    if !args.skip_hash_check {
        snapshot.check_hash()?;
    }
    let dir = begin(&mut config, &identify(path)?, &options)?;
    let member = config.data_dir.join("member");
    let places = json!({
        "path": path.to_string_lossy(),
        "wal-dir": config.wal_dir.clone().unwrap_or_else(|| member.join("wal")).to_string_lossy(),
        "data-dir": config.data_dir.to_string_lossy(),
        "snap-dir": member.join("snap").to_string_lossy(),
    });
    log("restoring snapshot", &places);
    let store = snapshot.open(&dir.scratch()).map_err(|error| dir.explain(error))?;
    finish(dir, &config, store, &options)?;
    log_members(&config);
    log("restored snapshot", &places);
    Ok(())
}

fn log_members(config: &Config) {
    let id = |urls: &[String]| member_id(urls, &config.initial_cluster_token, None);
    let cluster = cluster_id(config.initial_cluster.iter().map(|(_, urls)| id(urls)));
    for (_, urls) in &config.initial_cluster {
        let fields = json!({
            "cluster-id": cluster.to_string(),
            "added-peer-id": id(urls).to_string(),
            "added-peer-peer-urls": urls,
            "added-peer-is-learner": false,
        });
        log("added member", &fields);
    }
}

/// Begins the data directory of a member of a new cluster, or continues one of the same `source`.
pub(crate) fn begin(
    config: &mut Config,
    source: &str,
    options: &RestoreOptions,
) -> anyhow::Result<NewDataDir> {
    let source = format!("restore of {source}, revision raised by {}", options.bump_revision);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let dir = runtime.block_on(NewDataDir::begin_cluster(config, Some(&source)))?;
    announce(&dir, &config.data_dir)?;
    Ok(dir)
}

/// Copies `source` into the data directory.
pub(crate) fn finish(
    dir: NewDataDir,
    config: &Config,
    source: Arc<dyn Backend>,
    options: &RestoreOptions,
) -> anyhow::Result<()> {
    drystone_snapshot::version::refuse_newer(&*source)?;
    if options.bump_revision == 0 && is_kubernetes(&*source)? {
        eprintln!(
            "note: this snapshot contains Kubernetes data, and Kubernetes components cache \
             objects by revision. If those components kept running after the snapshot was taken, \
             restore with --bump-revision 1000000000 --mark-compacted so that they reload their \
             caches"
        );
    }
    for (member, alarm) in Alarms::load(&*source)?.list(None) {
        eprintln!(
            "note: the snapshot contains a {} alarm for member {member}, so the new cluster \
             will reject writes. Start the cluster, then run `drystone ctl alarm disarm`",
            alarm.name()
        );
    }
    // `move` closes the source before the scratch folder is emptied.
    dir.restore(config, move |store| {
        copying("restoring", &*source, |progress| {
            drystone_snapshot::restore(&*source, store, options, progress)
        })?;
        let token = &config.initial_cluster_token;
        let members = config.initial_cluster.iter().map(|(_, urls)| member_id(urls, token, None));
        for note in drystone_datadir::complete_restore(&*source, store, members)? {
            eprintln!("note: {note}");
        }
        Ok(())
    })
}

/// Whether one of the oldest records has a key of Kubernetes.
fn is_kubernetes(file: &dyn Read) -> anyhow::Result<bool> {
    const PREFIX: &[u8] = b"/registry/";
    const RECORDS_MAX: usize = 1_000;
    let mut found = false;
    let mut records = 0;
    file.scan(Table::Key, (Bound::Unbounded, Bound::Unbounded), &mut |_, value| {
        // The key comes first, behind a tag and a length of one to five bytes.
        let head = &value[..value.len().min(6 + PREFIX.len())];
        found |= head.windows(PREFIX.len()).any(|part| part == PREFIX);
        records += 1;
        if found || records == RECORDS_MAX {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    })?;
    Ok(found)
}
