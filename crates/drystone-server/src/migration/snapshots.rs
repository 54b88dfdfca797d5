//! Snapshots from and for members of etcd.
//!
//! A database from etcd is checked and converted in a folder of its own. The member's store is replaced only
//! afterwards, as by any snapshot, so a conversion that fails changes nothing. A database for etcd is written
//! from a checkpoint at exactly the entry that the message names.

use super::progress::{self, Progress, Stoppable, reporter};
use crate::member::cluster::Cluster;
use crate::member::settings::settings;
use crate::member::snapshots::{outgoing, room};
use anyhow::{Context as _, anyhow, ensure};
use bytes::Bytes;
use drystone_backend::Backend as _;
use drystone_datadir::etcd::{Database, dropped_tenancy, of_snapshot};
use drystone_etcd::SnapshotMembers;
use drystone_machine::{FeatureLevel, Member, Membership};
use drystone_peer::EtcdSnapshots;
use drystone_raft::Message;
use drystone_snapshot::SnapshotFile;
use drystone_types::Applied;
use std::fs::File;
use std::io::{self, BufWriter, Read, Write};
use std::path::Path;
use std::sync::Arc;

/// So many bytes are received between two looks at the free space, and between two syncs: a large sync
/// would hold up the log.
const PIECE_BYTES: u64 = 8 << 20;

/// Converts one snapshot.
pub(crate) struct Converter {
    cluster: Arc<Cluster>,
    planned: Option<Database>,
}

impl Converter {
    pub(crate) fn new(cluster: Arc<Cluster>) -> Self {
        Self { cluster, planned: None }
    }

    fn stoppable<R>(&self, records: R) -> Stoppable<R> {
        Stoppable { records, stop: self.cluster.lifecycle.closing.subscribe() }
    }

    /// The checkpoint that was made for the member ends at exactly the message's entry.
    fn plan_database(&self, message: &Message) -> anyhow::Result<Database> {
        let Cluster { layout, config, .. } = &*self.cluster;
        let index = message.snapshot.as_ref().context("the message has no snapshot")?.index;
        tracing::info!(to = %message.to, %index, "computing the size of a snapshot for etcd");
        let store = layout.open_other_store(&outgoing(layout, index, message.to))?;
        ensure!(store.applied().index == index, "the snapshot's checkpoint no longer exists");
        let database = Database::plan(Arc::new(self.stoppable(store)))?;
        ensure!(
            config.quota().admits(database.bytes(), 1),
            "the database for etcd would be {} bytes, so etcd would reject all writes with \
             NOSPACE: compact, or raise --quota-backend-bytes on all members",
            database.bytes()
        );
        Ok(database)
    }

    /// etcd announces no size.
    fn spool(&self, database: &mut dyn Read, path: &Path) -> anyhow::Result<()> {
        let mut progress = Progress::begin(&self.cluster.metrics, "receive", None);
        let mut file = BufWriter::with_capacity(256 << 10, File::create_new(path)?);
        let mut received = 0;
        loop {
            ensure!(
                room(&self.cluster.layout)? > received + PIECE_BYTES,
                "not enough disk space after receiving {received} bytes: the disk needs room for \
                 twice the size of etcd's database, plus a reserve for the WAL"
            );
            let bytes = io::copy(&mut database.take(PIECE_BYTES), &mut file)?;
            file.flush()?;
            if bytes == 0 {
                return Ok(());
            }
            file.get_ref().sync_data()?;
            received += bytes;
            progress.add(bytes);
        }
    }

    fn convert(&self, message: &Message, database: &mut dyn Read, to: &Path) -> anyhow::Result<()> {
        let Cluster { layout, config, metrics, .. } = &*self.cluster;
        let meta = message.snapshot.as_ref().context("the message has no snapshot")?;
        let members = SnapshotMembers::read(meta.index, meta.conf_state.clone(), &meta.data)
            .map_err(|reason| anyhow!("cannot read the snapshot's member list: {reason}"))?;
        members.refuse_v2_keys()?;
        let path = to.with_file_name("etcd.db");
        self.spool(database, &path)?;
        let database = SnapshotFile::open(&path)?;
        // As while a leader that has just started replays its log. Entries would be applied twice.
        ensure!(
            database.applied().index <= meta.index,
            "the received etcd database is newer than the raft snapshot message that it was sent \
             with"
        );
        progress::check(metrics, &database)?;
        let records = of_snapshot(&database, &members)?;
        check_members(&database, &records)?;
        if let Some(warning) = dropped_tenancy(&database)? {
            tracing::warn!("{warning}");
        }
        let store = layout.open_other_store(&to.with_file_name("store"))?;
        let applied = Applied { index: meta.index, term: meta.term };
        drystone_snapshot::copy(&self.stoppable(&records), applied, &*store, reporter(metrics))?;
        settings(config, FeatureLevel::ETCD_RULES).set_fallback(&*store)?;
        store.checkpoint(to)?;
        Ok(())
    }
}

/// From 3.6 on etcd decides changes of membership by its database, whose records can be wrong. `records`
/// has raft's members, so this member would decide otherwise.
pub(super) fn check_members(
    database: &SnapshotFile,
    records: &dyn drystone_backend::Read,
) -> anyhow::Result<()> {
    let stored = Membership::load(database)?;
    let actual = Membership::load(records)?;
    if drystone_datadir::version::cluster(&actual).is_none_or(|version| version.minor < 6) {
        return Ok(());
    }
    for id in stored.members().chain(actual.members()).map(Member::member_id) {
        let is_learner = |members: &Membership| members.member(id).map(|member| member.is_learner);
        ensure!(
            is_learner(&stored) == is_learner(&actual),
            "etcd's database and its raft state disagree about member {id}: remove that member \
             using etcd, and add it again if you need it. If that member is the only voter, \
             restore a snapshot"
        );
    }
    Ok(())
}

fn with_causes(error: anyhow::Error) -> io::Error {
    io::Error::other(format!("{error:#}"))
}

impl EtcdSnapshots for Converter {
    fn plan(&mut self, message: &Message) -> io::Result<Bytes> {
        let database = self.plan_database(message).map_err(with_causes)?;
        Ok(drystone_etcd::v2_store(self.planned.insert(database).membership()).into())
    }

    fn write(&mut self, out: &mut dyn Write) -> io::Result<u64> {
        let database = self.planned.take().ok_or_else(|| {
            io::Error::other("internal error: no database was prepared for sending")
        })?;
        let progress = Progress::begin(&self.cluster.metrics, "send", Some(database.bytes()));
        database.write(Counted { out, progress }).map_err(with_causes)?;
        Ok(database.bytes())
    }

    fn read(&mut self, message: &Message, database: &mut dyn Read, to: &Path) -> io::Result<()> {
        self.convert(message, database, to).map_err(with_causes)
    }
}

struct Counted<'a> {
    out: &'a mut dyn Write,
    progress: Progress,
}

impl Write for Counted<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.out.write(bytes).inspect(|written| self.progress.add(*written as u64))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}
