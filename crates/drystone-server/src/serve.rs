//! A running member: starts its threads, serves its listeners, and stops both again.

mod builder;
mod fatal;
mod keys;
mod launch;
mod publish;
mod wrap;

pub use builder::ServerBuilder;
pub use wrap::WrapStream;

use crate::backup::{self, Backup};
use crate::bootstrap::error::StartError;
use crate::bootstrap::open::{self, Opened};
use crate::bootstrap::rejoin::regain_vote;
use crate::error::Error;
use crate::http::{Endpoint, Traffic};
use crate::integrity::{corrupt, damage, digest, start, terms};
use crate::member::auto_compact::{auto_compact, compact_tenants};
use crate::member::directory::{guard_files, watch_for_moves, yield_to_removal};
use crate::member::failure::Failure;
use crate::member::hub::Command;
use crate::member::inputs::{ApplyInput, Input};
use crate::membership::priority::follow_flag;
use crate::membership::{level, removal, version};
use crate::milestones::{self, Started};
use crate::observe::Observer;
use crate::repair::scan;
use crate::services::Services;
use crate::services::maintenance::defragment;
use crate::services::tenancy::holds;
use crate::tls::{self, ListenAddress};
use anyhow::Context;
use drystone_config::Settings;
use drystone_datadir::Layout;
use drystone_limits::admission::Admission;
use drystone_limits::connection::{Accept, Connection};
use drystone_observability::metrics::Metrics;
use drystone_observability::metrics::peers::follow_peers;
use drystone_peer::{Listen, Transport};
use fatal::FatalHandler;
use keys::follow_keys;
use launch::{Network, Threads, launch};
use publish::publish_and_serve;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use wrap::{Wrapped, gated};

/// How long a stopping leader waits until another member leads.
const HAND_OVER_MAX: Duration = Duration::from_secs(2);
/// How long background tasks may take to end. Calls of clients have their own limit.
const GRACE_MAX: Duration = Duration::from_secs(2);
/// How long a removed member runs on before it ends (etcd: 1 s).
const REMOVED_PAUSE: Duration = Duration::from_secs(1);

/// A running member. Dropping it has the same effect as [`Server::abort`]; use [`Server::stop`] for
/// a graceful shutdown.
#[derive(Debug)]
pub struct Server {
    services: Arc<Services>,
    backup: Option<Arc<Backup>>,
    /// `None` once they are being ended.
    threads: Option<Threads>,
    stop: watch::Sender<bool>,
    /// Serves clients.
    client_task: Option<tokio::task::JoinHandle<()>>,
    tasks: Vec<tokio::task::JoinHandle<()>>,
    peer_tasks: Vec<tokio::task::JoinHandle<()>>,
    /// Serve health checks and metrics. They end last.
    probe_tasks: Vec<tokio::task::JoinHandle<()>>,
    stop_probes: watch::Sender<bool>,
    addresses: Addresses,
}

/// Addresses of the bound listeners.
#[derive(Debug, Default)]
struct Addresses {
    clients: Vec<SocketAddr>,
    http: Vec<SocketAddr>,
    probes: Vec<SocketAddr>,
}

/// A listener for clients.
struct Listener<A> {
    traffic: Traffic,
    /// Its address for the log; `None` if connections do not come from a configured URL.
    at: Option<ListenAddress>,
    incoming: A,
}

/// How the connections between members are accepted and run.
struct PeerSide {
    listeners: Vec<Box<dyn Listen>>,
    runtime: Handle,
}

impl Server {
    /// Prepares a server with all of its settings. [`ServerBuilder::start`] starts it.
    pub fn builder(settings: Settings) -> ServerBuilder {
        ServerBuilder {
            notes: settings.notes().to_vec(),
            ..ServerBuilder::new(settings.into_config())
        }
    }

    async fn start_at<A: Accept<C>, C: Connection>(
        ServerBuilder { mut config, storage, wrap, on_fatal_error, .. }: ServerBuilder,
        metrics: Arc<Metrics>,
        PeerSide { listeners: mut peers, runtime: peer_runtime }: PeerSide,
        clients: Vec<Listener<A>>,
    ) -> Result<Self, StartError> {
        let admission = Admission::open(&config)?;
        let mut layout = Layout::new(&config.data_dir, config.wal_dir.as_deref());
        layout.storage = storage;
        let seed: u64 = rand::random();
        let Opened { mut parts, initialized, others } =
            open::open(&mut config, &layout, &metrics, &mut peers, seed).await?;
        if config.unsafe_no_fsync {
            parts.skip_syncs_if_alone();
        }

        // Keeps the paths in an error valid until they are resolved.
        let _pinned = parts.layout.clone();
        let is_alone = parts.expected.conf_state().voters == [parts.member];
        let found = parts.applier.machine().reader().snapshot();
        let failure = Arc::new(Failure::new(on_fatal_error.is_some()));
        let wrap = gated(wrap, failure.clone());
        let dialer = Arc::new(Wrapped(tls::dialer(&config)?, wrap.clone()));
        let is_founder = !initialized && others.is_empty();
        let has_new_history = is_founder || config.force_new_cluster;
        let network = Network { runtime: &peer_runtime, dialer };
        let (services, backup, threads) =
            launch(config, has_new_history, failure, metrics, parts, seed, network)
                .map_err(|error| StartError::from(error).with_real_paths())?;
        let mut server = Self::new(services.clone(), backup, threads);
        milestones::started(
            &Started {
                config: &services.cluster.config,
                cluster: services.cluster.id,
                member: services.cluster.member,
                membership: &services.cluster.membership(),
                applied: services.cluster.applied.index(),
                store: services.cluster.store_size(),
            },
            initialized,
        );

        let transport = services
            .cluster
            .transport
            .get()
            .context("internal error: the peer transport is not set")?
            .clone();
        for (id, urls) in others {
            transport.add_remote(id, urls);
        }
        for listener in peers.into_iter().map(|it| Wrapped(it, wrap.clone())) {
            let services = services.clone();
            let transport = transport.clone();
            server.peer_tasks.push(peer_runtime.spawn(async move {
                if is_alone {
                    // Until raft has applied that this is the only voter, it would follow the leader
                    // of a cluster in which its id has run before (`StepError::UnknownLeader`).
                    let limit = 2 * services.cluster.config.election_timeout();
                    services.cluster.raft.leader_becomes(limit, |leader| leader.is_some()).await;
                }
                drop(services);
                transport.serve(listener).await;
            }));
        }

        // Peers are served by now: members that start together wait for each other's hashes.
        let recheck = match start::check(&services.reader, found).await {
            Ok(recheck) => recheck,
            Err(differs) => {
                server.stop().await;
                return Err(differs.into());
            }
        };

        let config = &services.cluster.config;
        let stop = services.cluster.lifecycle.closing.subscribe();
        let serving = publish_and_serve(
            services.clone(),
            clients,
            admission,
            recheck,
            config.initial_auth_file.clone().map(|path| crate::initial_auth::AuthFile {
                path,
                has_joined: config.join.is_some(),
            }),
            stop,
        );
        server.client_task = Some(server.spawn(serving));
        server.start_background_tasks();
        match on_fatal_error {
            Some(handler) => server.with_handler(handler).await,
            None => Ok(server),
        }
    }

    /// From here on, a fatal error goes to the handler. An earlier one fails the start.
    async fn with_handler(self, handler: FatalHandler) -> Result<Self, StartError> {
        let failure = self.services.cluster.failure.clone();
        let registered = if failure.has_occurred() {
            Err(failure.wait().await.into())
        } else {
            fatal::start(&self.services, self.stop.subscribe(), handler)
        };

        if let Err(error) = registered {
            self.stop().await;
            return Err(error.into());
        }
        Ok(self)
    }

    /// Starts a task that a fatal error cancels.
    fn spawn(
        &self,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> tokio::task::JoinHandle<()> {
        tokio::spawn(self.services.cluster.failure.clone().cancel_on_error(task))
    }

    fn new(services: Arc<Services>, backup: Option<Arc<Backup>>, threads: Threads) -> Self {
        Self {
            services,
            backup,
            threads: Some(threads),
            stop: watch::Sender::new(false),
            client_task: None,
            tasks: Vec::new(),
            peer_tasks: Vec::new(),
            probe_tasks: Vec::new(),
            stop_probes: watch::Sender::new(false),
            addresses: Addresses::default(),
        }
    }

    pub(crate) fn surveyor(&self) -> &crate::survey::Surveyor {
        &self.services.surveyor
    }

    fn start_background_tasks(&mut self) {
        let Services { cluster, proposer, authorizer, accounts, memory, .. } = &*self.services;
        let stop = || self.stop.subscribe();
        let followed = cluster.clone();
        let peers = move || followed.transport.get().map(Transport::peers).unwrap_or_default();
        let registry = cluster.metrics.registry.clone();
        let tasks = vec![
            self.spawn(regain_vote(cluster.clone(), stop())),
            self.spawn(version::keep(proposer.clone(), stop())),
            self.spawn(level::raise(proposer.clone(), stop())),
            self.spawn(holds::release_abandoned(proposer.clone(), stop())),
            self.spawn(version::end_downgrades(proposer.clone(), stop())),
            self.spawn(damage::check_periodically(proposer.clone(), stop())),
            self.spawn(corrupt::check_periodically(proposer.clone(), stop())),
            self.spawn(corrupt::check_compactions(proposer.clone(), stop())),
            self.spawn(digest::compare_periodically(cluster.clone(), stop())),
            self.spawn(terms::save_periodically(cluster.clone(), stop())),
            self.spawn(self.services.comparer.clone().run(stop())),
            self.spawn(follow_peers(registry, peers, stop())),
            self.spawn(accounts.clone().sweep_periodically(cluster.clone(), stop())),
            self.spawn(memory.clone().sweep_when_short(stop())),
            self.spawn(follow_keys(authorizer.tokens.clone(), stop())),
            self.spawn(cluster.times.clone().save_periodically(cluster.writers.clone(), stop())),
            self.spawn(crate::member::recent::record_periodically(
                cluster.clone(),
                self.services.observers.sampler.clone(),
                stop(),
            )),
            self.spawn(crate::http::sample_for_recorder(self.services.clone(), stop())),
            self.spawn(crate::member::shrink::periodically(cluster.clone(), stop())),
            self.spawn(crate::member::save_timers::periodically(cluster.clone(), stop())),
            self.spawn(watch_for_moves(cluster.layout.clone(), stop())),
            self.spawn(guard_files(cluster.clone(), stop())),
            self.spawn(crate::membership::superseded::watch(cluster.clone(), stop())),
            self.spawn(crate::membership::left_out::call(cluster.clone(), stop())),
            self.spawn(defragment::resume_erasure(proposer.clone(), stop())),
            self.spawn(auto_compact(proposer.clone(), stop())),
            self.spawn(compact_tenants(proposer.clone(), stop())),
            self.spawn(backup::archive(cluster.clone(), self.backup.clone(), stop())),
        ];
        self.tasks.extend(tasks);

        let cluster = self.services.cluster.clone();
        let priority = cluster.config.leader_priority;
        self.spawn_until_closing(follow_flag(self.services.proposer.clone(), priority));
        let scan_interval = cluster.config.repair.scan_interval;
        if !scan_interval.is_zero() {
            self.spawn_until_closing(scan::periodically(cluster, scan_interval));
        }
    }

    fn spawn_until_closing(&mut self, work: impl Future<Output = Infallible> + Send + 'static) {
        let mut closing = self.services.cluster.lifecycle.closing.subscribe();
        self.tasks.push(self.spawn(async move {
            tokio::select! {
                never = work => match never {},
                _ = closing.wait_for(|is_closing| *is_closing) => {}
            }
        }));
    }

    /// Serves health checks and metrics from now on, before the member is ready and until it has
    /// stopped.
    fn serve_probes<A: Accept<C>, C: Connection>(&mut self, listeners: Vec<A>) {
        let endpoint = Endpoint::new(self.services.clone(), Traffic::Probes);
        let admission = Admission::for_probes();
        for listener in listeners {
            let endpoint = endpoint.clone();
            let admission = admission.clone();
            let serving =
                crate::http::serve(endpoint, listener, admission, self.stop_probes.subscribe());
            self.probe_tasks.push(self.spawn(serving));
        }
    }

    /// The addresses that clients can connect to, with the real port where port 0 was configured.
    /// Empty if the connections do not come from the configured URLs.
    #[must_use]
    pub fn client_addresses(&self) -> &[SocketAddr] {
        &self.addresses.clients
    }

    /// The addresses of `--listen-client-http-urls`, as [`Server::client_addresses`].
    #[must_use]
    pub fn http_addresses(&self) -> &[SocketAddr] {
        &self.addresses.http
    }

    /// The addresses of `--listen-metrics-urls`, as [`Server::client_addresses`].
    #[must_use]
    pub fn metrics_addresses(&self) -> &[SocketAddr] {
        &self.addresses.probes
    }

    /// The expiration times of the certificates in use, each with the listeners that use the
    /// certificate: `client` or `peer`. Blocks on file I/O.
    #[must_use]
    pub fn certificate_expiries(&self) -> Vec<(&'static str, drystone_tls::Expiry)> {
        self.services.listeners.get().map(drystone_config::Listeners::expiries).unwrap_or_default()
    }

    /// Reports what the server holds for its clients. The observer may outlive the server.
    #[must_use]
    pub fn observer(&self) -> Observer {
        Observer::new(self.services.clone())
    }

    /// Returns when the member is published to the cluster and is serving clients. Never returns
    /// without a quorum.
    ///
    /// # Errors
    /// When the member will not serve clients, because authentication is off although it has an
    /// `--initial-auth-file`, or after a [fatal error](ServerBuilder::on_fatal_error). Stop the server then.
    pub async fn ready(&self) -> Result<(), Error> {
        let cluster = &self.services.cluster;
        tokio::select! {
            biased;
            error = cluster.failure.wait() => Err(error),
            ready = cluster.lifecycle.wait_until_ready() => ready,
        }
    }

    /// Returns when this member has been removed from its cluster. It waits briefly first, so that
    /// the member can still forward the removal and respond to the removal request. Then stop the
    /// server and delete its data.
    ///
    /// It also returns if another member was started with `--force-new-cluster`. The data directory
    /// then contains the file `member/superseded.json`. Keep that directory: it may have writes
    /// that the other member lacks.
    pub async fn removed(&self) {
        let cluster = &self.services.cluster;
        tokio::select! {
            () = removal::wait_until_released(cluster) => {}
            () = cluster.lifecycle.wait_until_superseded() => {}
        }
        tokio::time::sleep(REMOVED_PAUSE).await;
    }

    pub(crate) fn cluster(&self) -> &Arc<crate::member::cluster::Cluster> {
        &self.services.cluster
    }

    /// Whether this member is the leader.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.services.cluster.raft.is_leader() && !self.services.cluster.failure.has_occurred()
    }

    /// If this member has no known leader, starts an election now instead of after an election
    /// timeout.
    pub fn campaign(&self) {
        self.services.proposer.consensus.campaign();
    }

    /// Stops the member's threads without completing pending requests or transferring leadership.
    /// Blocks. Shut down the member's runtime first to close its connections.
    pub fn abort(self) {
        drop(self);
    }

    /// Completes pending requests, transfers leadership, flushes the store and stops all threads. After a
    /// [fatal error](ServerBuilder::on_fatal_error), only stops the threads and closes the files.
    pub async fn stop(mut self) {
        milestones::shutdown(&self.services.cluster.config, "closing");
        let began = std::time::SystemTime::now();

        // Clients first, while this member can still serve them: etcd's client does not repeat a
        // write that was refused.
        self.services.cluster.lifecycle.closing.send_replace(true);
        let removed = *self.services.cluster.lifecycle.left.borrow();
        let limit =
            if removed { GRACE_MAX } else { self.services.cluster.config.request_timeout() };
        end(self.client_task.take().into_iter(), limit).await;

        let failure = self.services.cluster.failure.clone();
        failure.clone().cancel_on_error(self.finish_duties()).await;
        if failure.has_occurred() {
            // Canceled connections keep the store open until the runtime has dropped them.
            let closed = self.services.cluster.lifecycle.closing.closed();
            let _ = tokio::time::timeout(GRACE_MAX, closed).await;
        }
        yield_to_removal(self.services.cluster.layout.clone(), began).await;

        let _ = self.stop.send(true);
        end(self.tasks.drain(..), GRACE_MAX).await;
        let _ = self.stop_probes.send(true);
        end(self.probe_tasks.drain(..), GRACE_MAX).await;
        if let Some(transport) = self.services.cluster.transport.get() {
            transport.stop().await;
        }
        end(self.peer_tasks.drain(..), GRACE_MAX).await;

        let threads = self.threads.take().expect("only `stop` and `drop` take them");
        let ending = self.services.clone();
        if tokio::task::spawn_blocking(move || end_threads(&ending, threads)).await.is_err() {
            tracing::error!("shutdown failed: a task panicked");
        }
        milestones::shutdown(&self.services.cluster.config, "closed");
    }

    /// The last steps of a stop that need the cluster.
    async fn finish_duties(&self) {
        let failed_logins = self.services.failed_logins.flush(&self.services.proposer);
        let _ = tokio::time::timeout(GRACE_MAX, failed_logins).await;
        if let Some(backup) = &self.backup
            && self.is_leader()
        {
            backup.flush().await;
        }
        self.services.cluster.lifecycle.refuse_proposals();
        self.hand_over().await;
    }

    /// Transfers leadership, so that the other members need not wait for an election timeout.
    pub(crate) async fn hand_over(&self) {
        let alone = self.services.cluster.is_only_voter();
        let raft = &self.services.cluster.raft;
        if alone || !raft.is_leader() {
            milestones::keeps_leadership(self.services.cluster.member, raft.leader(), alone);
            return;
        }
        let (done, begun) = oneshot::channel();
        self.services.proposer.consensus.send(Input::HandOver(done));
        if begun.await.is_err() {
            return;
        }
        let cluster = &self.services.cluster;
        cluster
            .raft
            .leader_becomes(HAND_OVER_MAX, |it| it.is_some_and(|it| it != cluster.member))
            .await;
        // Other members send proposals here until they know the new leader. They are forwarded.
        tokio::time::sleep(cluster.config.heartbeat_interval).await;
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let Some(threads) = self.threads.take() else { return };
        let cluster = &self.services.cluster;
        cluster.lifecycle.closing.send_replace(true);
        cluster.lifecycle.refuse_proposals();

        // The tasks keep the listeners and the store open until their runtime drops them.
        let tasks = [&self.tasks, &self.peer_tasks, &self.probe_tasks].into_iter().flatten();
        tasks.chain(&self.client_task).for_each(tokio::task::JoinHandle::abort);
        if let Some(transport) = cluster.transport.get() {
            // The first poll cancels its tasks, and nothing here can wait for them.
            let _ = futures::FutureExt::now_or_never(transport.stop());
        }

        end_threads(&self.services, threads);
        crate::http::clear_leader_gauges(&self.services);
    }
}

/// Ends the member's threads and flushes the store. Blocks.
fn end_threads(services: &Services, threads: Threads) {
    services.hub.send_blocking(Command::Stop);
    services.proposer.consensus.stop();
    let _ = services.proposer.consensus.apply.send(ApplyInput::Stop);
    let panics = threads.threads.into_iter().filter_map(|thread| thread.join().err()).count();
    // After a fatal error this has the log, which keeps the directory locked until the end of this function.
    let log = threads.log.join();
    if panics > 0 || log.is_err() {
        tracing::error!("a member thread panicked");
    }
    services.cluster.writers.close();
    if let Some(audit) = &services.audit {
        audit.close();
    }
    // The next start need not apply again what is flushed now.
    if let Some(backend) = services.cluster.own_store()
        && !services.cluster.failure.has_occurred()
        && services.cluster.layout.accepts_new_files()
        && let Err(error) = backend.flush()
    {
        tracing::error!(%error, "failed to flush the store");
    }
    services.observers.close();
}

/// Waits for tasks that were asked to end, and aborts each that takes longer than `limit`.
async fn end(tasks: impl Iterator<Item = tokio::task::JoinHandle<()>>, limit: Duration) {
    for task in tasks {
        let abort = task.abort_handle();
        if tokio::time::timeout(limit, task).await.is_err() {
            abort.abort();
        }
    }
}

#[cfg(test)]
mod tests;
