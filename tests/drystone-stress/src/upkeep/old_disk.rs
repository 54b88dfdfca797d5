//! A member's data directory is replaced by an older copy of itself, as when a volume is restored
//! from a snapshot, while another member is away.

use super::{POLL, STEP_MAX, check, missing, put, restart_if_ended};
use crate::members::retrying_client;
use anyhow::{Context as _, ensure};
use drystone_cluster::{Cluster, Member, Stop};
use rand::Rng as _;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom as _;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;
use tokio::time::Instant;

/// Writes that two members acknowledge before one of them loses them.
const WRITES: usize = 30;
/// The member with all writes runs on for at most so long.
const LIFE_MAX: Duration = Duration::from_secs(2);
/// For how long it is checked whether the two others accept writes.
const WITHOUT: Duration = Duration::from_secs(8);
/// Limit on one attempt to write to them.
const ATTEMPT: Duration = Duration::from_secs(2);
/// What a member logs after the first message of a leader.
const CONTACT: [&str; 2] = ["leader changed", "lacks entries"];
/// What a member logs when it cannot recover by itself: the command that helps.
const ADVICE: &str = "member remove";

pub(super) async fn run(cluster: &mut Cluster, mut random: SmallRng) -> anyhow::Result<String> {
    cluster.ready().await?;
    let mut order = [0, 1, 2];
    order.shuffle(&mut random);
    let [a, b, c] = order;

    cluster.member_mut(b).stop(Stop::Terminate).await?;
    cluster.member_mut(c).stop(Stop::Terminate).await?;
    let data_dir = cluster.members()[c].data_dir().to_owned();
    let copy = data_dir.with_extension("old");
    copy_dir(&data_dir, &copy).context("cannot copy the data directory")?;
    cluster.member_mut(c).spawn()?;
    cluster.member_mut(c).ready().await?;
    let written = write(cluster, [a, c]).await?;

    cluster.member_mut(c).stop(Stop::Kill).await?;
    std::fs::remove_dir_all(&data_dir).context("cannot remove the data directory")?;
    std::fs::rename(&copy, &data_dir).context("cannot put the old data directory back")?;
    let log_bytes = std::fs::metadata(cluster.members()[c].log_path())?.len();
    cluster.member_mut(c).spawn()?;
    contact(&cluster.members()[c], log_bytes).await?;
    let life = random.random_range(Duration::ZERO..LIFE_MAX);
    tokio::time::sleep(life).await;
    cluster.member_mut(a).stop(Stop::Kill).await?;
    cluster.member_mut(b).spawn()?;

    let accepts = without(cluster, [b, c], &written).await?;
    cluster.member_mut(a).spawn()?;
    let healed = heal(cluster, c, &written).await?;
    let wrote = if accepts { "had all and wrote" } else { "waited" };
    Ok(format!("killed after {life:.1?}, the others {wrote}; {healed}"))
}

/// Waits until a member has received a message of the leader: before that, nothing can tell it that
/// its data is old.
async fn contact(member: &Member, log_bytes: u64) -> anyhow::Result<()> {
    let until = Instant::now() + STEP_MAX;
    let from = usize::try_from(log_bytes)?;
    loop {
        let log = std::fs::read(member.log_path())?;
        let new = String::from_utf8_lossy(log.get(from..).unwrap_or_default()).into_owned();
        if CONTACT.iter().any(|message| new.contains(message)) {
            return Ok(());
        }
        ensure!(Instant::now() < until, "no leader contacts the member with the old disk");
        tokio::time::sleep(POLL).await;
    }
}

fn copy_dir(from: &Path, to: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let to = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_dir(&entry.path(), &to)?;
        } else {
            std::fs::copy(entry.path(), to)?;
        }
    }
    Ok(())
}

fn endpoints(cluster: &Cluster, members: [usize; 2]) -> Vec<String> {
    members.map(|member| cluster.members()[member].client_address().to_owned()).into()
}

async fn write(cluster: &Cluster, members: [usize; 2]) -> anyhow::Result<BTreeSet<String>> {
    let client = retrying_client(&endpoints(cluster, members));
    let mut written = BTreeSet::new();
    for n in 0..WRITES {
        let key = format!("upkeep/{n:08}");
        put(&client, &key).await.context("two of three members refuse a write")?;
        written.insert(key);
    }
    Ok(written)
}

/// Whether the two members accept writes while the third is away; wrong if they lack some.
async fn without(
    cluster: &Cluster,
    members: [usize; 2],
    written: &BTreeSet<String>,
) -> anyhow::Result<bool> {
    let client = retrying_client(&endpoints(cluster, members));
    let until = Instant::now() + WITHOUT;
    while Instant::now() < until {
        let attempt = tokio::time::timeout(ATTEMPT, put(&client, "upkeep/without")).await;
        if matches!(attempt, Ok(Ok(()))) {
            let missing = missing(&client, written).await?;
            ensure!(
                missing == 0,
                "writes are accepted, and {missing} of {WRITES} acknowledged ones are missing"
            );
            return Ok(true);
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(false)
}

/// Waits until all members serve, or the one with the old disk has logged what to do.
async fn heal(
    cluster: &mut Cluster,
    old: usize,
    written: &BTreeSet<String>,
) -> anyhow::Result<String> {
    let until = Instant::now() + STEP_MAX;
    let mut restarts = 0;
    loop {
        let member = cluster.member_mut(old);
        if member.log_tail().contains(ADVICE) {
            let member = cluster.remove_member(old);
            cluster.ready().await?;
            check(cluster.members(), written).await?;
            return Ok(format!("{} said what to do", member.name()));
        }
        restart_if_ended(member, &mut restarts).await.context("the member with the old disk")?;
        if answers(member).await {
            cluster.ready().await?;
            check(cluster.members(), written).await?;
            return Ok(format!("all healed, {restarts} restart(s)"));
        }
        ensure!(
            Instant::now() < until,
            "the member with the old disk is not back within {STEP_MAX:?}, and gives no advice"
        );
        tokio::time::sleep(POLL).await;
    }
}

/// Whether a member answers a linearizable read.
async fn answers(member: &Member) -> bool {
    let client = retrying_client(&[member.client_address().to_owned()]);
    let nothing = BTreeSet::new();
    matches!(tokio::time::timeout(ATTEMPT, missing(&client, &nothing)).await, Ok(Ok(_)))
}
