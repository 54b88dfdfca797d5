//! Membership churn with real processes.

use crate::alone;
use drystone_cluster::Program;
use drystone_stress::turnover::{Config, run};

/// A wiped leader becomes a voter again by itself, though it is killed while it rejoins.
#[tokio::test(flavor = "multi_thread")]
async fn members_come_go_and_come_back_wiped_while_writes_go_on() {
    let _turn = alone().await;
    let program = Program::drystone().unwrap_or_else(|error| panic!("{error}"));
    let config = Config { writes: 500, wipes: 1, crashes: 2, ..Config::default() };
    let outcome = run(&program, &config).await.unwrap_or_else(|error| panic!("{error:#}"));
    assert!(outcome.faults().is_empty(), "{outcome}");
}
