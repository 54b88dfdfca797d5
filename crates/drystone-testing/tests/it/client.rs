//! `drystone-client` under single faults. Times are simulated.

use drystone_testing::client::etcdserverpb::CompactionRequest;
use drystone_testing::client::{
    Client, Config, Dial, Dialing, Endpoint, Error, ErrorKind, Keys, Kv, TryStreamExt as _, Update,
};
use drystone_testing::{Crash, Fault, Host, Simulation};
use futures::FutureExt as _;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

/// A client that is connected to all members.
async fn connected(sim: &Simulation) -> Kv {
    let kv = sim.host().client().kv();
    for _ in 0..6 {
        kv.get("a").await.unwrap();
    }
    kv
}

#[test]
fn calls_watches_and_sessions_leave_a_failed_member() {
    let ms = 600_000;
    for member in 0..3 {
        let isolate = Fault::Isolate { member, inward: true, outward: true, ms };
        for (fault, errors_max) in [(isolate, 0), (Fault::Pause { member, ms }, 1)] {
            Simulation::run(1, async |sim| {
                let kv = connected(&sim).await;
                let mut watcher = kv.watch("last").await.unwrap();
                let session = kv.session(10 * SECOND).await.unwrap();
                sleep(4 * SECOND).await;
                sim.inject(fault.clone());
                sleep(3 * SECOND).await;
                let mut errors = 0;
                for _ in 0..30 {
                    errors += u32::from(kv.put("a", "").await.is_err());
                    sleep(SECOND / 8).await;
                }
                assert!(errors <= errors_max, "{errors} errors with {fault:?}");
                kv.put("last", "").await.unwrap();
                let update = timeout(SECOND, watcher.try_next()).await.unwrap().unwrap();
                assert!(matches!(update, Some(Update::Events(events)) if events.len() == 1));
                sleep(30 * SECOND).await;
                assert!(session.is_alive(), "{fault:?}");
            });
        }
    }
}

#[test]
fn a_holder_that_is_cut_off_knows_before_the_next_one_gets_the_lock() {
    Simulation::run(1, async |sim| {
        let (host, other) = (sim.host(), connected(&sim).await);
        let first = host.client().kv().session(5 * SECOND).await.unwrap();
        let second = other.session(5 * SECOND).await.unwrap();
        let old = first.lock("lock").await.unwrap();
        sleep(2 * SECOND).await;
        host.cut_off(60 * SECOND);
        let new = second.lock("lock").await.unwrap();
        timeout(Duration::ZERO, old.lost()).await.unwrap();
        assert!(new.fencing_token() > old.fencing_token());
        assert!(!other.txn().when(old.is_owner()).await.unwrap().succeeded);
        assert!(matches!(first.lock("another").await, Err(Error::SessionLost)));
    });
}

#[test]
fn a_request_that_arrives_after_the_unlock_does_not_keep_the_lock() {
    Simulation::run(1, async |sim| {
        let kv = connected(&sim).await;
        let session = kv.session(600 * SECOND).await.unwrap();
        let to = sim.leader().unwrap();
        sim.inject(Fault::Flood { from: (to + 1) % 3, to, ms: 8_000 });
        for _ in 0..3 {
            session.lock("lock").await.unwrap().unlock().await.unwrap();
            // One more call, so that each lock begins at another member.
            kv.range("a").serializable().await.unwrap();
        }
        let mut late = kv.watch(Keys::prefix("lock/")).await.unwrap();
        timeout(10 * SECOND, late.try_next()).await.expect("no request came late").unwrap();
        let other = kv.session(600 * SECOND).await.unwrap();
        drop(timeout(10 * SECOND, other.lock("lock")).await.unwrap().unwrap());
    });
}

#[test]
fn a_write_without_an_answer_is_not_repeated() {
    Simulation::run(1, async |sim| {
        let kv = connected(&sim).await;
        (0..3).for_each(|member| {
            sim.inject(Fault::SlowDisk { member, sync_us: 6_000_000, ms: 6_000 })
        });
        assert_eq!(kv.put("a", "").await.unwrap_err().kind(), ErrorKind::Indeterminate);
        sleep(20 * SECOND).await;
        assert_eq!(kv.get("a").await.unwrap().unwrap().version, 1);
    });
}

#[test]
fn a_cache_and_a_watch_recover_from_a_restart_and_a_compaction() {
    Simulation::run(1, async |sim| {
        let (host, writer) = (sim.host(), sim.host().client());
        let kv = host.client().kv();
        kv.put("p/old", "").await.unwrap();
        let cache = kv.cache("p/", 1 << 20).await.unwrap();
        let mut watcher = kv.watch(Keys::prefix("p/")).start_revision(3).await.unwrap();
        host.cut_off(300 * SECOND);
        sim.inject(Fault::CrashAll { crash: Crash::PowerLose, ms: 100 });
        sleep(10 * SECOND).await;
        writer.kv().delete("p/old").await.unwrap();
        writer.kv().put("p/new", "").await.unwrap();
        writer.compact(CompactionRequest { revision: 4, physical: true }).await.unwrap();
        assert_eq!(watcher.try_next().await.unwrap(), Some(Update::Missed(3..=4)));
        sleep(10 * SECOND).await;
        let began = Instant::now();
        let keys: Vec<_> = cache.list().await.unwrap().into_iter().map(|pair| pair.key).collect();
        assert_eq!(keys, ["p/new"]);
        assert_eq!(began.elapsed(), Duration::ZERO, "the server answered");
    });
}

/// Opens each connection from a new host, so that one connection can be stalled.
#[derive(Debug)]
struct NewHosts(Simulation, Mutex<Vec<Host>>);

impl Dial for NewHosts {
    fn dial(&self, endpoint: &Endpoint) -> Dialing {
        let host = self.0.host();
        self.1.lock().unwrap().push(host.clone());
        host.dial(endpoint)
    }
}

#[test]
fn sessions_leave_a_silent_connection_to_their_only_endpoint() {
    for stall_at in [1, 5] {
        Simulation::run(1, async |sim| {
            connected(&sim).await;
            let mut config = sim.host().client().config().clone();
            config.endpoints.truncate(1);
            let hosts = Arc::new(NewHosts(sim.clone(), Mutex::default()));
            let kv = Client::over(config, hosts.clone()).unwrap().kv();
            let first = kv.session(10 * SECOND).await.unwrap();
            let second = kv.session(10 * SECOND).await.unwrap();
            sleep(stall_at * SECOND).await;
            hosts.1.lock().unwrap()[0].cut_off(600 * SECOND);
            sleep(20 * SECOND).await;
            assert!(first.is_alive() && second.is_alive(), "stalled after {stall_at} s");
        });
    }
}

#[test]
fn each_call_has_its_own_timeout() {
    Simulation::run(1, async |sim| {
        let kv = connected(&sim).await;
        (0..3).for_each(|member| sim.pause(member, 9 * SECOND));
        assert_eq!(sim.leader_index(), None);
        let begun = Instant::now();
        let read = async |kv: &Kv| (kv.get("a").await.is_ok(), begun.elapsed().as_secs().min(9));
        let [short, long] = [SECOND, Duration::MAX].map(|timeout| kv.with_timeout(timeout));
        assert_eq!(
            tokio::join!(read(&short), read(&kv), read(&long)),
            ((false, 1), (false, 5), (true, 9))
        );
    });
}

/// `ctl lock` stops its command when 15% of the TTL is left.
#[test]
fn an_outage_of_a_third_of_the_ttl_leaves_a_lock_holder_time_to_spare() {
    const TTL: Duration = Duration::from_secs(10);
    let outages: [fn(&Simulation, &Host); 6] = [
        |_, host| host.cut_off(TTL / 3),
        |sim, _| (0..3).for_each(|member| sim.pause(member, TTL / 3)),
        // The members need the rest of the time for an election.
        |sim, _| (0..3).for_each(|member| sim.kill(member, SECOND)),
        |sim, _| sim.kill(sim.leader_index().unwrap(), 2 * TTL),
        |sim, _| sim.pause(sim.leader_index().unwrap(), 2 * TTL),
        |sim, _| sim.cut_off(sim.leader_index().unwrap(), 2 * TTL),
    ];
    for (kind, outage) in outages.into_iter().enumerate() {
        // The outage begins at each phase of the renewals.
        for phase in 0..6 {
            Simulation::run(phase.into(), async |sim| {
                connected(&sim).await;
                let host = sim.host();
                let session = host.client().kv().patient_session(TTL).await.unwrap();
                let _lock = session.lock("lock").await.unwrap();
                sleep(TTL + SECOND * phase / 2 - SECOND / 20).await;

                outage(&sim, &host);
                for _ in 0..300 {
                    let left = session.expires_at() - Instant::now();
                    assert!(left > TTL * 15 / 100, "outage {kind} at phase {phase} left {left:?}");
                    sleep(TTL / 200).await;
                }
            });
        }
    }
}

#[test]
fn no_waiter_gets_a_lock_before_the_time_that_its_holder_was_promised() {
    for seed in 0..6 {
        Simulation::run(seed, async |sim| {
            let kv = connected(&sim).await;
            let host = sim.host();
            let holder = host.client().kv().patient_session(4 * SECOND).await.unwrap();
            let _held = holder.lock("lock").await.unwrap();
            let waiter = kv.patient_session(4 * SECOND).await.unwrap();

            let faults = async {
                sim.inject_random_faults(20 * SECOND).await;
                host.cut_off(600 * SECOND);
                std::future::pending::<()>().await;
            };
            tokio::select! {
                biased;
                acquired = waiter.lock("lock") => {
                    // The faults may have ended the waiter's own lease.
                    assert!(acquired.is_err() || holder.expires_at() <= Instant::now(), "seed {seed}");
                }
                () = faults => {}
            }
        });
    }
}

/// Regression: a cache served its copy for as long as its watch was down.
#[test]
fn a_cache_is_never_more_than_ten_seconds_behind() {
    for is_member_cut_off in [false, true] {
        Simulation::run(1, async |sim| {
            let writer = connected(&sim).await;
            writer.put("p/key", "old").await.unwrap();
            let host = sim.host();
            let follower = (sim.leader_index().unwrap() + 1) % 3;
            let only_follower =
                |config: &mut Config| config.endpoints = vec![config.endpoints[follower].clone()];
            let cache = host.client_with(only_follower).kv().cache("p/", 1 << 20).await.unwrap();
            let from_memory =
                || cache.get("p/key").now_or_never().map(|it| it.unwrap().unwrap().value);

            // Neither silence nor writes elsewhere make it ask the server.
            for step in 0..60 {
                if step > 30 {
                    writer.put("elsewhere", "").await.unwrap();
                }
                sleep(SECOND).await;
                assert_eq!(from_memory().unwrap(), "old");
            }

            if is_member_cut_off {
                sim.cut_off(follower, 60 * SECOND)
            } else {
                host.cut_off(60 * SECOND)
            }
            while writer.put("p/key", "new").await.is_err() {}
            sleep(10 * SECOND).await;
            cache.get("p/key").await.unwrap_err();

            sleep(90 * SECOND).await;
            assert_eq!(from_memory().unwrap(), "new");
        });
    }
}
