//! Membership churn with real processes.

use crate::alone;
use drystone_cluster::Program;
use drystone_stress::operator::Preset;

/// A wiped leader becomes a voter again by itself, though it is killed while it rejoins.
#[tokio::test(flavor = "multi_thread")]
async fn members_come_go_and_come_back_wiped_while_writes_go_on() {
    let _turn = alone().await;
    let program = Program::drystone().unwrap_or_else(|error| panic!("{error}"));
    let run = Preset::Turnover { writes: 500, wipes: 1, crashes: 2 }.run(&program, &[], 1).await;
    assert!(run.seen.is_ok(), "{run}");
}
