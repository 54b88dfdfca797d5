//! The table of failures, by `tests/drystone-cluster/go/failover`.

use super::driver::{RUN_MAX, output};
use anyhow::Context as _;
use drystone_cluster::{Program, built};
use tokio::process::Command;

pub(super) const NAME: &str = "failover";

pub(super) async fn run(ours: &Program, theirs: &Program, quick: bool) -> anyhow::Result<String> {
    eprintln!("bench: {NAME}");
    let mut command = Command::new(built().context("the table of failures needs Go")?.join(NAME));
    command.arg("-drystone").arg(ours.path()).arg("-etcd").arg(theirs.path());
    command.args(quick.then_some("-rounds=1")).arg("table");
    output(&mut command, RUN_MAX).await
}
