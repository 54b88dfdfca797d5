//! Which state a restore gets: the one that was asked for, or none.

use crate::{Error, Listing, Object, Plan, Point, Target, Timeline, format_time, plan};
use drystone_types::LogIndex;

/// Of two clusters that archived at the same time, the one that went on for so much longer is meant.
const OUTLIVED_MS: u64 = 10 * 60_000;
/// How far the clocks of two machines may differ.
pub(crate) const SKEW_MS: u64 = 60_000;

/// A state of one timeline.
#[derive(Clone, Debug)]
pub struct Choice<'a> {
    /// The timeline.
    pub listing: &'a Listing,
    /// [`Target::Index`] or [`Target::Revision`].
    pub target: Target,
    /// What else the operator may have meant.
    pub notes: Vec<String>,
}

impl<'a> Choice<'a> {
    /// The state after an entry, if it can be reached.
    pub(crate) fn at(listing: &'a Listing, index: LogIndex) -> Result<Self, Error> {
        let name = listing.name();
        match listing.restorable(index) {
            Some(end) if end.index >= index => {
                Ok(Self { listing, target: Target::Index(index), notes: Vec::new() })
            }
            Some(end) => Err(Error::Refused(format!(
                "entry {} is missing from timeline {name}. {}",
                end.index.next(),
                last_good(listing.timeline.id, end)
            ))),
            None => Err(Error::Refused(format!(
                "timeline {name} has no base image from before entry {}",
                index.next()
            ))),
        }
    }

    /// The ways to the state, beginning with the newest image. The others serve if that is damaged.
    pub fn plans(&self) -> impl Iterator<Item = Plan> {
        let Timeline { id, bases, logs } = &self.listing.timeline;
        bases.iter().rev().filter_map(|base| {
            let timeline = Timeline { id: *id, bases: vec![*base], logs: logs.clone() };
            plan(&[timeline], self.target).ok()
        })
    }
}

/// The advice for a state that cannot be restored.
pub(crate) fn last_good(timeline: u64, state: Point) -> String {
    format!("The last good state is {}", describe(timeline, state))
}

/// A state, and the flags that restore it.
pub(crate) fn describe(timeline: u64, Point { index, time_ms, revision }: Point) -> String {
    let time = format_time(time_ms);
    format!("revision {revision} as of {time} (--timeline {timeline:016x} --to-index {index})")
}

/// The newest state of a timeline that can be restored, for the operator to choose.
fn offer(listing: &Listing) -> String {
    match listing.restorable(listing.last().index) {
        Some(end) => describe(listing.timeline.id, end),
        None => format!("timeline {} (no base image)", listing.name()),
    }
}

/// The newest state of all. `now_ms` is the time of the caller.
pub(crate) fn newest(listings: &[Listing], now_ms: u64) -> Result<Choice<'_>, Error> {
    let (listing, rival) = current(listings, now_ms)?;
    let last = listing.last();
    let mut earlier = listings.iter().rev().filter(|other| {
        other.timeline.id != listing.timeline.id && !other.timeline.bases.is_empty()
    });
    let earlier = earlier.next();
    if listing.timeline.bases.is_empty() {
        let advice = earlier.map(|other| format!(". The last good state is {}", offer(other)));
        return Err(Error::Refused(format!(
            "the newest timeline, {}, has no base image yet, so its revision {} cannot be restored{}",
            listing.name(),
            last.revision,
            advice.unwrap_or_default()
        )));
    }
    let mut choice = Choice::at(listing, last.index)?;
    if let Some(other) = replaced_by_empty_cluster(listings, listing) {
        return Err(Error::Refused(format!(
            "the newest timeline may come from a cluster that started out empty, and an earlier \
             one has a higher revision. If you no longer need that one, move its folder out of \
             the archive. Choose between {} and {}",
            offer(listing),
            offer(other)
        )));
    }

    if let Some(other) = earlier.filter(|other| other.last().revision > last.revision) {
        choice.notes.push(format!(
            "an earlier cluster lineage in this archive reached a higher revision. Its last \
             restorable state is {}",
            offer(other)
        ));
    } else if let Some(rival) = rival {
        choice.notes.push(format!(
            "another cluster also wrote to this archive. Its last restorable state is {}",
            offer(rival)
        ));
    }
    Ok(choice)
}

/// The last timeline that is ahead of `newest`, if `newest` may come from a cluster that was bootstrapped by mistake.
///
/// Members without data do that if they cannot see the archive. Clients may write before it returns, so the cluster's
/// first timeline can begin at any revision.
fn replaced_by_empty_cluster<'a>(listings: &'a [Listing], newest: &Listing) -> Option<&'a Listing> {
    let revision = newest.last().revision;
    let first = listings.iter().position(|listing| listing.history() == newest.history())?;
    let candidates = match revision {
        ..=1 => listings,
        // A lineage that began later, such as a test restore, was not replaced by this one.
        _ if may_have_begun_empty(listings[first].first()) => &listings[..first],
        _ => return None,
    };
    candidates
        .iter()
        .rfind(|other| !other.timeline.bases.is_empty() && other.last().revision > revision)
}

/// Whether the cluster that was in this state may have been bootstrapped without data.
///
/// Such a cluster has needed a log entry for each revision, whereas a restored one begins a new log at its old
/// revision. The log of a very small restored cluster can overtake it, which only costs the operator a choice.
fn may_have_begun_empty(state: Point) -> bool {
    state.revision <= 1 || state.revision.unsigned_abs() < state.index.0
}

/// The timeline that was written last, and the one that ran beside it last, if any.
fn current(listings: &[Listing], now_ms: u64) -> Result<(&Listing, Option<&Listing>), Error> {
    let (newest, earlier) =
        listings.split_last().ok_or_else(|| Error::Refused("the archive is empty".into()))?;
    let began_ms = newest.first().time_ms;
    let rivals = earlier.iter().map(|other| (other.last().time_ms, other));
    let rivals = rivals.filter(|(time_ms, other)| *time_ms > began_ms && !newest.follows(other));
    let Some((rival_ms, rival)) = rivals.max_by_key(|(time_ms, _)| *time_ms) else {
        return Ok((newest, None));
    };
    // Any of these times may come from a wrong clock. So none counts that is in the future, and the
    // earlier timeline only while it is being written.
    let newest_ms = newest.last().time_ms;
    if newest_ms.abs_diff(rival_ms) > OUTLIVED_MS && newest_ms.max(rival_ms) <= now_ms + SKEW_MS {
        if newest_ms > rival_ms {
            return Ok((newest, Some(rival)));
        }
        if now_ms <= rival_ms + OUTLIVED_MS {
            return Ok((rival, Some(newest)));
        }
    }
    Err(Error::Refused(format!(
        "two clusters wrote to this archive at the same time, or a clock was wrong. Choose between \
         {} and {}",
        offer(newest),
        offer(rival)
    )))
}

/// A revision or an entry, from the timeline that was written last, or else the newest that has it.
pub(crate) fn numbered(
    listings: &[Listing],
    target: Target,
    now_ms: u64,
) -> Result<Choice<'_>, Error> {
    let has = |listing: &&Listing| {
        let mut bases = listing.timeline.bases.iter();
        let last = listing.last();
        bases.any(|Object { name, .. }| match target {
            Target::Revision(revision) => (name.revision..=last.revision).contains(&revision),
            Target::Index(index) => (name.index..=last.index).contains(&index),
            Target::Newest | Target::Time(_) => false,
        })
    };
    let found = listings.iter().rev().filter(has);
    let current = current(listings, now_ms).ok().map(|(listing, _)| listing).filter(has);
    let listing = current.or(found.clone().next()).ok_or_else(|| not_archived(listings, target))?;
    let mut choice = match target {
        Target::Index(index) => Choice::at(listing, index)?,
        Target::Revision(revision) => revision_of(listing, revision)?,
        Target::Newest | Target::Time(_) => return Err(not_archived(listings, target)),
    };
    let is_other =
        |other: &&Listing| other.timeline.id != listing.timeline.id && !listing.follows(other);
    let ran_beside = |other: &&Listing| {
        other.first().time_ms < listing.last().time_ms
            && listing.first().time_ms < other.last().time_ms
    };
    if let (None, Some(other)) = (current, found.clone().filter(is_other).find(ran_beside)) {
        return Err(Error::Refused(format!(
            "the requested revision or index exists in two clusters that ran at the same \
             time. Choose between --timeline {} and --timeline {}",
            listing.name(),
            other.name()
        )));
    }
    choice.notes.extend(found.filter(is_other).map(|other| {
        format!(
            "using timeline {}. The requested revision or index also exists in timeline {}, \
             which belongs to a different cluster lineage and ends at {}; select that \
             timeline with --timeline if you need it",
            listing.name(),
            other.name(),
            format_time(other.last().time_ms)
        )
    }));
    Ok(choice)
}

fn revision_of(listing: &Listing, revision: i64) -> Result<Choice<'_>, Error> {
    let bases = listing.timeline.bases.iter().map(|base| base.name);
    let later = bases.filter(|base| base.revision > revision).map(|base| base.index).min();
    let index = later.map_or(listing.last().index, |later| LogIndex(later.0.saturating_sub(1)));
    match listing.restorable(index) {
        Some(end) if end.revision < revision && end.index < index => Choice::at(listing, index),
        _ => Ok(Choice { listing, target: Target::Revision(revision), notes: Vec::new() }),
    }
}

fn not_archived(listings: &[Listing], target: Target) -> Error {
    let what = match target {
        Target::Revision(revision) => format!("revision {revision}"),
        Target::Index(index) => format!("entry {index}"),
        Target::Newest | Target::Time(_) => "such state".to_owned(),
    };
    let range = |listing: &Listing| {
        let first = listing.timeline.bases.first()?.name.revision;
        Some(format!("{first} to {}", listing.last().revision))
    };
    let ranges: Vec<String> = listings.iter().filter_map(range).collect();
    Error::Refused(match ranges.is_empty() {
        true => format!("the archive has no {what} because it has no base image"),
        false => {
            format!("the archive has no {what}; the available revisions are {}", ranges.join(", "))
        }
    })
}

#[cfg(test)]
mod tests;
