use super::*;
use crate::{BaseName, Head, LogName};
use drystone_machine::HistoryId;
use drystone_types::Term;

const HOUR: u64 = 3_600_000;

/// A timeline with an image at the first of `indexes` and a batch for each later one, an hour apart from
/// `hour` on. The revisions are the indexes.
fn listing(id: u64, history: u64, hour: u64, indexes: &[u64]) -> Listing {
    let point = |index: u64| (LogIndex(index), index as i64, (hour + index - indexes[0]) * HOUR);
    let (index, revision, time_ms) = point(indexes[0]);
    let bases =
        vec![Object { name: BaseName { index, revision, time_ms, term: Term(1) }, bytes: 1 }];
    let logs = indexes[1..].iter().map(|index| {
        let (last, revision, time_ms) = point(*index);
        Object { name: LogName { first: last, last, time_ms, revision, term: Term(1) }, bytes: 1 }
    });
    let head = Head { history: HistoryId(history), ..Head::default() };
    Listing { timeline: Timeline { id, bases, logs: logs.collect() }, head: Some(head) }
}

fn chosen(listings: &[Listing], target: Target) -> Result<(u64, Target, usize), String> {
    chosen_at(listings, target, 100)
}

fn chosen_at(
    listings: &[Listing],
    target: Target,
    hour: u64,
) -> Result<(u64, Target, usize), String> {
    let choice = match target {
        Target::Newest => newest(listings, hour * HOUR),
        _ => numbered(listings, target, hour * HOUR),
    };
    let found = |choice: Choice| (choice.listing.timeline.id, choice.target, choice.notes.len());
    choice.map(found).map_err(|error| error.to_string())
}

fn at(index: u64) -> Target {
    Target::Index(LogIndex(index))
}

#[test]
fn the_newest_state_is_that_of_the_cluster_that_wrote_last() {
    let production = || listing(1, 1, 0, &[2, 3, 4, 5, 6]);
    for (other, hour, expected) in [
        // Restored after it had ended.
        (listing(2, 2, 5, &[3, 4]), 100, Ok((2, at(4), 1))),
        // Its disks were rolled back.
        (listing(2, 1, 5, &[3, 4]), 100, Ok((2, at(4), 1))),
        // A drill that has ended, from a backup and from a copy of the disks.
        (listing(2, 2, 1, &[3, 4]), 4, Ok((1, at(6), 1))),
        (listing(2, 1, 1, &[3, 4]), 4, Ok((1, at(6), 1))),
        // Or was it restored after a time with a clock that was ahead?
        (listing(2, 2, 1, &[3, 4]), 100, Err("or a clock was wrong")),
        (listing(2, 2, 1, &[3, 4]), 2, Err("or a clock was wrong")),
        // A new key, on a member whose clock is behind.
        (listing(2, 1, 3, &[6, 7]), 100, Ok((2, at(7), 0))),
        (listing(2, 2, 3, &[3, 4]), 4, Err("two clusters wrote")),
        (listing(2, 2, 5, &[1]), 100, Err("started out empty")),
        (listing(2, 2, 5, &[1, 2]), 100, Err("started out empty")),
    ] {
        match (chosen_at(&[production(), other], Target::Newest, hour), expected) {
            (Err(text), Err(part)) => assert!(text.contains(part), "{text}"),
            (found, expected) => assert_eq!(found, expected.map_err(str::to_owned)),
        }
    }
}

#[test]
fn a_cluster_that_started_empty_is_not_preferred_although_clients_have_written_to_it() {
    // Its first three entries changed no key.
    let started_empty = |history, hour, indexes: &[u64]| {
        let mut listing = listing(hour * HOUR, history, hour, indexes);
        listing.timeline.bases.iter_mut().for_each(|base| base.name.revision -= 3);
        listing.timeline.logs.iter_mut().for_each(|log| log.name.revision -= 3);
        listing
    };
    let production = || listing(1, 1, 0, &[40, 41]);
    let first = || started_empty(2, 5, &[7, 8]);

    // It began hours before the share returned, and then left a timeline without an image there.
    let mut stub = started_empty(2, 4, &[5, 6]);
    stub.timeline.id = 2 * HOUR;
    stub.timeline.bases.clear();

    for listings in [
        vec![production(), first()],
        vec![production(), stub, started_empty(2, 6, &[7, 8])],
        // It has begun a second timeline.
        vec![production(), first(), started_empty(2, 9, &[12, 13])],
        // The mistake has happened twice.
        vec![production(), first(), started_empty(3, 9, &[12, 13])],
    ] {
        let text = chosen(&listings, Target::Newest).unwrap_err();
        assert!(text.contains("started out empty"), "{text}");
        assert!(text.ends_with("(--timeline 0000000000000001 --to-index 41)"), "{text}");
    }

    let outgrown = [production(), started_empty(2, 5, &[44, 45])];
    assert_eq!(chosen(&outgrown, Target::Newest), Ok((5 * HOUR, at(45), 0)));

    // A test restore has a higher revision than its source, which then begins another timeline.
    let drill = listing(7 * HOUR, 3, 7, &[1_000_000]);
    let after_drill = [first(), drill, started_empty(2, 9, &[12, 13])];
    assert_eq!(chosen(&after_drill, Target::Newest), Ok((9 * HOUR, at(13), 1)));
}

#[test]
fn a_revision_that_a_copy_of_the_disks_has_too_is_not_taken_silently() {
    let listings = [listing(1, 1, 0, &[2, 3, 4, 5, 6]), listing(2, 1, 1, &[3, 4])];
    let revision = Target::Revision(4);
    assert_eq!(chosen_at(&listings, revision, 4), Ok((1, revision, 1)));
    assert!(chosen_at(&listings, revision, 100).unwrap_err().contains("Choose between"));
}

#[test]
fn an_older_state_is_never_given_for_the_newest() {
    let mut without_image = listing(2, 1, 5, &[4, 5]);
    without_image.timeline.bases.clear();
    let mut without_end = listing(1, 1, 0, &[2, 3]);
    without_end.head.as_mut().unwrap().index = LogIndex(4);
    for listings in [
        vec![listing(1, 1, 0, &[2, 3]), without_image],
        vec![without_end],
        vec![listing(1, 1, 0, &[2, 3, 5])],
    ] {
        let text = chosen(&listings, Target::Newest).unwrap_err();
        assert!(text.contains("The last good state is revision 3 as of "), "{text}");
        assert!(text.ends_with("(--timeline 0000000000000001 --to-index 3)"), "{text}");
    }
}

#[test]
fn a_revision_comes_from_the_newest_timeline_that_has_it() {
    let listings = [listing(1, 1, 0, &[2, 3, 4, 6]), listing(2, 2, 9, &[3])];
    let revision = |revision| chosen(&listings, Target::Revision(revision));
    assert_eq!(revision(3), Ok((2, Target::Revision(3), 1)));
    assert_eq!(revision(4), Ok((1, Target::Revision(4), 0)));
    assert!(revision(5).unwrap_err().contains("entry 5 is missing"));
    for outside in [1, 7] {
        assert!(
            revision(outside).unwrap_err().ends_with("the available revisions are 2 to 6, 3 to 3")
        );
    }
}
