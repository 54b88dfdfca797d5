//! Outgoing gRPC connections, which use a proxy as grpc-go does.

use crate::proxy::{Proxies, Proxy, host, port};
use drystone_net::address::Address;
use drystone_types::text::with_sources;
use futures::future::{Either, select};
use http::Uri;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::rt::TokioIo;
use std::pin::pin;
use std::time::Duration;
use std::{env, io};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tower::{Service as _, service_fn};

/// How long a proxy may stay silent before a direct connection is tried too. Half of etcdctl's default dial timeout.
const PROXY_DELAY: Duration = Duration::from_secs(1);

/// Connects to a gRPC server at `host:port`. With or without TLS, `HTTPS_PROXY` and `NO_PROXY` apply.
///
/// If the proxy fails or stays silent, it connects directly. The variable may be meant for backups only.
///
/// # Errors
/// Why the server cannot be reached either way.
pub async fn connect_grpc(address: String) -> io::Result<TcpStream> {
    let Some((proxy, target)) = proxy_for(&address) else { return direct(&address).await };
    through_proxy(proxy, target, &address).await
}

async fn through_proxy(proxy: Proxy, target: Uri, address: &str) -> io::Result<TcpStream> {
    let connector = service_fn(|uri: Uri| async move {
        drystone_net::connect(host(&uri), port(&uri)).await.map(TokioIo::new)
    });
    let mut tunnel = Tunnel::new(proxy.uri.clone(), connector);
    if let Some(authorization) = proxy.authorization {
        tunnel = tunnel.with_auth(authorization);
    }

    let mut tunneled = pin!(tunnel.call(target));
    let mut direct = pin!(direct(address));
    let first = match timeout(PROXY_DELAY, &mut tunneled).await {
        Ok(tunneled) => tunneled,
        Err(_) => match select(tunneled, &mut direct).await {
            Either::Left((tunneled, _)) => tunneled,
            Either::Right((Ok(stream), _)) => return Ok(stream),
            Either::Right((Err(_), tunneled)) => {
                return tunneled.await.map(TokioIo::into_inner).map_err(io::Error::other);
            }
        },
    };

    let refusal = match first {
        Ok(stream) => return Ok(stream.into_inner()),
        Err(error) => with_sources(&error),
    };
    direct.await.map_err(|error| {
        io::Error::new(
            error.kind(),
            format!("{error}; connecting through the proxy {} also failed: {refusal}", proxy.uri),
        )
    })
}

async fn direct(address: &str) -> io::Result<TcpStream> {
    let address = Address::parse(address).map_err(io::Error::other)?;
    drystone_net::connect(address.host(), address.port()).await
}

fn proxy_for(address: &str) -> Option<(Proxy, Uri)> {
    let first = |names: [&str; 2]| names.into_iter().flat_map(env::var).find(|it| !it.is_empty());
    let proxies = Proxies {
        http: None,
        https: Proxy::parse(&first(["HTTPS_PROXY", "https_proxy"])?),
        exceptions: first(["NO_PROXY", "no_proxy"]).unwrap_or_default(),
    };
    let target = format!("https://{address}").parse().ok()?;
    Some((proxies.find(&target)?.clone(), target))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_silent_proxy_does_not_hide_the_server() {
        let listeners = [(); 2].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
        let [proxy, server] = listeners.each_ref().map(|it| it.local_addr().unwrap().to_string());
        let target = format!("https://{server}").parse().unwrap();
        let stream = through_proxy(Proxy::parse(&proxy).unwrap(), target, &server);
        let stream = timeout(Duration::from_secs(30), stream).await.unwrap().unwrap();
        assert_eq!(stream.peer_addr().unwrap().to_string(), server);
    }
}
