//! Reads pairs and changes at the source and writes them at the destination.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::request_op::Request as Op;
use drystone_api::mvccpb::event::EventType;
use drystone_api::mvccpb::{Event, KeyValue};
use drystone_client::{Code, Error, WatchOptions};
use prost::Message as _;
use tokio::sync::mpsc;

use super::history::History;
use super::leases::Leases;
use super::{Clients, Names};
use crate::commands::range::bounds;

/// The most pairs of one page.
const PAGE_PAIRS_MAX: i64 = 1000;

/// Pairs of the first page. Later pages have more or fewer, depending on their size.
const PAGE_PAIRS_FIRST: i64 = 64;

/// Pages become smaller above this many bytes, so that large values do not fill the memory.
const PAGE_BYTES: usize = 4 << 20;

/// The largest transaction in bytes: what servers accept by default.
const TXN_BYTES_MAX: usize = 1536 << 10;

/// The most bytes that an operation needs in a transaction besides its own.
const OP_FRAME_BYTES: usize = 8;

/// Where a mirror starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Start {
    /// With a copy of all pairs.
    Copy,
    /// With the changes after a revision.
    After(i64),
}

/// A mirror and its position, from which [`Copier::run`] continues.
#[derive(Debug)]
pub(super) struct Copier {
    clients: Clients,
    names: Names,
    ops_max: usize,
    /// The first key that was not copied yet, while the first copy is made.
    copy_from: Option<Bytes>,
    page_pairs: i64,
    /// What the destination has. During the first copy, the revision of that copy; 0 before it.
    revision: i64,
    history: History,
    leases: Leases,
    steps: u64,
    /// Copied pairs and changes.
    total: Arc<AtomicU64>,
    messages: mpsc::Sender<String>,
}

impl Copier {
    pub(super) fn new(
        clients: Clients,
        names: Names,
        ops_max: usize,
        start: Start,
        total: Arc<AtomicU64>,
        messages: mpsc::Sender<String>,
    ) -> Copier {
        let (copy_from, revision) = match start {
            Start::Copy => (Some(bounds(&names.prefix, None, true, false).0), 0),
            Start::After(revision) => (None, revision),
        };
        Copier {
            leases: Leases::new(clients.clone()),
            clients,
            names,
            ops_max,
            copy_from,
            page_pairs: PAGE_PAIRS_FIRST,
            revision,
            history: History::after(revision),
            steps: 0,
            total,
            messages,
        }
    }

    /// Grows whenever something was copied.
    pub(super) fn steps(&self) -> u64 {
        self.steps
    }

    /// Whether the position is still one of the source's history.
    pub(super) async fn can_continue(&self) -> Result<bool, Error> {
        let (key, range_end) = bounds(&self.names.prefix, None, true, false);
        let copied_to = self.copy_from.clone().unwrap_or(range_end);
        self.history.is_at(&self.clients.source, key, copied_to).await
    }

    /// Copies from the last position on, until something fails.
    pub(super) async fn run(&mut self) -> Result<Infallible, Error> {
        while let Some(from) = self.copy_from.clone() {
            self.tend_leases().await?;
            self.copy_page(from).await?;
        }
        self.follow().await
    }

    async fn copy_page(&mut self, key: Bytes) -> Result<(), Error> {
        let (_, range_end) = bounds(&self.names.prefix, None, true, false);
        let page = pb::RangeRequest {
            key,
            range_end,
            limit: self.page_pairs,
            revision: self.revision,
            ..Default::default()
        };
        let page = self.clients.source.range(page).await?;
        if self.revision == 0 {
            self.revision = page.revision();
        }
        self.page_pairs = match page.encoded_len() {
            ..=PAGE_BYTES => (self.page_pairs * 2).min(PAGE_PAIRS_MAX),
            _ => (self.page_pairs / 2).max(1),
        };
        let after_last = page.kvs.last().map(|kv| [&kv.key[..], b"\0"].concat().into());
        let pairs: Vec<Event> = page.kvs.into_iter().map(put).collect();
        self.write(pairs.clone()).await?;
        self.history.record(self.revision, &pairs);
        self.copy_from = if page.more { after_last } else { None };
        Ok(())
    }

    /// Copies changes as they happen.
    async fn follow(&mut self) -> Result<Infallible, Error> {
        let (key, range_end) = bounds(&self.names.prefix, None, true, false);
        // This renews an old token, and fails for good if the permission is missing.
        let any = pb::RangeRequest {
            key: key.clone(),
            range_end: range_end.clone(),
            limit: 1,
            keys_only: true,
            ..Default::default()
        };
        self.clients.source.range(any).await?;
        let watch = pb::WatchCreateRequest {
            key,
            range_end,
            start_revision: self.revision + 1,
            // Without changes, the position would fall behind, and be compacted.
            progress_notify: true,
            ..Default::default()
        };
        let options = WatchOptions { require_leader: true, created_notify: false };
        let mut watch = self.clients.source.watch(watch, options);
        loop {
            tokio::select! {
                response = watch.next() => match response {
                    Ok(Some(response)) => self.take(response).await?,
                    Ok(None) => return Err(Error::lost("the watch ended")),
                    Err(error) => return Err(Error::lost(error.to_string())),
                },
                () = self.leases.due() => self.tend_leases().await?,
            }
        }
    }

    async fn take(&mut self, response: pb::WatchResponse) -> Result<(), Error> {
        if response.compact_revision != 0 {
            let message = EtcdError::Compacted.message().to_owned();
            return Err(Error::Server { code: Code::OutOfRange, message });
        }
        if response.canceled {
            return Err(Error::lost(&response.cancel_reason));
        }
        if response.events.is_empty() {
            let revision = response.revision();
            self.revision = self.revision.max(revision);
            self.history.record(revision, &[]);
        }
        for events in response.events.chunk_by(|a, b| revision(a) == revision(b)) {
            self.write(events.to_vec()).await?;
            self.revision = events.first().map_or(self.revision, revision);
            self.history.record(self.revision, events);
        }
        Ok(())
    }

    /// Writes changes in one transaction, or in several if they are too many.
    async fn write(&mut self, changes: Vec<Event>) -> Result<(), Error> {
        let mut ops = Vec::new();
        let mut bytes = 0;
        for change in changes {
            let Some(op) = self.operation(change).await? else { continue };
            let size = op.encoded_len() + OP_FRAME_BYTES;
            if ops.len() >= self.ops_max || (bytes + size > TXN_BYTES_MAX && !ops.is_empty()) {
                self.commit(std::mem::take(&mut ops)).await?;
                bytes = 0;
            }
            ops.push(op);
            bytes += size;
        }
        if ops.is_empty() { Ok(()) } else { self.commit(ops).await }
    }

    async fn commit(&mut self, success: Vec<pb::RequestOp>) -> Result<(), Error> {
        let count = success.len() as u64;
        let txn = pb::TxnRequest { success, ..Default::default() };
        match self.clients.destination.txn(txn).await {
            Ok(_) => {
                self.steps += 1;
                self.total.fetch_add(count, Ordering::Relaxed);
                Ok(())
            }
            Err(error) if error.is(EtcdError::LeaseNotFound) => {
                self.leases.check_all();
                Err(Error::lost("a lease has expired at the destination"))
            }
            Err(error) => Err(error),
        }
    }

    /// The change as an operation at the destination.
    async fn operation(&mut self, change: Event) -> Result<Option<pb::RequestOp>, Error> {
        let is_put = change.is_put();
        let kv = change.kv.unwrap_or_default();
        let Some(key) = self.names.at_destination(&kv.key) else {
            let key = String::from_utf8_lossy(&kv.key).into_owned();
            let _ = self.messages.try_send(format!(
                "skipped key {key:?}: it would be empty after removing the prefix"
            ));
            return Ok(None);
        };
        let op = if is_put {
            let lease = self.leases.at_destination(kv.lease).await?;
            Op::RequestPut(pb::PutRequest { key, value: kv.value, lease, ..Default::default() })
        } else {
            Op::RequestDeleteRange(pb::DeleteRangeRequest { key, ..Default::default() })
        };
        Ok(Some(pb::RequestOp { request: Some(op) }))
    }

    /// Renews leases, and writes the keys again of those that expired at the destination only.
    async fn tend_leases(&mut self) -> Result<(), Error> {
        for lease in self.leases.renew().await? {
            let request = pb::LeaseTimeToLiveRequest { id: lease, keys: true };
            let attached = self.clients.source.lease_time_to_live(request).await?;
            let mut pairs = Vec::new();
            for key in attached.keys {
                let request = pb::RangeRequest { key, ..Default::default() };
                pairs.extend(self.clients.source.range(request).await?.kvs);
            }
            // Later changes are still to come.
            pairs.retain(|kv| {
                kv.lease == lease
                    && kv.mod_revision <= self.revision
                    && kv.key.starts_with(&self.names.prefix)
            });
            self.write(pairs.into_iter().map(put).collect()).await?;
            self.leases.restored(lease);
        }
        Ok(())
    }
}

fn put(kv: KeyValue) -> Event {
    Event { r#type: EventType::Put.into(), kv: Some(kv), prev_kv: None }
}

fn revision(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}
