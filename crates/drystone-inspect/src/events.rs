//! Past events of a cluster, from a watch that ends at a revision.

use crate::cluster::{Cluster, compacted, request};
use crate::error::{Error, Result};
use drystone_api::etcdserverpb::watch_client::WatchClient;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::etcdserverpb::{
    RangeRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use drystone_api::mvccpb::KeyValue;
use drystone_client::Error as CallError;
use drystone_types::KeyRange;
use std::ops::RangeInclusive;
use std::time::Duration;
use tonic::Streaming;

/// etcd ignores a progress request while the watcher is behind, so it is repeated.
const PROGRESS_PAUSE: Duration = Duration::from_millis(100);
/// A member sends nothing while it reads the history of other keys.
const SILENCE_MAX: Duration = Duration::from_secs(120);

impl Cluster {
    /// The oldest revision that can be read. The user must be allowed to read `key`.
    ///
    /// # Errors
    /// Those of the calls.
    pub async fn oldest_revision(&self, key: &[u8]) -> Result<i64> {
        let key = KeyRange::key(key.to_vec());
        match self.range(RangeRequest { count_only: true, ..request(&key, 1) }).await {
            Err(Error::NotKept(_)) => {}
            read => return read.map(|_| 1),
        }
        Ok(next(&mut self.watch(&key, 1).await?).await?.compact_revision.max(1))
    }

    /// Passes on the events of some revisions in their order, a few MiB at a time. A deletion is a pair
    /// with version 0.
    ///
    /// # Errors
    /// [`Error::NotKept`] if the first revision is compacted; those of the watch and of `visit`.
    pub async fn events(
        &self,
        range: &KeyRange,
        revisions: RangeInclusive<i64>,
        mut visit: impl FnMut(Vec<KeyValue>) -> Result<()>,
    ) -> Result<()> {
        if revisions.is_empty() {
            return Ok(());
        }
        // A refused watch has no error code, and gets no new token.
        self.check_readable(range).await?;
        let (first, last) = revisions.into_inner();
        let mut responses = self.watch(range, first).await?;
        loop {
            let response = next(&mut responses).await?;
            if response.compact_revision > 0 {
                return Err(compacted(first));
            }
            let mut pairs: Vec<_> =
                response.events.into_iter().filter_map(|event| event.kv).collect();
            let complete = match pairs.last() {
                Some(pair) => pair.mod_revision - i64::from(response.fragment),
                None => response.header.unwrap_or_default().revision,
            };
            pairs.retain(|pair| pair.mod_revision <= last);
            visit(pairs)?;
            if complete >= last {
                return Ok(());
            }
        }
    }

    /// Unlike the client's watch, this one does not join fragments: one revision may delete all keys.
    async fn watch(
        &self,
        range: &KeyRange,
        start_revision: i64,
    ) -> Result<Streaming<WatchResponse>> {
        let RangeRequest { key, range_end, .. } = request(range, 0);
        let create = WatchCreateRequest {
            key,
            range_end,
            start_revision,
            fragment: true,
            ..Default::default()
        };
        let attempt = |transport, mut create: tonic::Request<_>| async move {
            create.metadata_mut().remove("grpc-timeout");
            let mut service = WatchClient::new(transport).max_decoding_message_size(usize::MAX);
            service.watch(create.map(requests)).await
        };
        Ok(self.client.read_with("watch", create, attempt).await?)
    }
}

fn requests(create: WatchCreateRequest) -> impl futures::Stream<Item = WatchRequest> {
    async_stream::stream! {
        yield WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        loop {
            let progress = RequestUnion::ProgressRequest(WatchProgressRequest {});
            yield WatchRequest { request_union: Some(progress) };
            tokio::time::sleep(PROGRESS_PAUSE).await;
        }
    }
}

/// The next response with events, progress or the compacted revision.
async fn next(responses: &mut Streaming<WatchResponse>) -> Result<WatchResponse> {
    let ended = |reason: &str| {
        Error::Unreadable(format!("the watch of the history ended ({reason}): try again"))
    };
    loop {
        let response = tokio::time::timeout(SILENCE_MAX, responses.message()).await;
        let response =
            response.or(Err(CallError::Deadline))?.map_err(|status| ended(status.message()))?;
        match response.ok_or_else(|| ended("closed by the server"))? {
            response if response.compact_revision > 0 => return Ok(response),
            response if response.canceled => return Err(ended(&response.cancel_reason)),
            response if response.created => {}
            response => return Ok(response),
        }
    }
}
