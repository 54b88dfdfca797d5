//! Sessions, locks, elections, barriers, queues and transactional memory.

use super::{session, start, until_count};
use drystone_client::etcdserverpb::{CompactionRequest, LeaseRevokeRequest, StatusRequest};
use drystone_client::{Error, Isolation, Keys, TryStreamExt as _};
use drystone_cluster::{Cluster, Launch, Program, Stop};
use drystone_process::Signal;
use futures::future::join_all;
use std::cell::Cell;
use std::time::Duration;

pub(super) async fn keys_end_with_their_session(program: &Program) {
    let (cluster, kv) = start(program).await;
    let (closed, dropped) = (session(&kv).await, session(&kv).await);
    kv.put("closed", "").lease(closed.lease()).await.unwrap();
    kv.put("dropped", "").lease(dropped.lease()).await.unwrap();
    closed.clone().close().await.unwrap();
    assert!(!closed.is_alive() && kv.get("closed").await.unwrap().is_none());
    drop(dropped);
    until_count(&kv, "dropped", 0).await;
    let revoked = kv.session(Duration::from_secs(6)).await.unwrap();
    cluster.client().lease_revoke(LeaseRevokeRequest { id: revoked.lease() }).await.unwrap();
    revoked.lost().await;
}

pub(super) async fn a_lock_excludes_sessions_and_tasks(program: &Program) {
    let (_cluster, kv) = start(program).await;
    let sessions = [session(&kv).await, session(&kv).await];
    kv.put("count", [0]).await.unwrap();
    let tasks = (0..40).map(|task| {
        let (kv, session) = (kv.clone(), sessions[task % 2].clone());
        tokio::spawn(async move {
            let _lock = session.lock("lock").await.unwrap();
            let count = kv.get("count").await.unwrap().unwrap().value[0];
            kv.put("count", [count + 1]).await.unwrap();
        })
    });
    join_all(tasks).await;
    assert_eq!(kv.get("count").await.unwrap().unwrap().value[..], [40]);
}

pub(super) async fn a_waiter_that_gives_up_leaves_the_line(program: &Program) {
    let (_cluster, kv) = start(program).await;
    let (first, second) = (session(&kv).await, session(&kv).await);
    let lock = first.try_lock("lock").await.unwrap().unwrap();
    assert!(first.try_lock("lock").await.unwrap().is_none());
    assert!(second.try_lock("lock").await.unwrap().is_none());
    tokio::select! {
        _ = second.lock("lock") => panic!("two hold the lock"),
        () = until_count(&kv, "lock/", 2) => {}
    }
    until_count(&kv, "lock/", 1).await;
    assert!(kv.txn().when(lock.is_owner()).await.unwrap().succeeded);
    let delete_all = async {
        until_count(&kv, "lock/", 2).await;
        kv.delete(Keys::all()).await.unwrap();
    };
    let (waited, (), ()) = tokio::join!(second.lock("lock"), lock.lost(), delete_all);
    assert!(matches!(waited, Err(Error::LockLost)));
}

pub(super) async fn a_patient_waiter_outlasts_an_outage_and_a_holder_does_not(program: &Program) {
    const TTL: Duration = Duration::from_secs(8);
    let (mut cluster, kv) = start(program).await;
    let holder = kv.patient_session(TTL).await.unwrap();
    let _held = holder.lock("lock").await.unwrap();
    let waiter = kv.patient_session(TTL).await.unwrap();

    let outage = async {
        until_count(&kv, "lock/", 2).await;
        let member = cluster.member_mut(0);
        member.stop(Stop::Kill).await.unwrap();
        tokio::time::sleep(TTL).await;
        holder.lost().await;
        member.spawn().unwrap();
    };
    let (lock, ()) = tokio::join!(waiter.lock("lock"), outage);
    let lock = lock.unwrap();
    assert!(kv.txn().when(lock.is_owner()).await.unwrap().succeeded && waiter.is_alive());
}

/// Regression: a session waited for the frozen member until its lease had expired.
pub(super) async fn a_patient_session_outlives_a_frozen_follower(program: &Program) {
    const TTL: Duration = Duration::from_secs(12);
    let cluster = Cluster::start(program, &Launch::of(3)).await.unwrap();
    let leader = cluster.client().status(StatusRequest {}).await.unwrap().leader;
    let follower = cluster.members().iter().find(|it| it.id() != leader).unwrap();

    // Each client has made a different number of calls, so their renewals go to different members.
    let mut held = Vec::new();
    for n in 0..3 {
        let kv = cluster.client().kv();
        for _ in 0..n {
            kv.get("key").await.unwrap();
        }
        let session = kv.patient_session(TTL).await.unwrap();
        held.push((session.lock(format!("lock{n}")).await.unwrap(), session));
    }
    tokio::time::sleep(TTL / 2).await;
    follower.signal(Signal::STOP).unwrap();
    tokio::time::sleep(TTL * 3 / 2).await;
    follower.signal(Signal::CONT).unwrap();

    let kv = cluster.client().kv();
    for (lock, session) in &held {
        assert!(session.is_alive() && kv.txn().when(lock.is_owner()).await.unwrap().succeeded);
    }
}

pub(super) async fn observers_see_each_leader(program: &Program) {
    let (_cluster, kv) = start(program).await;
    let (first, second) = (session(&kv).await, session(&kv).await);
    let mut leaders = kv.observe("e");
    let mut next = async || leaders.try_next().await.unwrap().unwrap();
    assert_eq!(next().await, None);
    let leadership = first.campaign("e", "one").await.unwrap();
    assert_eq!(next().await.unwrap(), "one");
    let successor = tokio::spawn(async move { second.campaign("e", "two").await });
    until_count(&kv, "e/", 2).await;
    leadership.proclaim("still one").await.unwrap();
    assert_eq!(next().await.unwrap(), "still one");
    first.close().await.unwrap();
    assert_eq!(next().await.unwrap(), "two");
    assert!(matches!(leadership.proclaim("late").await, Err(Error::LockLost)));
    successor.await.unwrap().unwrap().resign().await.unwrap();
    assert_eq!((next().await, kv.leader("e").await.unwrap()), (None, None));
}

pub(super) async fn barriers_make_all_wait(program: &Program) {
    let (_cluster, kv) = start(program).await;
    let (barrier, steps) = (kv.barrier("gate"), Cell::new(0));
    assert!(barrier.hold().await.unwrap() && !barrier.hold().await.unwrap());
    let participant = async |n: i64| {
        if n == 0 {
            kv.put("first", "").await.unwrap();
            barrier.release().await.unwrap();
        }
        barrier.wait().await.unwrap();
        assert!(kv.get("gate").await.unwrap().is_none());
        until_count(&kv, "both/waiters/", n).await;
        steps.update(|steps| steps + 1);
        let entered = session(&kv).await.enter_barrier("both", 3).await.unwrap();
        assert!(steps.get() >= 3);
        if n == 0 {
            let fourth = session(&kv).await.enter_barrier("both", 3).await;
            assert!(matches!(fourth, Err(Error::BarrierFull)));
        }
        super::until(async || steps.get() == 3 + n).await;
        steps.update(|steps| steps + 1);
        entered.leave().await.unwrap();
        assert_eq!(steps.get(), 6);
    };
    join_all([2, 1, 0].map(participant)).await;
    until_count(&kv, "both/", 0).await;
}

pub(super) async fn a_queue_gives_each_item_once_and_in_order(program: &Program) {
    let (_cluster, kv) = start(program).await;
    let queue = kv.queue("q");
    let consume = async || {
        let mut items = Vec::new();
        for _ in 0..20 {
            items.push(queue.pop().await.unwrap()[0]);
        }
        assert!(items.is_sorted());
        items
    };
    let produce = async {
        for item in 0..40 {
            queue.push([item]).await.unwrap();
        }
    };
    let (mut items, more, ()) = tokio::join!(consume(), consume(), produce);
    items.extend(more);
    items.sort_unstable();
    assert!(items.into_iter().eq(0..40));
    assert_eq!(queue.try_pop().await.unwrap(), None);
}

/// A transaction reads `a`, then `b`, and writes `c`. Another client writes between the reads.
pub(super) async fn each_isolation_level_has_its_conflicts(program: &Program) {
    let (cluster, kv) = start(program).await;
    let (client, kv) = (&cluster.client(), &kv);
    for (isolation, conflicts) in [
        (Isolation::SerializableSnapshot, "a b c compacted"),
        (Isolation::Serializable, "a b compacted"),
        (Isolation::RepeatableReads, "a"),
        (Isolation::ReadCommitted, ""),
    ] {
        for changed in ["a", "b", "c", "d", "compacted"] {
            let runs = &Cell::new(0);
            let body = async |stm: drystone_client::Stm| {
                stm.get("a").await?;
                if runs.replace(runs.get() + 1) == 0 {
                    let revision = kv.put(changed, "other").await?.header.unwrap().revision;
                    if changed == "compacted" {
                        client.compact(CompactionRequest { revision, physical: true }).await?;
                    }
                }
                stm.get("b").await?;
                stm.put("c", changed);
                stm.get("c").await
            };
            assert_eq!(kv.stm(isolation, body).await.unwrap().unwrap(), changed);
            assert_eq!(kv.get("c").await.unwrap().unwrap().value, changed);
            let is_conflict = conflicts.split(' ').any(|key| key == changed);
            assert_eq!(runs.get(), 1 + u8::from(is_conflict), "{isolation:?}, {changed}");
        }
    }
    let spawned = kv.clone();
    let aborted = tokio::spawn(async move {
        spawned
            .stm(Isolation::default(), |stm| async move {
                stm.delete("c");
                anyhow::ensure!(stm.get("c").await?.is_some());
                Ok(())
            })
            .await
    });
    assert!(aborted.await.unwrap().is_err() && kv.get("c").await.unwrap().is_some());
}

pub(super) async fn a_transaction_takes_leases_and_conditions(program: &Program) {
    let (_cluster, kv) = start(program).await;
    let session = session(&kv).await;
    let lock = session.lock("lock").await.unwrap();
    let owner = lock.is_owner();
    let write = async |stm: drystone_client::Stm| {
        stm.require(owner.clone());
        stm.put_with_lease("a", "", session.lease());
        Ok::<_, Error>(())
    };
    kv.stm(Isolation::default(), write).await.unwrap();
    lock.unlock().await.unwrap();
    assert!(matches!(kv.stm(Isolation::default(), write).await, Err(Error::ConditionFailed)));
    let pair = kv.get("a").await.unwrap().unwrap();
    assert_eq!((pair.version, pair.lease), (1, session.lease()));
}

pub(super) async fn readers_share_a_lock_and_do_not_pass_a_writer(program: &Program) {
    let (_cluster, kv) = start(program).await;
    let session = session(&kv).await;
    let readers = [session.read_lock("l").await.unwrap(), session.read_lock("l").await.unwrap()];
    let writer = async {
        let _lock = session.write_lock("l").await.unwrap();
        kv.put("turn", "").await.unwrap().revision()
    };
    let late_reader = async {
        until_count(&kv, "l/", 3).await;
        let _lock = session.read_lock("l").await.unwrap();
        kv.put("turn", "").await.unwrap().revision()
    };
    let first_readers = async {
        until_count(&kv, "l/", 4).await;
        let [_older, newer] = readers;
        newer.unlock().await.unwrap();
        kv.put("turn", "").await.unwrap().revision()
    };
    let (first, second, third) = tokio::join!(first_readers, writer, late_reader);
    assert!(first < second && second < third);
}

pub(super) async fn two_terms_with_one_value_differ(program: &Program) {
    let (_cluster, kv) = start(program).await;
    let (session, mut leaders) = (session(&kv).await, kv.observe_leader("e"));
    for _ in 0..2 {
        let leadership = session.campaign("e", "same").await.unwrap();
        let leader = leaders.try_next().await.unwrap().flatten().unwrap();
        assert_eq!(
            (leader.fencing_token, leader.lease),
            (leadership.fencing_token(), session.lease())
        );
        leadership.resign().await.unwrap();
    }
}
