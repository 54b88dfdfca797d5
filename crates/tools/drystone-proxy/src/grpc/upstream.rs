//! The connections to the cluster, which may follow its member list.

use drystone_api::etcdserverpb::MemberListRequest;
use drystone_api::etcdserverpb::cluster_client::ClusterClient;
use drystone_client::raw::Transport;
use drystone_client::{Config, Endpoint, Error};
use drystone_tls::Connector;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;

/// Timeout for reading the member list.
const MEMBERS_MAX: Duration = Duration::from_secs(5);
/// Connections to each server for watches. A server limits the memory and the resets of each.
const WATCH_CONNECTIONS: usize = 16;
/// Larger requests have a connection of their own, because a request waits for all earlier ones to be sent.
const SMALL_REQUEST_BYTES_MAX: usize = 64 << 10;
/// Connections of single calls, for all clients and for one client's connection. Further calls wait.
const OWN_CONNECTIONS_MAX: usize = 256;
const OWN_CONNECTIONS_EACH_MAX: usize = 64;

/// The part of the connections of single calls that one client's connection may use. The listener
/// adds it to the extensions of requests.
#[derive(Clone, Debug)]
pub(crate) struct Share(Arc<Semaphore>);

impl Default for Share {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(OWN_CONNECTIONS_EACH_MAX)))
    }
}

/// Counts the connection of a single call. Keep it until the answer has ended.
#[derive(Debug)]
pub(crate) struct Counted {
    _permits: [Option<OwnedSemaphorePermit>; 2],
}

/// The servers of the cluster.
#[derive(Debug)]
pub(crate) struct Upstream {
    config: Config,
    connector: Connector,
    calls: Transport,
    uploads: Transport,
    watches: Vec<Transport>,
    turn: AtomicUsize,
    own: Arc<Semaphore>,
}

impl Upstream {
    pub(crate) fn new(mut config: Config, connector: Connector) -> Result<Self, Error> {
        // As large as possible. The window of each call bounds the memory; calls that are not read
        // must not use up that of their connection.
        config.windows.connection_bytes = u32::MAX;
        let transport = || Transport::with_connector(&config, connector.clone());
        let calls = transport()?;
        let uploads = transport()?;
        let watches = (0..WATCH_CONNECTIONS).map(|_| transport()).collect::<Result<_, _>>()?;
        let own = Arc::new(Semaphore::new(OWN_CONNECTIONS_MAX));
        Ok(Self { config, connector, calls, uploads, watches, turn: AtomicUsize::new(0), own })
    }

    /// The service for a new call.
    pub(crate) fn transport(&self) -> Transport {
        self.calls.clone()
    }

    /// The service for a new call that may be an upload.
    pub(crate) fn transport_for(&self, request: &impl prost::Message) -> Transport {
        let is_small = request.encoded_len() <= SMALL_REQUEST_BYTES_MAX;
        if is_small { self.calls.clone() } else { self.uploads.clone() }
    }

    /// The service for a new watch stream. However many there are, they take no room from other calls.
    pub(crate) fn watch_transport(&self) -> Transport {
        self.watches[self.turn.fetch_add(1, Ordering::Relaxed) % self.watches.len()].clone()
    }

    /// A connection for one call with a long answer, which is read at its client's pace. A client
    /// that stops reading then holds up no other.
    pub(crate) async fn own_transport(&self, share: Share) -> Result<(Transport, Counted), Status> {
        // The semaphores are never closed.
        let of_client = share.0.acquire_owned().await.ok();
        let counted =
            Counted { _permits: [of_client, self.own.clone().acquire_owned().await.ok()] };
        let mut endpoints = self.parsed_endpoints();
        let first = rand::random_range(0..endpoints.len());
        endpoints.rotate_left(first);
        let config = Config { endpoints, ..self.config.clone() };
        let transport = Transport::with_connector(&config, self.connector.clone());
        let transport = transport.map_err(|error| Status::unavailable(error.to_string()))?;
        if transport.endpoints() > 1 {
            transport.skip_silent_endpoints().await;
        }
        Ok((transport, counted))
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
        let bytes = message.encoded_len();
        let max = self.config.request_bytes_max;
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
                tracing::warn!(error, "failed to refresh the cluster endpoints");
            }
        }
    }

    async fn read_members(&self) -> Result<(), String> {
        let mut client = ClusterClient::new(self.transport());
        let asked = client.member_list(MemberListRequest { linearizable: true });
        let answer = tokio::time::timeout(MEMBERS_MAX, asked).await;
        let answer = answer.map_err(|_| "the request timed out".to_owned())?;
        let members = answer.map_err(|status| status.message().to_owned())?.into_inner().members;
        let serving = members.into_iter().filter(|member| !member.is_learner);
        let mut urls: Vec<String> = serving.flat_map(|member| member.client_ur_ls).collect();
        urls.sort();
        urls.dedup();
        let parsed: Result<Vec<Endpoint>, _> =
            urls.iter().map(|url| Endpoint::parse(url)).collect();
        let mut endpoints = parsed.map_err(|error| error.to_string())?;
        // A member's plaintext URL would expose the passwords and values of the proxy's clients.
        endpoints.retain(|endpoint| self.config.suits(endpoint));
        if endpoints.is_empty() || endpoints == self.parsed_endpoints() {
            return Ok(());
        }

        for transport in self.watches.iter().chain([&self.calls, &self.uploads]) {
            transport.set_endpoints(endpoints.clone()).map_err(|error| error.to_string())?;
        }
        let urls = Vec::from_iter(endpoints.iter().map(Endpoint::as_str));
        tracing::info!(endpoints = ?urls, "the cluster endpoints have changed");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;
    use tokio::task::unconstrained;

    #[tokio::test]
    async fn a_call_waits_when_its_client_or_all_clients_have_too_many_connections() {
        let connector = Connector::new(&drystone_tls::Settings::default(), &["h2"]).unwrap();
        let upstream = Upstream::new(Config::parse(["unix://unused"]).unwrap(), connector).unwrap();
        let take_all = |share: Share| -> Vec<_> {
            let take = || unconstrained(upstream.own_transport(share.clone())).now_or_never();
            std::iter::from_fn(take).take(1_000).map(Result::unwrap).collect()
        };
        let mut clients: Vec<_> = (0..5).map(|_| take_all(Share::default())).collect();
        assert_eq!(clients.iter().map(Vec::len).collect::<Vec<_>>(), [64, 64, 64, 64, 0]);
        let mut waiting = Box::pin(unconstrained(upstream.own_transport(Share::default())));
        assert!((&mut waiting).now_or_never().is_none());
        clients[0].pop();
        waiting.now_or_never().unwrap().unwrap();
    }
}
