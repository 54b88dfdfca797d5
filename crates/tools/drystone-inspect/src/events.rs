//! Past events of a cluster, from a watch that ends at a revision.

use crate::cluster::{Cluster, compacted, request};
use crate::error::{Error, Result};
use crate::index::{Index, IndexWriter};
use drystone_api::etcdserverpb::watch_client::WatchClient;
use drystone_api::etcdserverpb::watch_create_request::FilterType;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::etcdserverpb::{
    RangeRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use drystone_api::mvccpb::{Event, KeyValue};
use drystone_client::Error as CallError;
use drystone_common::KeySelection;
use drystone_types::{KeyRange, Revision};
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::Streaming;

/// etcd ignores a progress request while the watcher is behind, so it is repeated.
const PROGRESS_PAUSE: Duration = Duration::from_millis(100);
/// A member sends nothing while it reads the history of other keys.
const SILENCE_MAX: Duration = Duration::from_secs(120);
/// etcd's gRPC proxy never answers a progress request.
const PROXY_SILENCE_MAX: Duration = Duration::from_secs(5);

struct Watch {
    responses: Streaming<WatchResponse>,
    /// Dropping it ends the requests. The stream is reset only when both directions are dropped.
    _open: watch::Sender<()>,
}

/// Which events are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wanted {
    All,
    Deletions,
    /// Deletions, each with the pair that it deleted.
    DeletedPairs,
}

/// The events of some revisions, in their order.
pub(crate) struct Events {
    cluster: Cluster,
    /// `None` at the end.
    watch: Option<Watch>,
    revisions: RangeInclusive<i64>,
}

impl Events {
    /// At most a few MiB. A revision may continue in the next call.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<Event>>> {
        let Some(watch) = &mut self.watch else { return Ok(None) };
        let response = match timeout(PROXY_SILENCE_MAX, next(watch)).await {
            Ok(response) => response?,
            Err(_) => {
                self.cluster.members_unless_proxy("does not report watch progress").await?;
                next(watch).await?
            }
        };
        if response.compact_revision > 0 {
            return Err(compacted(*self.revisions.start()));
        }

        let mut events = response.events;
        let complete = match events.last() {
            Some(event) => event.revision() - i64::from(response.fragment),
            None => response.header.unwrap_or_default().revision,
        };
        if complete >= *self.revisions.end() {
            self.watch = None;
        }
        events.retain(|event| self.revisions.contains(&event.revision()));
        Ok(Some(events))
    }

    async fn for_each_pair(
        mut self,
        mut visit: impl FnMut(Vec<KeyValue>) -> Result<()>,
    ) -> Result<()> {
        while let Some(events) = self.next().await? {
            visit(events.into_iter().filter_map(|event| event.kv).collect())?;
        }
        Ok(())
    }
}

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
        Ok(next(&mut self.watch(&key, 1, Wanted::All).await?).await?.compact_revision.max(1))
    }

    /// The oldest revision at which all keys with a prefix can be read. Those of a tenant or under a quota are
    /// compacted apart from the others.
    pub(crate) async fn oldest_revision_below(&self, prefix: &[u8]) -> Result<i64> {
        let oldest = self.oldest_revision(prefix).await?;
        let all = KeyRange::prefix(prefix);
        match self.range(RangeRequest { count_only: true, ..request(&all, oldest) }).await {
            Err(Error::NotKept(_)) => {
                let refusal = next(&mut self.watch(&all, oldest, Wanted::All).await?).await?;
                Ok(refusal.compact_revision.max(oldest))
            }
            // The user may be allowed to read only one key.
            Err(error) if !error.is_denied() => Err(error),
            _ => Ok(oldest),
        }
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
        visit: impl FnMut(Vec<KeyValue>) -> Result<()>,
    ) -> Result<()> {
        self.read_events(range, revisions, Wanted::All).await?.for_each_pair(visit).await
    }

    /// The deletions of selected keys after a revision, as far as they are not compacted.
    pub(crate) async fn deletions(
        &self,
        selection: &KeySelection,
        after: i64,
        last: i64,
    ) -> Result<Index> {
        let oldest = self.oldest_revision_below(selection.prefix()).await?;
        let mut deletions = IndexWriter::new()?;
        let add = |pairs: Vec<KeyValue>| {
            let mut selected = pairs.iter().filter(|pair| selection.contains(&pair.key));
            selected.try_for_each(|pair| {
                deletions.add(pair, Revision { main: pair.mod_revision, sub: 0 })
            })
        };
        let revisions = after.max(oldest) + 1..=last;
        self.read_events(&selection.range(), revisions, Wanted::Deletions)
            .await?
            .for_each_pair(add)
            .await?;
        deletions.finish()
    }

    pub(crate) async fn read_events(
        &self,
        range: &KeyRange,
        revisions: RangeInclusive<i64>,
        wanted: Wanted,
    ) -> Result<Events> {
        let mut watch = None;
        if !revisions.is_empty() {
            // A refused watch has no error code, and gets no new token.
            self.check_readable(range).await?;
            watch = Some(self.watch(range, *revisions.start(), wanted).await?);
        }
        Ok(Events { cluster: self.clone(), watch, revisions })
    }

    /// Unlike the client's watch, this one does not join fragments: one revision may delete all keys.
    async fn watch(&self, range: &KeyRange, start_revision: i64, wanted: Wanted) -> Result<Watch> {
        let RangeRequest { key, range_end, .. } = request(range, 0);
        let create = WatchCreateRequest {
            key,
            range_end,
            start_revision,
            fragment: true,
            filters: Vec::from_iter((wanted != Wanted::All).then_some(FilterType::Noput.into())),
            prev_kv: wanted == Wanted::DeletedPairs,
            ..Default::default()
        };
        let opened = self.hedged(|| async {
            let (open, is_open) = watch::channel(());
            let attempt = |transport, create: tonic::Request<_>| {
                let mut requests = create.map(|create| requests(create, is_open.clone()));
                requests.metadata_mut().remove("grpc-timeout");
                let mut service = WatchClient::new(transport).max_decoding_message_size(usize::MAX);
                async move { service.watch(requests).await }
            };
            let responses = self.client.read_with("watch", create.clone(), attempt).await?;
            Ok(Watch { responses, _open: open })
        });
        opened.await
    }
}

fn requests(
    create: WatchCreateRequest,
    mut is_open: watch::Receiver<()>,
) -> impl futures::Stream<Item = WatchRequest> {
    async_stream::stream! {
        yield WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        loop {
            let progress = RequestUnion::ProgressRequest(WatchProgressRequest {});
            yield WatchRequest { request_union: Some(progress) };
            if timeout(PROGRESS_PAUSE, is_open.changed()).await.is_ok() {
                break;
            }
        }
    }
}

/// The next response with events, progress or the compacted revision.
async fn next(watch: &mut Watch) -> Result<WatchResponse> {
    let ended = |reason: &str| {
        Error::Unreadable(format!(
            "the watch used to read the history was interrupted ({reason}). Try again"
        ))
    };
    loop {
        let response = timeout(SILENCE_MAX, watch.responses.message()).await;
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
