//! The simulation itself.

use drystone_api::etcdserverpb::PutRequest;
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_testing::Simulation;
use std::time::Duration;

#[test]
fn a_seed_repeats_its_run() {
    let run = |seed| {
        Simulation::run(seed, async |sim| {
            for _ in 0..3 {
                let kv = sim.host().client().kv();
                tokio::spawn(async move {
                    loop {
                        let Ok(session) = kv.session(Duration::from_secs(5)).await else {
                            continue;
                        };
                        let _lock = session.lock("lock").await;
                        let _ = kv.queue("queue").push("item").await;
                        tokio::time::sleep(Duration::from_millis(300)).await;
                    }
                });
            }
            sim.inject_random_faults(Duration::from_secs(40)).await;
            sim.trace_hash()
        })
    };
    let hashes = [1, 2, 3].map(run);
    assert_eq!(hashes, [1, 2, 3].map(run));
    assert_ne!(hashes[0], hashes[1]);
}

#[test]
fn any_client_on_tonic_gets_etcd_s_answers() {
    Simulation::run(1, async |sim| {
        let mut kv = KvClient::new(sim.host().channel(2));
        let put = kv.put(PutRequest { key: "a".into(), ..Default::default() }).await.unwrap();
        assert_eq!(put.into_inner().header.unwrap().revision, 2);
        let refused = kv.put(PutRequest::default()).await.unwrap_err();
        assert_eq!(refused.message(), "etcdserver: key is not provided");
    });
}

#[test]
fn a_session_whose_grant_outlasts_its_ttl_is_alive() {
    Simulation::run(1, async |sim| {
        let kv = sim.host().client().with_timeout(None).kv();
        kv.put("a", "").await.unwrap();
        (0..3).for_each(|member| sim.pause(member, Duration::from_secs(4)));

        let began = tokio::time::Instant::now();
        assert!(kv.session(Duration::from_secs(3)).await.unwrap().is_alive());
        assert!(began.elapsed() > Duration::from_secs(3));
    });
}
