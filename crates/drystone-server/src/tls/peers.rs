//! Connections from and to other members.

use super::listen::{BoundSocket, RawConnection};
use super::{already_logged, log_rejected};
use anyhow::Context;
use drystone_config::Config;
use drystone_peer::{
    AcceptedStream, Dial, Listen, PeerUrl, PendingStream, Scheme, Stream, connect,
};
use drystone_tls::{Accepted, Acceptor, Connector};
use futures::future::BoxFuture;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// Listens for other members.
struct PeerListener {
    bound: BoundSocket,
    acceptor: Option<Acceptor>,
    silence_max: Duration,
}

/// A listener for other members. `acceptor` is used if it has a URL with TLS.
pub(crate) fn listening(
    bound: BoundSocket,
    acceptor: Option<&Acceptor>,
    config: &Config,
) -> Box<dyn Listen> {
    let acceptor = if bound.is_secure { acceptor.cloned() } else { None };
    let silence_max = config.raft_read_timeout.max(config.raft_write_timeout);
    Box::new(PeerListener { bound, acceptor, silence_max })
}

impl Listen for PeerListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<PendingStream>> {
        Box::pin(async move {
            let raw = self.bound.accept().await?;
            // Messages go into a peer's stream for as long as it is open. Once it is closed, they are posted to the
            // peer, which still works if only the peer's own connections are blocked.
            if let RawConnection::Tcp(stream, _) = &raw {
                drystone_net::limit_unacknowledged(stream, self.silence_max);
            }

            let acceptor = self.acceptor.clone();
            let or_clear = self.bound.is_clear;
            let opening: PendingStream = Box::pin(async move {
                let address = raw.address();
                let is_plaintext = acceptor.is_none() || (or_clear && !raw.begins_secure().await?);
                let acceptor = if is_plaintext { None } else { acceptor };
                let Some(acceptor) = acceptor else {
                    return Ok(AcceptedStream::unauthenticated(raw.into_stream()));
                };
                let remote = address.map(|address| address.ip());
                let accepted = acceptor.accept(raw.into_stream(), remote).await;
                let Accepted { stream, far_end } = accepted.map_err(|why| {
                    log_rejected("peer", address, &why);
                    already_logged()
                })?;
                Ok(AcceptedStream { stream: Box::new(stream), is_proven: far_end.verified })
            });
            Ok(opening)
        })
    }
}

/// Dials other members.
struct PeerDialer {
    connector: Connector,
}

/// The dialer for connections to other members. Blocks on files.
///
/// # Errors
/// The certificate or the trusted CA is invalid.
pub(crate) fn dialer(config: &Config) -> anyhow::Result<Arc<dyn Dial>> {
    // Members use HTTP/1.1 as in etcd, so no protocol is negotiated.
    let connector = Connector::new(&config.tls.peer, &[]).context("cannot set up peer TLS")?;
    Ok(Arc::new(PeerDialer { connector }))
}

impl Dial for PeerDialer {
    fn dial(&self, url: PeerUrl) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        let connector = self.connector.clone();
        Box::pin(async move {
            let stream = connect(&url).await?;
            Ok(match url.scheme() {
                Scheme::Http | Scheme::Unix => stream,
                Scheme::Https | Scheme::Unixs => {
                    // Raft's streams are responses, so a revoked member could keep sending on this connection.
                    let handshake = connector.connect(stream, url.host());
                    // As in etcd, the handshake has its own timeout, on top of the one for connecting.
                    Box::new(drystone_net::untimed(handshake).await?)
                }
            })
        })
    }
}
