//! What is no longer needed.

use crate::Listing;
use crate::name::{BaseName, LogName};
use crate::plan::Timeline;
use drystone_probe::mutant;

/// An object that can be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expired {
    /// A base image of a timeline.
    Base(u64, BaseName),
    /// A batch of entries of a timeline.
    Log(u64, LogName),
}

/// The objects that no moment from `since_ms` on needs. Images come first: if the removal is
/// interrupted, no image is left without the entries after it. This trusts the times in the names; a
/// member allows for clocks that jump.
#[must_use]
pub fn expired(timelines: &[Timeline], since_ms: u64) -> Vec<Expired> {
    let oldest = |timeline: &Timeline| {
        let bases = timeline.bases.iter().filter(|base| base.name.time_ms <= since_ms);
        bases.map(|base| base.name.index).max()
    };
    let (mut bases, mut logs) = (Vec::new(), Vec::new());
    for timeline in timelines {
        let id = timeline.id;
        let is_replaced = timelines.iter().any(|other| other.id > id && oldest(other).is_some());
        let kept = oldest(timeline);
        let expires = |index| is_replaced || kept.is_some_and(|kept| index < kept);
        let old = timeline.bases.iter().filter(|base| expires(base.name.index));
        bases.extend(old.map(|base| Expired::Base(id, base.name)));
        let old = timeline.logs.iter().filter(|log| {
            // The image contains its own entry.
            is_replaced || kept.is_some_and(|kept| log.name.last <= kept)
        });
        logs.extend(old.map(|log| Expired::Log(id, log.name)));
    }
    bases.extend(logs);
    bases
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

/// What the leader of timeline `own` removes: the beginning of the oldest timeline that it needs, and
/// the timelines before that one, unless they went on for longer. At least two images stay.
pub(crate) fn outdated(
    listings: &[Listing],
    own: u64,
    retention: Retention,
) -> (Vec<Expired>, Vec<&Listing>) {
    let Some((needed, kept)) = oldest_needed(listings, own, retention) else {
        return Default::default();
    };
    let is_over =
        |other: &&Listing| other.timeline.id < needed.id && other.last().time_ms <= kept.time_ms;
    (before(needed, Some(kept)), listings.iter().filter(is_over).collect())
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
    own: u64,
    retention: Retention,
) -> Option<(&Timeline, BaseName)> {
    let Retention { mut now_ms, kept_ms, step_ms, mut newest_age_ms } = retention;
    let timelines = listings.iter().rev().map(|listing| &listing.timeline);
    let images = timelines
        .filter(|timeline| timeline.id <= own)
        .flat_map(|timeline| timeline.bases.iter().rev().map(move |base| (timeline, base.name)));
    let mut age_ms = 0;
    for (number, (timeline, image)) in images.enumerate() {
        // An image from the future is as old as the one after it.
        let Some(passed_ms) = now_ms.checked_sub(image.time_ms) else { continue };
        let step_ms =
            if mutant!("archive.retention_trusts_the_clock") { passed_ms } else { step_ms };
        age_ms += passed_ms.min(step_ms.max(std::mem::take(&mut newest_age_ms)));
        now_ms = image.time_ms;
        if age_ms >= kept_ms && number > 0 {
            return Some((timeline, image));
        }
    }
    None
}

#[cfg(test)]
mod tests;
