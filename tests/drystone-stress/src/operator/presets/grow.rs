//! One member becomes three as quickly as an operator or a script can add them.

use super::EXITS_MAX;
use crate::operator::cluster::Operator;
use anyhow::ensure;
use rand::RngExt as _;
use rand::rngs::SmallRng;
use std::time::Duration;

/// A member is added at most so long after the one before gave its first answer.
const GAP_MAX: Duration = Duration::from_millis(1500);

pub(super) async fn run(operator: &mut Operator, mut random: SmallRng) -> anyhow::Result<String> {
    operator.until("an answer of the first member", async |it| it.id(0).await).await?;
    let mut seen = Vec::new();
    for ordinal in ["second", "third"] {
        // Most of them early: that is where members know least of each other.
        let gap = GAP_MAX.mul_f64(random.random::<f64>().powi(3));
        operator.wait(gap).await?;
        operator.note(format!("the {ordinal} member is added after {gap:.1?}"));
        let n = operator.add_node()?;
        operator.add(n, false).await?;
        operator.until("its first answer", async |it| it.id(n).await).await?;
        operator.until_writes_go_on().await?;
        let exits = operator.nodes[n].exits;
        ensure!(exits <= EXITS_MAX, "the {ordinal} member exits {exits} times");
        seen.push(format!("{ordinal} after {gap:.1?}, {exits} restart(s)"));
    }
    Ok(seen.join("; "))
}
