//! The shared state of a member that starts, and its threads.

use crate::bootstrap::recover::{Parts, open_store};
use crate::limits::memory::MemoryLimitLayer;
use crate::limits::pool::Pool;
use crate::member::alarm::AlarmGuard;
use crate::member::backup::BackupState;
use crate::member::hub::{Command, HubHandle, HubThread};
use crate::member::ids::Ids;
use crate::member::inbox::INBOX_MAX;
use crate::member::inputs::{ApplyInput, Input, ReadToken};
use crate::member::passwords::Passwords;
use crate::member::quarantine::QuarantineState;
use crate::member::shared::{Shared, Status};
use crate::member::threads::{ApplyThread, Rounds, run_flusher, run_log, run_member};
use crate::member::tokens::Tokens;
use crate::member::transport::follow;
use crate::member::view::View;
use crate::member::writes::WriteQueues;
use crate::observability::calls::Observers;
use crate::observability::metrics::Metrics;
use crate::peers::PeerHandler;
use crate::services::snapshot::DOWNLOADS_MAX;
use crate::tls;
use anyhow::Context;
use crossbeam_channel::{Receiver, Sender};
use drystone_api::limits::TRANSPORT_OVERHEAD_BYTES;
use drystone_config::Config;
use drystone_datadir::Layout;
use drystone_datadir::restored_state;
use drystone_machine::{Machine, Membership};
use drystone_member::Applier;
use drystone_peer::{Dial, Fetch, PeerUrl, Transport};
use drystone_types::{Applied, ClusterId, MemberId};
use parking_lot::{Mutex, RwLock};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, watch};

/// How long a request to another member may take.
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// Upper bound on concurrent large reads, for machines with many processors.
const READING_THREADS_MAX: usize = 8;
/// Events are merged into a response up to this size. With one more write of the usual maximum size it
/// stays below the 4 MiB that gRPC's libraries accept by default.
const WATCH_RESPONSE_BYTES_MAX: usize = 2_304 << 10;

/// The threads of a member.
#[derive(Debug)]
pub(super) struct Threads {
    pub(super) threads: Vec<JoinHandle<()>>,
    /// Ends after the member's thread, when everything appended is synced.
    pub(super) log: JoinHandle<()>,
}

/// The receiving ends of the threads' queues.
struct Queues {
    inbox: Receiver<Input>,
    apply: Receiver<ApplyInput>,
    hub: Receiver<Command>,
}

/// Makes the shared state, connects to the other members, and starts the threads.
pub(super) fn launch(
    config: Config,
    layout: Layout,
    metrics: Arc<Metrics>,
    parts: Parts,
    seed: u64,
    peer_runtime: &Handle,
) -> anyhow::Result<(Arc<Shared>, Threads)> {
    let Parts { cluster, member, node, log, applier, membership, expected, applied } = parts;
    let dialer = tls::dialer(&config)?;
    let fetch = Fetch::new(dialer.clone(), FETCH_TIMEOUT);
    let machine = applier.machine();
    let (shared, queues) =
        shared_state(config, layout, metrics, (cluster, member), machine, applied, fetch)?;
    let is_learner = membership.member(member).is_some_and(|member| member.is_learner);
    shared.status.is_learner.store(is_learner, Ordering::Release);
    if membership.is_removed(member) {
        shared.leave();
    }
    {
        let _context = peer_runtime.enter();
        connect(&shared, &expected, restored_state(&**machine.backend())?, dialer)?;
    }
    if let Some(backup) = &shared.backup {
        backup.read_from(log.reader());
    }

    // The log's queue and the apply queue have no bound of their own: raft bounds what is in them.
    let (log_sender, log_inputs) = crossbeam_channel::unbounded();
    let (flush, flushes) = crossbeam_channel::bounded(1);
    let (rounds, inbox) = (Rounds::new(&shared, node, log_sender), queues.inbox);
    let apply_thread = apply_thread(&shared, applier, queues.apply, flush);
    let hub_thread = hub_thread(&shared, queues.hub, seed);
    let (for_member, for_log, for_flusher) = (shared.clone(), shared.clone(), shared.clone());
    let threads = vec![
        spawn("member", move || run_member(&for_member, rounds, &inbox))?,
        spawn("apply", move || apply_thread.run())?,
        spawn("watch", move || hub_thread.run())?,
        spawn("flush", move || run_flusher(&for_flusher, &flushes))?,
    ];
    let log = spawn("log", move || run_log(&for_log, log, &log_inputs))?;
    Ok((shared, Threads { threads, log }))
}

fn shared_state(
    config: Config,
    layout: Layout,
    metrics: Arc<Metrics>,
    (cluster, member): (ClusterId, MemberId),
    machine: &Machine,
    applied: Applied,
    fetch: Fetch,
) -> anyhow::Result<(Arc<Shared>, Queues)> {
    let (inbox, inbox_receiver) = crossbeam_channel::bounded(INBOX_MAX);
    let (apply, apply_receiver) = crossbeam_channel::unbounded();
    let snapshot = machine.reader().snapshot();
    let (hub, hub_receiver) = HubHandle::new(snapshot.revision(), snapshot.compacted());
    drop(snapshot);
    let shared = Shared {
        tokens: Arc::new(Tokens::open(&config.auth_token, config.auth_token_ttl)?),
        passwords: Passwords::new(config.bcrypt_cost),
        observers: Observers::open(&config, metrics.calls.clone())?,
        backup: BackupState::open(&config)?,
        quarantine: QuarantineState::open(&layout)?,
        config,
        cluster,
        member,
        ids: Ids::new(member, SystemTime::now()),
        status: status(machine, applied),
        view: Arc::new(RwLock::new(View::of(machine))),
        view_changed: Notify::new(),
        waiters: dashmap::DashMap::new(),
        inbox,
        rounds: Mutex::new(None),
        apply,
        lease_batches: Mutex::default(),
        hub,
        layout,
        received: Mutex::new(BTreeMap::new()),
        transport: OnceLock::new(),
        listeners: OnceLock::new(),
        fetch,
        origin: tokio::time::Instant::now(),
        hashing: Arc::new(Semaphore::new(1)),
        downloads: Arc::new(Semaphore::new(DOWNLOADS_MAX)),
        no_space: AlarmGuard::default(),
        stopping: AtomicBool::new(false),
        closing: Arc::new(watch::Sender::new(false)),
        replacing: tokio::sync::Mutex::new(()),
        memory_limit: MemoryLimitLayer::new(),
        metrics,
        range_pool: Pool::new(1..=READING_THREADS_MAX),
        writes: WriteQueues::new(),
        left: watch::Sender::new(false),
        ready: watch::Sender::new(false),
    };
    let queues = Queues { inbox: inbox_receiver, apply: apply_receiver, hub: hub_receiver };
    Ok((Arc::new(shared), queues))
}

fn status(machine: &Machine, applied: Applied) -> Status {
    let status = Status::default();
    status.applied.store(applied.index.0, Ordering::Release);
    status.applied_term.store(applied.term.0, Ordering::Release);
    status.flushed.store(applied.index.0, Ordering::Release);
    status.live_bytes.store(machine.live_bytes(), Ordering::Release);
    status
}

fn apply_thread(
    shared: &Arc<Shared>,
    applier: Applier<ReadToken>,
    inputs: Receiver<ApplyInput>,
    flush: Sender<()>,
) -> ApplyThread {
    let (config, metrics) = (shared.config.clone(), shared.metrics.clone());
    let layout = shared.layout.clone();
    let open_store = Box::new(move |dir: &Path| open_store(&config, &layout, &metrics, dir));
    ApplyThread::new(shared.clone(), applier, inputs, flush, shared.hub.clone(), open_store)
}

fn hub_thread(shared: &Shared, commands: Receiver<Command>, seed: u64) -> HubThread {
    let config = drystone_watch::Config {
        fragment_bytes: shared.config.max_request_bytes + TRANSPORT_OVERHEAD_BYTES,
        response_bytes_max: WATCH_RESPONSE_BYTES_MAX,
        progress_interval: shared.config.watch_progress_interval,
        ..drystone_watch::Config::default()
    };
    let (handle, view, metrics) = (shared.hub.clone(), shared.view.clone(), shared.metrics.clone());
    HubThread::new(config, seed, handle, commands, view, shared.origin, metrics)
}

/// Starts a thread in the runtime's context, so that both use the same clock.
fn spawn(name: &str, body: impl FnOnce() + Send + 'static) -> anyhow::Result<JoinHandle<()>> {
    let runtime = Handle::current();
    std::thread::Builder::new()
        .name(name.to_owned())
        .spawn(move || {
            let _context = runtime.enter();
            body();
        })
        .with_context(|| format!("cannot start the {name} thread"))
}

/// Makes the transport and connects it to the other members.
fn connect(
    shared: &Arc<Shared>,
    membership: &Membership,
    restored_state: Option<u64>,
    dialer: Arc<dyn Dial>,
) -> anyhow::Result<()> {
    let parse = |urls: &[String]| -> Vec<PeerUrl> {
        urls.iter().filter_map(|url| url.parse().ok()).collect()
    };
    let mut config = drystone_peer::Config::new(shared.member, shared.cluster);
    config.peer_urls = parse(&shared.config.initial_advertise_peer_urls);
    config.token_hash = Some(crate::bootstrap::founding::token_hash(&shared.config));
    config.read_timeout = shared.config.raft_read_timeout;
    config.write_timeout = shared.config.raft_write_timeout;
    let layout = shared.layout.clone();
    let handler = PeerHandler { shared: Arc::downgrade(shared), layout, restored_state };
    let transport = Transport::new(config, Arc::new(handler), dialer)?;
    follow(&transport, membership);
    shared.transport.set(transport).map_err(|_| anyhow::anyhow!("the transport is set already"))
}
