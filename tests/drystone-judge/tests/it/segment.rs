//! Segments of a run, in a cluster that others write to as well.

use crate::rig::{MEMBER, Run, header, put};
use drystone_api::etcdserverpb::{WatchCreateRequest, WatchResponse};
use drystone_api::mvccpb::Event;
use drystone_judge::{
    Outcome, Request, StreamEnd, StreamEvent, StreamMessage, Verdict, WatchStream, check_segment,
};

/// Puts and reads `a` four times. Another client's write precedes each put.
fn run() -> (Run, Vec<Event>) {
    let mut run = Run::new();
    for value in ["1", "2", "3", "4"] {
        run.log(Request::Put(put("other", value)).command().unwrap());
        run.put("a", value);
        run.range("a");
    }

    let mut events = run.events.clone();
    events.retain(|event| event.kv.as_ref().unwrap().key == "a");
    run.history.log.clear();
    run.forget_proposals();
    (run, events)
}

fn check_watch(received: impl Fn(&[Event]) -> Vec<Event>) -> Verdict {
    let (mut run, events) = run();
    let response = |response| StreamMessage::Response {
        response: WatchResponse { header: header(9), ..response },
        applied_revision: None,
        compacted_revision: None,
    };
    let create = WatchCreateRequest {
        key: "a".into(),
        start_revision: 4,
        prev_kv: true,
        ..Default::default()
    };
    let messages = [
        StreamMessage::Create(create),
        response(WatchResponse { created: true, ..Default::default() }),
        response(WatchResponse { events: received(&events), ..Default::default() }),
    ];

    let messages = messages.map(|what| StreamEvent { at: run.now(), what }).into();
    run.history.streams.push(WatchStream { member: MEMBER, events: messages, end: StreamEnd::Cut });
    check_segment(&mut run.history, &events)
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
