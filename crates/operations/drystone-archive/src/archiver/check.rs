//! The leader's check that the newest state can be restored.
//!
//! Each check lists the newest image and the batches after it, and reads the batches that were written
//! since the last check. Objects can also be damaged later, so the image and the older batches are read
//! again in turn. Each of the two has a budget of its own, which grows with its size: neither waits for
//! the other, and all is read before the next image is due.

use super::Source;
use super::jobs::Job;
use super::position::Position;
use crate::chain::{Chain, Link};
use crate::{BaseName, Error, Invalid, Listing, LogName, Object, Timeline};
use drystone_probe::{mark, mutant};
use drystone_types::{LogIndex, Term};

/// The least that one check reads again, on average: of the image, and of the older batches.
const BYTES_MIN: u64 = 128 << 10;
const BATCHES_MIN: u64 = 32;
/// The budget would read the listed batches so often between two images. On average only half of them exist yet,
/// so a cluster that writes steadily reads each one again once.
const PASSES: u64 = 2;

/// The last entry that was read, and the chain there.
#[derive(Clone, Copy, Debug)]
struct Place {
    index: LogIndex,
    link: Link,
}

/// How far the objects from the newest image on have been read.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cursor {
    /// The batches after this place have never been read.
    new: Option<Place>,
    /// The image, once it was read, and the place at it.
    image: Option<(BaseName, Place)>,
    /// The image is read again when the checks have paid off these bytes.
    image_debt: u64,
    /// The place in the pass over all batches, and the bytes that were read beyond their budget.
    pass: Option<Place>,
    pass_debt: u64,
}

impl Cursor {
    /// For a leader that begins to write at `position`.
    pub(super) fn at(position: &Position) -> Self {
        let link = Link { chain: position.chain, ..Link::default() };
        Self { new: Some(Place { index: position.index, link }), ..Self::default() }
    }
}

pub(super) struct Checked {
    pub(super) cursor: Cursor,
    pub(super) is_image_requested: bool,
}

impl<S: Source> Job<S> {
    /// Verifies that an image and the batches from it to `position` exist, and reads some of them. This
    /// member leads in `term`, and makes so many `checks` between two images.
    pub(super) async fn check(
        &self,
        term: Term,
        position: Position,
        mut cursor: Cursor,
        checks: u64,
    ) -> Result<Checked, Error> {
        let timeline = self.archive.timeline(self.cluster, self.timeline, true).await?;
        self.check_single_writer(&timeline, term).await?;
        let image = timeline.bases.last().copied();
        let image = image.ok_or(Error::damaged("the timeline", "its base image is missing"))?;
        let listing = Listing { timeline, head: None };
        let index = position.index.max(image.name.index);
        let end = listing.restorable(index).map_or(image.name.index, |end| end.index);
        if end < index {
            return Err(Error::Missing { expected: end.next(), found: index });
        }
        if cursor.image.is_none_or(|(name, _)| name != image.name) {
            cursor = Cursor { new: cursor.new, ..Cursor::default() };
        }
        if !mutant!("archive.timeline_continued_with_another_key") {
            let logs = &listing.timeline.logs;
            self.read_new(logs, &position, &mut cursor).await?;
            let start = self.read_image_if_due(image, checks, &mut cursor).await?;
            self.continue_pass(logs, start, &position, checks, &mut cursor).await?;
        }
        let requests = self.archive.image_requests(self.cluster, self.timeline).await?;
        Ok(Checked { cursor, is_image_requested: requests.contains(&image.name) })
    }

    /// Fails if `timeline` has entries that this member lacks while it still leads in `term`: a copy of
    /// its cluster writes here.
    pub(super) async fn check_single_writer(
        &self,
        timeline: &Timeline,
        term: Term,
    ) -> Result<(), Error> {
        let source = &self.source;
        let foreign = || {
            let logs = timeline.logs.iter().map(|log| (log.name.last, log.name.term));
            let bases = timeline.bases.iter().map(|base| (base.name.index, base.name.term));
            logs.chain(bases).find(|end| end.0 > source.applied() || end.1 > term)
        };
        if foreign().is_some()
            && source.confirm().await
            && source.leader_term() == Some(term)
            && let Some((index, _)) = foreign()
        {
            mark!("archive.copy_found");
            return Err(Error::Disagree { index });
        }
        Ok(())
    }

    async fn read_new(
        &self,
        logs: &[Object<LogName>],
        own: &Position,
        cursor: &mut Cursor,
    ) -> Result<(), Error> {
        let Some(mut place) = cursor.new else { return Ok(()) };
        for log in logs {
            if log.name.last > place.index {
                place = self.read_batch(log.name, place, own).await?;
            }
        }
        cursor.new = Some(place);
        Ok(())
    }

    /// Returns the place at the image.
    async fn read_image_if_due(
        &self,
        image: Object<BaseName>,
        checks: u64,
        cursor: &mut Cursor,
    ) -> Result<Place, Error> {
        let budget = BYTES_MIN.max(image.bytes.div_ceil(checks));
        cursor.image_debt = cursor.image_debt.saturating_sub(budget);
        if let Some((_, start)) = cursor.image
            && cursor.image_debt > 0
        {
            return Ok(start);
        }
        let name = image.name;
        let header = self.archive.image(self.cluster, self.timeline, name, |_, _| Ok(())).await?;
        if header.snapshot_bytes == 0 {
            return Err(Error::damaged(name.to_string(), "it has no header"));
        }
        let start = Place { index: name.index, link: header.link };
        cursor.image = Some((name, start));
        cursor.image_debt = image.bytes;
        Ok(start)
    }

    /// Reads the next of all batches after the image, which is at `start`.
    async fn continue_pass(
        &self,
        logs: &[Object<LogName>],
        start: Place,
        own: &Position,
        checks: u64,
        cursor: &mut Cursor,
    ) -> Result<(), Error> {
        let checks_per_pass = (checks / PASSES).max(1);
        let bytes: u64 = logs.iter().map(|log| log.bytes).sum();
        let bytes_max = BYTES_MIN.max(bytes.div_ceil(checks_per_pass));
        let batches_max = BATCHES_MIN.max((logs.len() as u64).div_ceil(checks_per_pass));
        cursor.pass_debt = cursor.pass_debt.saturating_sub(bytes_max);

        let mut place = cursor.pass.take().unwrap_or(start);
        place.check(own)?;
        let mut batches = 0;
        for log in logs {
            if log.name.last <= place.index {
                continue;
            }
            if cursor.pass_debt >= bytes_max || batches == batches_max {
                cursor.pass = Some(place);
                return Ok(());
            }
            place = self.read_batch(log.name, place, own).await?;
            cursor.pass_debt += log.bytes;
            batches += 1;
        }
        mark!("archive.all_objects_verified");
        Ok(())
    }

    /// Reads a batch, and checks that it continues `before` if it has the next entry.
    async fn read_batch(
        &self,
        name: LogName,
        before: Place,
        own: &Position,
    ) -> Result<Place, Error> {
        let batch = self.archive.log(self.cluster, self.timeline, name).await?;
        let follow = move || {
            let Some(mut link) = batch.header.map(|header| header.link) else {
                return Ok(Link { chain: Chain::UNKNOWN, ..before.link });
            };
            let is_linked = link.chain != Chain::UNKNOWN;
            for logged in batch.entries() {
                let damaged = |Invalid(reason)| Error::damaged(name.to_string(), reason);
                let entry = logged.map_err(damaged)?.entry;
                if entry.index == before.index.next() && is_linked {
                    before.link.check(link, entry.index)?;
                }
                link.chain = link.chain.after(&entry);
            }
            Ok::<_, Error>(link)
        };
        let link = self.source.compute(follow).await.ok_or(Error::Cancelled)??;
        let after = Place { index: name.last, link };
        after.check(own)?;
        Ok(after)
    }
}

impl Place {
    /// At the leader's own position, the archive must have its chain.
    fn check(self, own: &Position) -> Result<(), Error> {
        if self.index != own.index {
            return Ok(());
        }
        self.link.check(Link { chain: own.chain, ..self.link }, self.index)
    }
}
