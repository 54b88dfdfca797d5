//! Histories whose log is rebuilt from the events of a watch.

use crate::rig::{Run, delete, header, put, range};
use drystone_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use drystone_api::etcdserverpb::{Compare, RequestOp, TxnRequest, request_op};
use drystone_api::mvccpb::Event;
use drystone_judge::{Outcome, Request, Response, Verdict, rebuild_log, revisions, witness};

/// If `key` was last changed at `seen`, writes it and another key; else reads it.
fn guard(key: &str, seen: i64, value: &str) -> Request {
    let op = |request| RequestOp { request: Some(request) };
    let put = |key: &str| op(request_op::Request::RequestPut(put(key, value)));
    Request::Txn(TxnRequest {
        compare: vec![Compare {
            result: CompareResult::Equal.into(),
            target: CompareTarget::Mod.into(),
            key: key.to_owned().into(),
            target_union: Some(TargetUnion::ModRevision(seen)),
            ..Default::default()
        }],
        success: vec![put(key), put(&format!("{key}/shadow"))],
        failure: vec![op(request_op::Request::RequestRange(range(key)))],
    })
}

const PUT_A: usize = 0;
const PUT_B: usize = 1;
const DELETE_A: usize = 2;
const GUARD_B: usize = 3;
const READ_B: usize = 4;
const DELETE_NOTHING: usize = 5;
const GUARD_FAILED: usize = 6;
const READ_A: usize = 7;
const OPERATIONS: usize = 8;

/// Revision 2 puts a, 3 puts b, 4 deletes a, 5 is a guarded write of b; then nothing changes.
fn run() -> Run {
    let mut run = Run::new();
    run.put("a", "1");
    run.put("b", "2");
    run.ask(Request::DeleteRange(delete("a")));
    run.ask(guard("b", 3, "3"));
    run.range("b");
    run.ask(Request::DeleteRange(delete("a")));
    run.ask(guard("b", 3, "4"));
    run.range("a");
    run
}

/// Forgets the log, rebuilds it from these events, and checks the history.
fn check(mut run: Run, events: &[Event]) -> Verdict {
    run.history.log.clear();
    run.forget_proposals();
    let mut verdict = rebuild_log(&mut run.history, events);
    verdict.extend(witness(&run.history));
    verdict.extend(revisions(&run.history));
    verdict
}

/// The same, after a change of one operation's outcome.
fn with(number: usize, change: impl FnOnce(&mut Outcome)) -> Verdict {
    let mut run = run();
    change(&mut run.operation(number).outcome);
    let events = run.events.clone();
    check(run, &events)
}

#[test]
fn a_true_history_is_clean() {
    let run = run();
    let events = run.events.clone();
    let verdict = check(run, &events);
    assert!(verdict.is_clean(), "{verdict}");
}

#[test]
fn operations_without_an_answer_may_have_happened() {
    for number in 0..OPERATIONS {
        let verdict = with(number, |outcome| *outcome = Outcome::Unknown);
        assert!(verdict.is_clean(), "operation {number}: {verdict}");
    }
}

#[test]
fn operations_without_an_answer_may_have_come_to_nothing() {
    let mut run = run();
    let events = run.events.clone();
    run.ask_unknown(Request::Put(put("c", "5")));
    run.ask_unknown(Request::DeleteRange(delete("b")));
    run.ask_unknown(guard("c", 0, "6"));
    let verdict = check(run, &events);
    assert!(verdict.is_clean(), "{verdict}");
}

#[test]
fn acknowledged_writes_that_are_lost_are_found() {
    for request in
        [Request::Put(put("c", "5")), Request::DeleteRange(delete("b")), guard("b", 5, "5")]
    {
        let mut run = run();
        let events = run.events.clone();
        run.ask(request);
        let verdict = check(run, &events);
        assert!(verdict.breaks("lost"), "{verdict}");
    }
}

#[test]
fn writes_that_took_effect_without_a_request_are_found() {
    for number in [PUT_A, PUT_B, DELETE_A, GUARD_B] {
        let mut run = run();
        let events = run.events.clone();
        run.history.operations.remove(number);
        let verdict = check(run, &events);
        assert!(verdict.breaks("not-requested"), "operation {number}: {verdict}");
    }
}

#[test]
fn refused_writes_that_took_effect_are_found() {
    use drystone_api::errors::EtcdError;
    for number in [PUT_A, GUARD_B] {
        let refused = Outcome::TurnedAway(EtcdError::RequestTooManyRequests);
        let verdict = with(number, |outcome| *outcome = refused);
        assert!(verdict.breaks("not-requested"), "operation {number}: {verdict}");
    }
    // One whose guard failed, by its answer.
    let mut run = run();
    let mut events = run.events.clone();
    let failed = run.history.operations[GUARD_FAILED].outcome.clone();
    run.ask(guard("b", 5, "5"));
    events.extend_from_slice(run.model.last_events());
    run.operation(OPERATIONS).outcome = failed;
    assert!(check(run, &events).breaks("not-requested"));
}

#[test]
fn a_write_that_took_effect_twice_is_found() {
    let mut run = run();
    run.put("a", "1");
    let events = run.events.clone();
    run.history.operations.pop();
    assert!(check(run, &events).breaks("not-requested"));
}

#[test]
fn a_transaction_that_took_effect_in_part_is_found() {
    let run = run();
    let events = run.events.clone();
    let half: Vec<Event> = events[..events.len() - 1].to_vec();
    assert!(check(run, &half).breaks("event-sequence"));
}

#[test]
fn a_guard_that_did_not_hold_and_wrote_is_found() {
    let mut run = run();
    let events = run.events.clone();
    run.operation(GUARD_B).request = guard("b", 2, "3");
    assert!(check(run, &events).breaks("event-sequence"));
}

#[test]
fn events_that_cannot_follow_each_other_are_found() {
    let events = run().events;
    for (name, events) in [
        ("a revision is left out", [&events[..1], &events[2..]].concat()),
        ("a revision comes again", [&events[..2], &events[1..]].concat()),
        ("revisions fall", [&events[1..2], &events[..1], &events[2..]].concat()),
        ("another version", {
            let mut events = events.clone();
            events[3].kv.as_mut().unwrap().version += 1;
            events
        }),
        ("another previous pair", {
            let mut events = events.clone();
            events[2].prev_kv = None;
            events
        }),
    ] {
        let verdict = check(run(), &events);
        assert!(verdict.breaks("event-sequence"), "{name}: {verdict}");
    }
}

#[test]
fn wrong_answers_are_found() {
    let wrong = |number: usize, change: &dyn Fn(&mut Response)| {
        let verdict = with(number, |outcome| match outcome {
            Outcome::Answered(answer) => change(answer),
            other => panic!("{other:?}"),
        });
        assert!(verdict.breaks("answer"), "operation {number}: {verdict}");
    };
    wrong(READ_B, &|answer| {
        let Response::Range(answer) = answer else { panic!("{answer:?}") };
        answer.kvs[0].value = "1".into();
    });
    wrong(READ_A, &|answer| {
        let Response::Range(answer) = answer else { panic!("{answer:?}") };
        answer.count = 1;
    });
    wrong(GUARD_FAILED, &|answer| {
        let Response::Txn(answer) = answer else { panic!("{answer:?}") };
        answer.responses.clear();
    });
    wrong(DELETE_A, &|answer| {
        let Response::DeleteRange(answer) = answer else { panic!("{answer:?}") };
        answer.prev_kvs.push(Default::default());
    });
    wrong(PUT_B, &|answer| {
        let Response::Put(answer) = answer else { panic!("{answer:?}") };
        answer.prev_kv = Some(Default::default());
    });
    // It deleted nothing, where the key was there.
    let verdict = with(DELETE_NOTHING, |outcome| {
        let Outcome::Answered(Response::DeleteRange(answer)) = outcome else { panic!() };
        answer.header = header(3);
    });
    assert!(!verdict.is_clean());
}
