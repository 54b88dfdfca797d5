//! Single calls whose TLS handshake takes longer than their timeout.

use crate::harness::*;
use drystone_peer::{Dial, Fetch, PeerUrl, Stream, TcpDialer};
use futures::future::BoxFuture;
use std::io;
use std::sync::Arc;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(1);

/// Takes twice the timeout, either for the handshake or for connecting.
struct SlowDialer {
    is_handshake: bool,
}

impl Dial for SlowDialer {
    fn dial(&self, url: PeerUrl) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        let is_handshake = self.is_handshake;
        Box::pin(async move {
            let delay = tokio::time::sleep(2 * TIMEOUT);
            if is_handshake {
                drystone_net::untimed(delay).await;
            } else {
                delay.await;
            }
            TcpDialer.dial(url).await
        })
    }
}

/// Regression: a member that was bootstrapping took a slow handshake for the absence of its cluster.
#[tokio::test]
async fn a_handshake_can_have_its_own_time_but_connecting_cannot() {
    let a = Node::start(A).await;
    let url: PeerUrl = format!("http://{}", a.address).parse().unwrap();
    let fetch = |is_handshake| Fetch::new(Arc::new(SlowDialer { is_handshake }), TIMEOUT);

    fetch(true).with_own_handshake_time().program(&url).await.unwrap();
    fetch(false).with_own_handshake_time().program(&url).await.unwrap_err();
    fetch(true).program(&url).await.unwrap_err();
}
