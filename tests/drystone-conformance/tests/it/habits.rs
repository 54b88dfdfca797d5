//! The habits of clients at small sizes: no client of Drystone may see an error.

use crate::tables::alone;
use drystone_cluster::Program;
use drystone_conformance::habits::{self, DELAY, HABITS, Network, Path, Size};

async fn no_errors(path: Path, is_chosen: fn(&str) -> bool) {
    if let Err(error) = drystone_cluster::habits() {
        drystone_process::skip(&format!("Go: {error}"));
        return;
    }
    let _turn = alone().await;
    let program = Program::drystone().unwrap_or_else(|error| panic!("{error}"));
    let chosen: Vec<_> = HABITS.iter().filter(|habit| is_chosen(habit.name)).collect();
    assert!(!chosen.is_empty());
    let seen = habits::run(&program, Network::new(path, DELAY), &chosen, Size::Quick).await;
    let seen = seen.unwrap_or_else(|error| panic!("{error:#}"));
    let failed = chosen.iter().zip(seen).filter(|(_, seen)| !seen.errors.is_empty());
    let failed: Vec<_> = failed.map(|(habit, seen)| format!("{}: {seen}", habit.name)).collect();
    assert!(failed.is_empty(), "{failed:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_habit_directly() {
    no_errors(Path::Direct, |_| true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelled_calls_and_stalled_readers_behind_the_grpc_proxy() {
    no_errors(Path::GrpcProxy, |name| ["fan-outs", "slow"].contains(&name)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reconnects_over_tls() {
    no_errors(Path::Tls, |name| name == "reconnects").await;
}
