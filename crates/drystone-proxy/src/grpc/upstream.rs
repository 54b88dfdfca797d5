//! The connections to the cluster, which may follow its member list.

use drystone_api::etcdserverpb::MemberListRequest;
use drystone_api::etcdserverpb::cluster_client::ClusterClient;
use drystone_client::{Config, Endpoint, Error, Transport};
use drystone_tls::Connector;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tonic::Status;

/// Timeout for reading the member list.
const MEMBERS_MAX: Duration = Duration::from_secs(5);
/// Connections to each server for watches. A server limits the memory and the resets of each.
const WATCH_CONNECTIONS: usize = 16;
/// The largest window of HTTP/2. The window of each call bounds the memory; calls that are not read
/// must not use up that of their connection.
const CONNECTION_WINDOW_BYTES: u32 = (1 << 31) - 1;

/// The servers of the cluster.
#[derive(Debug)]
pub(crate) struct Upstream {
    config: Config,
    connector: Connector,
    calls: Transport,
    watches: Vec<Transport>,
    turn: AtomicUsize,
}

impl Upstream {
    pub(crate) fn new(mut config: Config, connector: Connector) -> Result<Self, Error> {
        config.windows.connection_bytes = CONNECTION_WINDOW_BYTES;
        let transport = || Transport::with_connector(&config, connector.clone());
        let calls = transport()?;
        let watches = (0..WATCH_CONNECTIONS).map(|_| transport()).collect::<Result<_, _>>()?;
        Ok(Self { config, connector, calls, watches, turn: AtomicUsize::new(0) })
    }

    /// The service for a new call.
    pub(crate) fn transport(&self) -> Transport {
        self.calls.clone()
    }

    /// The service for a new watch. However many there are, they take no room from other calls.
    pub(crate) fn watch_transport(&self) -> Transport {
        self.watches[self.turn.fetch_add(1, Ordering::Relaxed) % self.watches.len()].clone()
    }

    /// A connection for one call with a long answer, which is read at its client's pace. A client
    /// that stops reading then holds up no other.
    pub(crate) async fn own_transport(&self) -> Result<Transport, Status> {
        let mut endpoints = self.parsed_endpoints();
        let first = rand::random_range(0..endpoints.len());
        endpoints.rotate_left(first);
        let config = Config { endpoints, ..self.config.clone() };
        let transport = Transport::with_connector(&config, self.connector.clone());
        let transport = transport.map_err(|error| Status::unavailable(error.to_string()))?;
        if transport.endpoints() > 1 {
            transport.skip_silent_endpoints().await;
        }
        Ok(transport)
    }

    /// The endpoints that are used now.
    pub(crate) fn parsed_endpoints(&self) -> Vec<Endpoint> {
        self.calls.endpoint_list()
    }

    /// The settings of the connections.
    pub(crate) fn config(&self) -> &Config {
        &self.config
    }

    /// Refuses a message that is larger than `--max-send-bytes`.
    pub(crate) fn check_size(&self, message: &impl prost::Message) -> Result<(), Status> {
        let (bytes, max) = (message.encoded_len(), self.config.request_bytes_max);
        if bytes > max {
            let text = format!("trying to send message larger than max ({bytes} vs. {max})");
            return Err(Status::resource_exhausted(text));
        }
        Ok(())
    }

    /// Replaces the endpoints by those of the members, each `interval`. Never returns. Streams that
    /// are open keep their connection.
    pub(crate) async fn follow_members(&self, interval: Duration) {
        loop {
            tokio::time::sleep(interval).await;
            if let Err(error) = self.read_members().await {
                tracing::warn!(error, "failed to read the endpoints of the cluster");
            }
        }
    }

    async fn read_members(&self) -> Result<(), String> {
        let mut client = ClusterClient::new(self.transport());
        let asked = client.member_list(MemberListRequest { linearizable: true });
        let answer = tokio::time::timeout(MEMBERS_MAX, asked).await;
        let answer = answer.map_err(|_| "no answer in time".to_owned())?;
        let members = answer.map_err(|status| status.message().to_owned())?.into_inner().members;
        let serving = members.into_iter().filter(|member| !member.is_learner);
        let mut urls: Vec<String> = serving.flat_map(|member| member.client_ur_ls).collect();
        urls.sort();
        urls.dedup();
        if urls.is_empty() || self.parsed_endpoints().iter().map(Endpoint::as_str).eq(&urls) {
            return Ok(());
        }
        let parsed: Result<Vec<Endpoint>, _> =
            urls.iter().map(|url| Endpoint::parse(url)).collect();
        let endpoints = parsed.map_err(|error| error.to_string())?;
        for transport in self.watches.iter().chain([&self.calls]) {
            transport.set_endpoints(endpoints.clone()).map_err(|error| error.to_string())?;
        }
        tracing::info!(endpoints = ?urls, "the endpoints of the cluster have changed");
        Ok(())
    }
}
