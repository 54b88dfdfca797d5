//! Every denial-of-service test, small and short: the server stays within its memory and serves.
//! Latencies are checked by `cargo xtask stress siege`, on a machine without other load.

use crate::alone;
use drystone_cluster::Program;
use drystone_stress::siege::{self, Config};
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn a_server_under_attack_serves_and_keeps_to_its_memory() {
    let _turn = alone().await;
    let program = Program::drystone().unwrap_or_else(|error| panic!("{error}"));
    let config = Config {
        rate: 20,
        watched: Duration::from_millis(500),
        rounds: 1,
        connections_max: 4,
        ratio_max: None,
        ..Config::default()
    };
    let outcome = siege::run(&program, &config).await.unwrap_or_else(|error| panic!("{error:#}"));
    let faults = outcome.faults();
    assert!(faults.is_empty(), "{}\n{outcome}", faults.join("\n"));
    assert!(outcome.attacks() >= 20, "the table has shrunk to {}", outcome.attacks());
}
