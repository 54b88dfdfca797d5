//! The socket and its connections.

use crate::guard::Guard;
use crate::routes::{Console, Peer, router};
use crate::sessions::Sessions;
use crate::settings::Settings;
use axum::{Extension, Router};
use drystone_client::Connection;
use drystone_go::half_close::HalfClosable;
use drystone_inspect::{Error, Inspector, Result};
use drystone_net::address::Address;
use drystone_tls::{Accepted, Acceptor};
use drystone_types::text::with_sources;
use hyper::server::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const CONNECTIONS_MAX: usize = 256;
const STREAMS_MAX: u32 = 16;
/// An HTTP/2 connection takes no new requests after this time, so that idle ones end.
const CONNECTION_AGE_MAX: Duration = Duration::from_secs(60);
/// Pause after a failed accept, as when there are too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A console that listens, and does not serve yet.
#[derive(Debug)]
pub struct Listener {
    socket: TcpListener,
    acceptor: Option<Acceptor>,
    guard: Guard,
    settings: Settings,
}

impl Listener {
    /// Checks the settings and opens the socket, inside a runtime.
    ///
    /// # Errors
    /// Which flag is wrong, and why.
    pub fn bind(settings: Settings) -> Result<Self> {
        settings.check()?;
        let Settings { listen, tls, host, public_url, .. } = &settings;
        let invalid =
            |cause: &dyn std::fmt::Display| Error::Invalid(format!("--listen {listen}: {cause}"));
        let given = Address::parse(listen).map_err(|error| invalid(&error))?;
        let address = drystone_go::net::listen_address(given).map_err(|error| invalid(&error))?;
        let is_public = !public_url.is_empty();
        if tls.is_none() && !is_public && !(address.ip().is_loopback() && host.is_empty()) {
            return Err(invalid(
                &"serving the console to other hosts requires TLS. Set --listen-cert and \
                 --listen-key, or use a TLS proxy with --public-url. Alternatively, listen on \
                 loopback and forward the port with `ssh -L`",
            ));
        }
        if is_public && address.port() == 0 {
            return Err(invalid(
                &"--public-url requires a fixed port, such as --listen 127.0.0.1:2390",
            ));
        }
        let host = match host.trim_matches(['[', ']']) {
            "" if address.ip().is_unspecified() && !is_public => {
                return Err(invalid(
                    &"when listening on all addresses, set --host to the host name that browsers \
                     will use",
                ));
            }
            "" if tls.is_none() => address.ip().to_string(),
            "" => given.host().to_owned(),
            host => host.to_owned(),
        };
        let acceptor = tls.clone().map(|pair| {
            Acceptor::new(&drystone_tls::Settings {
                pair: Some(pair),
                trusted_ca: settings.client_ca.clone(),
                crl: settings.client_crl.clone(),
                ..Default::default()
            })
        });
        let flags = if settings.client_ca.is_some() {
            "--listen-cert or --listen-client-ca"
        } else {
            "--listen-cert"
        };
        let acceptor = acceptor
            .transpose()
            .map_err(|error| Error::Invalid(format!("{flags}: {}", with_sources(&error))))?;
        let bind = || {
            let socket = drystone_go::net::listen(address, false)?;
            socket.set_nonblocking(true)?;
            std::io::Result::Ok((socket.local_addr()?.port(), TcpListener::from_std(socket)?))
        };
        let (port, socket) = bind().map_err(|error| invalid(&error))?;
        let guard = if is_public {
            Guard::public(&settings)?
        } else {
            Guard::private(&settings, &host, port)?
        };
        Ok(Self { socket, acceptor, guard, settings })
    }

    /// The address to open, with its secret.
    #[must_use]
    pub fn url(&self) -> String {
        self.guard.url()
    }

    /// Serves until it is dropped.
    pub async fn serve(self, inspector: Inspector) {
        let sessions = Sessions::new(inspector, self.settings.needs_login());
        let router = router(Console::new(self.guard, sessions, self.settings));
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                Some(_) = connections.join_next() => {}
                accepted = drystone_net::accept(&self.socket), if connections.len() < CONNECTIONS_MAX => match accepted {
                    Ok((stream, _)) => drop(connections.spawn(connection(stream, self.acceptor.clone(), router.clone()))),
                    Err(_) => sleep(ACCEPT_PAUSE).await,
                },
            }
        }
    }
}

/// `None` if it fails, which the browser reports.
async fn connection(stream: TcpStream, acceptor: Option<Acceptor>, router: Router) -> Option<()> {
    let mut peer = Peer { address: stream.peer_addr().ok()?, common_name: None };
    let (stream, is_http2): (Box<dyn Connection>, _) = match acceptor {
        Some(acceptor) => {
            let Accepted { stream, far_end } = acceptor.accept(stream, None).await.ok()?;
            peer.common_name = far_end.common_name;
            (Box::new(stream), far_end.http2)
        }
        None => (Box::new(stream), false),
    };
    let service = TowerToHyperService::new(router.layer(Extension(peer)));
    if !is_http2 {
        // With a timer, hyper closes a connection that sends no request for 30 s.
        return http1::Builder::new()
            .timer(TokioTimer::new())
            .serve_connection(TokioIo::new(HalfClosable::new(stream)), service)
            .await
            .ok();
    }
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .keep_alive_interval(CONNECTION_AGE_MAX)
        .max_concurrent_streams(STREAMS_MAX);
    let mut serving = std::pin::pin!(builder.serve_connection(TokioIo::new(stream), service));
    timeout(CONNECTION_AGE_MAX, &mut serving).await.err()?;
    serving.as_mut().graceful_shutdown();
    timeout(60 * CONNECTION_AGE_MAX, serving).await.ok()?.ok()
}
