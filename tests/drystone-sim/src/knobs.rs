//! The settings of a run, drawn for each seed.
//!
//! Runs with the same settings find the same bugs. So each seed draws all of them (swarm testing:
//! Groce et al., ISSTA 2012): sizes of every buffer, counts, rates of every fault, also whether a
//! kind of fault happens at all.

use crate::network::HOSTS_MAX;
use crate::random::{Draw, Purpose, stream};
use crate::world::gray::GrayFailure;
use rand::RngExt;
use serde::{Deserialize, Serialize};

macro_rules! knobs {
    ($($(#[$doc:meta])* $name:ident: $type:ty = $default:expr,)*) => {
        /// The settings of a run. Times are in microseconds unless the name has another unit. What a saved
        /// plan lacks is as in [`Knobs::default`].
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        #[serde(default)]
        #[expect(missing_docs, reason = "each is the setting of its name, in the crate that has it")]
        pub struct Knobs {
            $($(#[$doc])* pub $name: $type,)*
        }

        /// Three members that are set as the server sets them, on quick disks and calm links.
        impl Default for Knobs {
            fn default() -> Self {
                Self { $($name: $default,)* }
            }
        }
    };
}

knobs! {
    scenario: Scenario = Scenario::Clients,
    // The cluster.
    members: u8 = 3,
    /// Requests of operators that change or list the members.
    changes: u32 = 0,
    /// Alarms that operators raise, and most of them clear.
    alarms: u32 = 0,
    /// Changes of users, roles and permissions at any time; with any, authentication is
    /// enabled early in the run.
    rights: u32 = 0,
    /// Whether the servers check that a change leaves a quorum, which is their default.
    strict_reconfig: bool = true,
    learners_max: usize = 1,
    tick_ms: u64 = 100,
    election_ticks: usize = 10,
    flush_entries: u64 = 10_000,
    flush_bytes: u64 = u64::MAX,
    catchup_entries: u64 = 5_000,
    snapshot_hold_ticks: usize = 100,
    log_bytes_max: u64 = 512 << 20,
    older_bytes_max: usize = usize::MAX,
    reads_max: usize = 65_536,
    read_retry_ticks: usize = 5,
    message_bytes_max: u64 = 1 << 20,
    inflight_messages_max: usize = 128,
    uncommitted_bytes_max: u64 = 128 << 20,
    committed_bytes_max_per_ready: u64 = 16 << 20,
    unapplied_bytes_more: u64 = 128 << 20,
    inbox_max: usize = 4_096,
    round_inputs_max: usize = 4_096,
    // The log and the store.
    segment_bytes: u32 = 64 << 10,
    recycle_segments_max: usize = 2,
    wal_buffer_bytes_max: usize = 64 << 10,
    unflushed_batches_max: usize = 4_096,
    value_cache_bytes: usize = 1 << 20,
    delete_bytes_max: usize = 128 << 20,
    compaction_batch_revisions: usize = 1_000,
    compaction_sleep_ms: u64 = 10,
    /// No compaction takes a step until the faults end, as while a purge waits for a slow disk.
    are_sweeps_held: bool = false,
    /// Bytes of the next segment that an idle log prepares at a time. Some must be left half prepared.
    wal_prepare_bytes: u64 = 16 << 10,
    // Leases.
    ttl_seconds_min: i64 = drystone_judge::TTL_SECONDS_MIN,
    expiry_retry_ms: u64 = 3_000,
    checkpoint_interval_ms: u64 = 5_000,
    expiries_max: usize = 500,
    spread_leases_min: usize = 1_000,
    // Watches.
    feed_bytes_max: usize = 64 << 20,
    piece_bytes: usize = 1 << 20,
    pieces_max: usize = 4,
    queue_responses_max: usize = 1_024,
    queue_bytes_max: usize = 8 << 20,
    pending_events_max: usize = 2 << 20,
    response_revisions_max: usize = 1_000,
    response_bytes_max: usize = 8 << 20,
    fragment_bytes: usize = 2 << 20,
    catch_up_watchers_max: usize = 4_096,
    catch_up_revisions: usize = 4_000,
    progress_interval_ms: u64 = 600_000,
    // Time that things take.
    sync_us: (u64, u64) = (500, 2_000),
    apply_us: (u64, u64) = (10, 100),
    thread_us: (u64, u64) = (1, 50),
    flush_us: (u64, u64) = (1_000, 10_000),
    link_us: (u64, u64) = (100, 1_000),
    client_us: (u64, u64) = (100, 1_000),
    read_us: (u64, u64) = (1, 100),
    /// Reads in a hundred that hold on to what they read for a while, as long ones do.
    long_reads_percent: u32 = 0,
    /// Batches in a hundred between whose application and whose news something else runs.
    late_news_percent: u32 = 0,
    /// Sectors of 4 KiB, not 512 bytes.
    large_sectors: bool = false,
    // What links do when no fault is on.
    loss_percent: u32 = 0,
    duplicate_percent: u32 = 0,
    drift_ppm_max: i64 = 0,
    // Clients.
    clients: u8 = 4,
    operations: u32 = 400,
    duration_ms: u64 = 15_000,
    keys: u16 = 16,
    leases: u8 = 4,
    request_timeout_ms: u64 = 2_000,
    faults: u32 = 10,
    // Sizes of batches.
    log_batch_bytes_max: usize = 8 << 20,
    round_bytes_max: usize = 8 << 20,
    apply_entries_max: usize = 4_096,
    // The life of the cluster.
    birth: Birth = Birth::Founded,
    /// Whether each start of a member draws its own limit of learners and minimum TTL.
    flags_vary: bool = false,
    /// How many starts of each member run the release that knew no feature levels.
    earlier_release_starts: u8 = 0,
    auto_join: bool = false,
    /// Lost stores and logs, diverging stores, and forced new clusters.
    incidents: u32 = 0,
    /// Whether the run ends with a quiet time, a power failure, and a bare majority.
    quiet_end: bool = false,
    /// The drill at the end of the run, if it is one with a gray failure.
    gray_failure: Option<GrayFailure> = None,
    /// Whether a member asks for pre-votes as soon as it starts.
    hastens_first_election: bool = false,
    /// Whether learners serve linearizable reads. The server refuses them, but the raft crate confirms them.
    learners_read: bool = false,
    /// Whether operators set leader priorities.
    priorities: bool = false,
    /// Whether members are defragmented all the time, which erases their old log entries.
    erases_logs: bool = false,
    /// Whether members keep their log entries until the backup releases them.
    holds_logs: bool = false,
    /// Whether members collect the garbage of the delta layer all the time.
    collects_deltas: bool = false,
    /// The feature level that the members support, if it is not the newest.
    feature_level: Option<u32> = None,
}

/// What a run does besides the steps of every plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
pub enum Scenario {
    /// Nothing else.
    Clients,
    /// Operators run `member replace`.
    Replacements,
    /// Values are large and similar, and the delta layer is compared with its twin.
    Deltas,
    /// Tenants are compared with their private stores.
    Tenants,
    /// A tenant is restored, imported, and moved between two clusters.
    Transfers,
    /// The cluster is restored, rolled back and recovered.
    Restores,
    /// Several clusters write the continuous backup.
    Backup,
}

impl Scenario {
    /// The scenario of a seed. The modulus shares no factor with those of the rare settings.
    #[must_use]
    pub fn of(seed: u64) -> Self {
        let all = <Self as clap::ValueEnum>::value_variants();
        all.get((seed % 13) as usize).copied().unwrap_or(Self::Clients)
    }

    /// The name of the checker, if a script drives the scenario. The judge's model does not know a script's entries.
    #[must_use]
    pub fn script_checker(self) -> Option<&'static str> {
        match self {
            Self::Clients | Self::Replacements | Self::Deltas => None,
            Self::Tenants => Some("tenants"),
            Self::Transfers => Some("transfers"),
            Self::Restores => Some("restores"),
            Self::Backup => Some("backup"),
        }
    }
}

/// How a cluster begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Birth {
    /// With empty stores.
    Founded,
    /// From a snapshot or a backup.
    Restored,
    /// From data directories that etcdutl has restored.
    Imported,
}

impl Knobs {
    /// The settings of a seed.
    #[must_use]
    pub fn draw(seed: u64, scenario: Scenario) -> Self {
        let mut knobs = Self::drawn(seed, scenario);
        if scenario.script_checker().is_some() {
            knobs = knobs.scripted();
        }
        knobs.plausible()
    }

    /// A script needs a cluster that keeps its quorum and its users. It runs for long, so ticks are few.
    fn scripted(self) -> Self {
        let has_clients = self.scenario == Scenario::Restores;
        Self {
            members: 3,
            tick_ms: 200,
            election_ticks: 5,
            loss_percent: self.loss_percent.min(1),
            operations: if has_clients { self.operations / 3 } else { 0 },
            faults: if has_clients || self.scenario == Scenario::Tenants {
                self.faults / 2
            } else {
                0
            },
            keys: self.keys.min(6),
            changes: 0,
            alarms: 0,
            rights: 0,
            incidents: 0,
            earlier_release_starts: 0,
            birth: Birth::Founded,
            flags_vary: false,
            are_sweeps_held: false,
            ..self
        }
    }

    /// Keeps times in proportion: without faults a cluster must be able to elect and to confirm
    /// a read before its own timeouts end the attempt.
    fn plausible(mut self) -> Self {
        let election_us = self.election_ms() * 1_000;
        let shorten = |span: (u64, u64), most: u64| (span.0.min(most), span.1.min(most));
        self.link_us = shorten(self.link_us, election_us / 10);
        self.sync_us = shorten(self.sync_us, election_us / 5);
        self.thread_us = shorten(self.thread_us, election_us / 50);
        let round_us = 4 * self.link_us.1 + 8 * self.thread_us.1 + 2 * self.sync_us.1;
        let ticks = round_us / (self.tick_ms * 1_000) + 2;
        self.read_retry_ticks = self.read_retry_ticks.max(usize::try_from(ticks).unwrap_or(10));

        // Drills keep within the documented limits of leases. A full queue of reads refuses renewals.
        let Some(failure) = self.gray_failure else { return self };
        self.reads_max = self.reads_max.max(2 * HOSTS_MAX);
        if failure.is_busy() {
            // The first renewal after a checkpoint needs a write.
            self.checkpoint_interval_ms = self.checkpoint_interval_ms.max(3 * self.election_ms());
        } else if failure.needs_writes() {
            // A new leader delays the expiry of what it takes for a mass of leases.
            self.spread_leases_min = 1_000;
        }
        self
    }

    fn drawn(seed: u64, scenario: Scenario) -> Self {
        let rng = &mut stream(seed, Purpose::Knobs);
        let span = |rng: &mut rand::rngs::StdRng, low: u64, high: u64| {
            let from = rng.magnitude(low, high);
            (from, from + rng.magnitude(1, high))
        };
        let tick_ms = rng.pick(&[10, 50, 100, 100, 100, 200]);
        let message_bytes_max = rng.magnitude(64, 1 << 20);
        let members = rng.pick(&[1, 2, 3, 3, 3, 3, 3, 3, 3, 4, 5]);
        let changes = rng.pick(&[0, 0, 0, 3, 8, 20]);
        Self {
            members,
            changes,
            alarms: rng.pick(&[0, 0, 0, 0, 2, 6]),
            strict_reconfig: rng.percent(85),
            learners_max: rng.pick(&[1, 1, 2]),
            tick_ms,
            election_ticks: rng.random_range(5..=12),
            flush_entries: rng.magnitude(2, 200),
            flush_bytes: rng.pick(&[1 << 10, 16 << 10, u64::MAX]),
            catchup_entries: rng.magnitude(1, 60) - 1,
            snapshot_hold_ticks: rng.random_range(0..=60),
            log_bytes_max: rng.pick(&[4 << 10, 64 << 10, 512 << 20]),
            older_bytes_max: rng.pick(&[0, 2 << 10, usize::MAX]),
            reads_max: rng.pick(&[2, 8, 65_536]),
            read_retry_ticks: rng.random_range(1..=10),
            message_bytes_max,
            inflight_messages_max: usize::try_from(rng.magnitude(1, 128)).unwrap_or(1),
            uncommitted_bytes_max: message_bytes_max.max(rng.magnitude(1 << 10, 128 << 20)),
            unapplied_bytes_more: rng.magnitude(1, 128 << 20),
            committed_bytes_max_per_ready: rng.magnitude(64, 16 << 20),
            inbox_max: rng.pick(&[64, 256, 4_096]),
            round_inputs_max: rng.pick(&[1, 4, 4_096]),
            segment_bytes: rng.pick(&[512, 1 << 10, 4 << 10, 16 << 10, 64 << 10]),
            recycle_segments_max: rng.random_range(0..=3),
            wal_buffer_bytes_max: rng.pick(&[256, 4 << 10, 64 << 10]),
            unflushed_batches_max: rng.pick(&[1, 4, 64, 4_096]),
            value_cache_bytes: rng.pick(&[0, 1 << 10, 1 << 20]),
            compaction_batch_revisions: rng.pick(&[1, 3, 10, 1_000]),
            compaction_sleep_ms: rng.random_range(1..=200),
            ttl_seconds_min: drystone_judge::TTL_SECONDS_MIN,
            expiry_retry_ms: rng.random_range(500..=3_000),
            checkpoint_interval_ms: rng.random_range(500..=5_000),
            spread_leases_min: rng.pick(&[1, 3, 1_000]),
            expiries_max: rng.pick(&[1, 2, 500]),
            feed_bytes_max: rng.pick(&[200, 2 << 10, 64 << 20]),
            piece_bytes: rng.pick(&[1, 200, 1 << 20]),
            pieces_max: rng.random_range(1..=4),
            queue_responses_max: rng.pick(&[1, 2, 8, 1_024]),
            queue_bytes_max: rng.pick(&[100, 1 << 10, 8 << 20]),
            pending_events_max: rng.pick(&[8, 2 << 20]),
            response_revisions_max: rng.pick(&[1, 3, 1_000]),
            response_bytes_max: rng.pick(&[100, 1 << 10, 8 << 20]),
            fragment_bytes: rng.pick(&[80, 300, 2 << 20]),
            catch_up_watchers_max: rng.pick(&[1, 2, 4_096]),
            catch_up_revisions: rng.pick(&[1, 5, 4_000]),
            progress_interval_ms: rng.pick(&[100, 400, 2_000, 600_000]),
            sync_us: span(rng, 100, 20_000),
            apply_us: span(rng, 10, 5_000),
            thread_us: span(rng, 1, 500),
            flush_us: span(rng, 100, 200_000),
            link_us: span(rng, 50, 20_000),
            client_us: span(rng, 50, 5_000),
            long_reads_percent: rng.pick(&[0, 0, 5, 30]),
            late_news_percent: rng.pick(&[0, 10, 60]),
            large_sectors: rng.percent(30),
            read_us: span(rng, 1, 50_000),
            loss_percent: rng.pick(&[0, 0, 0, 1, 5, 15]),
            duplicate_percent: rng.pick(&[0, 0, 1, 10, 30]),
            drift_ppm_max: rng.pick(&[0, 1_000, 50_000]),
            clients: rng.random_range(3..=10),
            operations: rng.random_range(320..=520),
            duration_ms: rng.random_range(8_000..=25_000),
            keys: u16::try_from(rng.magnitude(2, 60)).unwrap_or(2),
            leases: rng.random_range(1..=6),
            request_timeout_ms: rng.pick(&[500, 2_000, 5_000]),
            faults: rng.random_range(5..=20),
            rights: rng.pick(&[0, 0, 0, 2, 10, 30]),
            log_batch_bytes_max: rng.pick(&[1 << 10, 64 << 10, 8 << 20]),
            round_bytes_max: rng.pick(&[100, 1 << 10, 8 << 20]),
            apply_entries_max: rng.pick(&[3, 50, 4_096]),
            birth: rng.pick(&[Birth::Founded, Birth::Founded, Birth::Restored, Birth::Imported]),
            flags_vary: rng.percent(70),
            earlier_release_starts: rng.pick(&[0, 0, 0, 1, 2]),
            auto_join: rng.percent(60),
            incidents: rng.pick(&[0, 0, 1, 3]),
            quiet_end: rng.percent(40),
            delete_bytes_max: rng.pick(&[0, 1 << 10, 4 << 10, 128 << 20]),
            // Rare, and by the seed's number, so that these runs are easy to pick.
            are_sweeps_held: seed % 50 == 1,
            wal_prepare_bytes: if seed % 50 == 2 { 64 } else { 16 << 10 },
            priorities: seed % 4 == 3,
            gray_failure: rng.percent(60).then(|| rng.pick(&GrayFailure::CHOICES)),
            hastens_first_election: rng.percent(70),
            learners_read: seed % 3 == 1,
            erases_logs: seed % 10 == 6,
            holds_logs: scenario == Scenario::Backup && seed % 2 == 1,
            collects_deltas: scenario != Scenario::Clients && scenario != Scenario::Backup,
            feature_level: [(5, 8), (7, 9), (4, 10)]
                .into_iter()
                .find(|(every, _)| scenario == Scenario::Restores && seed.is_multiple_of(*every))
                .map(|(_, level)| level),
            scenario,
        }
    }

    /// One election timeout, by a perfect clock.
    #[must_use]
    pub fn election_ms(&self) -> u64 {
        self.tick_ms * self.election_ticks as u64
    }
}
