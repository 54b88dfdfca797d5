//! The member list that clients get: this proxy, or all proxies that registered under a prefix, so
//! that clients that follow the list do not go around the proxy.

use super::identity::{forwarded, relayed};
use super::upstream::Upstream;
use bytes::Bytes;
use drystone_api::etcdserverpb::cluster_client::ClusterClient;
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_api::etcdserverpb::lease_client::LeaseClient;
use drystone_api::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, Member, MemberListRequest, MemberListResponse,
    PutRequest, RangeRequest,
};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use tonic::{Request, Status};

/// Pause between attempts to register.
const REGISTER_PAUSE: Duration = Duration::from_secs(1);
/// Timeout for one call to register.
const REGISTER_MAX: Duration = Duration::from_secs(5);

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
            let answer = ClusterClient::new(upstream.transport()).member_list(request).await;
            return Ok(answer.map_err(|status| relayed(&status))?.into_inner());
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
        loop {
            if let Err(status) = self.hold(&upstream, prefix, *ttl).await {
                tracing::warn!(error = status.message(), "failed to register the proxy");
            }
            tokio::time::sleep(REGISTER_PAUSE).await;
        }
    }

    /// Registers, and renews the lease until that fails or the lease is gone.
    async fn hold(&self, upstream: &Upstream, prefix: &str, ttl: i64) -> Result<(), Status> {
        let timed = |status| async move {
            tokio::time::timeout(REGISTER_MAX, status).await.map_err(|_| timed_out())?
        };
        let mut leases = LeaseClient::new(upstream.transport());
        let grant = leases.lease_grant(LeaseGrantRequest { ttl, id: 0 });
        let id = tokio::time::timeout(REGISTER_MAX, grant).await.map_err(|_| timed_out())??;
        let id = id.into_inner().id;
        let put = PutRequest {
            key: format!("{prefix}/{}", self.url).into(),
            value: entry(&self.url, &host_name()),
            lease: id,
            ..PutRequest::default()
        };
        let mut keys = KvClient::new(upstream.transport());
        timed(Box::pin(async move { keys.put(put).await.map(drop) })).await?;
        tracing::info!(prefix, address = self.url, "registered the proxy");
        let pause = Duration::from_secs(u64::try_from(ttl).unwrap_or(1)) / 3;
        loop {
            tokio::time::sleep(pause).await;
            let request = tokio_stream::once(LeaseKeepAliveRequest { id });
            let renewal =
                async { leases.lease_keep_alive(request).await?.into_inner().message().await };
            let renewed = tokio::time::timeout(REGISTER_MAX, renewal).await;
            if renewed.map_err(|_| timed_out())??.is_none_or(|renewed| renewed.ttl <= 0) {
                return Ok(());
            }
        }
    }
}

fn timed_out() -> Status {
    Status::deadline_exceeded("no answer in time")
}

fn member(name: String, url: String) -> Member {
    Member { name, client_ur_ls: vec![url], ..Member::default() }
}

/// The value of a registration, as etcd's `naming/endpoints` writes it.
fn entry(url: &str, name: &str) -> Bytes {
    let metadata = json!({ "name": name }).to_string();
    json!({ "Op": 0, "Addr": url, "Metadata": metadata }).to_string().into()
}

fn member_of(value: &[u8]) -> Option<Member> {
    let value: Value = serde_json::from_slice(value).ok()?;
    let url = value.get("Addr")?.as_str()?.to_owned();
    let metadata = value.get("Metadata").and_then(Value::as_str).unwrap_or_default();
    let metadata: Value = serde_json::from_str(metadata).unwrap_or_default();
    let name = metadata.get("name").and_then(Value::as_str).unwrap_or_default();
    Some(member(name.to_owned(), url))
}

async fn registered(upstream: &Upstream, prefix: &str) -> Result<Vec<Member>, Status> {
    // Up to the byte after the slash.
    let (key, range_end) = (format!("{prefix}/").into(), format!("{prefix}0").into());
    let range = RangeRequest { key, range_end, ..RangeRequest::default() };
    let answer = KvClient::new(upstream.transport()).range(range).await?.into_inner();
    Ok(answer.kvs.iter().filter_map(|pair| member_of(&pair.value)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn registrations_are_read_as_they_are_written() {
        let found = member_of(&entry("127.0.0.1:1", "host"));
        assert_eq!(found, Some(member("host".into(), "127.0.0.1:1".into())));
        assert_eq!(member_of(b"nonsense"), None);
    }
}
