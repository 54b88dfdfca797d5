//! The client's load on simulated clusters. `DRYSTONE_CLIENT_SEEDS` sets the number of seeds.

use drystone_stress::client_load;
use drystone_testing::Simulation;
use std::time::Duration;

#[test]
fn the_client_keeps_its_promises_under_random_faults() {
    let _turn = crate::RUNNING.blocking_lock();
    let seeds = std::env::var("DRYSTONE_CLIENT_SEEDS").map_or(6, |seeds| seeds.parse().unwrap());
    let (mut failed, mut sessions_lost) = (0, 0);
    for seed in 0..seeds {
        let counts = Simulation::run(seed, async |sim| {
            let clients = [(); 3].map(|()| sim.host().client().kv());
            let faults = async {
                tokio::time::sleep(Duration::from_secs(1)).await;
                sim.inject_random_faults(Duration::from_secs(40)).await;
                Ok(())
            };
            client_load::run(&clients, Duration::from_millis(400), faults).await.unwrap()
        });
        assert!(counts.acknowledged > 0 && counts.locks > 0, "seed {seed}: {counts:?}");
        failed += counts.failed;
        sessions_lost += counts.sessions_lost;
    }
    assert!(failed > 0 && sessions_lost > 0, "the faults had no effect");
}
