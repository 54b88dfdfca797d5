//! How far a member's start or stop has come. `serve.rs` takes the steps; only a removal can come from elsewhere.

use crate::error::{Error, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;

/// The steps, in their usual order. A member may also be stopped or removed before it is ready.
#[derive(Debug, Default)]
pub(crate) struct Lifecycle {
    /// Clients are accepted before this member is ready, only to learn of a fork from its status.
    serves_only_status: AtomicBool,
    /// True once this member is published to the cluster and serves clients.
    pub(crate) ready: watch::Sender<bool>,
    /// Why this member will never become ready.
    refusal: watch::Sender<Option<String>>,
    /// True once `/readyz` has passed, after which missing peer connections no longer fail it.
    has_connected: AtomicBool,
    /// True once shutdown began: no new connections or long calls, open calls are still answered.
    pub(crate) closing: Arc<watch::Sender<bool>>,
    /// True once this member accepts no proposals any more.
    stopping: AtomicBool,
    /// True once this member is known to have been removed from the cluster.
    pub(crate) left: watch::Sender<bool>,
    /// True once a voter has reported that it applied the removal.
    pub(crate) removal_confirmed: watch::Sender<bool>,
    /// True once a peer is known to have been forced into a cluster without this member.
    superseded: watch::Sender<bool>,
}

impl Lifecycle {
    pub(crate) fn serves_only_status(&self) -> bool {
        self.serves_only_status.load(Ordering::Acquire)
    }

    pub(crate) fn is_ready(&self) -> bool {
        *self.ready.borrow()
    }

    pub(crate) fn has_connected(&self) -> bool {
        self.has_connected.load(Ordering::Acquire)
    }

    pub(crate) fn set_connected(&self) {
        self.has_connected.store(true, Ordering::Release);
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }

    pub(crate) fn serve_only_status(&self) {
        self.serves_only_status.store(true, Ordering::Release);
    }

    pub(crate) fn become_ready(&self) {
        self.ready.send_replace(true);
        self.serves_only_status.store(false, Ordering::Release);
    }

    pub(crate) fn refuse_clients(&self, reason: String) {
        self.refusal.send_replace(Some(reason));
    }

    /// Waits until this member serves clients, or has refused to.
    pub(crate) async fn wait_until_ready(&self) -> Result<(), Error> {
        let mut ready = self.ready.subscribe();
        let mut refusal = self.refusal.subscribe();

        // The senders are in `self`, so neither wait can fail.
        tokio::select! {
            _ = ready.wait_for(|is_ready| *is_ready) => {}
            _ = refusal.wait_for(Option::is_some) => {}
        }
        let Some(reason) = self.refusal.borrow().clone() else { return Ok(()) };
        Err(Error::new(ErrorKind::InitialAuth, anyhow::Error::msg(reason)))
    }

    pub(crate) fn refuse_proposals(&self) {
        self.stopping.store(true, Ordering::Release);
    }

    /// Stops serving clients because a forced recovery has left this member out.
    pub(crate) fn supersede(&self, reason: &anyhow::Error) {
        self.refuse_proposals();
        self.closing.send_replace(true);
        let error = format!("{reason:#}");
        tracing::error!(level = "fatal", error, "another member has taken over the cluster");
        self.superseded.send_replace(true);
    }

    pub(crate) async fn wait_until_superseded(&self) {
        // The sender is in `self`, so this cannot fail.
        let _ = self.superseded.subscribe().wait_for(|it| *it).await;
    }

    /// Begins to shut down because this member was removed from the cluster.
    pub(crate) fn leave(&self) {
        if !self.left.send_replace(true) {
            // Proposals of a removed member are never committed: clients must use another member.
            self.refuse_proposals();
            self.closing.send_replace(true);
            tracing::error!("the member has been permanently removed from the cluster");
            tracing::error!("data-dir used by this member must be removed");
        }
    }
}
