use super::*;
use crate::Object;
use drystone_types::{LogIndex, Term};

const HISTORY: HistoryId = HistoryId(1);

/// A timeline with images of these days; `step` entries lie between two.
fn listing(id: u64, step: u64, days: &[u64]) -> Listing {
    let image = |(number, time_ms): (usize, &u64)| {
        let index = LogIndex(1 + step * number as u64);
        Object { name: BaseName { index, revision: 1, time_ms: *time_ms, term: Term(1) }, bytes: 1 }
    };
    let bases = days.iter().enumerate().map(image).collect();
    let head = Head { history: HISTORY, ..Head::default() };
    Listing { timeline: Timeline { id, bases, logs: Vec::new() }, head: Some(head) }
}

fn writer(timeline: u64) -> Writer {
    Writer { timeline, history: HISTORY }
}

/// The days of the images that a retention of three days removes, with an image a day.
fn removed(listings: &[Listing], own: u64, today: u64) -> Vec<u64> {
    let retention = Retention { now_ms: today, kept_ms: 3, step_ms: 1, newest_age_ms: 0 };
    let day = |object: &Expired| match object {
        Expired::Base(_, name) => name.time_ms,
        Expired::Log(_, name) => name.time_ms,
    };
    let Some(outdated) = outdated(listings, writer(own), retention) else { return Vec::new() };
    let over = outdated.over.iter().flat_map(|timeline| before(timeline, None));
    over.chain(before(outdated.trimmed, Some(outdated.kept))).map(|object| day(&object)).collect()
}

#[test]
fn one_image_from_before_the_retention_stays_also_in_a_quiet_cluster() {
    for step in [0, 5] {
        assert_eq!(removed(&[listing(1, step, &[1, 2, 3, 4, 5, 6])], 1, 6), [1, 2]);
    }
}

#[test]
fn a_jump_of_the_clock_costs_at_most_one_image() {
    assert_eq!(removed(&[listing(1, 1, &[3, 4, 5, 6])], 1, 46), [3]);
    assert_eq!(removed(&[listing(1, 1, &[3, 4, 5, 6, 46])], 1, 46), [3]);
    // The clock is right again, and the image from the future expires in its turn.
    assert_eq!(removed(&[listing(1, 1, &[4, 5, 6, 46, 7, 8])], 1, 8), [4]);
    assert_eq!(removed(&[listing(1, 1, &[6, 46, 7, 8, 9, 10])], 1, 10), [6, 46]);
}

#[test]
fn two_images_stay_and_so_does_a_cluster_that_still_runs() {
    let retention = Retention { now_ms: 90, kept_ms: 3, step_ms: 1, newest_age_ms: 80 };
    assert_eq!(outdated(&[listing(1, 1, &[1, 2])], writer(1), retention), None);
    let own = listing(2, 1, &[5, 6, 7, 8]);
    let later = listing(3, 1, &[3, 4]);
    assert_eq!(removed(&[listing(1, 1, &[1, 2]), own.clone(), later], 2, 8), [1, 2]);
    assert_eq!(removed(&[listing(1, 1, &[1, 8]), own], 2, 8), [0; 0]);
}

#[test]
fn a_timeline_of_another_or_an_unknown_history_stays() {
    let of = |history| Some(Head { history: HistoryId(history), ..Head::default() });
    for head in [of(2), of(0), None] {
        let other = Listing { head, ..listing(1, 1, &[1, 2, 3]) };
        assert_eq!(removed(&[other.clone(), listing(2, 1, &[8])], 2, 8), [0; 0], "{head:?}");
        assert_eq!(removed(&[other, listing(2, 1, &[4, 5, 6, 7, 8])], 2, 8), [4], "{head:?}");
    }
    let without_id = Writer { timeline: 2, history: HistoryId::NONE };
    assert!(!without_id.owns(&Listing { head: of(0), ..listing(1, 1, &[1]) }));
}
