//! Items of earlier releases that no member uses any more.

use crate::plan::Timeline;
use crate::retention::Expired;

/// The objects that no moment from `since_ms` on needs. Images come first: if the removal is
/// interrupted, no image is left without the entries after it. This trusts the times in the names; a
/// member allows for clocks that jump.
#[deprecated(
    note = "members no longer use this function. Their retention policy is safer: it checks who \
         wrote each object, and keeps two base images"
)]
#[must_use]
pub fn expired(timelines: &[Timeline], since_ms: u64) -> Vec<Expired> {
    let oldest = |timeline: &Timeline| {
        let bases = timeline.bases.iter().filter(|base| base.name.time_ms <= since_ms);
        bases.map(|base| base.name.index).max()
    };
    let mut bases = Vec::new();
    let mut logs = Vec::new();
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
