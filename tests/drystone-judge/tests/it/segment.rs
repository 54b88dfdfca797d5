//! Segments of a run, in a cluster that others write to as well.

use crate::rig::{Run, put};
use crate::watches::{Scene, created, events_response};
use drystone_api::etcdserverpb::WatchCreateRequest;
use drystone_api::mvccpb::Event;
use drystone_judge::{Outcome, Request, Verdict, check_segment};

/// Puts and reads `a` four times. Another client's write precedes each put.
fn run() -> (Run, Vec<Event>) {
    let mut run = Run::new();
    for value in ["1", "2", "3", "4"] {
        run.log(Request::Put(put("other", value)).command().expect("puts are logged"));
        run.put("a", value);
        run.range("a");
    }

    let mut events = run.events.clone();
    events.retain(|event| event.kv.as_ref().is_some_and(|pair| pair.key == "a"));
    run.history.log.clear();
    run.forget_proposals();
    (run, events)
}

fn check_watch(received: impl Fn(&[Event]) -> Vec<Event>) -> Verdict {
    let (run, events) = run();
    let (key, mut scene) = ("a".into(), Scene::new(run));
    scene.create(WatchCreateRequest {
        key,
        start_revision: 4,
        prev_kv: true,
        ..Default::default()
    });
    scene.receive(created(0, 9));
    scene.receive(events_response(0, &received(&events)));

    scene.run.history.streams.push(scene.stream);
    check_segment(&mut scene.run.history, &events)
}

#[test]
fn a_true_segment_is_clean_wherever_its_witness_ends() {
    for count in 0..=4 {
        let (mut run, events) = run();
        let verdict = check_segment(&mut run.history, &events[..count]);
        assert!(verdict.is_clean(), "{count} events: {verdict}");
        assert_eq!(run.history.operations.len(), 2 * count);
    }
}

#[test]
fn a_stale_read_is_found() {
    let (mut run, events) = run();
    let old: Outcome = run.operation(1).outcome.clone();
    run.operation(3).outcome = old;
    assert!(check_segment(&mut run.history, &events).breaks("stale-read"));
}

#[test]
fn a_watch_gets_every_event_from_its_start_revision() {
    assert_eq!(check_watch(|events| events[1..].to_vec()), Verdict::default());
    assert!(check_watch(|events| events[2..].to_vec()).breaks("watch-6-resume"));
    assert!(check_watch(|it| vec![it[1].clone(), it[3].clone()]).breaks("watch-7-reliable"));
}
