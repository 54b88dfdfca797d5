//! An upgrade, member by member, while one member is quarantined or in the middle of a repair.

use crate::members::metric;
use crate::operator::cluster::Operator;
use crate::operator::files;
use crate::operator::plan::Who::Member;
use crate::operator::plan::{Damage, Fault, File, FileFault, Step};
use anyhow::ensure;
use drystone_api::etcdserverpb as pb;
use drystone_cluster::{Program, Stop};
use rand::RngExt as _;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom as _;
use std::time::Duration;

/// A repair runs for at most so long before its member is paused.
const REPAIR_LIFE_MAX: Duration = Duration::from_millis(200);

/// Twelve seeds in a row give every combination of the member's state, its place in the order, and the
/// program that ends its repair.
pub(super) async fn run(
    operator: &mut Operator,
    to: &Program,
    seed: u64,
    mut random: SmallRng,
) -> anyhow::Result<String> {
    let is_repairing = seed.is_multiple_of(2);
    let old_program_repairs = (seed / 2).is_multiple_of(2);
    let place = usize::try_from(seed / 4 % 3)?;
    let mut order = [0, 1, 2];
    order.shuffle(&mut random);
    let damaged = order[place];

    operator.check_all().await?;
    quarantine(operator, damaged).await?;
    let mut state = "quarantined";
    if is_repairing {
        let life = random.random_range(Duration::ZERO..REPAIR_LIFE_MAX);
        let has_served = pause_in_repair(operator, damaged, life).await?;
        state = if has_served { "paused right after its repair" } else { "paused in its repair" };
    }
    for n in order {
        if n == damaged && old_program_repairs {
            let_repair(operator, n).await?;
        }
        operator.note(format!("member {n} is upgraded"));
        // A paused member is killed, so that it cannot end its repair first.
        let is_paused = n == damaged && is_repairing && !old_program_repairs;
        operator.nodes[n].stop(if is_paused { Stop::Kill } else { Stop::Terminate }).await?;
        operator.nodes[n].program = to.clone();
        operator.start(n)?;
        if operator.nodes[n].flags.is_empty() {
            operator.until_it_serves(n).await?;
        } else {
            until_quarantined(operator, n).await?;
        }
        operator.until_writes_go_on().await?;
    }
    let_repair(operator, damaged).await?;
    operator.check_all().await?;
    let program = if old_program_repairs { "old" } else { "new" };
    Ok(format!("member {} of the order was {state}; the {program} program repaired it", place + 1))
}

async fn quarantine(operator: &mut Operator, n: usize) -> anyhow::Result<()> {
    // The stop writes the store's files.
    operator.nodes[n].flags = vec!["--auto-repair=false".to_owned()];
    operator.step(Step::Restart(Member(n), Stop::Terminate)).await?;
    operator.until_it_serves(n).await?;
    let damage =
        Damage { file: File::LargestTable, fault: FileFault::Flipped, percent: 30, stop: None };
    operator.step(Step::Damage(Member(n), damage)).await?;
    until_quarantined(operator, n).await
}

async fn until_quarantined(operator: &mut Operator, n: usize) -> anyhow::Result<()> {
    let is_quarantined = async |operator: &mut Operator| {
        // A hash reads the values from the disk, and fails at the damage.
        let _ = operator.clients.of(n).hash_kv(pb::HashKvRequest { revision: 0 }).await;
        let endpoint = operator.nodes[n].process.client_address();
        ensure!(metric(endpoint, "drystone_digest_set_aside").await? > 0.0, "it is not");
        Ok(())
    };
    operator.until(&format!("member {n} to be quarantined"), is_quarantined).await
}

/// Whether the member was so quick that it has served again.
async fn pause_in_repair(
    operator: &mut Operator,
    n: usize,
    life: Duration,
) -> anyhow::Result<bool> {
    let answers = operator.clients.answers(n);
    operator.nodes[n].flags.clear();
    operator.step(Step::Restart(Member(n), Stop::Terminate)).await?;
    let data_dir = operator.nodes[n].data_dir();
    operator.until_true("a repair to begin", |_| files::has_given_up_data(&data_dir)).await?;
    operator.wait(life).await?;
    operator.step(Step::Fault(Member(n), Fault::Pause)).await?;
    Ok(operator.clients.answers(n) > answers)
}

/// Lets a member begin its repair or go on with it, and waits until it serves.
async fn let_repair(operator: &mut Operator, n: usize) -> anyhow::Result<()> {
    if !std::mem::take(&mut operator.nodes[n].flags).is_empty() {
        operator.step(Step::Restart(Member(n), Stop::Terminate)).await?;
    }
    operator.step(Step::Resume(Member(n))).await?;
    operator.until_it_serves(n).await.map(drop)
}
