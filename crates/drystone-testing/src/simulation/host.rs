//! The machines of clients, and their connections to members.

use super::services::Services;
use super::{MEMBERS, Simulation};
use drystone_client::{Client, Config, Connection, Dial, Dialing, Endpoint};
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, ReadHalf, WriteHalf};
use tokio::time::Instant;
use tonic::transport::Channel;

/// Bytes that each part of a connection holds.
const BUFFER_BYTES: usize = 64 << 10;

/// A machine whose clients connect to a [`Simulation`]. Use one host per instance of your program.
#[derive(Clone, Debug)]
pub struct Host {
    pub(super) sim: Simulation,
    pub(super) number: usize,
}

impl Host {
    /// Returns a new client that connects to all members.
    pub fn client(&self) -> Client {
        self.client_with(|_| {})
    }

    /// Like [`Host::client`], but with custom settings. The endpoints are in member order.
    ///
    /// # Panics
    /// If the changed settings are invalid.
    pub fn client_with(&self, change: impl FnOnce(&mut Config)) -> Client {
        let mut config = Config::parse((0..MEMBERS).map(url)).expect("the URLs are valid");
        change(&mut config);
        Client::over(config, Arc::new(self.clone())).expect("invalid settings of a client")
    }

    /// Returns a channel to one member, for any tonic-based client.
    ///
    /// # Panics
    /// If there is no such member.
    pub fn channel(&self, member: u8) -> Channel {
        assert!(member < MEMBERS, "the members are numbered from 0 to {}", MEMBERS - 1);
        let host = self.clone();
        let connect = tower::service_fn(move |_| {
            let connecting = host.clone().connect(member.into());
            async { connecting.await.map(TokioIo::new) }
        });
        Channel::from_shared(url(member))
            .expect("the URL is valid")
            .connect_with_connector_lazy(connect)
    }

    /// Blocks all traffic to and from this host for `duration`. As with TCP, data sent in the
    /// meantime arrives afterward.
    pub fn cut_off(&self, duration: Duration) {
        let at = self.sim.0.began.elapsed();
        tracing::info!(?at, host = self.number, ?duration, "cutting a host off");
        let until = &mut self.sim.0.hosts.lock()[self.number];
        *until = (*until).max(Instant::now() + duration.min(super::RUN_MAX));
    }

    async fn link_is_up(&self, member: usize) {
        let is_cut = || Instant::now() < self.sim.0.hosts.lock()[self.number];
        self.sim.until(|cluster| !is_cut() && cluster.is_reachable(member)).await;
    }

    async fn connect(self, member: usize) -> io::Result<DuplexStream> {
        self.link_is_up(member).await;
        let process = self.sim.with(|cluster| cluster.process(member));
        process.ok_or(io::ErrorKind::ConnectionRefused)?;
        let [(client, near), (far, server)] = [(); 2].map(|()| tokio::io::duplex(BUFFER_BYTES));
        let services = Services { sim: self.sim.clone(), member, needs_leader: false };
        let service = hyper::service::service_fn(move |request| {
            let answer = services.clone().serve(request);
            async { Ok::<_, Infallible>(answer.await) }
        });
        let mut http2 = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
        // The date is the real one.
        http2.auto_date_header(false).max_concurrent_streams(None);
        tokio::spawn(http2.serve_connection(TokioIo::new(server), service));
        tokio::spawn(async move {
            let [(from_client, to_client), (from_server, to_server)] =
                [near, far].map(tokio::io::split);
            tokio::select! {
                biased;
                () = self.sim.until(|cluster| cluster.process(member) != process) => {}
                _ = self.forward(member, from_client, to_server) => {}
                _ = self.forward(member, from_server, to_client) => {}
            }
        });
        Ok(client)
    }

    async fn forward(
        &self,
        member: usize,
        mut from: ReadHalf<DuplexStream>,
        mut to: WriteHalf<DuplexStream>,
    ) -> io::Result<()> {
        let mut buffer = vec![0; BUFFER_BYTES];
        while let read @ 1.. = from.read(&mut buffer).await? {
            self.link_is_up(member).await;
            to.write_all(&buffer[..read]).await?;
        }
        Ok(())
    }
}

impl Dial for Host {
    fn dial(&self, endpoint: &Endpoint) -> Dialing {
        let host = self.clone();
        let member = (0..MEMBERS).position(|m| url(m) == endpoint.as_str());
        Box::pin(async move {
            let member = member.ok_or(io::ErrorKind::HostUnreachable)?;
            Ok(Box::new(host.connect(member).await?) as Box<dyn Connection>)
        })
    }
}

fn url(member: u8) -> String {
    format!("http://m{member}:2379")
}
