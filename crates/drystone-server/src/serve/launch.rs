//! Makes the parts of a member that starts, and its threads.

use crate::backup::Backup;
use crate::bootstrap::recover::{Parts, open_store};
use crate::member::cluster::{Cluster, Resumed};
use crate::member::failure::Failure;
use crate::member::hub::{HubHandle, HubThread};
use crate::member::idle::IdleSlot;
use crate::member::proposer::Proposer;
use crate::member::threads::{
    ApplyLinks, ApplyThread, OnApplied, Rounds, run_flusher, run_log, run_member,
};
use crate::member::transport::{follow, parse_urls};
use crate::membership::reconfigure::Reconfigurer;
use crate::migration::agreement::Comparer;
use crate::peers::PeerHandler;
use crate::repair::proof::Prover;
use crate::services::Services;
use crate::services::authorizer::Authorizer;
use anyhow::Context;
use crossbeam_channel::{Receiver, Sender};
use drystone_audit::AuditLog;
use drystone_config::{Config, scaled};
use drystone_limits::memory::Memory;
use drystone_limits::pool::Pool;
use drystone_machine::{Auditor, Membership};
use drystone_member::drive::LogLoop;
use drystone_observability::calls::Observers;
use drystone_observability::metrics::Metrics;
use drystone_peer::{Dial, Fetch, ReverseDialer, Transport};
use drystone_wal::Identity;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::runtime::Handle;

/// How long a request to another member may take.
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);

/// The threads of a member.
#[derive(Debug)]
pub(super) struct Threads {
    pub(super) threads: Vec<JoinHandle<()>>,
    /// Ends after the member's thread, when everything appended is synced.
    pub(super) log: JoinHandle<Option<LogLoop>>,
}

/// How a member reaches the others.
pub(super) struct Network<'a> {
    pub(super) runtime: &'a Handle,
    pub(super) dialer: Arc<dyn Dial>,
}

/// Makes the handles, connects to the other members, and starts the threads. `has_new_history` is whether the member
/// bootstraps a cluster.
pub(super) fn launch(
    config: Config,
    has_new_history: bool,
    failure: Arc<Failure>,
    metrics: Arc<Metrics>,
    parts: Parts,
    seed: u64,
    Network { runtime: peer_runtime, dialer }: Network<'_>,
) -> anyhow::Result<(Arc<Services>, Option<Arc<Backup>>, Threads)> {
    let Parts { cluster, member, node, log, applier, expected, terms, layout } = parts;
    let dialer = ReverseDialer::new(dialer);
    let fetch_timeout = crate::member::transport::call_timeout(&config, FETCH_TIMEOUT);
    let fetch = Fetch::new(Arc::new(dialer.clone()), fetch_timeout);
    let machine = applier.machine();
    let resumed = Resumed { machine, expected: &expected, terms };
    let cluster = Cluster::open(
        Identity { cluster, member },
        config,
        layout,
        metrics,
        resumed,
        fetch,
        failure.clone(),
    )?;
    if machine.membership().is_removed(member) {
        cluster.lifecycle.leave();
    }

    // The log's queue and the apply queue have no bound of their own: raft bounds what is in them.
    let (to_log, log_inputs) = crossbeam_channel::unbounded();
    let (to_apply, apply_inputs) = crossbeam_channel::unbounded();
    let (flush, flushes) = crossbeam_channel::bounded(1);
    let (on_sync, synced) = crossbeam_channel::bounded(1);
    let snapshot = machine.reader().snapshot();
    let (hub, hub_commands) = HubHandle::new(snapshot.revision(), snapshot.compacted());
    drop(snapshot);
    let audit = crate::audit::open(&cluster, has_new_history, node.status().last)?;
    let auditor = audit.clone().map(|audit| audit as Arc<dyn Auditor>);
    let proposer = Arc::new(Proposer::new(Arc::new(cluster), to_apply));
    let services = Arc::new(make_services(proposer.clone(), hub, audit)?);
    let backup = Backup::open(&proposer.reader, &log)?.map(Arc::new);
    let hold = backup.as_deref().map(Backup::log_hold);
    {
        let _context = peer_runtime.enter();
        connect(&services, &expected, dialer)?;
    }

    let mut rounds = Rounds::new(&proposer.consensus, node, proposer.authors.clone(), to_log);
    if let Some(backup) = &backup {
        rounds.on_append = Some(Arc::<Backup>::downgrade(backup));
    }
    let links = apply_links(&services, backup.clone(), flush, synced);
    let apply_thread = ApplyThread::new(proposer.clone(), applier, auditor, apply_inputs, links);
    let hub_thread = HubThread::of(
        &services.cluster,
        &services.memory,
        seed,
        services.hub.clone(),
        hub_commands,
    );
    let idle_apply = Arc::new(IdleSlot::<ApplyThread>::default());
    let for_log = idle_apply.clone();
    let for_member = proposer.clone();
    let for_flusher = proposer.clone();
    let guarded = |name, body: Box<dyn FnOnce() + Send>| {
        let failure = failure.clone();
        spawn(name, move || failure.catch_panic(body).unwrap_or_default())
    };
    let threads = vec![
        guarded("member", Box::new(move || run_member(&for_member.consensus, Box::new(rounds))))?,
        guarded("apply", Box::new(move || apply_thread.run(&idle_apply)))?,
        guarded("watch", Box::new(move || hub_thread.run()))?,
        guarded("flush", Box::new(move || run_flusher(&for_flusher.consensus, &flushes)))?,
    ];
    let log = spawn("log", move || {
        run_log(&proposer.consensus, log, hold, &log_inputs, &on_sync, for_log)
    })?;
    Ok((services, backup, Threads { threads, log }))
}

fn make_services(
    proposer: Arc<Proposer>,
    hub: HubHandle,
    audit: Option<Arc<AuditLog>>,
) -> anyhow::Result<Services> {
    let cluster = proposer.cluster.clone();
    let reader = proposer.reader.clone();
    let listeners = Arc::new(OnceLock::new());
    let memory = Memory::of_member(drystone_config::hard_memory_limit());
    let surveyor =
        crate::survey::Surveyor::new(proposer.clone(), listeners.clone(), memory.clone());
    Ok(Services {
        surveyor: Arc::new(surveyor),
        authorizer: Arc::new(Authorizer::open(reader.clone())?),
        observers: Observers::open(&cluster.config, cluster.metrics.calls.clone())?,
        reconfigurer: Arc::new(Reconfigurer::new(proposer.clone())),
        comparer: Arc::new(Comparer::new(proposer.clone())),
        cluster,
        reader,
        proposer,
        hub,
        audit,
        received: Arc::default(),
        memory,
        turns: Arc::new(crate::services::turns::Turns::new()),
        scrapes: [1..=2, 1..=2].map(Pool::new),
        downloads: Arc::default(),
        failed_logins: Arc::default(),
        accounts: Arc::default(),
        listeners,
    })
}

fn apply_links(
    services: &Services,
    backup: Option<Arc<Backup>>,
    flush: Sender<()>,
    synced: Receiver<()>,
) -> ApplyLinks {
    let cluster = services.cluster.clone();
    let open =
        move |dir: &Path| open_store(&cluster.config, &cluster.layout, &cluster.metrics, dir);
    let archive = |backup: Arc<Backup>| -> OnApplied {
        Box::new(move |entries, machine| backup.push(entries, machine))
    };
    ApplyLinks {
        flush,
        synced,
        hub: services.hub.clone(),
        tokens: services.authorizer.tokens.clone(),
        received: services.received.clone(),
        open_store: Box::new(open),
        on_applied: backup.map(archive),
    }
}

/// Starts a thread in the runtime's context, so that both use the same clock.
pub(super) fn spawn<T: Send + 'static>(
    name: &str,
    body: impl FnOnce() -> T + Send + 'static,
) -> anyhow::Result<JoinHandle<T>> {
    let runtime = Handle::current();
    std::thread::Builder::new()
        .name(name.to_owned())
        .spawn(move || {
            let _context = runtime.enter();
            body()
        })
        .with_context(|| format!("cannot start the {name} thread"))
}

/// Makes the transport and connects it to the other members.
fn connect(
    services: &Arc<Services>,
    membership: &Membership,
    dialer: ReverseDialer,
) -> anyhow::Result<()> {
    let mut config = drystone_peer::Config::new(services.cluster.member, services.cluster.id);
    // The flag only counts until the cluster knows this member: `member update` may have changed its URLs.
    let own_urls = membership.member(services.cluster.member).map(|own| &own.peer_urls);
    let flags = &services.cluster.config;
    let is_alone = flags.initial_cluster.len() > 1 && membership.members().count() == 1;
    if let Some(stored) =
        own_urls.filter(|urls| is_alone && **urls != flags.initial_advertise_peer_urls)
    {
        tracing::warn!(
            "stored-peer-urls" = ?stored,
            "this member is a single-member cluster, although --initial-cluster lists other \
             members: that flag is ignored once a member has data. If the member was first \
             started without its configuration, stop it and move its data directory out of the \
             way"
        );
    }
    config.peer_urls = parse_urls(own_urls.unwrap_or(&flags.initial_advertise_peer_urls));
    config.token_hash = Some(crate::bootstrap::founding::token_hash(&services.cluster.config));
    config.stream_bytes_max = scaled(config.stream_bytes_max).max(config.pipeline_bytes_max);
    config.dial_timeout = crate::member::transport::dial_timeout(&services.cluster.config);
    config.read_timeout = services.cluster.config.raft_read_timeout;
    config.write_timeout = services.cluster.config.raft_write_timeout;
    let handler = PeerHandler {
        services: Arc::downgrade(services),
        layout: services.cluster.layout.clone(),
        prover: Prover::default(),
    };
    let transport = Transport::new(config, handler.into_parts(), dialer)?;
    follow(&transport, membership);
    services
        .cluster
        .transport
        .set(transport)
        .map_err(|_| anyhow::anyhow!("internal error: the peer transport is already set"))
}
