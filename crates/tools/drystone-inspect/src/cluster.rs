//! Reads from a cluster.

use crate::error::{Error, Result};
use bytes::Bytes;
use drystone_api::drystonepb::inspection_client::InspectionClient;
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_api::etcdserverpb::{
    MemberListRequest, MemberListResponse, RangeRequest, RangeResponse, ResponseHeader,
};
use drystone_client::raw::Transport;
use drystone_client::{Client, Code, ErrorKind, EtcdError};
use drystone_types::{KeyRange, RangeEnd};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A larger response with several keys is refused before it is received, and asked for in parts.
const RESPONSE_BYTES_MAX: usize = 8 << 20;
/// Attempts of a call that members refuse because they lag, and the pause between them.
const LAGGING_ATTEMPTS: usize = 20;
const LAGGING_PAUSE: Duration = Duration::from_millis(20);
/// After this time without a response, a read is sent to the next endpoint too.
const HEDGE_DELAY: Duration = Duration::from_secs(1);

/// A running cluster of Drystone or etcd. Clones share their connections.
#[derive(Clone, Debug)]
pub struct Cluster {
    pub(crate) client: Client,
    /// Clients of single members, by endpoint.
    pub(crate) connected: Arc<Mutex<BTreeMap<String, Client>>>,
}

impl Cluster {
    /// The client of all endpoints.
    #[must_use]
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Takes the first of two responses if one is late. The client then avoids the member that hangs.
    pub(crate) async fn hedged<F: Future>(&self, read: impl Fn() -> F) -> F::Output {
        let second = async {
            tokio::time::sleep(HEDGE_DELAY).await;
            Box::pin(read()).await
        };
        tokio::select! {
            biased;
            response = read() => response,
            response = second, if self.client.transport().endpoints() > 1 => response,
        }
    }

    pub(crate) async fn member_list(&self) -> Result<MemberListResponse> {
        Ok(self.hedged(|| self.client.member_list(MemberListRequest::default())).await?)
    }

    /// Fails at a gRPC proxy. `limit` says why that matters.
    pub(crate) async fn members_unless_proxy(&self, limit: &str) -> Result<MemberListResponse> {
        let list = self.member_list().await?;
        if is_proxy(&list) {
            return Err(Error::Invalid(format!(
                "the endpoint is a gRPC proxy, which {limit}. Set --endpoints to the members themselves"
            )));
        }
        Ok(list)
    }

    /// The current revision, from a read of a key that the user may read.
    pub(crate) async fn header(&self, key: &[u8], serializable: bool) -> Result<ResponseHeader> {
        let request = request(&KeyRange::key(key.to_vec()), 0);
        let request = RangeRequest { serializable, count_only: true, ..request };
        let response = self.hedged(|| self.client.range(request.clone()));
        Ok(response.await?.header.unwrap_or_default())
    }

    /// Fails unless the user may read all of a range.
    pub async fn check_readable(&self, range: &KeyRange) -> Result<ResponseHeader> {
        let response = self.range(RangeRequest { count_only: true, ..request(range, 0) }).await?;
        Ok(response.header.unwrap_or_default())
    }

    /// Reads a range at a revision. It may return fewer keys than the limit, with `more`.
    ///
    /// # Errors
    /// [`Error::NotKept`] for a compacted revision, or the call's.
    pub async fn range(&self, mut request: RangeRequest) -> Result<RangeResponse> {
        loop {
            let bytes_max = if request.limit > 1 { RESPONSE_BYTES_MAX } else { usize::MAX };
            let attempt = move |transport, request| async move {
                KvClient::new(transport).max_decoding_message_size(bytes_max).range(request).await
            };
            let error = match self
                .hedged(|| self.client.read_with("range", request.clone(), attempt))
                .await
            {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            let is_too_large = matches!(error.code(), Code::OutOfRange | Code::ResourceExhausted);
            if error.is(EtcdError::Compacted) {
                return Err(compacted(request.revision));
            } else if error.is(EtcdError::FutureRev) && request.serializable {
                request.serializable = false;
            } else if is_too_large && request.limit > 1 {
                request.limit = (request.limit / 8).max(1);
            } else {
                return Err(error.into());
            }
        }
    }

    /// Calls the Inspection service. `None` if the result must come from etcd's own calls: the member is
    /// etcd or lags, or the user is not root.
    pub(crate) async fn inspect<Q, R, A>(
        &self,
        request: Q,
        attempt: impl Fn(InspectionClient<Transport>, tonic::Request<Q>) -> A,
    ) -> Result<Option<R>>
    where
        Q: prost::Message + Clone,
        A: Future<Output = std::result::Result<tonic::Response<R>, tonic::Status>>,
    {
        for _ in 0..LAGGING_ATTEMPTS {
            let attempt = |transport, request| attempt(inspection(transport), request);
            match self.hedged(|| self.client.read_with("inspect", request.clone(), attempt)).await {
                Err(error) if error.is(EtcdError::FutureRev) => {
                    tokio::time::sleep(LAGGING_PAUSE).await
                }
                Err(error) if error.code() == Code::Unimplemented => break,
                Err(error) if matches!(error.kind(), ErrorKind::Denied | ErrorKind::Compacted) => {
                    break;
                }
                response => return Ok(Some(response?)),
            }
        }
        Ok(None)
    }
}

/// A gRPC proxy lists itself without an id.
pub(crate) fn is_proxy(list: &MemberListResponse) -> bool {
    list.members.iter().all(|member| member.id == 0)
}

pub(crate) fn inspection(transport: Transport) -> InspectionClient<Transport> {
    InspectionClient::new(transport).max_decoding_message_size(2 * RESPONSE_BYTES_MAX)
}

/// A read at a revision. Every member that has it gives the same answer, so it needs no quorum.
pub(crate) fn request(range: &KeyRange, revision: i64) -> RangeRequest {
    let zero = || Bytes::from_static(b"\0");
    let range_end = match &range.end {
        RangeEnd::Single => Bytes::new(),
        RangeEnd::Before(end) => end.clone(),
        RangeEnd::Unbounded => zero(),
    };
    let key = if range.start.is_empty() { zero() } else { range.start.clone() };
    RangeRequest { key, range_end, revision, serializable: true, ..Default::default() }
}

pub(crate) fn compacted(revision: i64) -> Error {
    Error::NotKept(format!("revision {revision} was compacted while it was being read. Try again"))
}
