//! This member's watchers. Nothing here is replicated.

use super::Result;
use super::network::Client;
use drystone_api::mvccpb::Event;
use drystone_api::prost::Message as _;
use drystone_mvcc::bytes::Bytes;
use drystone_mvcc::types::{KeyRange, Revision, RevisionEvents};
use drystone_mvcc::{OpError, Snapshot, Store};
use drystone_watch::{
    Changes, Create, History, HistoryError, Hub, Response, ResponseKind, StreamId,
};
use std::sync::mpsc::TrySendError;
use std::time::Duration;

/// How many revisions of history one round reads for watchers that are behind.
const CATCH_UP_REVISIONS: usize = 1_000;

struct Watcher {
    stream: StreamId,
    client: Client,
    /// Lines that the client had no room for.
    unsent: Option<String>,
}

pub(crate) struct Watches {
    hub: Hub,
    watchers: Vec<Watcher>,
}

impl Watches {
    pub(crate) fn new(store: &Store) -> Self {
        let config = drystone_watch::Config::default();
        Self { hub: Hub::new(config, 1, store.revision(), store.compacted()), watchers: Vec::new() }
    }

    /// Revision 0 means the next change.
    pub(crate) fn add(&mut self, prefix: &str, start_revision: i64, client: Client) {
        let stream = self.hub.open_stream(Duration::ZERO);
        let range = KeyRange::prefix(prefix.as_bytes());
        self.hub.create(stream, Create { start_revision, ..Create::new(range) });
        self.watchers.push(Watcher { stream, client, unsent: None });
    }

    pub(crate) fn publish(&mut self, events: &[RevisionEvents], store: &Store) {
        self.hub.publish(events, &StoreHistory(store.reader().snapshot()));
        self.hub.compacted(store.compacted());
    }

    /// After a snapshot, watchers read the changes that they missed from the new store.
    pub(crate) fn restored(&mut self, store: &Store) {
        self.hub.restored(store.revision());
        self.hub.compacted(store.compacted());
    }

    /// Never waits for a client. The hub limits what it queues for a slow one, and reads the rest from history later.
    pub(crate) fn deliver(&mut self, store: &Store) -> Result<()> {
        let Self { hub, watchers } = self;
        hub.catch_up(&StoreHistory(store.reader().snapshot()), CATCH_UP_REVISIONS)?;
        // This example simply tries all streams.
        hub.ready_streams();

        watchers.retain_mut(|watcher| {
            let is_open = watcher.client.is_connected() && watcher.send(hub);
            if !is_open {
                hub.close_stream(watcher.stream);
            }
            is_open
        });
        Ok(())
    }
}

impl Watcher {
    /// Returns false when the client has gone, or its watch has ended.
    fn send(&mut self, hub: &mut Hub) -> bool {
        let text = self.unsent.take().unwrap_or_else(|| {
            Vec::from_iter(hub.drain(self.stream, usize::MAX).iter().flat_map(lines)).join("\n")
        });
        if text.is_empty() {
            return true;
        }

        let has_ended = text.lines().last().is_some_and(|line| line.starts_with("error"));
        match self.client.try_send(text) {
            Ok(()) => !has_ended,
            Err(TrySendError::Full(text)) => {
                self.unsent = Some(text);
                true
            }
            Err(TrySendError::Disconnected(_)) => false,
        }
    }
}

fn lines(response: &Response) -> Vec<String> {
    match &response.kind {
        ResponseKind::Created => vec!["watching".into()],
        ResponseKind::Events | ResponseKind::Progress => response.events.iter().map(line).collect(),
        ResponseKind::Canceled { compact_revision } => {
            vec![format!("error: history begins at revision {compact_revision}")]
        }
        ResponseKind::Refused { reason } | ResponseKind::Revoked { reason } => {
            vec![format!("error: {reason}")]
        }
    }
}

/// The hub encodes each event once, as etcd's protobuf message.
fn line(event: &Bytes) -> String {
    let event = Event::decode(event.clone()).expect("the hub has encoded it");
    let kind = event.r#type().as_str_name();
    let pair = event.kv.unwrap_or_default();
    let [key, value] = [&pair.key, &pair.value].map(|bytes| String::from_utf8_lossy(bytes));
    format!("{} {kind} {key} {value}", pair.mod_revision).trim_end().to_owned()
}

/// Lets the hub read past changes from the store.
struct StoreHistory(Snapshot);

impl History for StoreHistory {
    fn changes(
        &self,
        from: i64,
        to: i64,
        revisions_max: usize,
        bytes_max: usize,
    ) -> Result<Changes, HistoryError> {
        let changes = self.0.changes(from, to, revisions_max, bytes_max).map_err(history_error)?;
        Ok(Changes { batches: changes.revisions, next: changes.next })
    }

    fn value_at(&self, revision: Revision) -> Result<Option<Bytes>, HistoryError> {
        self.0.value_at(revision).map_err(history_error)
    }

    fn revision(&self) -> i64 {
        self.0.revision()
    }

    fn compacted(&self) -> i64 {
        self.0.compacted()
    }
}

fn history_error(error: OpError) -> HistoryError {
    match error {
        OpError::Compacted { compacted } => HistoryError::Compacted { revision: compacted },
        other => HistoryError::Failed { reason: other.to_string() },
    }
}
