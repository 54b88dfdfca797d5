//! Which objects lead to a revision or a moment.

use crate::name::{BaseName, LogName};
use drystone_types::{LogIndex, Term};

/// An object of the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Object<N> {
    /// What its name says.
    pub name: N,
    /// Its size.
    pub bytes: u64,
}

/// An unbroken run of entries and the base images in it. A new one begins when entries are
/// missing, and when a cluster begins again from a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timeline {
    /// About when it began, in milliseconds since 1970.
    pub id: u64,
    /// The base images, by index.
    pub bases: Vec<Object<BaseName>>,
    /// The batches of entries, by their first index.
    pub logs: Vec<Object<LogName>>,
}

/// The state to restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The newest state.
    Newest,
    /// The newest state with this revision: up to the next write.
    Revision(i64),
    /// Everything that was applied until this moment, in milliseconds since 1970.
    Time(u64),
    /// Everything up to this entry.
    Index(LogIndex),
}

/// What to restore and to replay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The timeline.
    pub timeline: u64,
    /// The image to begin with.
    pub base: Object<BaseName>,
    /// The batches to apply to it, in order. The last one may go beyond the target.
    pub logs: Vec<Object<LogName>>,
}

/// Entries that are missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The first missing entry.
    pub first: LogIndex,
    /// The last missing entry.
    pub last: LogIndex,
}

/// Why there is no plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreachable {
    /// No image is old enough.
    #[error("the archive has no base image older than the requested state")]
    NoBase,
    /// Entries between the image and the target are missing.
    #[error("entries {} to {} are missing from the archive", .0.first, .0.last)]
    Gap(Gap),
}

impl Timeline {
    /// The last entry that is archived, and its term.
    #[must_use]
    pub fn end(&self) -> Option<(LogIndex, Term)> {
        let logs = self.logs.iter().map(|log| (log.name.last, log.name.term));
        logs.chain(self.bases.iter().map(|base| (base.name.index, base.name.term))).max()
    }

    /// The newest revision that the names know of.
    #[must_use]
    pub fn revision(&self) -> i64 {
        let logs = self.logs.iter().map(|log| log.name.revision);
        logs.chain(self.bases.iter().map(|base| base.name.revision)).max().unwrap_or_default()
    }

    /// The entries that are missing after the oldest base image.
    #[must_use]
    pub fn gaps(&self) -> Vec<Gap> {
        let Some(base) = self.bases.iter().map(|base| base.name.index).min() else {
            return Vec::new();
        };
        let mut next = base.next();
        let mut gaps = Vec::new();
        for log in &self.logs {
            if log.name.first > next {
                gaps.push(Gap { first: next, last: LogIndex(log.name.first.0 - 1) });
            }
            next = next.max(log.name.last.next());
        }
        gaps
    }

    pub(crate) fn base(&self, target: Target) -> Option<Object<BaseName>> {
        let is_before = |base: &&Object<BaseName>| match target {
            Target::Newest => true,
            Target::Revision(revision) => base.name.revision <= revision,
            Target::Time(time_ms) => base.name.time_ms <= time_ms,
            Target::Index(index) => base.name.index <= index,
        };
        self.bases.iter().filter(is_before).max_by_key(|base| base.name.index).copied()
    }
}

/// Chooses the timeline and its objects for a target, by their names alone.
/// [`Archive::choose`](crate::Archive::choose) also refuses what the archive does not know for certain.
///
/// # Errors
/// When there is no image to begin with, or entries are missing.
pub fn plan(timelines: &[Timeline], target: Target) -> Result<Plan, Unreachable> {
    let timeline = timeline_for(timelines, target).ok_or(Unreachable::NoBase)?;
    let base = timeline.base(target).ok_or(Unreachable::NoBase)?;

    let mut next = base.name.index.next();
    let mut logs: Vec<Object<LogName>> = Vec::new();
    for log in &timeline.logs {
        let is_behind = match target {
            Target::Time(time_ms) => log.name.time_ms > time_ms,
            Target::Index(index) => log.name.first > index,
            Target::Newest | Target::Revision(_) => false,
        };
        if log.name.last < next || is_behind {
            continue;
        }

        // Batches may overlap. A gap is acceptable only if the wanted revision was reached before
        // it.
        if log.name.first > next {
            let reached = logs.last().map_or(base.name.revision, |log| log.name.revision);
            if target == Target::Revision(reached) {
                break;
            }
            let last = LogIndex(log.name.first.0 - 1);
            return Err(Unreachable::Gap(Gap { first: next, last }));
        }

        logs.push(*log);
        next = log.name.last.next();
        if matches!(target, Target::Revision(revision) if log.name.revision > revision) {
            break;
        }
    }
    Ok(Plan { timeline: timeline.id, base, logs })
}

/// The newest timeline with an image at or before `target`.
fn timeline_for(timelines: &[Timeline], target: Target) -> Option<&Timeline> {
    // A revision may be in an older timeline only.
    let has_revision = |timeline: &Timeline| match target {
        Target::Revision(revision) => timeline.revision() >= revision,
        Target::Newest | Target::Time(_) | Target::Index(_) => false,
    };
    let usable = timelines.iter().filter(|timeline| timeline.base(target).is_some());
    usable.max_by_key(|timeline| (has_revision(timeline), timeline.id))
}

#[cfg(test)]
mod tests;
