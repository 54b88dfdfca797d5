//! Data goes from etcd to Drystone and back by snapshots, with random load on each server.

mod contents;
mod load;

use crate::members::retrying_client;
use anyhow::{Context as _, ensure};
use contents::Contents;
use drystone_api::etcdserverpb as pb;
use drystone_client::{Client, Credentials};
use drystone_cluster::{Member, Program, Stop};
use load::RandomWorkload;
use rand::RngExt as _;
use rand::rngs::SmallRng;
use std::path::Path;
use tokio::process::Command;

/// Name and password of the user that does everything, and the name of its role.
const ROOT: &str = "root";

pub(super) async fn run(
    member: &mut Member,
    etcd: &Program,
    drystone: &Program,
    mut random: SmallRng,
) -> anyhow::Result<String> {
    member.ready().await?;
    let has_auth = random.random();
    if has_auth {
        enable_auth(&member.client()).await?;
    }
    let mut load = RandomWorkload::new(random);
    let mut hashes = 0;
    for (from, to) in [(etcd, drystone), (drystone, etcd)] {
        let step = async {
            let client = connect(member).await?;
            load.run(&client).await?;
            let revisions = load.sample_revisions();
            let saved = Contents::read(&client, &revisions).await?;
            let snapshot = member.log_path().with_file_name(format!("{}.db", from.kind()));
            save(etcd, member, has_auth, &snapshot).await?;
            member.stop(Stop::Kill).await?;
            restore(to, member, &snapshot).await?;
            let anonymous = member.client().user_list(pb::AuthUserListRequest {}).await;
            ensure!(anonymous.is_err() == has_auth, "authentication changed: {anonymous:?}");
            saved.compare(&Contents::read(&connect(member).await?, &revisions).await?)?;
            anyhow::Ok(revisions.len())
        };
        hashes += step.await.with_context(|| format!("from {} to {}", from.kind(), to.kind()))?;
    }
    load.run(&connect(member).await?).await.context("on the restored etcd")?;
    let auth = if has_auth { "with" } else { "without" };
    Ok(format!("{hashes} equal hashes, {} revisions watched, {auth} auth", load.revision))
}

async fn enable_auth(client: &Client) -> anyhow::Result<()> {
    let name = ROOT.to_owned();
    let password = ROOT.to_owned();
    client.user_add(pb::AuthUserAddRequest { name, password, ..Default::default() }).await?;
    let grant = pb::AuthUserGrantRoleRequest { user: ROOT.into(), role: ROOT.into() };
    client.user_grant_role(grant).await?;
    client.auth_enable(pb::AuthEnableRequest {}).await?;
    Ok(())
}

/// A client that is logged in if authentication is enabled.
async fn connect(member: &Member) -> anyhow::Result<Client> {
    let mut config = retrying_client(&[member.client_address().to_owned()]).config().clone();
    config.credentials = Credentials::Password { user: ROOT.into(), password: ROOT.into() };
    Ok(Client::connect(config).await?)
}

/// Saves a snapshot with the etcdctl that belongs to `etcd`.
async fn save(etcd: &Program, member: &Member, has_auth: bool, to: &Path) -> anyhow::Result<()> {
    let mut command = Command::new(etcd.path().with_file_name("etcdctl"));
    command.args(["--endpoints", member.client_address(), "snapshot", "save"]).arg(to);
    command.args(has_auth.then(|| format!("--user={ROOT}:{ROOT}")));
    crate::tools::finish(&mut command).await.map(drop)
}

/// Restores a snapshot with the tool of `program`, and starts that as the member.
async fn restore(program: &Program, member: &mut Member, snapshot: &Path) -> anyhow::Result<()> {
    let is_etcd = program.kind() == "etcd";
    let mut command = Command::new(match is_etcd {
        // etcdutl exists since 3.5.
        true if program.version() < "3.5" => program.path().with_file_name("etcdctl"),
        true => program.path().with_file_name("etcdutl"),
        false => program.path().to_owned(),
    });
    let data_dir = snapshot.with_extension("restored");
    command.args((!is_etcd).then_some("utl")).args(["snapshot", "restore"]).arg(snapshot);
    command.args(["--name", member.name(), "--initial-cluster", &member.entry()]);
    command.args(["--initial-advertise-peer-urls", &member.peer_url()]);
    crate::tools::finish(command.arg("--data-dir").arg(&data_dir)).await?;
    member.replace(program, data_dir);
    member.spawn()?;
    Ok(member.ready().await?)
}
