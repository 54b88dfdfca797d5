//! Restores a member from its data directory, or creates a new one.

use crate::bootstrap::founding::StartMode;
use crate::bootstrap::join::Joining;
use crate::config::{Bootstrap, Config};
use crate::member::inputs::ReadToken;
use crate::member::layout::Layout;
use crate::observability::metrics::{LogDisk, MeasuredStore, Metrics};
use anyhow::{Context, bail};
use drystone_backend::{Backend, Batch};
use drystone_machine::{Change, Machine, MachineConfig, Membership};
use drystone_member::{
    Applier, ApplierConfig, ForcedFrom, Founding, LogWriter, Node, NodeConfig, force_alone,
};
use drystone_raft::{Recovered, Replica};
use drystone_types::{Applied, ClusterId, Entry, EntryKind, LogIndex, MemberId};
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

/// Size of applied entries that are read into memory at start, for members that lag behind when
/// this one leads.
const OLDER_BYTES_MAX: usize = 32 << 20;
/// The most bytes that are written to the log at once: many may wait when a slow disk goes on.
const LOG_BUFFER_BYTES_MAX: usize = 16 << 20;
/// Size of a log segment. A new member fills one with zeros, and a restart reads the last one whole.
const SEGMENT_BYTES: u32 = 16 << 20;
/// Segments that are kept for reuse: twice what one flush of the store frees.
const SPARE_SEGMENTS_MAX: usize = 8;
/// Bytes of entries in one message. With 128 messages in flight, a member that catches up is sent no
/// more than the 32 MiB that it accepts ahead of applying.
const APPEND_BYTES_MAX: u64 = 256 << 10;
/// Bytes of entries that are applied at once (etcd: 1 MiB). Applying holds several copies of them.
const APPLY_BYTES_MAX: u64 = 1 << 20;
/// The store is flushed after so many bytes of applied entries, so that a restart has less to apply
/// again.
const FLUSH_BYTES: u64 = 64 << 20;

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
    bail!(crate::storage::NO_ROCKSDB)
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
    Ok(store)
}

/// Creates a new member, or restores the one in the data directory.
pub(crate) fn recover(
    config: &Config,
    layout: &Layout,
    metrics: &Metrics,
    seed: u64,
    start_mode: &StartMode,
) -> anyhow::Result<Parts> {
    layout.create()?;
    let disk: Arc<dyn Disk> = Arc::new(LogDisk::new(layout.log_disk(), metrics.log.work.clone()));
    let mut wal_config = wal_config(seed);
    if let Some(storage) = &layout.storage {
        wal_config.segment_bytes = storage.segment_bytes();
    }
    let has_log = Wal::exists(disk.as_ref(), layout.wal())?;
    let identity = layout.identity()?;
    let (mut wal, mut recovered, identity, (store_dir, store)) = match identity {
        Some((cluster, member)) if has_log => {
            let identity = Identity { cluster, member };
            refuse_a_second_process(disk.as_ref(), layout)?;
            let current = Store::open(config, layout, metrics, layout.current_store()?)?;
            // Entries that the store contains are only needed for members that lag behind.
            let from = current.applied().next();
            let (wal, recovered) = Wal::open(disk, layout.wal(), wal_config, identity, from)?;
            let chosen = choose_store(config, layout, metrics, current, recovered.start.index)?;
            (wal, recovered, identity, (chosen.dir, chosen.store))
        }
        None if has_log => bail!(
            "{} holds a log but the data directory does not identify its member; restore the whole \
             data directory or start with an empty one",
            layout.wal().display()
        ),
        // An identity without a log: the first start was interrupted before the member acknowledged
        // anything, so it starts again.
        _ => {
            let (wal, first_log, identity) = match start_mode {
                StartMode::Joiner(joining) => enter(joining, layout, disk, wal_config)?,
                StartMode::Founder | StartMode::Restored => {
                    found(config, layout, disk, wal_config)?
                }
            };
            (wal, first_log, identity, (layout.current_store()?, None))
        }
    };
    if let Some(torn) = &recovered.torn {
        tracing::warn!(
            file = %torn.file.display(),
            offset = torn.offset,
            "truncated an incomplete write at the end of the log"
        );
    }
    layout.set_current_store(&store_dir)?;
    layout.sweep(&store_dir)?;
    let store = match store {
        Some(store) => store,
        None => open_store(config, layout, metrics, &store_dir)?,
    };
    layout.sync_stores()?;
    let applier = Applier::open(store, applier_config(config))?;
    if config.force_new_cluster {
        force(config, identity, &mut wal, &mut recovered, applier.machine())?;
    }
    assemble(config, seed, identity, wal, recovered, applier)
}

/// Creates the log of a founding member, which has no store yet.
fn found(
    config: &Config,
    layout: &Layout,
    disk: Arc<dyn Disk>,
    wal_config: drystone_wal::Config,
) -> anyhow::Result<(Wal, drystone_wal::Recovered, Identity)> {
    // A store is created after its log, so there cannot be one yet.
    let leftover = layout.current_store()?;
    if leftover.exists() {
        bail!(
            "{} holds a store, but there is no log for it in {}. Put the log back to where it was, \
             or restore the whole data directory. To start again without the data, start with an \
             empty one",
            leftover.display(),
            layout.wal().display()
        );
    }
    create_log(config, layout, disk, wal_config)
}

/// Creates the identity and the log of a founding member.
pub(crate) fn create_log(
    config: &Config,
    layout: &Layout,
    disk: Arc<dyn Disk>,
    wal_config: drystone_wal::Config,
) -> anyhow::Result<(Wal, drystone_wal::Recovered, Identity)> {
    let founding = Founding::new(&config.initial_cluster, &config.initial_cluster_token)?;
    let member = founding.id_of(&config.name).with_context(|| {
        format!("couldn't find local name {:?} in the initial cluster configuration", config.name)
    })?;
    layout.set_identity(founding.cluster, member)?;
    let identity = Identity { cluster: founding.cluster, member };
    let founding = match &config.bootstrap {
        // With SRV discovery each member chose its own names for the others.
        Bootstrap::Srv(_) => founding.without_names(),
        Bootstrap::Listed { .. } | Bootstrap::Registry(_) => founding,
    };
    let (entries, hard_state) = founding.log();
    let mut wal = Wal::create(disk, layout.wal(), wal_config, identity)?;
    wal.append_and_sync(&entries, Some(hard_state))?;
    let last = wal.last();
    let recovered =
        drystone_wal::Recovered { hard_state, last, entries, ..drystone_wal::Recovered::default() };
    Ok((wal, recovered, identity))
}

/// Makes this member the only one of its cluster (`--force-new-cluster`).
fn force(
    config: &Config,
    identity: Identity,
    wal: &mut Wal,
    recovered: &mut drystone_wal::Recovered,
    machine: &Machine,
) -> anyhow::Result<()> {
    let from = ForcedFrom {
        membership: machine.membership(),
        applied: machine.applied().index,
        hard_state: recovered.hard_state,
        entries: &recovered.entries,
        last: recovered.last.index,
        learners_max: config.learners_max,
    };
    let own = identity.member;
    let forced = force_alone(own, &config.initial_advertise_peer_urls, from)
        .context("--force-new-cluster")?;
    wal.append_and_sync(&forced.entries, Some(forced.hard_state))?;
    tracing::warn!(
        member = %own,
        changes = forced.entries.len(),
        "forcing restart member: the cluster is this member alone; start it without \
         --force-new-cluster from now on"
    );
    recovered.entries.extend(forced.entries);
    recovered.hard_state = forced.hard_state;
    recovered.last = wal.last();
    Ok(())
}

/// Creates the empty log of a joining member. The leader sends it entries or a snapshot.
fn enter(
    joining: &Joining,
    layout: &Layout,
    disk: Arc<dyn Disk>,
    wal_config: drystone_wal::Config,
) -> anyhow::Result<(Wal, drystone_wal::Recovered, Identity)> {
    let leftover = layout.current_store()?;
    if leftover.exists() && joining.replaces {
        layout.discard_stores()?;
    } else if leftover.exists() {
        bail!(
            "{} holds a store, but there is no log for it in {}; a member that joins begins with \
             an empty data directory",
            leftover.display(),
            layout.wal().display()
        );
    }
    layout.set_identity(joining.cluster, joining.member)?;
    let identity = Identity { cluster: joining.cluster, member: joining.member };
    let wal = Wal::create(disk, layout.wal(), wal_config, identity)?;
    Ok((wal, drystone_wal::Recovered::default(), identity))
}

/// The membership after all entries of the log. Not all of them may be committed, so it is only
/// used to connect to other members.
fn expected(membership: &Membership, applied: LogIndex, entries: &[Entry]) -> Membership {
    let mut expected = membership.clone();
    let is_change = |entry: &&Entry| entry.kind == EntryKind::ConfChange && entry.index > applied;
    for entry in entries.iter().filter(is_change) {
        if let Ok((_, change)) = Change::decode(&entry.data)
            && expected.check(&change, usize::MAX).is_ok()
        {
            expected.apply(change, &mut Batch::new());
        }
    }
    expected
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
struct Store {
    dir: PathBuf,
    store: Option<Arc<dyn Backend>>,
}

impl Store {
    fn open(
        config: &Config,
        layout: &Layout,
        metrics: &Metrics,
        dir: PathBuf,
    ) -> anyhow::Result<Self> {
        let store = dir.exists().then(|| open_store(config, layout, metrics, &dir)).transpose()?;
        Ok(Self { dir, store })
    }

    fn applied(&self) -> LogIndex {
        self.store.as_ref().map_or(LogIndex(0), |store| store.applied().index)
    }
}

/// Chooses the current store, or a received snapshot: after a crash during its installation the log
/// may begin behind the current store.
fn choose_store(
    config: &Config,
    layout: &Layout,
    metrics: &Metrics,
    current: Store,
    log_start: LogIndex,
) -> anyhow::Result<Store> {
    let applied = current.applied();
    if applied >= log_start {
        return Ok(current);
    }
    let incoming = Store::open(config, layout, metrics, layout.store_at(log_start))?;
    if incoming.applied() < log_start {
        bail!(
            "the store in {} ends at entry {applied}, but the log in {} begins after entry \
             {log_start}; the entries between are lost. Restore the whole data directory, or \
             remove the member and add a new one",
            current.dir.display(),
            layout.wal().display()
        );
    }
    Ok(incoming)
}

fn assemble(
    config: &Config,
    seed: u64,
    identity: Identity,
    wal: Wal,
    recovered: drystone_wal::Recovered,
    applier: Applier<ReadToken>,
) -> anyhow::Result<Parts> {
    let membership = applier.machine().membership().clone();
    let applied = applier.machine().applied();
    crate::version::refuse_newer(&membership)?;
    tracing::info!(
        cluster = %identity.cluster,
        member = %identity.member,
        applied = %applied.index,
        last = %recovered.last.index,
        entries = recovered.entries.len(),
        "restored a member"
    );
    let expected = expected(&membership, applied.index, &recovered.entries);
    let replica = Replica::new(
        drystone_raft::Config {
            election_ticks: config.election_ticks,
            proposal_bytes_max: config.max_request_bytes + (1 << 20),
            entry_bytes_max_per_message: APPEND_BYTES_MAX,
            committed_bytes_max_per_ready: APPLY_BYTES_MAX,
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
        ..NodeConfig::default()
    };
    Ok(Parts {
        cluster: identity.cluster,
        member: identity.member,
        node: Node::new(node_config, replica, applied.index, applied.index),
        log: LogWriter::new(wal),
        applier,
        membership,
        expected,
        applied,
    })
}

fn applier_config(config: &Config) -> ApplierConfig {
    ApplierConfig {
        machine: MachineConfig {
            store: drystone_mvcc::Config::default()
                .with_value_cache_bytes(config.value_cache_bytes),
            lease: drystone_lease::Config {
                ttl_seconds_min: config.lease_ttl_seconds_min(),
                expiry_retry: EXPIRY_RETRY,
                checkpoint_interval: Some(CHECKPOINT_INTERVAL),
                ..drystone_lease::Config::default()
            },
            learners_max: config.learners_max,
        },
        flush_entries: config.snapshot_count,
        flush_bytes: FLUSH_BYTES,
        lease_extend: config.election_timeout(),
        expiries_max: EXPIRIES_MAX,
        checkpoints_max: CHECKPOINTS_MAX,
    }
}

/// The settings of a member's log.
pub(super) fn wal_config(checksum_seed: u64) -> drystone_wal::Config {
    drystone_wal::Config {
        segment_bytes: SEGMENT_BYTES,
        recycle_segments_max: SPARE_SEGMENTS_MAX,
        checksum_seed,
        older_bytes_max: OLDER_BYTES_MAX,
        buffer_bytes_max: LOG_BUFFER_BYTES_MAX,
        ..drystone_wal::Config::default()
    }
}

#[cfg(test)]
mod tests;
