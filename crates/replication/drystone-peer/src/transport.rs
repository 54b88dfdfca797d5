//! The member's handle to all its peers.

mod inner;
mod offers;

pub(crate) use inner::Inner;

use crate::peer::{LogPace, NEXT_URL_DELAY, Peer, Shared};
use crate::requests::Parts;
use crate::{Config, ConfigError, Listen, PeerStatus, PeerUrl, ReverseDialer, headers, server};
use drystone_raft::{Message, MessageKind};
use drystone_types::MemberId;
use futures::TryFutureExt as _;
use inner::KnownPeers;
use parking_lot::RwLock;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// The connections of one member to all its peers. Clones share them.
///
/// It owns tasks, and its handler usually owns the transport: break this reference cycle with
/// [`stop`](Transport::stop).
#[derive(Clone)]
pub struct Transport {
    inner: Arc<Inner>,
}

impl std::fmt::Debug for Transport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Transport")
            .field("member", &self.inner.shared.config.member)
            .field("peers", &self.inner.known_peers.read().peers.keys().collect::<Vec<_>>())
            .finish_non_exhaustive()
    }
}

impl Transport {
    /// A transport without peers. Deletes the remains of interrupted transfers in the handler's
    /// snapshot directory. The caller may use `dialer` for its own requests to peers too.
    ///
    /// # Errors
    /// When a setting is invalid, or there is no tokio runtime.
    pub fn new(config: Config, handler: Parts, dialer: ReverseDialer) -> Result<Self, ConfigError> {
        config.check()?;
        let runtime = tokio::runtime::Handle::try_current().map_err(|_| ConfigError::NoRuntime)?;
        crate::snapshot::dir::remove_partial(&handler.snapshots.snapshot_dir());
        let shared = Shared {
            headers: headers::own(&config),
            large_message_bytes: Default::default(),
            snapshot_sends: Arc::new(Semaphore::new(config.snapshot_sends_max)),
            config,
            handler: Arc::new(handler),
            dialer,
            runtime,
            tasks: TaskTracker::new(),
            stop: CancellationToken::new(),
            reported_removed: AtomicBool::new(false),
            refusal_pace: LogPace::default(),
            refused_pace: LogPace::default(),
        };
        let inner = Inner {
            snapshot_receives: Arc::new(Semaphore::new(shared.config.snapshot_receives_max)),
            shared: Arc::new(shared),
            known_peers: RwLock::default(),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// Sends each message on its channel. Never waits: messages that do not fit are dropped and
    /// reported as unreachable. Messages to one peer keep their order within a channel, of which
    /// there is one for appends and one for the rest; there is no order across channels, nor when a
    /// channel switches between stream and POSTs. Messages without a recipient are dropped; those
    /// to unknown members count as not delivered.
    pub fn send(&self, messages: Vec<Message>) {
        for message in messages {
            if message.to.is_none() {
                continue;
            }
            let peer = self.inner.peer_or_remote(message.to);
            match peer {
                Some(peer) if message.kind == MessageKind::Snapshot => {
                    crate::snapshot::send::start(&peer, message);
                }
                Some(peer) => peer.send(message),
                None => self.inner.shared.refuse_stranger(&message),
            }
        }
    }

    /// Adds a member and starts its tasks. A known one only gets new URLs.
    pub fn add_peer(&self, id: MemberId, urls: Vec<PeerUrl>) {
        if id.is_none() || id == self.inner.shared.config.member {
            return;
        }
        let mut known_peers = self.inner.known_peers.write();
        if known_peers.stopped {
            return;
        }
        if let Some(peer) = known_peers.peers.get(&id) {
            peer.update(urls);
            return;
        }
        if let Some(remote) = known_peers.remotes.remove(&id) {
            remote.close();
        }
        let peer = Peer::start(&self.inner.shared, id, urls, true);
        peer.spawn(offers::run(Arc::clone(&self.inner), Arc::clone(&peer)));
        known_peers.peers.insert(id, peer);
        tracing::info!(peer = %id, "added peer");
    }

    /// Replaces the URLs of a known peer; calls in progress continue.
    pub fn update_peer(&self, id: MemberId, urls: Vec<PeerUrl>) {
        if let Some(peer) = self.inner.peer_or_remote(id) {
            peer.update(urls);
        }
    }

    /// Removes a member. Its queued messages are dropped.
    pub fn remove_peer(&self, id: MemberId) {
        let mut known_peers = self.inner.known_peers.write();
        let peer = known_peers.peers.remove(&id);
        let remote = known_peers.remotes.remove(&id);
        drop(known_peers);
        for peer in peer.iter().chain(&remote) {
            peer.close();
            tracing::info!(peer = %id, "removed peer");
        }
    }

    /// Adds a peer that is not in the membership (yet), so that it can get responses. A joining
    /// member adds the members of its initial list, since it has no peers until the leader has sent
    /// it the log. Ignored above `remotes_max`.
    pub fn add_remote(&self, id: MemberId, urls: Vec<PeerUrl>) {
        self.inner.add_remote(id, urls);
    }

    /// All peers and remotes, ascending by id within each.
    #[must_use]
    pub fn peers(&self) -> Vec<PeerStatus> {
        let known_peers = self.inner.known_peers.read();
        known_peers.peers.values().chain(known_peers.remotes.values()).map(|p| p.status()).collect()
    }

    /// One peer or remote.
    #[must_use]
    pub fn peer(&self, id: MemberId) -> Option<PeerStatus> {
        self.inner.peer_or_remote(id).map(|peer| peer.status())
    }

    /// The state of the link with each member.
    #[must_use]
    pub fn links(&self) -> Vec<drystone_api::adminpb::Link> {
        self.inner.known_peers.read().peers.values().map(|peer| peer.health.link()).collect()
    }

    /// The members that this one can call, directly or over a reverse connection.
    #[must_use]
    pub fn reachable(&self) -> Vec<MemberId> {
        self.inner.reachable()
    }

    /// Probes the [reachable](Self::reachable) members, and returns those with which large packets cannot be exchanged
    /// within `limit`.
    pub async fn find_narrow_links(&self, limit: Duration) -> Vec<MemberId> {
        let peers = self.reachable().into_iter().filter_map(|id| self.inner.peer(id));
        let probe = |peer: Arc<Peer>| async move {
            peer.prober.finds_no_response(limit).await.then_some(peer.id)
        };
        futures::future::join_all(peers.map(probe)).await.into_iter().flatten().collect()
    }

    /// A count that grows while a snapshot or a large message is arriving. Heartbeats alone do not change it.
    #[must_use]
    pub fn large_message_bytes(&self) -> u64 {
        self.inner.shared.large_message_bytes.get()
    }

    /// Makes a call that may be repeated, at the URL in use for a peer. If that URL fails or stays silent
    /// for a moment, the others are tried too, and the one that succeeds is used from then on.
    ///
    /// Returns the first success, or else the last failure. `None` if the peer is unknown or has no URL.
    pub async fn call<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        id: MemberId,
        call: impl Fn(PeerUrl) -> F,
    ) -> Option<Result<T, E>> {
        let peer = self.inner.peer_or_remote(id)?;
        let attempt = |url: PeerUrl| call(url.clone()).map_ok(|response| (url, response));
        let attempts = peer.urls().into_iter().map(attempt).collect();
        let outcome = drystone_net::race(attempts, NEXT_URL_DELAY).await?;
        Some(outcome.map(|(url, response)| {
            peer.prefer(&url);
            response
        }))
    }

    /// Serves the connections of a listener until the transport stops or the future is dropped;
    /// accepted connections continue until the transport stops.
    pub async fn serve(&self, listener: impl Listen) {
        let stop = self.inner.shared.stop.clone();
        let accept = server::serve(Arc::clone(&self.inner), listener);
        stop.run_until_cancelled(accept).await;
    }

    /// Serves one accepted connection. Ends with the connection, or when the transport stops.
    pub async fn serve_connection(&self, opened: crate::AcceptedStream) {
        let serve = server::serve_connection(Arc::clone(&self.inner), opened);
        self.inner.shared.tasks.track_future(serve).await;
    }

    /// Ends all streams, connections and transfers, and waits for their tasks.
    pub async fn stop(&self) {
        let ended = {
            let mut known_peers = self.inner.known_peers.write();
            known_peers.stopped = true;
            let KnownPeers { peers, remotes, .. } = &mut *known_peers;
            std::mem::take(peers)
                .into_values()
                .chain(std::mem::take(remotes).into_values())
                .collect::<Vec<_>>()
        };
        for peer in ended {
            peer.close();
        }
        self.inner.shared.stop.cancel();
        self.inner.shared.tasks.close();
        self.inner.shared.tasks.wait().await;
    }
}
