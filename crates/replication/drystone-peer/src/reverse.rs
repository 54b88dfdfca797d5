//! Reverse connections, which let a member call a peer that it cannot dial.
//!
//! After a pod restarts, the other members keep dialing its old address until their DNS cache expires. Raft
//! works anyway, because the restarted member can dial them. Forwarded lease calls and snapshots would not.
//! So a member that is not being dialed by a peer offers that peer a connection: it dials the peer, upgrades
//! the connection, and from then on acts as its HTTP server.

use crate::{Dial, PeerUrl, Stream};
use drystone_types::MemberId;
use futures::future::{BoxFuture, Either, select};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

pub(crate) const PATH: &str = "/drystone/reverse";
/// The value of the `Upgrade` header.
pub(crate) const PROTOCOL: &str = "drystone-reverse";
/// How often an unused offer is replaced, which shows that its sender is alive.
pub(crate) const RENEWAL: Duration = Duration::from_secs(1);
/// The age at which an offer is no longer trusted.
pub(crate) const LIFETIME: Duration = Duration::from_secs(3);
/// How long a dial may stay silent before an offered connection is used instead.
const DIAL_HEAD_START: Duration = Duration::from_millis(200);

struct Offer {
    urls: Vec<PeerUrl>,
    received: Instant,
    /// Whether this member's streams to the sender were open. They may be dead without having timed out yet,
    /// so the offer is kept. But a member that can be dialed is called at its own address.
    seemed_dialable: bool,
    /// `None` once it is in use. The peer then offers another.
    stream: Option<Box<dyn Stream>>,
}

/// A dialer that uses a peer's offered connections while that peer cannot be dialed. Clones share the offers.
#[derive(Clone)]
pub struct ReverseDialer {
    pub(crate) direct: Arc<dyn Dial>,
    /// At most one per member.
    offers: Arc<Mutex<BTreeMap<MemberId, Offer>>>,
    offered: Arc<Notify>,
}

impl std::fmt::Debug for ReverseDialer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ReverseDialer").finish_non_exhaustive()
    }
}

impl ReverseDialer {
    /// It receives its offers from [`Transport::new`](crate::Transport::new).
    #[must_use]
    pub fn new(direct: Arc<dyn Dial>) -> Self {
        Self { direct, offers: Arc::default(), offered: Arc::default() }
    }

    pub(crate) fn add(
        &self,
        peer: MemberId,
        urls: Vec<PeerUrl>,
        stream: Box<dyn Stream>,
        seemed_dialable: bool,
    ) {
        let offer = Offer { urls, received: Instant::now(), seemed_dialable, stream: Some(stream) };
        self.offers.lock().insert(peer, offer);
        self.offered.notify_waiters();
    }

    pub(crate) fn forget(&self, peer: MemberId) {
        self.offers.lock().remove(&peer);
    }

    pub(crate) fn has_offer_from(&self, peer: MemberId) -> bool {
        self.offers.lock().get(&peer).is_some_and(|offer| offer.received.elapsed() < LIFETIME)
    }

    /// Takes an offered connection, or waits briefly for the next. `None` if the peer offers none.
    async fn take(&self, url: &PeerUrl) -> Option<Box<dyn Stream>> {
        loop {
            let next = self.offered.notified();
            let is_usable =
                |it: &&mut Offer| it.urls.contains(url) && it.received.elapsed() < LIFETIME;
            let stream = self.offers.lock().values_mut().find(is_usable)?.stream.take();
            if stream.is_some() {
                return stream;
            }
            timeout(RENEWAL, next).await.ok()?;
        }
    }

    async fn wait_for_offer(&self, url: &PeerUrl) -> Box<dyn Stream> {
        loop {
            let next = self.offered.notified();
            if let Some(stream) = self.take(url).await {
                return stream;
            }
            next.await;
        }
    }

    async fn connect(self, url: PeerUrl) -> io::Result<Box<dyn Stream>> {
        let is_cut_off = |it: &Offer| it.urls.contains(&url) && !it.seemed_dialable;
        if self.offers.lock().values().any(is_cut_off)
            && let Some(stream) = self.take(&url).await
        {
            return Ok(stream);
        }

        let offered = pin!(async {
            sleep(DIAL_HEAD_START).await;
            self.wait_for_offer(&url).await
        });
        match select(self.direct.dial(url.clone()), offered).await {
            Either::Left((Ok(stream), _)) | Either::Right((stream, _)) => Ok(stream),
            Either::Left((Err(error), _)) => self.take(&url).await.ok_or(error),
        }
    }
}

impl Dial for ReverseDialer {
    fn dial(&self, url: PeerUrl) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        Box::pin(self.clone().connect(url))
    }
}
