//! `--join`: a member without data adds itself to a running cluster. `drystone_admin::join` decides the steps.

use super::join::{Joining, check_versions};
use crate::member::transport::parse_urls;
use anyhow::{Context as _, anyhow, bail, ensure};
use drystone_admin::join::{Step, next_step};
use drystone_api::adminpb::Member;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb as pb;
use drystone_client::{Client, Credentials, Endpoint, TlsSettings};
use drystone_common::text::shell_word;
use drystone_config::{ClusterState, Config, JoinConfig, is_secure};
use drystone_datadir::Layout;
use drystone_peer::{ClusterInfo, Fetch};
use drystone_types::MemberId;
use drystone_types::text::with_sources;
use futures::future::join_all;
use std::time::Duration;
use tokio::time::Instant;

const CALL_TIMEOUT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_secs(1);
/// For how long an unreachable cluster is retried, and one that cannot take a member right now.
const UNREACHABLE_MAX: Duration = Duration::from_secs(15);
const BUSY_MAX: Duration = Duration::from_secs(300);

/// Never falls back to bootstrapping a cluster. A restart after an error continues with the same learner.
pub(super) async fn enroll(
    config: &mut Config,
    join: &JoinConfig,
    layout: &Layout,
) -> anyhow::Result<Joining> {
    // An operator has already authorized a replacement, and the credentials for joining may have expired.
    if let Some(joining) = super::successor::take_over(config, layout, &[]).await? {
        return Ok(joining);
    }

    let failed = || format!("cannot join the cluster at {}", join.urls.join(","));
    let client = connect(join).with_context(failed)?;
    let began = Instant::now();
    let mut logged = String::new();

    loop {
        let error = match try_step(config, &client, layout).await {
            Ok(Some(joining)) => return Ok(joining),
            Ok(None) => continue,
            Err(error) => error,
        };

        let Some((patience, advice)) = error.downcast_ref().map(advise) else {
            return Err(error.context(failed()));
        };
        let reason = format!("{error:#}. {advice}");
        if began.elapsed() >= patience {
            return Err(anyhow!(reason).context(failed()));
        }
        if reason != logged {
            tracing::warn!(reason, "cannot join the cluster yet; retrying");
            logged = reason;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn advise(error: &drystone_client::Error) -> (Duration, &'static str) {
    if error.is(EtcdError::TooManyLearners) {
        (
            BUSY_MAX,
            "Members join one at a time. If a learner in `drystone ctl cluster status` is stuck, remove it",
        )
    } else if error.is(EtcdError::Unhealthy) || error.is(EtcdError::PeerURLExist) {
        (BUSY_MAX, "If a member is permanently down, replace or remove it first")
    } else if error.is_deadline() || error.is_transient() {
        (
            UNREACHABLE_MAX,
            "Check that --join is a client URL, that the cluster has quorum, and that the cluster \
             accepts the certificate in --join-cert-file",
        )
    } else {
        (
            Duration::ZERO,
            "Joining requires the root role: set --join-user and --join-password, or \
             --join-cert-file and --join-key-file",
        )
    }
}

fn connect(join: &JoinConfig) -> anyhow::Result<Client> {
    let endpoints = join.urls.iter().map(|url| Endpoint::parse(url)).collect::<Result<_, _>>()?;
    let mut config = drystone_client::Config::new(endpoints);
    config.timeouts.call = Some(CALL_TIMEOUT);

    if join.urls.iter().any(|url| is_secure(url)) {
        config.tls = Some(TlsSettings {
            client_pair: join.pair.clone(),
            trusted_ca: join.trusted_ca.clone(),
            ..TlsSettings::default()
        });
    }
    if let Some((user, password)) = join.login.clone() {
        config.credentials = Credentials::Password { user, password };
    }
    Ok(Client::new(config)?)
}

async fn try_step(
    config: &mut Config,
    client: &Client,
    layout: &Layout,
) -> anyhow::Result<Option<Joining>> {
    let list = client.member_list(pb::MemberListRequest { linearizable: true }).await?;
    let members = Vec::from_iter(list.members.into_iter().map(Member::from));
    let own_urls = config.initial_advertise_peer_urls.clone();

    let (id, votes) =
        match next_step(&members, &config.name, &own_urls).map_err(anyhow::Error::msg)? {
            Step::AddLearner => (0, true),
            Step::Start { id, votes } => (id, votes),
            Step::Lost(_) => return rejoin(config, members, layout).await.map(Some),
        };

    // Whatever would keep this member from starting is found before the cluster is changed.
    let fetch = Fetch::new(crate::tls::dialer(config)?, CALL_TIMEOUT);
    let info = ask_peers(
        &fetch,
        members.iter().filter(|member| member.id != id),
        list.header.unwrap_or_default().cluster_id,
    )
    .await?;
    let joining =
        Joining::new(&info, MemberId(id), &check_versions(&fetch, &info, MemberId(id)).await?);
    ensure!(
        !joining.is_open_to_etcd,
        "the cluster runs etcd or is in mixed mode. Use `member add --learner`, as described in \
         the migration guide"
    );
    layout.create()?;

    if id == 0 {
        ensure!(
            !is_loopback(&own_urls) || members.iter().all(|member| is_loopback(&member.peer_urls)),
            "the other members cannot reach {}. Set --listen-peer-urls and --initial-advertise-peer-urls",
            own_urls.join(",")
        );
        client.member_add(pb::MemberAddRequest { peer_ur_ls: own_urls, is_learner: true }).await?;
        return Ok(None);
    }

    super::successor::write_note(layout, info.cluster, id, votes)?;
    tracing::info!(cluster = %info.cluster, member = %MemberId(id), "joining a running cluster");
    Ok(Some(joining))
}

async fn rejoin(
    config: &mut Config,
    members: Vec<Member>,
    layout: &Layout,
) -> anyhow::Result<Joining> {
    config.initial_cluster =
        members.into_iter().map(|member| (member.name, member.peer_urls)).collect();
    config.initial_cluster_state = ClusterState::Existing;

    super::rejoin::rejoin(config, layout, None).await?.with_context(|| {
        format!(
            "{0} is already a member, but {1} has no data. Check --data-dir. If the data is lost, run \
             `drystone ctl member replace {2}`, and start this member again",
            config.name,
            config.data_dir.display(),
            shell_word(&config.name)
        )
    })
}

async fn ask_peers(
    fetch: &Fetch,
    members: impl Iterator<Item = &Member>,
    cluster: u64,
) -> anyhow::Result<ClusterInfo> {
    let urls = parse_urls(members.flat_map(|member| &member.peer_urls));
    let mut errors = Vec::new();
    for (url, response) in
        urls.iter().zip(join_all(urls.iter().map(|url| fetch.members(url))).await)
    {
        match response {
            Ok(info) if info.cluster.0 == cluster => return Ok(info),
            Ok(_) => errors.push(format!("{url} belongs to a different cluster")),
            Err(error) => errors.push(with_sources(&error)),
        }
    }
    bail!(
        "no member responds on its peer port ({}). Check the network, --peer-cert-file and --peer-trusted-ca-file",
        errors.join("; ")
    )
}

fn is_loopback(urls: &[String]) -> bool {
    let is_local = |host: &str| {
        host == "localhost"
            || host
                .parse()
                .is_ok_and(|ip: std::net::IpAddr| ip.is_loopback() || ip.is_unspecified())
    };
    parse_urls(urls).iter().all(|url| is_local(url.host()))
}
