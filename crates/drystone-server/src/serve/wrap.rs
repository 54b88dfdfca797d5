//! Passes a member's connections with its peers through a function of the caller.

use crate::member::failure::{Failure, Gated};
use drystone_peer::{AcceptedStream, Dial, Listen, PeerUrl, PendingStream, Stream};
use futures::future::BoxFuture;
use futures::{FutureExt as _, TryFutureExt as _};
use std::io;
use std::sync::Arc;

/// Takes a connection after its handshake, and returns the one to use.
pub type WrapStream = Arc<dyn Fn(Box<dyn Stream>) -> Box<dyn Stream> + Send + Sync>;

/// Adds the gate that closes after a fatal error.
pub(super) fn gated(wrap: WrapStream, failure: Arc<Failure>) -> WrapStream {
    Arc::new(move |stream| Box::new(Gated::new(wrap(stream), failure.clone())))
}

pub(super) struct Wrapped<T>(pub(super) T, pub(super) WrapStream);

impl Dial for Wrapped<Arc<dyn Dial>> {
    fn dial(&self, url: PeerUrl) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        let wrap = self.1.clone();
        self.0.dial(url).map_ok(move |stream| wrap(stream)).boxed()
    }
}

impl Listen for Wrapped<Box<dyn Listen>> {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<PendingStream>> {
        let wrap = self.1.clone();
        let wrap = move |it: AcceptedStream| AcceptedStream { stream: wrap(it.stream), ..it };
        self.0.accept().map_ok(|pending| pending.map_ok(wrap).boxed()).boxed()
    }
}
