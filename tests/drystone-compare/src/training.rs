//! The load from which the compiler learns what is hot in the packaged binary.
//!
//! It differs from the benchmark in its sizes and counts, so that the binary is not tuned to
//! that. Code that it never runs is optimised for size, so it also covers what operators wait for.

use super::driver::{Driver, Measure, RUN_MAX, output};
use super::{kubeadm, launch};
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb::{
    CompactionRequest, LeaseGrantRequest, LeaseRevokeRequest, MemberRemoveRequest, PutRequest,
    RangeRequest, StatusRequest,
};
use drystone_client::Client;
use drystone_cluster::{Cluster, Program, SecureCluster, Stop};
use drystone_tls::testing::Authority;
use std::time::{Duration, Instant};
use tokio::process::Command;
use tokio::task::JoinSet;

const SMALL: &str = "--prefix small/ --keys 30000 --key-size 56 --val-size 700";
const LARGE: &str = "--prefix large/ --keys 4000 --key-size 72 --val-size 6000";
/// Only similar values reach the delta codec.
const PODS: &str = "--prefix pods/ --keys 5000";
const LOADS: [(&str, &str); 15] = [
    ("put --clients 200 --total 50000", SMALL),
    ("put --rate 400 --total 2000", SMALL),
    ("txn --clients 40 --total 12000", LARGE),
    ("range --clients 200 --total 60000", SMALL),
    ("range --clients 20 --total 20000 --serializable", LARGE),
    ("mix --clients 50 --watchers 30 --total 10000", SMALL),
    ("mix --rate 600 --watchers 4 --pages 0 --total 3000", LARGE),
    ("watch --clients 3 --watchers 300 --streams 60 --total 1500", SMALL),
    ("watch --clients 3 --watchers 200 --streams 200 --total 1500", SMALL),
    ("page --clients 3 --page-size 300 --total 1000", SMALL),
    ("count --clients 3 --total 2000", SMALL),
    ("list --clients 1 --total 12", LARGE),
    ("pods fill", PODS),
    ("pods update --total 4000 --watchers 2 --no-leases", PODS),
    ("pods list --clients 1 --total 4", PODS),
];
/// They run in a temporary folder.
const COMMANDS: [&str; 9] = [
    "ctl get large/ --prefix --stream",
    "ctl get small/ --prefix --stream --keys-only",
    "ctl endpoint hashkv",
    "ctl defrag --cluster",
    "ctl user add reader:password",
    "ctl snapshot save snapshot.db",
    "utl snapshot status snapshot.db",
    "utl snapshot restore snapshot.db",
    "ctl del small/ --prefix",
];
const TLS_CLIENTS: usize = 30;
const TLS_ROUNDS: usize = 150;
const EXIT_MAX: Duration = Duration::from_secs(60);

pub(super) async fn run(program: &Program, driver: &Driver) -> anyhow::Result<String> {
    in_clear(program, driver).await?;
    over_tls(program, driver).await?;
    Ok(String::new())
}

async fn in_clear(program: &Program, driver: &Driver) -> anyhow::Result<()> {
    let mut launch = launch(3);
    launch.limits.call = RUN_MAX;
    // So that some reads go to the files.
    launch.flags.push("--value-cache-bytes=33554432".to_owned());
    let mut cluster = Cluster::start(program, &launch).await?;
    driver.measure(&cluster, &format!("count --total 1 {SMALL}")).await?;
    for n in 0..3 {
        cluster.member_mut(n).restart(Stop::Terminate).await?;
    }
    for (load, keys) in LOADS {
        eprintln!("training: {load}");
        let Measure { errors, .. } = driver.measure(&cluster, &format!("{load} {keys}")).await?;
        ensure!(errors == 0.0, "{load}: {errors} requests failed");
    }
    let folder = tempfile::tempdir()?;
    for args in COMMANDS {
        eprintln!("training: {args}");
        let mut command = Command::new(program.path().canonicalize()?);
        command.current_dir(folder.path()).args(args.split_whitespace());
        command.env("ETCDCTL_ENDPOINTS", &cluster.endpoints()[0]);
        command.env("ETCDCTL_COMMAND_TIMEOUT", "10m");
        output(&mut command, RUN_MAX).await?;
    }
    let client = cluster.client();
    let revision = client.status(StatusRequest {}).await?.header.unwrap_or_default().revision;
    client.compact(CompactionRequest { revision, physical: true }).await?;
    let members = cluster.members().iter();
    remove_two(members.map(|member| (member.client(), member.pid())).collect()).await
}

async fn over_tls(program: &Program, driver: &Driver) -> anyhow::Result<()> {
    eprintln!("training: pods, leases, puts and reads over TLS");
    let authority = Authority::new("training");
    let cluster = SecureCluster::start(program, 3, &authority, &["--client-cert-auth"]).await?;
    for phase in ["update --rate 100 --total 800 --compact-every 3s --gets 300", "list --clients 1"]
    {
        kubeadm::measure(&cluster, driver, &format!("pods {phase} --keys 2000 --nodes 700"))
            .await?;
    }

    // All handshakes start at once, which takes long with an instrumented server on a busy machine.
    let client = |n| {
        let config = cluster.client(n, "client")?.with_connect_timeout(RUN_MAX);
        anyhow::Ok(Client::new(config.with_timeout(RUN_MAX))?)
    };
    let mut clients = JoinSet::new();
    for number in 0..TLS_CLIENTS {
        clients.spawn(use_leases(client(number % 3)?, format!("leased/{number}")));
    }
    clients.join_all().await.into_iter().collect::<anyhow::Result<()>>()?;
    let members = (0..3).map(|n| Ok((client(n)?, cluster.pid(n))));
    remove_two(members.collect::<anyhow::Result<_>>()?).await
}

async fn use_leases(client: Client, key: String) -> anyhow::Result<()> {
    for _ in 0..TLS_ROUNDS {
        let lease = client.lease_grant(LeaseGrantRequest { ttl: 600, id: 0 }).await?.id;
        let value = vec![b'v'; 3000].into();
        let put = PutRequest { key: key.clone().into(), value, lease, ..Default::default() };
        client.put(put).await?;
        client.range(RangeRequest { key: key.clone().into(), ..Default::default() }).await?;
        client.lease_revoke(LeaseRevokeRequest { id: lease }).await?;
    }
    Ok(())
}

/// Removes a follower and the leader, and waits until they have exited. A process writes its profile
/// only when it exits by itself, and a member that is stopped dies by the signal.
async fn remove_two(members: Vec<(Client, Option<i32>)>) -> anyhow::Result<()> {
    let mut ranked = Vec::new();
    for (client, pid) in members {
        let status = client.status(StatusRequest {}).await?;
        let id = status.header.unwrap_or_default().member_id;
        ranked.push((status.leader == id, id, client, pid.context("a member has ended")?));
    }
    ranked.sort_by_key(|(is_leader, ..)| *is_leader);
    let (_, _, stays, _) = ranked.remove(0);
    for (_, id, _, pid) in ranked {
        let deadline = Instant::now() + EXIT_MAX;
        // The answer can be lost with the leader, so the exit is what counts.
        while !has_exited(pid) {
            ensure!(Instant::now() < deadline, "member {id:x} is not removed after {EXIT_MAX:?}");
            let _ = stays.member_remove(MemberRemoveRequest { id }).await;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }
    Ok(())
}

/// Whether a child has ended. Its owner still has to collect it.
fn has_exited(pid: i32) -> bool {
    use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    Pid::from_raw(pid).is_some_and(|pid| matches!(waitid(WaitId::Pid(pid), options), Ok(Some(_))))
}
