//! Takes the endpoints from the cluster's member list.

use std::time::Duration;

use drystone_api::etcdserverpb::MemberListRequest;

use crate::{Client, Endpoint, Error};

impl Client {
    /// Replaces the endpoints with the client URLs that the voting members advertise. A client
    /// configured with TLS uses only the TLS URLs. Other clients use only the plaintext URLs.
    ///
    /// # Errors
    /// Fails if the member list cannot be read, or with [`Error::NoEndpoints`] if no URL is
    /// suitable. On failure, the endpoints are unchanged.
    pub async fn sync_endpoints(&self) -> Result<(), Error> {
        let members = self.member_list(MemberListRequest { linearizable: true }).await?.members;
        let urls = members.iter().filter(|it| !it.is_learner).flat_map(|it| &it.client_ur_ls);
        let endpoints = urls.filter_map(|url| Endpoint::parse(url).ok());
        self.transport().set_endpoints(endpoints.filter(|it| self.config().suits(it)).collect())
    }

    /// Runs [`Client::sync_endpoints`] in the background, now and after each `interval`, until all
    /// clones of this client are dropped. Failures are logged.
    pub fn sync_endpoints_every(&self, interval: Duration) {
        let upgrade = self.weak();
        tokio::spawn(async move {
            while let Some(client) = upgrade() {
                if let Err(error) = client.sync_endpoints().await {
                    tracing::warn!(%error, "cannot update the endpoints from the member list");
                }
                drop(client);
                tokio::time::sleep(interval).await;
            }
        });
    }
}
