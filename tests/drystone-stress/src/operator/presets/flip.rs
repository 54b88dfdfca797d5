//! One byte after another is corrupted, in every kind of file. The member must come back without help.

use crate::operator::cluster::Operator;
use crate::operator::files;
use crate::operator::node::Data;
use crate::operator::plan::{Step, Who::Member};
use anyhow::ensure;
use drystone_cluster::Stop;
use rand::RngExt as _;
use rand::rngs::SmallRng;
use std::time::Duration;

/// Frequent scans, and flushes that move most keys from the log to the store's files.
pub(super) const FLAGS: [&str; 3] =
    ["--damage-scan-interval=300ms", "--snapshot-count=200", "--snapshot-catchup-entries=200"];
const SCANS: Step = Step::Wait(Duration::from_secs(1));
const FLIPS: usize = 20;

pub(super) async fn run(operator: &mut Operator, mut random: SmallRng) -> anyhow::Result<String> {
    operator.check_all().await?;
    let mut repairs = 0;
    for _ in 0..FLIPS {
        let n = random.random_range(0..operator.nodes.len());
        let data_dir = operator.nodes[n].data_dir();
        operator.nodes[n].data = Data::Repairable;
        let flipped = files::flip_any(&data_dir, &mut random)?;
        operator.note(flipped);

        // A scan finds some corruption, and only a start finds the rest.
        if random.random() {
            operator.step(SCANS).await?;
            operator.until_it_serves(n).await?;
        }
        let stop = if random.random() { Stop::Kill } else { Stop::Terminate };
        operator.steps(&[Step::Restart(Member(n), stop), SCANS]).await?;
        operator.check_members().await?;
        ensure!(operator.nodes[n].exits == 0, "member {n} has exited");

        repairs += usize::from(files::has_given_up_data(&data_dir));
        files::forget_repairs(&data_dir)?;
        operator.forget_harm(n);
    }
    Ok(format!("{repairs} of {FLIPS} flips needed a repair"))
}
