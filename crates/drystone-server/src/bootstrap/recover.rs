//! Restores a member from its data directory.

use crate::bootstrap::lost::Lost;
use crate::member::inputs::ReadToken;
use crate::observability::metrics::{LogDisk, MeasuredStore, Metrics};
use anyhow::Context;
use drystone_backend::Backend;
use drystone_config::{Config, scaled};
use drystone_datadir::Layout;
use drystone_datadir::{OpenLog, wal_config};
use drystone_machine::{FeatureLevel, MachineConfig, Membership};
use drystone_member::start::{self, OnDisk, Start};
use drystone_member::{Applier, ApplierConfig, LogWriter, Node, NodeConfig, TermLimit};
use drystone_raft::{Recovered, Replica};
use drystone_types::{Applied, ClusterId, LogIndex, MemberId};
use drystone_wal::{Disk, Identity, Wal};
use rand::SeedableRng;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How long reads may stay unanswered before their round is repeated (etcd: 500 ms).
const READ_RETRY: Duration = Duration::from_millis(500);
/// How long the log is kept for the receiver of a snapshot (etcd: 30 s).
const SNAPSHOT_HOLD: Duration = Duration::from_secs(30);
/// Pause before an expired lease is revoked again (etcd: 3 s).
const EXPIRY_RETRY: Duration = Duration::from_secs(3);
/// How often the remaining time of long leases is written to the log (etcd: 5 min).
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(300);
/// Maximum number of leases that are being revoked, so that they do not delay requests of clients
/// (etcd: 500 a pass).
const EXPIRIES_MAX: usize = 250;
/// Maximum number of leases whose remaining time is written to the log at a time (etcd: 1,000 a
/// second).
const CHECKPOINTS_MAX: usize = 100;

/// Bytes of entries in one message. With 128 messages in flight, a member that catches up is sent no
/// more than the 32 MiB that it accepts ahead of applying.
const APPEND_BYTES_MAX: u64 = 256 << 10;
const IN_FLIGHT_MAX: usize = 128;
/// Bytes of entries that are applied at once (etcd: 1 MiB). Applying holds several copies of them.
const APPLY_BYTES_MAX: u64 = 1 << 20;
/// The store is flushed after so many bytes of applied entries, so that a restart has less to apply
/// again.
const FLUSH_BYTES: usize = 32 << 20;
/// Bytes of applied entries in memory.
const LOG_BYTES_MAX: usize = 64 << 20;
const COUNT_LOG_BYTES: usize = 8 << 20;

/// The parts of a member, restored.
pub(crate) struct Parts {
    pub(crate) cluster: ClusterId,
    pub(crate) member: MemberId,
    pub(crate) node: Node<ReadToken>,
    pub(crate) log: LogWriter,
    pub(crate) applier: Applier<ReadToken>,
    pub(crate) membership: Membership,
    /// The membership after the whole log is applied: the members to connect to.
    pub(crate) expected: Membership,
    pub(crate) applied: Applied,
}

/// Opens the store in a directory.
pub(crate) fn open_store(
    config: &Config,
    layout: &Layout,
    metrics: &Metrics,
    dir: &Path,
) -> anyhow::Result<Arc<dyn Backend>> {
    let open = || match &layout.storage {
        Some(storage) => {
            std::fs::create_dir_all(dir)?;
            storage.open_store(dir)
        }
        None => open_rocksdb(config, metrics, dir),
    };
    let store = open().with_context(|| format!("cannot open the store in {}", dir.display()))?;
    Ok(Arc::new(MeasuredStore::new(store, &metrics.store)))
}

#[cfg(not(feature = "rocksdb"))]
fn open_rocksdb(_: &Config, _: &Metrics, _: &Path) -> anyhow::Result<Arc<dyn Backend>> {
    anyhow::bail!("a store on disk needs the feature `rocksdb` of drystone-server")
}

#[cfg(feature = "rocksdb")]
fn open_rocksdb(
    config: &Config,
    metrics: &Metrics,
    dir: &Path,
) -> anyhow::Result<Arc<dyn Backend>> {
    use crate::limits::admission::{descriptors, store_files};
    let settings = drystone_rocks::Config {
        block_cache_bytes: config.block_cache_bytes,
        write_buffer_bytes: config.write_buffer_bytes,
        open_files_max: store_files(descriptors()),
        ..drystone_rocks::Config::default()
    };
    let store = Arc::new(drystone_rocks::RocksBackend::open(dir, settings)?);
    *metrics.store.current.lock() = Arc::downgrade(&store);
    Ok(Arc::new(drystone_rocks::BufferedBackend::new(store)?))
}

/// What the data directory holds.
pub(crate) enum Found {
    /// A member, which is restored.
    Member(Box<Parts>),
    /// Nothing of a member that has run.
    Nothing,
    /// A part of a member's data, with which it cannot start.
    Lost(Lost),
}

/// The disk of the log with its metrics, and the log's settings.
pub(super) fn log_settings(
    layout: &Layout,
    metrics: &Metrics,
    seed: u64,
) -> (Arc<dyn Disk>, drystone_wal::Config) {
    let mut config = wal_config(seed);
    config.older_bytes_max = scaled(config.older_bytes_max);
    if let Some(storage) = &layout.storage {
        config.segment_bytes = storage.segment_bytes();
    }
    (Arc::new(LogDisk::new(layout.log_disk(), metrics.log.work.clone())), config)
}

/// Restores the member in the data directory, if there is one.
pub(crate) fn recover(
    config: &Config,
    layout: &Layout,
    metrics: &Metrics,
    seed: u64,
) -> anyhow::Result<Found> {
    let (disk, wal_config) = log_settings(layout, metrics, seed);
    let has_log = Wal::exists(disk.as_ref(), layout.wal())?;
    let identity = layout.identity()?;
    let mut current = Store { dir: layout.current_store()?, store: None };
    let (mut received, mut log) = (None, None);
    if has_log {
        refuse_a_second_process(disk.as_ref(), layout)?;
    }
    if let Some(identity) = identity.clone().filter(|_| has_log) {
        current = Store::open(config, layout, metrics, current.dir)?;
        // Entries that the store contains are only needed for members that lag behind.
        let applied = current.applied().unwrap_or_default();
        let (wal, recovered) =
            Wal::open(disk, layout.wal(), wal_config, identity.owner, applied.next())?;
        let snapshot = layout.store_at(recovered.start.index);
        if applied < recovered.start.index && snapshot != current.dir {
            received = Some(Store::open(config, layout, metrics, snapshot)?);
        }
        log = Some(OpenLog { wal, recovered, identity });
    }
    // A log without an identity, or a store without a log, is not opened: that it exists decides.
    let unread = has_log.then(drystone_wal::Recovered::default);
    let on_disk = OnDisk {
        origin: identity.as_ref().map(|identity| identity.origin),
        is_stale: layout.is_stale(),
        log: log.as_ref().map(|log| &log.recovered).or(unread.as_ref()),
        store: current.applied().or(layout.has_store(&current.dir).then_some(LogIndex(0))),
        snapshot: received.as_ref().and_then(Store::applied),
    };
    let store = match on_disk.decide() {
        Start::New => return Ok(Found::Nothing),
        Start::Lost(loss) => return Lost::new(loss, identity, layout).map(Found::Lost),
        Start::Resume => current,
        Start::ResumeFromSnapshot => received.context("the snapshot was opened")?,
    };
    let log = log.context("the log was opened")?;
    resume(config, layout, metrics, seed, log, store).map(|parts| Found::Member(Box::new(parts)))
}

/// Makes the parts of a member from its log and its store, which is created if there is none.
pub(super) fn resume(
    config: &Config,
    layout: &Layout,
    metrics: &Metrics,
    seed: u64,
    OpenLog { mut wal, mut recovered, identity }: OpenLog,
    Store { dir, store }: Store,
) -> anyhow::Result<Parts> {
    if let Some(torn) = &recovered.torn {
        tracing::warn!(
            file = %torn.file.display(),
            offset = torn.offset,
            "truncated an incomplete write at the end of the log"
        );
    }
    layout.create()?;
    if identity.wal_dir != layout.separate_wal() {
        layout.set_identity(identity.owner, identity.origin)?;
    }
    layout.set_current_store(&dir)?;
    layout.sweep(&dir)?;
    let store = store.map_or_else(|| open_store(config, layout, metrics, &dir), Ok)?;
    layout.sync_stores()?;
    let log = (&mut wal, &mut recovered);
    let settings = applier_config(config, FeatureLevel::of(&*store)?);
    let applier = start::resume(identity.origin, store, log, settings)?;
    if config.force_new_cluster {
        layout.refuse_quarantined("--force-new-cluster")?;
        let (own, urls) = (identity.owner.member, &config.initial_advertise_peer_urls);
        let history = drystone_machine::HistoryId(rand::random());
        let forced =
            start::force(own, urls, history, (&mut wal, &mut recovered), applier.machine())
                .context("--force-new-cluster")?;
        tracing::warn!(
            member = %own,
            changes = forced.entries.len(),
            "forcing restart member: the cluster is this member alone; start it without \
             --force-new-cluster from now on"
        );
    }
    let term = recovered.hard_state.term.max(recovered.last.term);
    let limit = TermLimit::open(&*layout.log_disk(), layout.wal(), identity.owner, term)?;
    assemble(
        config,
        seed,
        identity.owner,
        LogWriter::new(wal).with_term_limit(limit),
        recovered,
        applier,
    )
}

/// Fails if another process uses the data directory. Opening the log checks that too, but the store
/// is opened first.
fn refuse_a_second_process(disk: &dyn Disk, layout: &Layout) -> anyhow::Result<()> {
    match disk.lock(layout.wal()) {
        Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => {
            Err(drystone_wal::Error::Locked { dir: layout.wal().to_owned() }.into())
        }
        // Other errors are reported when the log is opened.
        _ => Ok(()),
    }
}

/// A store's directory, and the store if it exists.
pub(super) struct Store {
    pub(super) dir: PathBuf,
    pub(super) store: Option<Arc<dyn Backend>>,
}

impl Store {
    fn open(
        config: &Config,
        layout: &Layout,
        metrics: &Metrics,
        dir: PathBuf,
    ) -> anyhow::Result<Self> {
        let store = layout.has_store(&dir).then(|| open_store(config, layout, metrics, &dir));
        Ok(Self { store: store.transpose()?, dir })
    }

    fn applied(&self) -> Option<LogIndex> {
        self.store.as_ref().map(|store| store.applied().index)
    }
}

fn assemble(
    config: &Config,
    seed: u64,
    identity: Identity,
    log: LogWriter,
    recovered: drystone_wal::Recovered,
    applier: Applier<ReadToken>,
) -> anyhow::Result<Parts> {
    let membership = applier.machine().membership().clone();
    let applied = applier.machine().applied();
    drystone_datadir::version::refuse_newer(&membership)?;
    tracing::info!(
        cluster = %identity.cluster,
        member = %identity.member,
        applied = %applied.index,
        last = %recovered.last.index,
        entries = recovered.entries.len(),
        "restored a member"
    );
    // Not all entries may be committed, so this is only used to connect to other members.
    let unapplied = recovered.entries.iter().filter(|entry| entry.index > applied.index);
    let expected = membership.after(unapplied, applier.machine().fallback_settings().learners_max);
    let expected = expected.unwrap_or_else(|_| membership.clone());
    let in_flight = scaled(IN_FLIGHT_MAX).max(IN_FLIGHT_MAX / 4);
    let replica = Replica::new(
        drystone_raft::Config {
            election_ticks: config.election_ticks,
            proposal_bytes_max: config.max_request_bytes + (1 << 20),
            entry_bytes_max_per_message: APPEND_BYTES_MAX,
            committed_bytes_max_per_ready: APPLY_BYTES_MAX,
            unapplied_bytes_max: 8 * in_flight as u64 * APPEND_BYTES_MAX,
            uncommitted_bytes_max: 4 * in_flight as u64 * APPEND_BYTES_MAX,
            inflight_messages_max: in_flight,
            ..drystone_raft::Config::new(identity.member)
        },
        Recovered {
            hard_state: recovered.hard_state,
            conf_state: membership.conf_state(),
            start: Applied { index: recovered.before.index, term: recovered.before.term },
            entries: recovered.entries,
            applied: applied.index,
        },
        Box::new(rand::rngs::StdRng::seed_from_u64(seed)),
    )
    .context(
        "the log and the store in the data directory do not match: restore the whole \
         directory, or remove the member and add a new one",
    )?;
    let ticks = |time: Duration| {
        let ticks = time.as_millis() / config.heartbeat_interval.as_millis().max(1);
        usize::try_from(ticks).unwrap_or(usize::MAX).max(1)
    };
    let node_config = NodeConfig {
        catchup_entries: config.snapshot_catchup_entries,
        read_retry_ticks: ticks(READ_RETRY),
        snapshot_hold_ticks: ticks(SNAPSHOT_HOLD),
        first_read_context: seed,
        log_bytes_max: scaled(LOG_BYTES_MAX) as u64,
        ..NodeConfig::default()
    };
    Ok(Parts {
        cluster: identity.cluster,
        member: identity.member,
        node: Node::new(node_config, replica, applied.index, applied.index)
            .with_learners_max(config.learners_max),
        log,
        applier,
        membership,
        expected,
        applied,
    })
}

fn applier_config(config: &Config, level: FeatureLevel) -> ApplierConfig {
    ApplierConfig {
        machine: MachineConfig {
            store: drystone_mvcc::Config::default()
                .with_count_log_bytes(scaled(COUNT_LOG_BYTES))
                .with_value_cache_bytes(config.value_cache_bytes),
            lease: drystone_lease::Config {
                ttl_seconds_min: crate::member::settings::settings(config, level).ttl_seconds_min,
                expiry_retry: EXPIRY_RETRY,
                checkpoint_interval: Some(CHECKPOINT_INTERVAL),
                ..drystone_lease::Config::default()
            },
            learners_max: config.learners_max,
        },
        flush_entries: config.snapshot_count,
        flush_bytes: scaled(FLUSH_BYTES) as u64,
        lease_extend: config.election_timeout(),
        expiries_max: EXPIRIES_MAX,
        checkpoints_max: CHECKPOINTS_MAX,
    }
}

#[cfg(test)]
mod tests;
