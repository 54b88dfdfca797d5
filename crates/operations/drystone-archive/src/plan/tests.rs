use super::*;
use proptest::prelude::*;

/// Timelines with images and overlapping batches; each entry takes one revision and 10 ms.
fn timelines() -> impl Strategy<Value = Vec<Timeline>> {
    let timeline = (1_u64..50, prop::collection::vec((1_u64..6, 0_u64..3, any::<bool>()), 1..12));
    prop::collection::vec(timeline, 1..4).prop_map(|parts| {
        let mut now = 0;
        let mut timelines = Vec::new();
        for (start, batches) in parts {
            let mut at = start;
            let began = now;
            let time = |index: u64| began + 10 * (index - start);
            let base = |index: u64| Object {
                name: BaseName {
                    index: LogIndex(index),
                    revision: index as i64,
                    time_ms: time(index),
                    term: Term(1),
                },
                bytes: 1,
            };
            let mut timeline = Timeline { id: began, bases: vec![base(at)], logs: Vec::new() };
            for (entries, overlap, has_base) in batches {
                let first = (at + 1).saturating_sub(overlap).max(start + 1);
                at += entries;
                timeline.logs.push(Object {
                    name: LogName {
                        first: LogIndex(first),
                        last: LogIndex(at),
                        time_ms: time(first),
                        revision: at as i64,
                        term: Term(1),
                    },
                    bytes: 1,
                });
                if has_base {
                    timeline.bases.push(base(at));
                }
            }
            timeline.logs.sort_by_key(|log| log.name);
            now = time(at) + 5;
            timelines.push(timeline);
        }
        timelines
    })
}

/// Checks that a plan goes from its image to `index` without a hole.
fn reaches(plan: &Plan, index: LogIndex) -> bool {
    let mut end = plan.base.name.index;
    for log in &plan.logs {
        assert!(log.name.first <= end.next() && log.name.last > end, "{plan:?}");
        end = log.name.last;
    }
    plan.base.name.index <= index && index <= end
}

proptest! {
    #[test]
    fn every_moment_and_revision_is_reached(timelines in timelines(), pick: prop::sample::Selector) {
        let newest = timelines.last().unwrap();
        let (end, _) = newest.end().unwrap();
        prop_assert!(reaches(&plan(&timelines, Target::Newest).unwrap(), end));
        let first = newest.bases[0].name.index.0;
        let index = pick.select(first..=end.0);
        let found = plan(&timelines, Target::Revision(index as i64)).unwrap();
        prop_assert!(reaches(&found, LogIndex(index)));
        prop_assert_eq!(found.timeline, newest.id);
        let found = plan(&timelines, Target::Time(newest.id + 10 * (index - first))).unwrap();
        prop_assert!(reaches(&found, LogIndex(index)));
        prop_assert_eq!(found.timeline, newest.id);
    }

    #[test]
    fn a_missing_batch_is_a_gap_or_not_needed(timelines in timelines(), pick: prop::sample::Index) {
        let mut timelines = vec![timelines[0].clone()];
        let (end, _) = timelines[0].end().unwrap();
        let at = pick.index(timelines[0].logs.len());
        timelines[0].logs.remove(at);
        match plan(&timelines, Target::Newest) {
            Ok(plan) => {
                // Either the other objects have all entries, or the last ones are gone.
                prop_assert!(reaches(&plan, timelines[0].end().unwrap().0) || at == timelines[0].logs.len());
            }
            Err(Unreachable::Gap(gap)) => {
                prop_assert!(gap.first <= gap.last && gap.last < end);
                prop_assert!(timelines[0].gaps().contains(&gap));
            }
            Err(error) => prop_assert!(false, "{error}"),
        }
    }
}

#[test]
fn without_an_image_there_is_no_plan() {
    assert_eq!(plan(&[], Target::Newest), Err(Unreachable::NoBase));
    assert_eq!(plan(&[Timeline::default()], Target::Time(5)), Err(Unreachable::NoBase));
}
