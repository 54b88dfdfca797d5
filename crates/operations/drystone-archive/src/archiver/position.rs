//! Where a leader is in its timeline.

use super::recent::BatchEntries;
use crate::batch::{Header, encode_linked};
use crate::chain::{Chain, Link};
use crate::clock::Idle;
use crate::head::Anchor;
use crate::{BaseName, Head, Invalid, LogName, Now, Settings};
use drystone_machine::HistoryId;
use drystone_types::LogIndex;

/// The newest entries of a timeline, and their batches, that are compared with the log.
pub const COMPARED_MAX: usize = 16;

/// The last entry that a log may drop if the archive ends at `archived`. A new leader compares the
/// entries just before that end.
pub(super) fn released_by(archived: LogIndex) -> LogIndex {
    LogIndex(archived.0.saturating_sub(COMPARED_MAX as u64))
}

/// The most by which the number of a timeline is later than its beginning.
const SPREAD_MS: u64 = 60_000;

/// The end of a timeline.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Position {
    pub(super) timeline: u64,
    /// The last archived entry, and the revision and the chain after it.
    pub(super) index: LogIndex,
    pub(super) revision: i64,
    pub(super) chain: Chain,
    /// For how long that state is known to have been current, and this member's last reading in it.
    pub(super) idle: Idle,
    pub(super) seen: Option<Now>,
    /// The newest image, if the batches lead from it to `index`.
    pub(super) image: Option<BaseName>,
    /// Whether an object was found to be missing or damaged. A new timeline must begin then.
    pub(super) is_broken: bool,
    /// How often the timeline's previous writer rewrote its head; 0 if there was none.
    pub(super) period_ms: u64,
    /// Whether the next entry is gone, so that the timeline cannot continue.
    pub(super) has_ended: bool,
    /// Set until the first batch is written.
    pub(super) anchor: Option<Anchor>,
}

impl Position {
    /// The beginning of the timeline after `last`, at the state of `image`, which was not outdated `now`.
    pub(super) fn begin(last: u64, seed: u64, image: BaseName, now: Now) -> Self {
        // Two clusters that begin at the same time must not take the same number.
        let timeline = now.wall_ms.max(last.saturating_add(1)).saturating_add(seed % SPREAD_MS);
        Self {
            timeline,
            index: image.index,
            revision: image.revision,
            chain: Chain::first(seed, timeline),
            seen: Some(now),
            ..Self::default()
        }
    }

    pub(super) fn is_restorable(&self) -> bool {
        self.image.is_some() && !self.is_broken
    }

    /// Notes that the state was still current at `then`.
    pub(super) fn was_current(&mut self, then: Now) {
        if self.seen.is_none_or(|seen| seen.steady_ms <= then.steady_ms) {
            (self.idle, self.seen) = (self.idle.extended(self.seen, then), Some(then));
        }
    }

    pub(super) fn head(&self, history: HistoryId, key: u64) -> Head {
        let Self { index, revision, idle, seen, anchor, .. } = *self;
        let time_ms = seen.map_or(idle.until_ms, |seen| seen.wall_ms);
        Head { history, key, index, revision, time_ms, idle, period_ms: 0, anchor }
    }

    /// The batch with the next entries, and the position after it.
    pub(super) fn batch(
        self,
        history: HistoryId,
        settings: Settings,
        next: &BatchEntries,
    ) -> Result<(LogName, Vec<u8>, Self), Invalid> {
        let BatchEntries { entries, first_appended, last_at, is_exact, state } = next;
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else {
            return Err(Invalid("it has no entries"));
        };
        let idle = first_appended.map_or(self.idle, |at| self.idle.extended(self.seen, at));
        let link = Link { history, chain: self.chain };
        let header = Header { link, idle, has_exact_times: *is_exact, state: *state };
        let name = LogName {
            first: first.entry.index,
            last: last.entry.index,
            time_ms: first.time_ms,
            revision: state.revision.max(self.revision),
            term: last.entry.term,
        };
        let after = Self {
            index: name.last,
            revision: name.revision,
            chain: entries.iter().fold(self.chain, |chain, logged| chain.after(&logged.entry)),
            idle: Idle::default(),
            seen: Some(*last_at),
            has_ended: false,
            anchor: None,
            ..self
        };
        Ok((name, encode_linked(settings, Some(header), entries)?, after))
    }
}

#[cfg(test)]
mod tests;
