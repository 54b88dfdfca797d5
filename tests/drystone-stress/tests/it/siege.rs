//! Every denial-of-service test, small and short: the server stays within its memory and serves.
//! Latencies are checked by `cargo xtask stress siege`, on a machine without other load.

use crate::{alone, assert_passed, options};
use drystone_stress::siege::{self, Config};

#[tokio::test(flavor = "multi_thread")]
async fn a_server_under_attack_serves_and_keeps_to_its_memory() {
    let _turn = alone().await;
    let mut config: Config = options("siege --rate 20 --seconds 0.5 --rounds 1");
    config.connections_max = 4;
    config.ratio_max = None;

    let report = siege::run(&config).await.unwrap();

    assert_passed(&report);
    // The heading, and a line per attack.
    assert!(report.lines.len() > 20, "the table has shrunk:\n{report}");
}
