//! Follows `docs/operate/upgrades.md`, including each rollback, with a tenant and a continuous backup.

use super::rolling_restart::LEVEL;
use crate::operator::cluster::Operator;
use crate::operator::plan::Source;
use anyhow::ensure;
use drystone_cluster::{Program, Stop};
use std::time::Duration;

/// Members compare their feature levels every four seconds.
const LEVEL_CHECK: Duration = Duration::from_secs(6);

pub(super) async fn run(operator: &mut Operator, to: &Program) -> anyhow::Result<String> {
    operator.prepare().await?;
    let from = &std::mem::replace(&mut operator.setup.program, to.clone());

    // While one member still runs the earlier release, the others can return to it.
    for (n, program) in [(0, to), (1, to), (1, from), (0, from), (0, to), (1, to), (2, to)] {
        operator
            .expect_success(&["ctl", "member", "can-stop", &operator.name(n), "--wait"])
            .await?;
        let is_killed = n == 1 && program == from;
        operator.nodes[n].stop(if is_killed { Stop::Kill } else { Stop::Terminate }).await?;
        operator.nodes[n].program = program.clone();
        operator.start(n)?;
        operator.wait(LEVEL_CHECK).await?;
    }
    operator.until_feature_level(LEVEL).await?;

    // Now the earlier release must refuse the data, and leave it usable.
    operator.nodes[2].stop(Stop::Terminate).await?;
    operator.nodes[2].program = from.clone();
    operator.spawn(2)?;
    let refusal = operator.nodes[2].process.ready().await.err().map(|it| it.to_string());
    ensure!(refusal.as_ref().is_some_and(|it| it.contains("feature level")), "it said {refusal:?}");
    operator.nodes[2].process.reap();
    operator.nodes[2].program = to.clone();
    operator.recover().await?;

    // The remaining rollback is an offline restore of a new snapshot.
    operator.setup.program = from.clone();
    operator.nodes.iter_mut().for_each(|node| node.program = from.clone());
    operator.restore_all(Source::Snapshot).await?;
    operator.recover().await?;
    Ok("upgraded, and rolled back in place and from a snapshot".to_owned())
}
