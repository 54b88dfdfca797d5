//! Connections of clients, with a TLS handshake if their URL has one.

use super::listen::{BoundSocket, RawConnection};
use super::{already_logged, log_rejected};
use drystone_config::ClientTls;
use drystone_limits::connection::{Accept, Connection, PeerIdentity};
use drystone_peer::Stream;
use drystone_tls::Accepted;
use std::io;
use std::net::SocketAddr;

/// A client's connection.
pub(crate) struct Incoming {
    raw: RawConnection,
    /// Set if the socket has a URL with TLS.
    tls: Option<ClientTls>,
    /// Whether the socket has a plaintext URL too.
    or_clear: bool,
}

impl Connection for Incoming {
    type Stream = Box<dyn Stream>;

    fn address(&self) -> Option<SocketAddr> {
        self.raw.address()
    }

    async fn open(self) -> io::Result<(Box<dyn Stream>, PeerIdentity)> {
        let address = self.raw.address();
        let is_plaintext = match &self.tls {
            None => true,
            Some(_) => self.or_clear && !self.raw.begins_secure().await?,
        };
        let tls = if is_plaintext { None } else { self.tls };
        let Some(tls) = tls else {
            return Ok((self.raw.into_stream(), PeerIdentity::plaintext(address)));
        };
        let remote = address.map(|address| address.ip());
        let accepted = tls.acceptor.accept(self.raw.into_stream(), remote).await;
        let Accepted { stream, far_end } = accepted.map_err(|why| {
            log_rejected("client", address, &why);
            already_logged()
        })?;
        let is_identified = tls.names_users && far_end.verified;
        let common_name = is_identified.then(|| far_end.common_name.unwrap_or_default());
        let peer =
            PeerIdentity { address, is_secure: true, common_name: common_name.map(Into::into) };
        Ok((Box::new(stream), peer))
    }
}

/// The connections of a socket. `tls` is used if it has a URL with TLS.
pub(crate) fn accepted(
    bound: BoundSocket,
    tls: Option<&ClientTls>,
) -> impl Accept<Incoming> + use<> {
    let tls = if bound.is_secure { tls.cloned() } else { None };
    futures::stream::unfold((bound, tls), |(bound, tls)| async move {
        let raw = bound.accept().await;
        let incoming = raw.map(|raw| Incoming { raw, tls: tls.clone(), or_clear: bound.is_clear });
        Some((incoming, (bound, tls)))
    })
}
