//! A timeline with its head: what is known about it without reading its entries.

use crate::{BaseName, Gap, Head, LogName, Target, Timeline};
use drystone_machine::HistoryId;
use drystone_types::LogIndex;

/// The objects of a timeline.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// Its images and batches.
    pub timeline: Timeline,
    /// Its head; `None` in format 1, or if that is damaged.
    pub head: Option<Head>,
}

/// A state that the names of objects show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Point {
    /// The last entry in it.
    pub index: LogIndex,
    /// About when it was current, in milliseconds since 1970.
    pub time_ms: u64,
    /// Its revision.
    pub revision: i64,
}

impl Point {
    fn of_image(name: BaseName) -> Self {
        Self { index: name.index, time_ms: name.time_ms, revision: name.revision }
    }

    fn after_batch(name: LogName) -> Self {
        Self { index: name.last, time_ms: name.time_ms, revision: name.revision }
    }

    /// Whether the same log has revisions between this state and `later`.
    pub(crate) fn is_apart_from(self, later: BaseName) -> bool {
        later.index.0.saturating_sub(self.index.0) > 1
            && later.revision > self.revision.saturating_add(1)
    }
}

impl Listing {
    /// If revisions are missing between the `earlier` timelines of its history and its own first image:
    /// the last state before the gap, and that image.
    #[must_use]
    pub fn gap_after(&self, earlier: &[Self]) -> Option<(Point, BaseName)> {
        let image = self.timeline.bases.first()?.name;
        let related =
            earlier.iter().filter(|it| [HistoryId::NONE, self.history()].contains(&it.history()));
        let end = related.filter(|it| !it.timeline.bases.is_empty()).map(Self::last).max()?;
        end.is_apart_from(image).then_some((end, image))
    }

    /// The name of its folder, and the value of `--timeline`.
    #[must_use]
    pub fn name(&self) -> String {
        format!("{:016x}", self.timeline.id)
    }

    /// The history that it belongs to.
    #[must_use]
    pub fn history(&self) -> HistoryId {
        self.head.map_or(HistoryId::NONE, |head| head.history)
    }

    /// Whether it is known to go on where `earlier` has ended, or later in the same log.
    pub(crate) fn follows(&self, earlier: &Self) -> bool {
        let is_same = self.history() != HistoryId::NONE && self.history() == earlier.history();
        // A copy of a data directory has the same history id, and other entries at the same places.
        is_same && earlier.last().index <= self.first().index
    }

    /// The entry from which batches must be listed to restore `target`, judging by the images and the head.
    pub(crate) fn needed_from(&self, target: Target) -> LogIndex {
        let Some(newest) = self.timeline.bases.last() else { return self.last().index };
        let used = self.timeline.base(target).unwrap_or(*newest).name.index;
        match (target, self.image_before(used)) {
            // Clocks can jump, so any batch may contain a time.
            (Target::Time(_), _) => LogIndex(0),
            // The batch of another leader may begin before an image and end after it.
            (_, Some(earlier)) => earlier,
            (_, None) if used == newest.name.index => used,
            (_, None) => LogIndex(0),
        }
    }

    /// The last entry of the newest image that ends before `index`.
    pub(crate) fn image_before(&self, index: LogIndex) -> Option<LogIndex> {
        self.timeline.bases.iter().map(|base| base.name.index).rfind(|it| *it < index)
    }

    /// The states at the ends of its images and batches.
    pub(crate) fn points(&self) -> impl Iterator<Item = Point> {
        let Timeline { bases, logs, .. } = &self.timeline;
        let bases = bases.iter().map(|base| Point::of_image(base.name));
        bases.chain(logs.iter().map(|log| Point::after_batch(log.name)))
    }

    /// The oldest state that it knows of.
    #[must_use]
    pub fn first(&self) -> Point {
        self.points().min().unwrap_or_else(|| self.last())
    }

    /// The newest state that it knows of, whether that can be restored or not.
    #[must_use]
    pub fn last(&self) -> Point {
        let last = self.points().max().unwrap_or_default();
        // The head is the later one, whatever the clock showed before.
        let head = self.head.filter(|head| head.index >= last.index);
        head.map_or(last, |Head { index, time_ms, revision, .. }| Point {
            index,
            time_ms,
            revision,
        })
    }

    /// The entries that are missing after its oldest image, also at its end.
    #[must_use]
    pub fn gaps(&self) -> Vec<Gap> {
        let mut gaps = self.timeline.gaps();
        let (Some((end, _)), Some(head)) = (self.timeline.end(), self.head) else { return gaps };
        if head.index > end && !self.timeline.bases.is_empty() {
            gaps.push(Gap { first: end.next(), last: head.index });
        }
        gaps
    }

    /// The newest state up to the entry `index` that has an image and all entries after that.
    #[must_use]
    pub fn restorable(&self, index: LogIndex) -> Option<Point> {
        let bases = self.timeline.bases.iter().map(|base| base.name);
        let base = bases.filter(|base| base.index <= index).max()?;
        let mut end = Point::of_image(base);
        for log in self.timeline.logs.iter().map(|log| log.name) {
            if end.index < index && log.first <= end.index.next() && log.last > end.index {
                end = Point::after_batch(log);
            }
        }
        Some(end)
    }
}
