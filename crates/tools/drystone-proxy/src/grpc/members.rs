//! The member list that clients get: this proxy, or all proxies that registered under a prefix, so
//! that clients that follow the list do not go around the proxy.

use super::identity::{forwarded, message};
use super::upstream::Upstream;
use drystone_api::etcdserverpb::cluster_client::ClusterClient;
use drystone_api::etcdserverpb::{Member, MemberListRequest, MemberListResponse};
use drystone_client::naming::Instance;
use drystone_client::{Client, Error, Kv};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use tonic::{Request, Status};

/// Pause between attempts to register.
const REGISTER_PAUSE: Duration = Duration::from_secs(1);
/// After this the list has only this proxy, in time for a client with the usual deadline.
const LIST_MAX: Duration = Duration::from_secs(2);

/// How the proxy presents itself.
#[derive(Clone, Debug)]
pub(crate) struct Advertised {
    /// `--advertise-client-url`; empty to show the real members.
    pub(crate) url: String,
    /// `--resolver-prefix`, if set, and `--resolver-ttl`.
    pub(crate) resolver: Option<(String, i64)>,
}

fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

impl Advertised {
    pub(crate) async fn list(
        &self,
        upstream: &Upstream,
        request: Request<MemberListRequest>,
    ) -> Result<MemberListResponse, Status> {
        if self.url.is_empty() {
            let request = forwarded(request);
            return message(ClusterClient::new(upstream.transport()).member_list(request).await);
        }
        let mut members = match &self.resolver {
            Some((prefix, _)) => registered(upstream, prefix).await.unwrap_or_default(),
            None => Vec::new(),
        };
        if members.is_empty() {
            members.push(member(host_name(), self.url.clone()));
        }
        Ok(MemberListResponse { members, ..MemberListResponse::default() })
    }

    /// Keeps this proxy registered. Never returns if there is a prefix.
    pub(crate) async fn register(&self, upstream: Arc<Upstream>) {
        let Some((prefix, ttl)) = &self.resolver else { return };
        let ttl = Duration::from_secs(u64::try_from(*ttl).unwrap_or(0));
        // etcd's proxies expect JSON inside a string.
        let instance = Instance::new(&self.url, json!({ "name": host_name() }).to_string());
        let _registration = loop {
            match async { kv(&upstream)?.service(prefix).register(instance.clone(), ttl).await }
                .await
            {
                Ok(registration) => break registration,
                Err(error) => tracing::warn!(%error, "failed to register the proxy"),
            }
            tokio::time::sleep(REGISTER_PAUSE).await;
        };
        tracing::info!(prefix, address = self.url, "registered the proxy");
        std::future::pending().await
    }
}

fn member(name: String, url: String) -> Member {
    Member { name, client_ur_ls: vec![url], ..Member::default() }
}

fn kv(upstream: &Upstream) -> Result<Kv, Error> {
    Ok(Client::from_transport(upstream.transport())?.kv())
}

async fn registered(upstream: &Upstream, prefix: &str) -> Result<Vec<Member>, Error> {
    // A call would try to connect until its deadline.
    upstream.transport().connect().await?;
    let instances = kv(upstream)?.with_timeout(LIST_MAX).service(prefix).instances().await?;
    let member_of = |Instance { address, metadata, .. }| {
        let metadata: Value =
            metadata.as_str().and_then(|text| text.parse().ok()).unwrap_or_default();
        member(metadata["name"].as_str().unwrap_or_default().to_owned(), address)
    };
    Ok(instances.into_iter().map(member_of).collect())
}
