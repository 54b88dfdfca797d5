//! How far streams are behind.

use super::Hub;
use crate::StreamId;
use crate::stream::Stream;
use crate::watcher::State;

/// How far a stream is behind the hub. Responses that were drained count as delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Lag<'a> {
    /// The stream.
    pub stream: StreamId,
    /// The number of its watchers.
    pub watchers: usize,
    /// The first key of the watcher that is furthest behind.
    pub key: &'a [u8],
    /// A lower bound on how many revisions that watcher is behind.
    pub revisions: i64,
    /// Bytes in the stream's queue.
    pub queued_bytes: usize,
}

impl Hub {
    /// The lag of each stream that has a watcher. Synced watchers are not visited.
    pub fn lags(&self) -> impl Iterator<Item = Lag<'_>> {
        self.streams.iter().filter_map(|(_, stream)| self.lag(stream))
    }

    fn lag(&self, stream: &Stream) -> Option<Lag<'_>> {
        let unsynced = stream.backlog.slots().filter_map(|slot| match self.watchers[slot].state {
            State::Unsynced { next } => Some((next, slot)),
            State::Synced | State::Compacted => None,
        });
        let queued = stream.queue.oldest().filter(|response| !response.events.is_empty());
        let queued =
            queued.and_then(|it| Some((it.header_revision, *stream.watchers.get(&it.watch_id)?)));
        let synced = stream.watchers.values().next().map(|slot| (self.revision + 1, *slot));
        let (next, slot) = unsynced.chain(queued).chain(synced).min()?;
        Some(Lag {
            stream: stream.id,
            watchers: stream.watchers.len(),
            key: &self.watchers[slot].wants.range.start,
            revisions: self.revision + 1 - next,
            queued_bytes: stream.queue.bytes(),
        })
    }
}
