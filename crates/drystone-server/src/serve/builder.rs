//! The one way in which a server starts, whether it is the binary or a part of another program.

use super::fatal::FatalHandler;
use super::{Addresses, Listener, PeerSide, Server, WrapStream};
use crate::bootstrap::error::StartError;
use crate::error::Error;
use crate::http::Traffic;
use crate::milestones;
use crate::tls::{self, BoundSocket};
use drystone_config::{Config, Note};
use drystone_datadir::Storage;
use drystone_limits::connection::{Accept, Connection};
use drystone_metrics::Registry;
use drystone_observability::metrics::Metrics;
use drystone_peer::Listen;
use std::convert::identity;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::runtime::Handle;

/// A server that is about to start. [`Server::builder`] returns it.
#[must_use]
pub struct ServerBuilder {
    pub(super) config: Config,
    pub(super) notes: Vec<Note>,
    pub(super) storage: Option<Arc<dyn Storage>>,
    pub(super) wrap: WrapStream,
    pub(super) on_fatal_error: Option<FatalHandler>,
}

impl ServerBuilder {
    pub(crate) fn new(config: Config) -> Self {
        Self {
            config,
            notes: Vec::new(),
            storage: None,
            wrap: Arc::new(identity),
            on_fatal_error: None,
        }
    }

    /// Keeps the log and the store in `storage`, instead of in files and RocksDB.
    pub fn storage(self, storage: Arc<dyn Storage>) -> Self {
        Self { storage: Some(storage), ..self }
    }

    /// Calls `handler` after a fatal error, such as a failed write or sync, instead of exiting the process.
    ///
    /// By then, the member exchanges no more data with any client or peer. [Stop](Server::stop) the server to close
    /// its files. It can then be started again, and recovers as after a crash.
    ///
    /// The handler runs at most once, on a thread of its own, in the context of the server's runtime. It can still run
    /// during [`Server::stop`], but a failure to flush and close the files is only logged, because the WAL already has
    /// every acknowledged write. An error during startup is returned by [`ServerBuilder::start`] instead. A
    /// member that leaves its cluster has not failed: see [`Server::removed`].
    pub fn on_fatal_error(self, handler: impl FnOnce(Error) + Send + 'static) -> Self {
        Self { on_fatal_error: Some(Box::new(handler)), ..self }
    }

    /// For tests that inject faults. Once the member has opened its data, each connection to or from a peer passes
    /// through `wrap`.
    pub fn wrap(self, wrap: WrapStream) -> Self {
        Self { wrap, ..self }
    }

    /// Opens or bootstraps the member and starts its threads. Peers are served immediately, and clients as soon as
    /// the member is [ready](Server::ready). Returns when all listeners are bound.
    ///
    /// # Errors
    /// When something cannot be opened or bound.
    pub async fn start(self) -> Result<Server, Error> {
        let registry = self.prepare()?;
        Ok(self.bind_and_start(registry, Handle::current()).await?)
    }

    /// Like [`ServerBuilder::start`], but accepts connections from the given sources instead of the configured URLs:
    /// `peers` for other members, `clients` for clients. If those connections need TLS, the sources must provide it.
    /// HTTP and metrics are served to `clients`, and no other listener is opened.
    ///
    /// # Errors
    /// When something cannot be opened, or a URL to listen on asks for TLS.
    pub async fn start_over<A: Accept<C>, C: Connection>(
        self,
        peers: Vec<Box<dyn Listen>>,
        clients: Vec<A>,
    ) -> Result<Server, Error> {
        if let Some(url) = secure_url(&self.config) {
            let refusal = anyhow::anyhow!(
                "start_over cannot serve {url}, because it adds no TLS to the connections that it is \
                 given. Add TLS in their sources, and use an http URL to listen on"
            );
            return Err(refusal.into());
        }

        let metrics = Metrics::new(self.prepare()?, self.config.metrics_extensive);
        let listener = |incoming| Listener { traffic: Traffic::All, at: None, incoming };
        let clients = clients.into_iter().map(listener).collect();
        let peers = PeerSide { listeners: peers, runtime: Handle::current() };
        Ok(Server::start_at(self, metrics, peers, clients).await?)
    }

    /// The binary takes these steps itself, because they must come before a repair.
    fn prepare(&self) -> anyhow::Result<Registry> {
        self.notes.iter().for_each(Note::log);
        crate::audit::check_file(&self.config)?;
        Ok(Registry::forwarding(&self.config.name))
    }

    /// The traffic between members runs on `peer_runtime`, that of clients on the current one.
    pub(crate) async fn bind_and_start(
        mut self,
        registry: Registry,
        peer_runtime: Handle,
    ) -> Result<Server, StartError> {
        tls::prepare(&mut self.config)?;
        let config = &self.config;
        let listeners = drystone_config::Listeners::open(config)?;
        milestones::configuring_listeners(config);
        let reuse_port = config.reuse_port;
        let peers = {
            let _context = peer_runtime.enter();
            tls::bind(&config.listen_peer_urls, "--listen-peer-urls", reuse_port)?
        };
        let clients = tls::bind(&config.listen_client_urls, "--listen-client-urls", reuse_port)?;
        let http_urls = &config.listen_client_http_urls;
        let http = tls::bind(http_urls, "--listen-client-http-urls", reuse_port)?;
        let probes = tls::bind(&config.listen_metrics_urls, "--listen-metrics-urls", reuse_port)?;

        let addresses = Addresses {
            clients: addresses(&clients)?,
            http: addresses(&http)?,
            probes: addresses(&probes)?,
        };
        let peers =
            peers.into_iter().map(|bound| tls::listening(bound, listeners.peer.as_ref(), config));
        let peers = PeerSide { listeners: peers.collect(), runtime: peer_runtime };
        // If HTTP has ports of its own, the client ports serve gRPC alone.
        let shared_port = if http.is_empty() { Traffic::All } else { Traffic::Grpc };
        let client = |traffic, bound: BoundSocket| Listener {
            traffic,
            at: Some(bound.at()),
            incoming: tls::accepted(bound, listeners.client.as_ref()),
        };
        let clients = clients.into_iter().map(|bound| client(shared_port, bound));
        let http = http.into_iter().map(|bound| client(Traffic::Http, bound));
        let probe = |bound: BoundSocket| Box::pin(tls::accepted(bound, listeners.probes.as_ref()));
        let mut probes: Vec<_> = probes.into_iter().map(probe).collect();

        // Opening a large store takes a while, and probes must be answered meanwhile.
        let metrics = Metrics::new(registry, config.metrics_extensive);
        let starting =
            Server::start_at(self, metrics.clone(), peers, clients.chain(http).collect());
        let mut server = crate::http::while_loading(&mut probes, &metrics, starting).await?;
        server.serve_probes(probes);
        server.addresses = addresses;
        let _ = server.services.listeners.set(listeners);
        milestones::serving(&server.services.cluster.config, server.services.cluster.member);
        Ok(server)
    }
}

impl fmt::Debug for ServerBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerBuilder").field("config", &self.config).finish_non_exhaustive()
    }
}

fn secure_url(config: &Config) -> Option<&String> {
    let urls =
        [&config.listen_client_urls, &config.listen_client_http_urls, &config.listen_peer_urls];
    urls.into_iter().flatten().find(|url| drystone_config::is_secure(url))
}

/// The addresses of TCP listeners; Unix sockets have none.
fn addresses(listeners: &[BoundSocket]) -> anyhow::Result<Vec<SocketAddr>> {
    let addresses = listeners.iter().filter_map(|bound| bound.address().transpose());
    Ok(addresses.collect::<Result<_, _>>()?)
}
