//! Quotas: what is admitted, when to warn, when to clear the alarm.

use drystone_api::etcdserverpb::{
    InternalRaftRequest, PutRequest, RequestOp, TxnRequest, request_op::Request,
};
use drystone_api::limits::QUOTA_PUT_OVERHEAD_BYTES;
use drystone_machine::RaisedBy;
use drystone_machine::quota::{Quota, QuotaCheck, QuotaMonitor, RELEASE_PAUSE, cost};
use proptest::prelude::*;
use std::time::Duration;

const NOW: Duration = Duration::ZERO;
const QUOTA: Quota = Quota { bytes: Some(1_000), warning_percent: 80 };

#[test]
fn what_costs_nothing_is_always_admitted() {
    assert!(QUOTA.admits(5_000, 0), "deletes, compactions, ends of leases");
    assert!(QUOTA.admits(900, 99));
    assert!(!QUOTA.admits(900, 100), "as etcd: the store must stay below its quota");
    assert!(!QUOTA.admits(u64::MAX, 1));
    let none = Quota { bytes: None, warning_percent: 80 };
    assert!(none.admits(u64::MAX, u64::MAX));
}

#[test]
fn the_soft_limit_warns_once_for_each_crossing() {
    let mut monitor = QuotaMonitor::new(QUOTA);
    let steps = [(799, false), (800, true), (1_200, false), (799, false), (800, false)];
    for (live_bytes, warn) in steps {
        assert_eq!(monitor.check(NOW, live_bytes, None), QuotaCheck { warn, release: false });
    }
    // It fell well below the limit: the next crossing gives another warning.
    for (live_bytes, warn) in [(749, false), (790, false), (800, true)] {
        assert_eq!(monitor.check(NOW, live_bytes, None), QuotaCheck { warn, release: false });
    }
    let mut silent = QuotaMonitor::new(Quota { warning_percent: 0, ..QUOTA });
    assert_eq!(silent.check(NOW, 5_000, None), QuotaCheck::default());
}

#[test]
fn a_member_below_its_quota_clears_its_own_alarm_and_retries() {
    let own = Some(RaisedBy::Itself);
    let mut monitor = QuotaMonitor::new(Quota { warning_percent: 0, ..QUOTA });
    assert!(!monitor.check(NOW, 1_000, own).release, "it is full");
    assert!(!monitor.check(NOW, 900, own).release, "it hovers at its quota");
    assert!(monitor.check(NOW, 899, own).release);
    assert!(!monitor.check(NOW, 100, own).release, "asked a moment ago");
    assert!(monitor.check(NOW + RELEASE_PAUSE, 100, own).release);
    assert!(!monitor.check(NOW + 3 * RELEASE_PAUSE, 100, None).release, "there is none");
    let operators = Some(RaisedBy::Operator);
    assert!(!monitor.check(NOW + 3 * RELEASE_PAUSE, 100, operators).release, "an operator's");
}

/// It was cleared at once, since the store was below the limit all the time, so that no operator
/// saw it.
#[test]
fn an_alarm_about_a_large_request_stays_until_there_is_room_for_it() {
    let own = Some(RaisedBy::Itself);
    let later = |pauses: u32| NOW + RELEASE_PAUSE * pauses;
    let mut monitor = QuotaMonitor::new(QUOTA);
    monitor.refused(700, 250);
    monitor.refused(700, 350);
    monitor.refused(700, 300);
    assert!(!monitor.check(later(1), 700, own).release);
    assert!(!monitor.check(later(2), 650, own).release, "the largest would not fit");
    assert!(monitor.check(later(3), 649, own).release);
    assert!(!monitor.check(later(4), 649, None).release, "it is cleared");
    // Requests refused before that alarm do not affect the next one.
    monitor.refused(950, 60);
    assert!(!monitor.check(later(5), 900, own).release, "it hovers at its quota");
    assert!(monitor.check(later(6), 899, own).release);
}

/// A cluster must not stay read-only because of a request that can never fit.
#[test]
fn an_alarm_about_what_never_fits_ends_when_much_was_freed() {
    let own = Some(RaisedBy::Itself);
    let mut monitor = QuotaMonitor::new(QUOTA);
    monitor.refused(700, 5_000);
    assert!(!monitor.check(NOW, 600, own).release);
    assert!(monitor.check(NOW, 599, own).release);
}

#[test]
fn a_raised_quota_gives_room_again() {
    let mut monitor = QuotaMonitor::new(Quota { bytes: None, warning_percent: 80 });
    assert!(monitor.check(NOW, 1 << 40, Some(RaisedBy::Itself)).release);
}

proptest! {
    /// In any sequence: a member proposes to clear its own alarm only below the limit, at most once
    /// per interval, and at the next check after the interval at the latest.
    #[test]
    fn an_alarm_is_cleared_below_the_line_only_and_at_a_pace(
        sizes in prop::collection::vec((0u64..2_000, 0u64..1_500), 1..100),
    ) {
        let mut monitor = QuotaMonitor::new(QUOTA);
        let (mut now, mut last) = (NOW, None::<Duration>);
        for (live_bytes, millis) in sizes {
            now += Duration::from_millis(millis);
            let release = monitor.check(now, live_bytes, Some(RaisedBy::Itself)).release;
            let paused = last.is_none_or(|last| now >= last + RELEASE_PAUSE);
            prop_assert_eq!(release, live_bytes < 900 && paused);
            if release {
                last = Some(now);
            }
        }
    }
}

fn put_of(bytes: usize) -> RequestOp {
    let put = PutRequest { key: vec![b'k'; bytes].into(), ..PutRequest::default() };
    RequestOp { request: Some(Request::RequestPut(put)) }
}

/// Before 3.7.1, etcd counted the outermost transaction only: nested puts filled the store beyond
/// its quota.
#[test]
fn etcd_3_7_1_puts_in_a_nested_transaction_count_against_the_quota() {
    let mut txn = TxnRequest { success: vec![put_of(10)], ..TxnRequest::default() };
    let mut expected = QUOTA_PUT_OVERHEAD_BYTES + 10;
    for depth in 1..20 {
        let inner = RequestOp { request: Some(Request::RequestTxn(txn)) };
        // The larger branch counts, whichever it is.
        let (more, less) = (vec![inner, put_of(depth)], vec![put_of(1)]);
        let (success, failure) = if depth % 2 == 0 { (more, less) } else { (less, more) };
        txn = TxnRequest { success, failure, ..TxnRequest::default() };
        expected += QUOTA_PUT_OVERHEAD_BYTES + depth as u64;
        let request = InternalRaftRequest { txn: Some(txn.clone()), ..Default::default() };
        assert_eq!(cost(&request), expected, "{depth} deep");
    }
}

/// The expected results of [`QuotaMonitor`], computed from the whole history.
#[derive(Default)]
struct Model {
    seen: Vec<u64>,
    released: Option<Duration>,
}

impl Model {
    fn check(&mut self, now: Duration, live_bytes: u64, alarm: Option<RaisedBy>) -> QuotaCheck {
        let above = live_bytes >= 800;
        // No new warning when the store has not been below 75 % since it was above 80 %.
        let warned = self.seen.iter().rev().take_while(|bytes| **bytes >= 750).any(|b| *b >= 800);
        self.seen.push(live_bytes);
        let paused = self.released.is_none_or(|last| now >= last + RELEASE_PAUSE);
        let release = alarm == Some(RaisedBy::Itself) && live_bytes < 900 && paused;
        if release {
            self.released = Some(now);
        }
        QuotaCheck { warn: above && !warned, release }
    }
}

fn alarm() -> impl Strategy<Value = Option<RaisedBy>> {
    prop_oneof![
        1 => Just(None),
        3 => Just(Some(RaisedBy::Itself)),
        1 => Just(Some(RaisedBy::Operator)),
    ]
}

proptest! {
    /// In any sequence, warnings and proposals equal those of a reference model that keeps the
    /// whole history.
    #[test]
    fn checks_equal_those_of_a_model_with_the_whole_history(
        steps in prop::collection::vec((600u64..1_100, 0u64..1_500, alarm()), 1..120),
    ) {
        let (mut monitor, mut model, mut now) = (QuotaMonitor::new(QUOTA), Model::default(), NOW);
        for (live_bytes, millis, alarm) in steps {
            now += Duration::from_millis(millis);
            let look = monitor.check(now, live_bytes, alarm);
            prop_assert_eq!(look, model.check(now, live_bytes, alarm), "{} at {:?}", live_bytes, now);
        }
    }

    /// However many proposals are lost with their leaders, a member's own alarm ends once the store
    /// is below the limit and one proposal succeeds; and a store close to its quota does not raise
    /// and clear it repeatedly.
    #[test]
    fn an_alarm_ends_though_requests_are_lost_and_does_not_flap(
        lost in prop::collection::vec(any::<bool>(), 0..20),
        hovering in prop::collection::vec(901u64..1_200, 0..50),
    ) {
        let (mut monitor, mut now) = (QuotaMonitor::new(QUOTA), NOW);
        let mut alarm = Some(RaisedBy::Itself);
        for live_bytes in hovering {
            now += RELEASE_PAUSE;
            prop_assert!(!monitor.check(now, live_bytes, alarm).release);
        }
        let mut fates = lost.iter().copied().chain(std::iter::once(false));
        let mut looks = 0;
        while alarm.is_some() {
            now += RELEASE_PAUSE / 2;
            looks += 1;
            prop_assert!(looks <= 2 * (lost.len() + 1), "the release is requested too rarely");
            if monitor.check(now, 899, alarm).release && !fates.next().unwrap() {
                alarm = None;
            }
        }
        prop_assert!(!monitor.check(now + RELEASE_PAUSE, 0, alarm).release, "there is none any more");
    }
}
