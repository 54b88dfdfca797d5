//! `drystone-client` under single faults. Times are simulated.

use drystone_testing::client::etcdserverpb::CompactionRequest;
use drystone_testing::client::{
    Client, Dial, Dialing, Endpoint, Error, ErrorKind, Keys, Kv, TryStreamExt as _, Update,
};
use drystone_testing::{Crash, Fault, Host, Simulation};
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
