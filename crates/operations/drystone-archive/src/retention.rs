//! What is no longer needed, and whose it is. `archiver/expire.rs` says why its removal is safe.

use crate::name::{BaseName, LogName};
use crate::plan::Timeline;
use crate::{Head, Listing};
use drystone_machine::HistoryId;
use drystone_probe::mutant;

/// An object that can be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expired {
    /// A base image of a timeline.
    Base(u64, BaseName),
    /// A batch of entries of a timeline.
    Log(u64, LogName),
}

/// How long objects are kept, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Retention {
    pub(crate) now_ms: u64,
    pub(crate) kept_ms: u64,
    /// The most that the time between two images counts. More may be a jump of the clock.
    pub(crate) step_ms: u64,
    /// The newest image is certainly that old, by the steady clock.
    pub(crate) newest_age_ms: u64,
}

/// The leader that removes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Writer {
    pub(crate) timeline: u64,
    pub(crate) history: HistoryId,
}

impl Writer {
    fn shares_history(self, head: Option<Head>) -> bool {
        self.history != HistoryId::NONE && head.is_some_and(|head| head.history == self.history)
    }

    /// Whether this is its own timeline, or an earlier one that its cluster is known to have written.
    fn owns(self, listing: &Listing) -> bool {
        let id = listing.timeline.id;
        let is_of_history =
            self.shares_history(listing.head) || mutant!("archive.retention_takes_any_timeline");
        id == self.timeline || id < self.timeline && is_of_history
    }

    /// The longest time in which a writer of its history may leave its head unchanged.
    pub(crate) fn longest_period_ms(self, listings: &[Listing]) -> u64 {
        let heads = listings.iter().filter_map(|listing| listing.head);
        let shared = heads.filter(|head| self.shares_history(Some(*head)));
        shared.map(|head| head.period_ms).max().unwrap_or_default()
    }

    /// Whether `head`, of the timeline `id`, shows that a copy of its cluster has run since `earlier`.
    pub(crate) fn has_rival(self, id: u64, head: Option<Head>, earlier: &[Listing]) -> bool {
        let before = earlier.iter().find(|listing| listing.timeline.id == id);
        let before = before.and_then(|listing| listing.head);
        // Without history ids, a copy cannot be told from any other cluster.
        let may_be_a_copy = [before, head].iter().flatten().any(|it| it.history == self.history);
        id != self.timeline && may_be_a_copy && head != before
    }
}

/// What a leader removes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Outdated<'a> {
    /// The oldest timeline that it needs, from the image `kept` on.
    pub(crate) trimmed: &'a Timeline,
    pub(crate) kept: BaseName,
    /// Its earlier timelines, if they have no object that is newer than `kept`.
    pub(crate) over: Vec<&'a Timeline>,
}

/// `None` if there is nothing to remove. At least two images stay.
pub(crate) fn outdated(
    listings: &[Listing],
    writer: Writer,
    retention: Retention,
) -> Option<Outdated<'_>> {
    let (trimmed, kept) = oldest_needed(listings, writer, retention)?;
    assert!(trimmed.id <= writer.timeline, "a leader never trims a later timeline");

    // An earlier timeline that continued past `kept` has states that may still be wanted.
    let is_over = |other: &&Listing| {
        writer.owns(other) && other.timeline.id < trimmed.id && other.last().time_ms <= kept.time_ms
    };
    let over: Vec<_> = listings.iter().filter(is_over).map(|listing| &listing.timeline).collect();

    if over.is_empty() && before(trimmed, Some(kept)).is_empty() {
        return None;
    }
    Some(Outdated { trimmed, kept, over })
}

/// The objects of a timeline that the image `kept` replaces, or all of them. Images come first. The
/// batch that ends at `kept` stays: in a quiet cluster, the next leader compares its log with that one.
pub(crate) fn before(timeline: &Timeline, kept: Option<BaseName>) -> Vec<Expired> {
    let bases = timeline.bases.iter().filter(|base| kept.is_none_or(|kept| base.name < kept));
    let logs = timeline.logs.iter().filter(|log| kept.is_none_or(|it| log.name.last < it.index));
    let bases = bases.map(|base| Expired::Base(timeline.id, base.name));
    bases.chain(logs.map(|log| Expired::Log(timeline.id, log.name))).collect()
}

/// The newest image that is older than the retention, and its timeline.
fn oldest_needed(
    listings: &[Listing],
    writer: Writer,
    retention: Retention,
) -> Option<(&Timeline, BaseName)> {
    let Retention { mut now_ms, kept_ms, step_ms, mut newest_age_ms } = retention;
    let owned = listings.iter().rev().filter(|listing| writer.owns(listing));
    let images = owned
        .map(|listing| &listing.timeline)
        .flat_map(|timeline| timeline.bases.iter().rev().map(move |base| (timeline, base.name)));

    // Add up the age from image to image and cap each step, so that one jump of the clock cannot
    // expire everything.
    let mut age_ms = 0;
    for (number, (timeline, image)) in images.enumerate() {
        // A clock was wrong if this image is dated after a newer one. It then adds nothing to the age.
        let Some(passed_ms) = now_ms.checked_sub(image.time_ms) else { continue };
        let step_ms =
            if mutant!("archive.retention_trusts_the_clock") { passed_ms } else { step_ms };
        age_ms += passed_ms.min(step_ms.max(std::mem::take(&mut newest_age_ms)));
        now_ms = image.time_ms;

        // Never stop at the newest image: if it is corrupted, a restore needs the one before it.
        if age_ms >= kept_ms && number > 0 {
            return Some((timeline, image));
        }
    }
    None
}

#[cfg(test)]
mod tests;
