//! Watchers that react only to events and to the end of their stream, as Patroni does up to 4.0.6.
//!
//! They ignore the message that cancels a watch. If a command cancels their watches but leaves the streams open, they
//! never see another change.

use super::{CALL_MAX, Clients};
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::watch_client::WatchClient;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_client::Client;
use drystone_judge::promises::Promise;
use futures::{StreamExt as _, stream};
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};
use tonic::Streaming;

const KEY: &str = "beacon";
/// Allows for TCP's backoff after a partition.
const DELAY_MAX: Duration = Duration::from_secs(30);

/// A stream to each member of a cluster, with a watch that is up to date.
pub(in crate::operator) struct Streams {
    clients: Clients,
    open: Vec<Stream>,
}

struct Stream {
    member: usize,
    /// Keeps the connection open.
    _client: Client,
    responses: Streaming<pb::WatchResponse>,
}

impl Clients {
    pub(in crate::operator) async fn open_streams(
        &self,
        cluster: usize,
    ) -> anyhow::Result<Streams> {
        let mut open = Vec::new();
        for member in self.members_of(cluster) {
            open.push(timeout(CALL_MAX, self.open_stream(member)).await??);
        }
        Ok(Streams { clients: self.clone(), open })
    }

    async fn open_stream(&self, member: usize) -> anyhow::Result<Stream> {
        // Like Patroni, it reads first. So the member has applied all earlier commands.
        let client = self.of(member);
        client.kv().get(KEY).await?;

        let create = pb::WatchCreateRequest { key: KEY.into(), ..Default::default() };
        let request = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let requests = stream::iter([request]).chain(stream::pending());
        let mut responses =
            WatchClient::new(client.transport()).watch(requests).await?.into_inner();

        let created = responses.message().await?.context("a new watch stream has ended")?;
        ensure!(!created.canceled, "a new watch was canceled: {}", created.cancel_reason);
        Ok(Stream { member, _client: client, responses })
    }
}

impl Streams {
    /// Writes the watched key. Each stream must deliver that write or end, or else the run's verdict has a violation.
    /// Fails only if the write does.
    pub(in crate::operator) async fn check(&mut self) -> anyhow::Result<()> {
        let written = self.clients.of(self.open[0].member).kv().put(KEY, "").await?;
        let revision = written.header.context("no header")?.revision;

        let until = Instant::now() + DELAY_MAX;
        for stream in &mut self.open {
            let noticed = timeout_at(until, stream.notice(revision)).await;
            let text =
                format!("an open stream of member {} misses revision {revision}", stream.member);
            let checked = noticed.map_err(|_| Promise::StreamsEnd.violation(text));
            let _ = self.clients.judge("streams", |_| checked);
        }
        Ok(())
    }
}

impl Stream {
    /// Returns at the event of this revision, or at the end of the stream.
    async fn notice(&mut self, revision: i64) {
        while let Ok(Some(response)) = self.responses.message().await {
            let mut pairs = response.events.iter().filter_map(|event| event.kv.as_ref());
            if pairs.any(|pair| pair.mod_revision >= revision) {
                return;
            }
        }
    }
}
