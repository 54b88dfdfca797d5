//! The listeners of both proxies.

use anyhow::Context as _;
use drystone_go::net;
use drystone_types::address::Address;
use std::net::SocketAddr;
use tokio::net::TcpListener;

/// The address to bind for `host:port`. Blocks while a name is resolved, before anything is served.
pub(crate) fn resolve(text: &str) -> anyhow::Result<SocketAddr> {
    let address = Address::parse(text).context("listen tcp")?;
    net::listen_address(address)
        .with_context(|| format!("failed to resolve listen host: {}", address.host()))
}

pub(crate) fn bind(address: SocketAddr) -> anyhow::Result<TcpListener> {
    let listener = net::listen(address, false).and_then(TcpListener::from_std);
    listener.with_context(|| format!("listen tcp {address}"))
}
