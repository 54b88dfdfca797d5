//! Names and signatures of `drystone-watch`.

use bytes::Bytes;
use drystone_types::{KeyRange, Revision, RevisionEvents};
use drystone_watch::{
    Changes, Config, Create, History, HistoryError, Hub, MemoryHistory, Op, Response, ResponseKind,
    Stats, StreamId, WatchId,
};
use std::borrow::Cow;
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::time::Duration;

/// A program's own implementation of a trait, around another one.
#[derive(Debug)]
struct Mine<T>(T);

implements! { Config: Clone + Debug + PartialEq + Eq + Default + Send + Sync }
fields! { Config {
    queue_responses_max: usize,
    queue_bytes_max: usize,
    queues_bytes_max: usize,
    response_revisions_max: usize,
    response_bytes_max: usize,
    fragment_bytes: usize,
    catch_up_watchers_max: usize,
    catch_up_deliveries_max: usize,
    progress_interval: Duration,
} }

implements! { Changes: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { Changes { batches: Vec<RevisionEvents>, next: i64 } }

impl<T: History> History for Mine<T> {
    fn changes(
        &self,
        from: i64,
        to: i64,
        revisions_max: usize,
        bytes_max: usize,
    ) -> Result<Changes, HistoryError> {
        self.0.changes(from, to, revisions_max, bytes_max)
    }

    fn value_at(&self, revision: Revision) -> Result<Option<Bytes>, HistoryError> {
        self.0.value_at(revision)
    }

    fn revision(&self) -> i64 {
        self.0.revision()
    }

    fn compacted(&self) -> i64 {
        self.0.compacted()
    }
}

implements! { HistoryError: Clone + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { HistoryError { Compacted { revision: i64 }, Failed { reason: String } } }

implements! { Hub: Debug + Send + Sync }
const _: fn(Config, u64, i64, i64) -> Hub = Hub::new;
const _: fn(&Hub) -> i64 = Hub::revision;
const _: fn(&Hub) -> i64 = Hub::compacted_revision;
const _: fn(&Hub) -> Stats = Hub::stats;
const _: fn(&mut Hub, Duration) -> StreamId = Hub::open_stream;
const _: fn(&mut Hub, StreamId) = Hub::close_stream;
const _: fn(&Hub, StreamId) -> bool = Hub::accepts;
const _: fn(&mut Hub, StreamId, Create) -> Option<WatchId> = Hub::create;
const _: fn(&mut Hub, StreamId, &'static str) = Hub::refuse;
const _: fn(&mut Hub, StreamId, WatchId) -> bool = Hub::cancel;
const _: fn(&mut Hub, StreamId, &str, fn(&KeyRange) -> bool) -> usize = Hub::revoke;
const _: fn(&mut Hub, i64) = Hub::compacted;
const _: fn(&mut Hub, StreamId, usize) -> Vec<Response> = Hub::drain;
const _: fn(&Hub, StreamId) -> bool = Hub::has_output;
const _: fn(&mut Hub) -> Vec<StreamId> = Hub::ready_streams;
const _: fn(&Hub) -> bool = Hub::wants_catch_up;
const _: fn(&mut Hub, &dyn History, usize) -> Result<bool, HistoryError> = Hub::catch_up;
const _: fn(&mut Hub, StreamId) = Hub::request_progress;
const _: fn(&mut Hub, Duration) = Hub::tick;
const _: fn(&Hub) -> Option<Duration> = Hub::next_tick;
const _: fn(&mut Hub, &[RevisionEvents], &dyn History) = Hub::publish;
const _: fn(&mut Hub, i64) = Hub::restored;

implements! { Stats: Clone + Copy + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { Stats { streams: usize, watchers: usize, unsynced: usize, queued_bytes: usize } }

implements! { MemoryHistory: Clone + Debug + Default + History + Send + Sync }
const _: fn() -> MemoryHistory = MemoryHistory::new;
const _: fn(&mut MemoryHistory, Vec<Op>) -> Option<RevisionEvents> = MemoryHistory::apply;
const _: fn(&mut MemoryHistory, &'static str, &'static str) -> RevisionEvents =
    MemoryHistory::put_one;
const _: fn(&mut MemoryHistory, i64) = MemoryHistory::compact;

implements! { Op: Clone + Debug + PartialEq + Eq + Send + Sync }
variants! { Op { Put { key: Bytes, value: Bytes }, Delete { key: Bytes } } }

implements! { Response: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { Response {
    watch_id: WatchId,
    header_revision: i64,
    kind: ResponseKind,
    events: Vec<Bytes>,
    fragment: bool,
} }
const _: fn(&Response) -> usize = Response::bytes;

implements! { ResponseKind: Clone + Debug + PartialEq + Eq + Send + Sync }
variants! { ResponseKind {
    Created,
    Refused { reason: Cow<'static, str> },
    Revoked { reason: Cow<'static, str> },
    Canceled { compact_revision: i64 },
    Events,
    Progress,
} }

implements! {
    WatchId: Clone + Copy + Debug + Default + PartialEq + Eq + PartialOrd + Ord + Hash + Display
        + Send + Sync
}
fields! { WatchId { 0: i64 } }
const _: WatchId = WatchId::AUTO;
const _: WatchId = WatchId::NONE;

implements! {
    StreamId: Clone + Copy + Debug + PartialEq + Eq + PartialOrd + Ord + Hash + Send + Sync
}

implements! { Create: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { Create {
    range: KeyRange,
    start_revision: i64,
    watch_id: WatchId,
    prev_kv: bool,
    progress_notify: bool,
    fragment: bool,
    no_put: bool,
    no_delete: bool,
} }
const _: fn(KeyRange) -> Create = Create::new;
