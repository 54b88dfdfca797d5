//! The connections to the cluster, which may follow its member list.

use drystone_api::etcdserverpb::MemberListRequest;
use drystone_api::etcdserverpb::cluster_client::ClusterClient;
use drystone_client::{Config, Endpoint, Error, Transport};
use drystone_tls::Connector;
use std::sync::{PoisonError, RwLock};
use std::time::Duration;
use tonic::Status;

/// Timeout for reading the member list.
const MEMBERS_MAX: Duration = Duration::from_secs(5);

/// The servers of the cluster.
#[derive(Debug)]
pub(crate) struct Upstream {
    config: Config,
    connector: Connector,
    current: RwLock<(Vec<Endpoint>, Transport)>,
}

impl Upstream {
    pub(crate) fn new(config: Config, connector: Connector) -> Result<Self, Error> {
        let transport = Transport::with_connector(&config, connector.clone())?;
        let endpoints = config.endpoints.clone();
        Ok(Self { config, connector, current: RwLock::new((endpoints, transport)) })
    }

    /// The service for a new call.
    pub(crate) fn transport(&self) -> Transport {
        self.current.read().unwrap_or_else(PoisonError::into_inner).1.clone()
    }

    /// The endpoints that are used now.
    pub(crate) fn parsed_endpoints(&self) -> Vec<Endpoint> {
        self.current.read().unwrap_or_else(PoisonError::into_inner).0.clone()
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
        let config = Config { endpoints: endpoints.clone(), ..self.config.clone() };
        let transport = Transport::with_connector(&config, self.connector.clone());
        let transport = transport.map_err(|error| error.to_string())?;
        tracing::info!(endpoints = ?urls, "the endpoints of the cluster have changed");
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = (endpoints, transport);
        Ok(())
    }
}
