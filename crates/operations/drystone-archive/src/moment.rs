//! Which state was current at a time.
//!
//! The times in an archive are those of the leaders' clocks. They need not rise, and some are only upper
//! bounds, so the answer comes from the batches around each place where the names pass that time.

use crate::choose::{Choice, SKEW_MS, describe};
use crate::clock::Idle;
use crate::{Archive, Error, Invalid, Listing, LogName, format_time};
use drystone_probe::{mark, mutant};
use drystone_types::{ClusterId, LogIndex};

/// An image, a batch or the head.
#[derive(Clone, Copy, Debug)]
struct Node {
    /// The first entry of a batch, else the entry after the state.
    first: LogIndex,
    time_ms: u64,
    kind: Kind,
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    Image,
    Batch(LogName),
    Head(Idle),
}

/// What a node says about times.
#[derive(Debug, Default)]
struct Times {
    /// The time before it.
    idle: Idle,
    /// Whether its times are more than upper bounds.
    is_exact: bool,
    /// Its states, and when each became current.
    states: Vec<(LogIndex, u64)>,
}

/// A state that was current at the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Found {
    /// False if no clock is known to have shown the time, as between two leaders.
    is_seen: bool,
    index: LogIndex,
}

impl Archive {
    /// The state at `time_ms`. `now_ms` is the time of the caller.
    pub(crate) async fn moment<'a>(
        &self,
        cluster: ClusterId,
        listings: &'a [Listing],
        time_ms: u64,
        now_ms: u64,
    ) -> Result<Choice<'a>, Error> {
        let mut found = Vec::new();
        let mut unread = None;
        // The earliest time of all that was written later.
        let mut limit_ms = now_ms.saturating_add(SKEW_MS);
        for listing in listings.iter().rev() {
            let nodes = nodes(listing);
            for (at, earlier) in nodes.iter().enumerate().rev() {
                let later = nodes.get(at + 1);
                // A clock that was ahead says nothing about how long the state before was current.
                let is_ahead = later.is_some_and(|later| later.time_ms > limit_ms);
                limit_ms = later.map_or(limit_ms, |later| later.time_ms.min(limit_ms));
                if !may_contain(earlier, later, time_ms) {
                    continue;
                }
                match self.look(cluster, listing, earlier, later, time_ms).await {
                    Ok(states) => {
                        let states = states.into_iter().filter(|state| state.is_seen || !is_ahead);
                        found.extend(states.map(|state| (listing, state)));
                    }
                    Err(error) => unread = unread.or(Some(error)),
                }
            }
            limit_ms = limit_ms.min(listing.first().time_ms);
        }
        if found.iter().any(|(_, state)| state.is_seen) {
            found.retain(|(_, state)| state.is_seen);
        } else if let Some(error) = unread {
            return Err(error);
        }
        let Some(&(listing, Found { index, .. })) = found.first() else {
            mark!("archive.time_refused");
            return Err(not_known(listings, time_ms));
        };
        let differs = |(other, state): &&(&Listing, Found)| {
            let is_same = other.timeline.id == listing.timeline.id || listing.follows(other);
            !is_same || state.index != index
        };
        match found.iter().find(differs) {
            None => Choice::at(listing, index),
            Some((other, state)) => Err(Error::Refused(format!(
                "the archive has two different states for {}: either two clusters wrote to \
                 it, or a clock was wrong. Choose between --timeline {} --to-index {index} \
                 and --timeline {} --to-index {}",
                format_time(time_ms),
                listing.name(),
                other.name(),
                state.index
            ))),
        }
    }

    /// The states at `time_ms` in a node, and between it and the next.
    async fn look(
        &self,
        cluster: ClusterId,
        listing: &Listing,
        earlier: &Node,
        later: Option<&Node>,
        time_ms: u64,
    ) -> Result<Vec<Found>, Error> {
        let states = self.times(cluster, listing, earlier).await?.states;
        let inside = states.windows(2).filter(|pair| (pair[0].1..pair[1].1).contains(&time_ms));
        let mut found: Vec<_> =
            inside.map(|pair| Found { is_seen: true, index: pair[0].0 }).collect();
        if let (Some(&(index, began_ms)), Some(later)) = (states.last(), later)
            && later.first == index.next()
            && found.is_empty()
        {
            let times = self.times(cluster, listing, later).await?;
            let is_seen = between(began_ms, &times, later.time_ms, time_ms);
            found.extend(is_seen.map(|is_seen| Found { is_seen, index }));
        }
        Ok(found)
    }

    async fn times(&self, cluster: ClusterId, of: &Listing, node: &Node) -> Result<Times, Error> {
        let name = match node.kind {
            Kind::Image => {
                let states = vec![(LogIndex(node.first.0 - 1), node.time_ms)];
                return Ok(Times { states, ..Times::default() });
            }
            Kind::Head(idle) => return Ok(Times { idle, is_exact: true, states: Vec::new() }),
            Kind::Batch(name) => name,
        };
        let batch = self.log(cluster, of.timeline.id, name).await?;
        let states = batch.entries().map(|logged| logged.map(|it| (it.entry.index, it.time_ms)));
        let states = states.collect::<Result<_, _>>();
        let states = states.map_err(|Invalid(reason)| Error::damaged(name.to_string(), reason))?;
        let (idle, is_exact) = batch.header.map_or((Idle::default(), true), |header| {
            (header.idle, header.has_exact_times || mutant!("archive.late_times_taken_as_exact"))
        });
        Ok(Times { idle, is_exact, states })
    }
}

/// The batches of a timeline in the order of the log, with the images that they do not lead to.
fn nodes(listing: &Listing) -> Vec<Node> {
    let logs = || listing.timeline.logs.iter().map(|log| log.name);
    let mut images: Vec<Node> = (listing.timeline.bases.iter().map(|base| base.name))
        .filter(|base| !logs().any(|log| (log.first..=log.last).contains(&base.index)))
        .map(|base| Node { first: base.index.next(), time_ms: base.time_ms, kind: Kind::Image })
        .collect();
    images.sort_by_key(|image| (image.first, image.time_ms));
    images.dedup_by_key(|image| image.first);
    let batches =
        logs().map(|log| Node { first: log.first, time_ms: log.time_ms, kind: Kind::Batch(log) });
    let head = listing.head.filter(|head| head.index == listing.last().index).map(|head| Node {
        first: head.index.next(),
        time_ms: head.time_ms,
        kind: Kind::Head(head.idle),
    });
    let mut nodes: Vec<Node> = images.into_iter().chain(batches).chain(head).collect();
    nodes.sort_by_key(|node| node.first);
    nodes
}

/// False if the names show that the time is before or after both.
fn may_contain(earlier: &Node, later: Option<&Node>, time_ms: u64) -> bool {
    let later_ms = later.map_or(u64::MAX, |later| later.time_ms);
    later_ms < earlier.time_ms || (earlier.time_ms..later_ms).contains(&time_ms)
}

/// Whether a state that began at `began_ms` was current at `time_ms`, and if so, [`Found::is_seen`]. It
/// was followed by `next` at `next_ms`.
fn between(began_ms: u64, next: &Times, next_ms: u64, time_ms: u64) -> Option<bool> {
    let Idle { until_ms, since_ms, has_jumped } = next.idle;
    if (began_ms..until_ms).contains(&time_ms) {
        return Some(true);
    }
    if next.is_exact && since_ms != 0 && (since_ms..next_ms).contains(&time_ms) {
        return Some(true);
    }
    (next.is_exact && !has_jumped && (began_ms..next_ms).contains(&time_ms)).then_some(false)
}

/// Names the states on both sides of a time.
fn not_known(listings: &[Listing], time_ms: u64) -> Error {
    let points = || {
        let usable = listings.iter().filter(|listing| !listing.timeline.bases.is_empty());
        usable.flat_map(|listing| listing.points().map(move |point| (listing, point)))
    };
    let before = points().filter(|(_, point)| point.time_ms <= time_ms);
    let before = before.max_by_key(|(_, point)| (point.time_ms, point.index));
    // Batches that were read back from the log have the revision of the batch before.
    let is_after = |(listing, point): &(&Listing, crate::Point)| {
        let is_same = |(other, before): (&Listing, crate::Point)| {
            other.timeline.id == listing.timeline.id && before.revision == point.revision
        };
        point.time_ms > time_ms && !before.is_some_and(is_same)
    };
    let after = points().filter(is_after).min_by_key(|(_, point)| (point.time_ms, point.index));
    let side = |(listing, point): (&Listing, _)| describe(listing.timeline.id, point);
    let sides = match (before, after) {
        (Some(before), Some(after)) => {
            format!(
                "The closest earlier state is {}, and the closest later state is {}",
                side(before),
                side(after)
            )
        }
        (Some(before), None) => format!(
            "The closest earlier state is {}, which was still current at {}",
            side(before),
            format_time(before.0.last().time_ms.min(time_ms))
        ),
        (None, Some(after)) => format!("The earliest state is {}", side(after)),
        (None, None) => "The archive has no base image".to_owned(),
    };
    let time = format_time(time_ms);
    Error::Refused(format!(
        "cannot determine from the archive which state was current at {time}. {sides}"
    ))
}
