//! Revisions that go back.

use crate::rig::{Run, range};
use drystone_api::etcdserverpb::RangeRequest;
use drystone_judge::{Request, revisions};

/// Three puts and a read at revision 4.
fn run(read: RangeRequest) -> Run {
    let mut run = Run::new();
    for value in ["1", "2", "3"] {
        run.put("a", value);
    }
    run.ask(Request::Range(read));
    run
}

#[test]
fn answers_with_an_older_revision_are_found() {
    let mut run = run(range("a"));
    assert!(revisions(&run.history).is_clean());
    run.set_revision(3, 3);
    assert!(revisions(&run.history).breaks("revision-went-back"));
}

#[test]
fn a_put_needs_a_revision_of_its_own() {
    let mut run = run(range("a"));
    run.set_revision(2, 3);
    assert!(revisions(&run.history).breaks("revision-went-back"));
}

#[test]
fn serializable_reads_may_be_old() {
    let mut run = run(RangeRequest { serializable: true, ..range("a") });
    run.set_revision(3, 2);
    assert!(revisions(&run.history).is_clean());
}

#[test]
fn calls_at_the_same_time_may_be_answered_in_any_order() {
    let mut run = run(range("a"));
    run.set_revision(3, 3);
    let called_at = run.history.operations[2].called_at;
    run.operation(3).called_at = called_at;
    assert!(revisions(&run.history).is_clean());
}
