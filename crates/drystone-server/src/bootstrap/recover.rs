//! Restores a member from its data directory.
//!
//! A start that is refused changes no byte. Opening the log for writing cuts off a torn write, opening
//! the store deletes the files that its manifest does not name, and the sweep deletes older stores.
//! So both are read first, and the keys are loaded from the store while it is read-only. Only [`begin`]
//! writes, when nothing is left that could refuse the start. The exception is a store that gets what an
//! earlier release or a restore has not written: that happens while the keys are loaded, after all
//! other checks.

mod deferred;
mod store;

pub(crate) use store::{open_store, read_applied};

use crate::bootstrap::error::StartError;
use crate::bootstrap::lost::Lost;
use crate::bootstrap::separate::refuse_if_separate;
use crate::error::ErrorKind;
use crate::member::inputs::ReadToken;
use anyhow::{Context, anyhow};
use deferred::DeferredStore;
use drystone_backend::Backend as _;
use drystone_config::{Config, scaled};
use drystone_datadir::Layout;
use drystone_datadir::{OpenLog, wal_config};
use drystone_machine::{EntrySettings, FeatureLevel, MachineConfig, Membership};
use drystone_member::health::CommittedTerms;
use drystone_member::start::{self, OnDisk, ResumeError, Start};
use drystone_member::{
    Applier, ApplierConfig, ForcedFrom, LogWriter, Node, NodeConfig, TermLimit, force_alone,
};
use drystone_observability::metrics::{LogDisk, Metrics};
use drystone_raft::{Recovered, Replica};
use drystone_types::{Applied, ClusterId, LogIndex, MemberId};
use drystone_wal::{Disk, Identity, ReadLog, Wal};
use rand::SeedableRng;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use store::Store;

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
/// Memory for the deletes of one batch of entries: about 150,000 keys.
const DELETE_BYTES_MAX: usize = 128 << 20;

const MISMATCH: &str = "the WAL and the store in the data directory do not match: restore the \
     whole directory, or remove the member and add a new one";

/// The parts of a member, restored.
pub(crate) struct Parts {
    pub(crate) cluster: ClusterId,
    pub(crate) member: MemberId,
    pub(crate) node: Node<ReadToken>,
    pub(crate) log: LogWriter,
    pub(crate) applier: Applier<ReadToken>,
    /// The membership after the whole log is applied: the members to connect to.
    pub(crate) expected: Membership,
    pub(crate) terms: CommittedTerms,
    /// The pinned directories. Last, because the log's path is valid only while they are open.
    pub(crate) layout: Layout,
}

impl Parts {
    /// Applies `--unsafe-no-fsync`. With other members, a lost write could make their data diverge.
    pub(crate) fn skip_syncs_if_alone(&mut self) {
        let memberships = [self.applier.machine().membership(), &self.expected];
        let is_alone = self.expected.member(self.member).is_some()
            && memberships.iter().all(|membership| membership.members().count() <= 1);

        if is_alone {
            self.log.skip_syncs_while_alone();
            tracing::warn!(
                "--unsafe-no-fsync is set: writes are not synced, so a power loss can destroy this member's data"
            );
        } else {
            tracing::warn!("ignoring --unsafe-no-fsync: the cluster has more than one member");
        }
    }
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
) -> Result<Found, StartError> {
    let pinned = layout.pin()?;
    recover_pinned(config, &pinned, metrics, seed).map_err(|error| {
        // Corruption in data that was moved away must not cause a repair of its replacement.
        pinned.refuse_moved().map_or_else(StartError::from, |()| error).with_real_paths()
    })
}

fn recover_pinned(
    config: &Config,
    layout: &Layout,
    metrics: &Metrics,
    seed: u64,
) -> Result<Found, StartError> {
    let (disk, wal_config) = log_settings(layout, metrics, seed);
    let has_log = Wal::exists(disk.as_ref(), layout.wal())?;
    let identity = layout.identity()?;

    // Everything is read without writing, so a refused start changes nothing.
    let mut current = Store { dir: layout.current_store()?, store: None };
    let mut received = None;
    let mut log = None;
    if has_log {
        refuse_a_second_process(disk.as_ref(), layout)?;
    }
    if has_log && let Some(identity) = &identity {
        current = Store::read(config, layout, metrics, current.dir)?;
        // Entries that the store contains are only needed for members that lag behind.
        let applied = current.applied().unwrap_or_default();
        let read = Wal::read(disk, layout.wal(), wal_config, identity.owner, applied.next())
            .map_err(advise_on_log)?;
        layout.refuse_unrelated_log(read.recovered(), applied)?;

        // A crash may have come after the log recorded a received snapshot, but before its store became current.
        let start = read.recovered().start.index;
        let snapshot = layout.store_at(start);
        if applied < start && snapshot != current.dir {
            received = Some(Store::read(config, layout, metrics, snapshot)?);
        }
        log = Some(read);
    }

    // A log without an identity, or a store without a log, is not read. The decision below only needs to
    // know that such files exist.
    let unread = has_log.then(drystone_wal::Recovered::default);
    // The file that names the current store may be lost too, so any store counts.
    let has_unread_store =
        log.is_none() && (layout.has_store(&current.dir) || layout.has_any_store());
    let on_disk = OnDisk {
        origin: identity.as_ref().map(|identity| identity.origin),
        is_stale: layout.is_stale(),
        log: log.as_ref().map(ReadLog::recovered).or(unread.as_ref()),
        store: current.applied().or(has_unread_store.then_some(LogIndex(0))),
        snapshot: received.as_ref().and_then(Store::applied),
    };
    let store = match on_disk.decide() {
        Start::New => return Ok(Found::Nothing),
        Start::Lost(loss) => return Ok(Found::Lost(Lost::new(loss, identity, layout)?)),
        Start::Resume => current,
        Start::ResumeFromSnapshot => {
            received.context("internal error: the received snapshot was not loaded")?
        }
    };

    let (log, identity) = log.zip(identity).context("internal error: the WAL was not loaded")?;
    let loaded = load(config, layout, metrics, identity.owner, log.recovered(), store)?;
    let expected = expected_membership(&loaded.applier, log.recovered());
    refuse_if_separate(config, &identity, &expected)?;

    // RocksDB may still find damage, so the log is changed after the store.
    loaded.store.open()?;
    let (wal, recovered) = log.open()?;
    let parts = begin(config, layout, seed, OpenLog { wal, recovered, identity }, loaded)?;
    Ok(Found::Member(Box::new(parts)))
}

/// Adds a remedy to the errors about a log that is not corrupted.
fn advise_on_log(error: drystone_wal::Error) -> StartError {
    let advice = match error {
        drystone_wal::Error::Foreign { .. } => {
            "Make sure that --data-dir and --wal-dir belong to the same member"
        }
        drystone_wal::Error::Version { .. } => "Run the Drystone release that wrote this WAL",
        drystone_wal::Error::Unsteady { .. } => "Check the disk, and start the member again",
        _ => return error.into(),
    };
    anyhow!("{error}. {advice}").into()
}

/// Makes the parts of a new member from its log and its store, which is created if there is none.
pub(super) fn resume(
    config: &Config,
    layout: &Layout,
    metrics: &Metrics,
    seed: u64,
    log: OpenLog,
) -> Result<Parts, StartError> {
    // A member that joins a cluster of etcd has been given one.
    let store = Store::read(config, layout, metrics, layout.current_store()?)?;
    let loaded = load(config, layout, metrics, log.identity.owner, &log.recovered, store)?;
    loaded.store.open()?;
    begin(config, layout, seed, log, loaded)
}

/// A store that a member may start with, and its keys.
struct Loaded {
    dir: PathBuf,
    store: Arc<DeferredStore>,
    applier: Applier<ReadToken>,
}

/// Loads the state of a store, unless the member must not start with it.
fn load(
    config: &Config,
    layout: &Layout,
    metrics: &Metrics,
    owner: Identity,
    log: &drystone_wal::Recovered,
    Store { dir, store }: Store,
) -> Result<Loaded, StartError> {
    let is_new = store.is_none();
    let store = Arc::new(store.unwrap_or_else(|| store::to_create(config, layout, metrics, &dir)));
    let membership = Membership::load(&*store)?;
    drystone_datadir::version::refuse_newer(&membership).map_err(anyhow::Error::from)?;
    // The member reads its quarantine later, and ends if that file is damaged.
    layout.check_records()?;
    layout.refuse_superseded()?;
    if config.force_new_cluster {
        layout.refuse_quarantined("--force-new-cluster")?;
        check_forced(config, layout, owner, log, &store, &membership)
            .context("--force-new-cluster")?;
    } else {
        for_raft(log.clone(), &membership, store.applied()).check().context(MISMATCH)?;
    }
    if is_new {
        store.open()?;
    }
    let settings = applier_config(config, membership.feature_level());
    let applier = start::load(store.clone(), log, settings)?;
    Ok(Loaded { dir, store, applier })
}

/// Fails if the member cannot be made a cluster of its own.
fn check_forced(
    config: &Config,
    layout: &Layout,
    owner: Identity,
    log: &drystone_wal::Recovered,
    store: &DeferredStore,
    membership: &Membership,
) -> anyhow::Result<()> {
    let fallback = EntrySettings::fallback_of(store)?;
    let from = ForcedFrom {
        membership,
        applied: store.applied().index,
        hard_state: log.hard_state,
        entries: &log.entries,
        last: log.last.index,
        learners_max: fallback.map_or(config.learners_max, |it| it.learners_max),
    };
    force_alone(owner.member, &config.initial_advertise_peer_urls, from)
        .map_err(ResumeError::from)?;

    let unapplied = log.entries.iter().filter(|entry| entry.index > from.applied);
    let expected = membership.after(unapplied, from.learners_max);
    let expected = expected.as_ref().unwrap_or(membership);
    crate::membership::force::refuse_live_quorum(config, owner, expected)?;
    crate::membership::force::refuse_leftover_flag(config, layout, owner.member, expected)
}

/// Changes the data directory for a member that starts.
fn begin(
    config: &Config,
    layout: &Layout,
    seed: u64,
    OpenLog { mut wal, mut recovered, identity }: OpenLog,
    Loaded { dir, mut applier, .. }: Loaded,
) -> Result<Parts, StartError> {
    if let Some(torn) = &recovered.torn {
        tracing::warn!(
            file = %torn.file.display(),
            offset = torn.offset,
            "truncated an incomplete write at the end of the WAL"
        );
    }
    if identity.wal_dir != layout.separate_wal() {
        layout.unpair_log_and_store()?;
        layout.set_identity(identity.owner, identity.origin)?;
    }
    layout.set_current_store(&dir)?;
    layout.pair_log_and_store()?;
    layout.write_placeholder();
    layout.sweep(&dir)?;
    layout.sync_stores()?;
    start::prepare_log(identity.origin, &mut applier, (&mut wal, &mut recovered))?;
    if config.force_new_cluster {
        crate::membership::force::continue_alone(
            config,
            identity.owner.member,
            (&mut wal, &mut recovered),
            applier.machine(),
        )?;
    }
    layout.set_forced(config.force_new_cluster && !crate::member::restart::is_forced())?;

    let term = recovered.hard_state.term.max(recovered.last.term);
    let limit = TermLimit::open(&*layout.log_disk(), layout.wal(), identity.owner, term)?;
    let log = LogWriter::new(wal, Some(limit));
    Ok(assemble(config, layout, seed, identity.owner, log, recovered, applier)?)
}

/// Fails if another process uses the data directory. Reading the log checks that too, but the store
/// is read first.
fn refuse_a_second_process(disk: &dyn Disk, layout: &Layout) -> Result<(), StartError> {
    match disk.lock(layout.wal()) {
        Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => {
            let error = drystone_wal::Error::Locked { dir: layout.wal().to_owned() };
            let error = anyhow!("{error}. Stop that process, or use different directories");
            Err(StartError::of_kind(ErrorKind::DataDirInUse, error))
        }
        // Other errors are reported when the log is read.
        _ => Ok(()),
    }
}

fn assemble(
    config: &Config,
    layout: &Layout,
    seed: u64,
    identity: Identity,
    log: LogWriter,
    recovered: drystone_wal::Recovered,
    applier: Applier<ReadToken>,
) -> anyhow::Result<Parts> {
    let membership = applier.machine().membership().clone();
    let applied = applier.machine().applied();
    tracing::info!(
        cluster = %identity.cluster,
        member = %identity.member,
        applied = %applied.index,
        last = %recovered.last.index,
        entries = recovered.entries.len(),
        "opened the data directory"
    );

    let expected = expected_membership(&applier, &recovered);

    let recovered = for_raft(recovered, &membership, applied);
    let terms = layout.committed_terms(membership.history()).resume(&recovered);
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
        recovered,
        Box::new(rand::rngs::StdRng::seed_from_u64(seed)),
    )
    .context(MISMATCH)?;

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
        learners_max: Some(config.learners_max),
        ..NodeConfig::default()
    };
    Ok(Parts {
        cluster: identity.cluster,
        member: identity.member,
        node: Node::new(node_config, replica, applied.index, applied.index),
        log,
        applier,
        expected,
        terms,
        layout: layout.clone(),
    })
}

/// The membership after the whole log. Not all entries may be committed, so consensus must not use it.
fn expected_membership(applier: &Applier<ReadToken>, log: &drystone_wal::Recovered) -> Membership {
    let machine = applier.machine();
    let unapplied = log.entries.iter().filter(|entry| entry.index > machine.applied().index);
    let expected = machine.membership().after(unapplied, machine.fallback_settings().learners_max);
    expected.unwrap_or_else(|_| machine.membership().clone())
}

fn for_raft(log: drystone_wal::Recovered, membership: &Membership, applied: Applied) -> Recovered {
    Recovered {
        hard_state: log.hard_state,
        conf_state: membership.conf_state(),
        start: Applied { index: log.before.index, term: log.before.term },
        entries: log.entries,
        applied: applied.index,
    }
}

fn applier_config(config: &Config, level: FeatureLevel) -> ApplierConfig {
    ApplierConfig {
        machine: MachineConfig {
            store: drystone_mvcc::Config {
                response_budget: crate::range::budget::response_budget(),
                count_log_bytes: scaled(COUNT_LOG_BYTES),
                delete_bytes_max: scaled(DELETE_BYTES_MAX),
                // The feed would drop more anyway.
                delete_event_bytes_max: scaled(crate::member::hub::FEED_BYTES_MAX),
                value_cache_bytes: config.value_cache_bytes,
                ..drystone_mvcc::Config::default()
            },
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
        // The lease clock may not have started when a client asks. In etcd some time has always passed, so with the
        // default timeout it never reports more than the granted TTL.
        lease_extend: config.election_timeout().saturating_sub(Duration::from_nanos(1)),
        expiries_max: EXPIRIES_MAX,
        checkpoints_max: CHECKPOINTS_MAX,
    }
}

#[cfg(test)]
mod tests;
