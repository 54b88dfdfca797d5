//! How much of its store a member reads for a restart, and for a watch with few events.

use super::driver::{Driver, Measure, RUN_MAX, pid};
use super::launch;
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb::WatchCreateRequest;
use drystone_cluster::{Cluster, Program, Stop, process};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const VALUE_BYTES: u64 = 8 << 10;
/// Reads count for this long after the first answer, because a start may leave them for later.
const AFTER_START: Duration = Duration::from_secs(3);

/// The kilobytes that each of the two reads, and those of all values.
pub(super) async fn run(
    program: &Program,
    mib: u32,
    driver: &Driver,
) -> anyhow::Result<Vec<[Measure; 2]>> {
    let mut cluster = Cluster::start(program, &launch(1)).await?;
    let stored = u64::from(mib) << 20;
    // With an event at each end, the watch has passed the whole history when it has both.
    for (prefix, keys) in [("quiet/", 1), ("busy/", stored / VALUE_BYTES), ("quiet/", 1)] {
        let keys = format!("--prefix {prefix} --keys {keys} --total {keys} --sequential");
        let puts =
            driver.measure(&cluster, &format!("put --val-size {VALUE_BYTES} {keys}")).await?;
        ensure!(puts.errors == 0.0, "{} puts failed", puts.errors);
    }
    cluster.member_mut(0).restart(Stop::Terminate).await?;
    sleep(AFTER_START).await;
    let read = || process::read_bytes(pid(&cluster, 0)?).context("the system counts no reads");
    let restart = read()?;

    let key = "quiet/".into();
    let range_end = "quiet0".into();
    let quiet = WatchCreateRequest { key, range_end, start_revision: 1, ..Default::default() };
    let mut watch = cluster.client().watch(quiet, Default::default());
    let mut events = 0;
    while events < 2 {
        events += timeout(RUN_MAX, watch.next()).await??.context("the watch ended")?.events.len();
    }
    let row = |read| [read, stored].map(|bytes| Measure::of(bytes as f64 / 1e3));
    Ok(vec![row(restart), row(read()? - restart)])
}
