//! Changes of membership, with all members in one process.

use crate::put;
use drystone_api::activitypb::{IdentifyRequest, activity_client::ActivityClient};
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::cluster_client::ClusterClient;
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_api::etcdserverpb::maintenance_client::MaintenanceClient;
use drystone_config::Config;
use drystone_peer::{CallError, Fetch, TcpDialer};
use drystone_server::Server;
use futures::future::join_all;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tonic::transport::Channel;

/// Timeout of every wait.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(20);

/// One member: its ports, its data directory, and its server while it runs.
pub(crate) struct Member {
    name: String,
    client: String,
    pub(crate) peer: String,
    folder: TempDir,
    pub(crate) server: Option<Server>,
}

impl Member {
    pub(crate) fn new(name: &str) -> Self {
        let [client, peer] = [(); 2].map(|()| format!("http://127.0.0.1:{}", crate::free_port()));
        let folder = tempfile::tempdir().unwrap();
        Self { name: name.to_owned(), client, peer, folder, server: None }
    }

    fn config(&self, cluster: &str, args: &[&str]) -> Config {
        let own = [
            format!("--name={}", self.name),
            format!("--data-dir={}", self.folder.path().display()),
            format!("--listen-client-urls={}", self.client),
            format!("--advertise-client-urls={}", self.client),
            format!("--listen-peer-urls={}", self.peer),
            format!("--initial-advertise-peer-urls={}", self.peer),
            format!("--initial-cluster={cluster}"),
        ];
        crate::parsed(own, args)
    }

    pub(crate) async fn start(&mut self, cluster: &str, args: &[&str]) {
        self.server = Some(crate::start_server(self.config(cluster, args)).await.unwrap());
    }

    pub(crate) fn entry(&self) -> String {
        format!("{}={}", self.name, self.peer)
    }

    async fn channel(&self) -> Channel {
        crate::auth::connect(self.client.clone()).await
    }

    pub(crate) async fn cluster(&self) -> ClusterClient<Channel> {
        ClusterClient::new(self.channel().await)
    }

    async fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel().await)
    }

    async fn status(&self) -> pb::StatusResponse {
        let mut client = MaintenanceClient::new(self.channel().await);
        client.status(pb::StatusRequest {}).await.unwrap().into_inner()
    }

    async fn id(&self) -> u64 {
        self.status().await.header.unwrap().member_id
    }

    async fn leads(&self) -> bool {
        let status = self.status().await;
        status.leader == status.header.unwrap().member_id
    }
}

/// Sends requests to members as another member does.
fn fetch() -> Fetch {
    Fetch::new(Arc::new(TcpDialer), PATIENCE)
}

pub(crate) fn initial(members: &[Member]) -> String {
    members.iter().map(Member::entry).collect::<Vec<_>>().join(",")
}

/// A cluster of three members with one key.
pub(crate) async fn three() -> Vec<Member> {
    let mut members: Vec<Member> = ["a", "b", "c"].into_iter().map(Member::new).collect();
    let cluster = initial(&members);
    for member in &mut members {
        member.start(&cluster, &[]).await;
    }
    for member in &members {
        let read = pb::RangeRequest { key: "a".into(), ..Default::default() };
        member.kv().await.range(read).await.unwrap();
    }
    members[0].kv().await.put(put("a", "1")).await.unwrap();
    members
}

/// Repeats a change that is refused because members have not been in contact for long enough.
pub(crate) async fn once_healthy<T, F: Future<Output = Result<T, tonic::Status>>>(
    mut change: impl FnMut() -> F,
) -> T {
    let done = async {
        loop {
            match change().await {
                Ok(done) => return done,
                Err(status) => assert_eq!(status.message(), "etcdserver: unhealthy cluster"),
            }
            tokio::time::sleep(PAUSE).await;
        }
    };
    tokio::time::timeout(PATIENCE, done).await.unwrap()
}

async fn leader(members: &[Member]) -> usize {
    let found = async {
        loop {
            for (n, member) in members.iter().enumerate() {
                if member.server.is_some() && member.leads().await {
                    return n;
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
    };
    tokio::time::timeout(PATIENCE, found).await.unwrap()
}

pub(crate) async fn stop_all(members: Vec<Member>) {
    for member in members {
        if let Some(server) = member.server {
            server.stop().await;
        }
    }
}

/// A fourth member joins as a learner, is promoted, and votes after the leader is removed.
#[tokio::test(flavor = "multi_thread")]
async fn a_learner_joins_is_promoted_and_the_leader_is_removed() {
    let mut members = three().await;
    let mut fourth = Member::new("d");
    let mut cluster = members[0].cluster().await;
    let request = pb::MemberAddRequest { peer_ur_ls: vec![fourth.peer.clone()], is_learner: true };
    let added = once_healthy(|| {
        let (mut cluster, request) = (cluster.clone(), request.clone());
        async move { cluster.member_add(request).await }
    });
    let added = added.await.into_inner();
    let learner = added.member.unwrap();
    assert!(learner.is_learner && learner.name.is_empty());
    assert_eq!(added.members.len(), 4);
    assert!(added.members.windows(2).all(|pair| pair[0].id < pair[1].id));

    // The leader may apply the change later than the member that has answered.
    for member in &members {
        let list = pb::MemberListRequest { linearizable: true };
        member.cluster().await.member_list(list).await.unwrap();
    }

    // With different URLs the id differs even within the same second.
    let urls = vec![fourth.peer.clone(), "http://127.0.0.1:1".to_owned()];
    let again = pb::MemberAddRequest { peer_ur_ls: urls, is_learner: true };
    let again = cluster.member_add(again).await.unwrap_err();
    assert_eq!(again.message(), "etcdserver: Peer URLs already exists");

    let promote = pb::MemberPromoteRequest { id: learner.id };
    for member in &members {
        // Followers forward the request to the leader, so that every member returns the same
        // response.
        let refused = member.cluster().await.member_promote(promote).await.unwrap_err();
        assert_eq!(
            refused.message(),
            "etcdserver: can only promote a learner member which is in sync with leader"
        );
    }

    let listed = format!("{},{}", initial(&members), fourth.entry());
    fourth.start(&listed, &["--initial-cluster-state=existing"]).await;
    assert_eq!(fourth.id().await, learner.id);
    learner_serves_little(&fourth).await;

    let promoted = async {
        loop {
            match members[1].cluster().await.member_promote(promote).await {
                Ok(answer) => return answer.into_inner(),
                Err(status) => assert!(status.message().contains("in sync"), "{status:?}"),
            }
            tokio::time::sleep(PAUSE).await;
        }
    };
    let promoted = tokio::time::timeout(PATIENCE, promoted).await.unwrap();
    assert!(promoted.members.iter().all(|member| !member.is_learner));
    let twice = cluster.member_promote(promote).await.unwrap_err();
    assert_eq!(twice.message(), "etcdserver: can only promote a learner member");

    members.push(fourth);
    let led = leader(&members).await;
    let id = members[led].id().await;
    let asked = members[(led + 1) % 4].cluster().await;
    let removed = once_healthy(|| {
        let mut asked = asked.clone();
        async move { asked.member_remove(pb::MemberRemoveRequest { id }).await }
    });
    assert_eq!(removed.await.into_inner().members.len(), 3);
    let server = members[led].server.take().unwrap();
    tokio::time::timeout(PATIENCE, server.removed()).await.unwrap();
    server.stop().await;
    let gone = members.remove(led);
    let mut kv = members[2].kv().await;
    kv.put(put("a", "2")).await.unwrap();
    let read = pb::RangeRequest { key: "a".into(), ..Default::default() };
    for member in &members {
        let found = member.kv().await.range(read.clone()).await.unwrap().into_inner();
        assert_eq!(found.kvs[0].value, "2", "{}", member.name);
    }
    cluster = members[0].cluster().await;
    let unknown = cluster.member_remove(pb::MemberRemoveRequest { id }).await.unwrap_err();
    assert_eq!(unknown.message(), "etcdserver: member not found");
    drop(gone);
    stop_all(members).await;
}

/// Checks which requests of clients a learner serves.
async fn learner_serves_little(learner: &Member) {
    let refusal = "etcdserver: rpc not supported for learner";
    let status = learner.status().await;
    assert!(status.is_learner);
    let mut kv = learner.kv().await;
    let read = pb::RangeRequest { key: "a".into(), serializable: true, ..Default::default() };
    let caught_up = async {
        while kv.range(read.clone()).await.unwrap().into_inner().kvs.is_empty() {
            tokio::time::sleep(PAUSE).await;
        }
    };
    tokio::time::timeout(PATIENCE, caught_up).await.unwrap();
    let linearizable = pb::RangeRequest { serializable: false, ..read.clone() };
    assert_eq!(kv.range(linearizable).await.unwrap_err().message(), refusal);
    assert_eq!(kv.put(put("a", "x")).await.unwrap_err().message(), refusal);
    let op = pb::request_op::Request::RequestRange(read);
    let txn =
        pb::TxnRequest { success: vec![pb::RequestOp { request: Some(op) }], ..Default::default() };
    assert_eq!(kv.txn(txn).await.unwrap_err().message(), refusal);
    let list = pb::MemberListRequest { linearizable: false };
    let listed = learner.cluster().await.member_list(list).await.unwrap_err();
    assert_eq!(listed.message(), refusal);
    assert_eq!(listed.code(), tonic::Code::FailedPrecondition);
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_is_transferred_to_the_requested_member() {
    let members = three().await;
    let led = leader(&members).await;
    let (next, own) = ((led + 1) % 3, members[led].id().await);
    let target = members[next].id().await;
    let mut client = MaintenanceClient::new(members[led].channel().await);
    let answer = client.move_leader(pb::MoveLeaderRequest { target_id: own }).await.unwrap();
    assert_eq!(answer.into_inner().header, None);
    let unknown = client.move_leader(pb::MoveLeaderRequest { target_id: 7 }).await.unwrap_err();
    assert_eq!(unknown.message(), "etcdserver: bad leader transferee");
    client.move_leader(pb::MoveLeaderRequest { target_id: target }).await.unwrap();
    assert_eq!(leader(&members).await, next);
    let refused = client.move_leader(pb::MoveLeaderRequest { target_id: own }).await.unwrap_err();
    assert_eq!(refused.message(), "etcdserver: not leader");
    stop_all(members).await;
}

/// Regression: a leader that transfers its leadership before it is removed may not receive the
/// commit of its removal. The client's connection was closed without a response.
#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_removes_itself_answers_before_it_stops() {
    let mut members = three().await;
    let led = leader(&members).await;
    let id = members[led].id().await;
    let asked = members[led].cluster().await;
    let removed = once_healthy(|| {
        let mut asked = asked.clone();
        async move { asked.member_remove(pb::MemberRemoveRequest { id }).await }
    });
    let left = removed.await.into_inner().members;
    assert!(left.len() == 2 && left.iter().all(|member| member.id != id));
    let server = members[led].server.take().unwrap();
    tokio::time::timeout(PATIENCE, server.removed()).await.unwrap();
    server.stop().await;
    members[(led + 1) % 3].kv().await.put(put("a", "2")).await.unwrap();
    stop_all(members).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forced_recovery_does_not_end_the_program_that_embeds_another_member() {
    let mut members = three().await;
    let cluster = initial(&members);
    // Without a history ID, a forced recovery looks like a removal.
    let activity = ActivityClient::new(members[1].channel().await);
    crate::eventually(|| async {
        let identity = activity.clone().identify(IdentifyRequest {}).await.ok()?;
        (identity.get_ref().history_id != 0).then_some(())
    })
    .await;
    for member in &mut members {
        member.server.take().unwrap().stop().await;
    }

    members[0].start(&cluster, &["--force-new-cluster"]).await;
    members[0].kv().await.put(put("a", "2")).await.unwrap();
    members[1].start(&cluster, &[]).await;
    tokio::time::timeout(PATIENCE, members[1].server.as_ref().unwrap().removed()).await.unwrap();
    assert!(members[1].folder.path().join("member/superseded.json").exists());
    stop_all(members).await;
}

/// The others notify a removed member of its removal, even if it starts later.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_was_removed_while_it_was_away_ends() {
    let mut members = three().await;
    let led = leader(&members).await;
    let away = (led + 1) % 3;
    let id = members[away].id().await;
    let cluster = initial(&members);
    members[away].server.take().unwrap().stop().await;
    let asked = members[led].cluster().await;
    once_healthy(|| {
        let mut asked = asked.clone();
        async move { asked.member_remove(pb::MemberRemoveRequest { id }).await }
    })
    .await;
    members[away].start(&cluster, &[]).await;
    let server = members[away].server.take().unwrap();
    tokio::time::timeout(PATIENCE, server.removed()).await.unwrap();
    server.stop().await;
    members[led].kv().await.put(put("a", "2")).await.unwrap();
    stop_all(members).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn joining_a_cluster_that_is_another_is_refused() {
    let mut members: Vec<Member> = vec![Member::new("a")];
    let cluster = initial(&members);
    members[0].start(&cluster, &[]).await;
    members[0].kv().await.put(put("a", "1")).await.unwrap();
    let stranger = Member::new("s");
    let existing = &["--initial-cluster-state=existing"];
    let both = format!("{cluster},{}", stranger.entry());
    let refused = crate::start_server(stranger.config(&both, existing)).await.unwrap_err();
    let text = format!("{refused:#}");
    assert!(text.starts_with("error validating peerURLs {ClusterID:"), "{text}");
    assert!(text.ends_with(": member count is unequal"), "{text}");
    let unreachable = format!("n=http://127.0.0.1:1,{}", stranger.entry());
    let refused = crate::start_server(stranger.config(&unreachable, existing)).await.unwrap_err();
    assert_eq!(
        format!("{refused:#}"),
        "cannot fetch cluster info from peer urls: could not retrieve cluster information from \
         the given URLs"
    );
    stop_all(members).await;
}

/// Regression: a new cluster had no version at first. A member that was added then was needed to
/// commit the version, but refused to start without one.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_is_added_at_the_first_moment_joins() {
    let (mut first, mut second) = (Member::new("a"), Member::new("b"));
    first.start(&first.entry(), &[]).await;
    // The listener is bound already, so the connection waits until it is served.
    let add = pb::MemberAddRequest { peer_ur_ls: vec![second.peer.clone()], is_learner: false };
    first.cluster().await.member_add(add).await.unwrap();
    let version = fetch().version(&first.peer.parse().unwrap()).await.unwrap();
    assert_eq!(version.cluster, "3.7.0");
    let both = format!("{},{}", first.entry(), second.entry());
    second.start(&both, &["--initial-cluster-state=existing"]).await;
    second.kv().await.put(put("a", "1")).await.unwrap();
    stop_all(vec![first, second]).await;
}

/// The same for an existing cluster without a version.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_joins_a_cluster_that_needs_it_to_have_a_version() {
    let (mut first, mut second) = (Member::new("a"), Member::new("b"));
    let both = format!("{},{}", first.entry(), second.entry());
    first.start(&both, &[]).await;
    let version = fetch().version(&first.peer.parse().unwrap()).await.unwrap();
    assert_eq!(version.cluster, "not_decided");
    second.start(&both, &["--initial-cluster-state=existing"]).await;
    first.kv().await.put(put("a", "1")).await.unwrap();
    stop_all(vec![first, second]).await;
}

/// Regression: a new cluster that replaces an old one at the same URLs, member by member, was
/// mistaken for the old one.
#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_founded_under_another_token_where_the_old_one_runs() {
    let mut members = three().await;
    let cluster = initial(&members);
    for member in &mut members[..2] {
        member.server.take().unwrap().stop().await;
        member.folder = tempfile::tempdir().unwrap();
        member.start(&cluster, &["--initial-cluster-token=new"]).await;
    }
    let read = pb::RangeRequest { key: "a".into(), ..Default::default() };
    let found = members[0].kv().await.range(read).await.unwrap().into_inner();
    assert!(found.kvs.is_empty(), "{found:?}");
    stop_all(members).await;
}

/// Such members have other ids than those computed from the flags, and so has the cluster.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_lost_its_data_is_refused_by_a_cluster_without_founders() {
    let mut members = three().await;
    let cluster = initial(&members);
    for n in 0..3 {
        let id = members[n].id().await;
        members[n].server.take().unwrap().stop().await;
        let asked = members[(n + 1) % 3].cluster().await;
        once_healthy(|| {
            let mut asked = asked.clone();
            async move { asked.member_remove(pb::MemberRemoveRequest { id }).await }
        })
        .await;
        let add =
            pb::MemberAddRequest { peer_ur_ls: vec![members[n].peer.clone()], is_learner: false };
        once_healthy(|| {
            let (mut asked, add) = (asked.clone(), add.clone());
            async move { asked.member_add(add).await }
        })
        .await;
        members[n].folder = tempfile::tempdir().unwrap();
        members[n].start(&cluster, &["--initial-cluster-state=existing"]).await;
        members[n].kv().await.put(put("a", "2")).await.unwrap();
    }
    members[0].server.take().unwrap().stop().await;
    members[0].folder = tempfile::tempdir().unwrap();
    // A list without one of the members gives another cluster id.
    let two = initial(&members[..2]);
    let refused = crate::start_server(members[0].config(&two, &[])).await.unwrap_err().to_string();
    assert!(refused.contains("has already been bootstrapped"), "{refused}");
    members[0].start(&two, &["--initial-cluster-token=new"]).await;
    stop_all(members).await;
}

/// Regression: with `--auto-join` a member without data assumed a new cluster when the others did
/// not respond for a second.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_data_waits_until_others_answer() {
    let mut members: Vec<Member> = ["a", "b", "c"].into_iter().map(Member::new).collect();
    let (cluster, flags) = (initial(&members), ["--auto-join"]);
    // New members report to each other that they are new.
    join_all(members.iter_mut().map(|member| member.start(&cluster, &flags))).await;
    members[0].kv().await.put(put("a", "1")).await.unwrap();
    let old = members[2].id().await;
    for member in &mut members {
        member.server.take().unwrap().stop().await;
    }
    members[2].folder = tempfile::tempdir().unwrap();
    let wiped = members[2].peer.parse().unwrap();
    let (others, lost) = members.split_at_mut(2);
    let begin_others = async {
        while !matches!(fetch().members(&wiped).await, Err(CallError::NewMember)) {
            tokio::time::sleep(PAUSE).await;
        }
        join_all(others.iter_mut().map(|member| member.start(&cluster, &flags))).await;
    };
    let both = futures::future::join(lost[0].start(&cluster, &flags), begin_others);
    tokio::time::timeout(PATIENCE, both).await.unwrap();
    assert_ne!(members[2].id().await, old, "it forgot what it had promised under that id");
    stop_all(members).await;
}

/// Regression: a restart failed if `--initial-cluster` did not contain this member any more, or had
/// other URLs for it. This happens when manifests are generated again after changes of membership.
#[tokio::test(flavor = "multi_thread")]
async fn a_restart_does_not_look_at_the_initial_cluster() {
    let mut member = Member::new("a");
    let own = member.entry();
    member.start(&own, &[]).await;
    let id = member.id().await;
    member.kv().await.put(put("a", "1")).await.unwrap();
    for list in ["b=http://127.0.0.1:1", "a=http://127.0.0.1:1", "a=x", "no list at all"] {
        member.server.take().unwrap().stop().await;
        member.start(list, &["--initial-cluster-token=other"]).await;
        assert_eq!(member.id().await, id, "{list}");
        let read = pb::RangeRequest { key: "a".into(), ..Default::default() };
        let found = member.kv().await.range(read).await.unwrap().into_inner();
        assert_eq!(found.kvs[0].value, "1", "{list}");
    }
    stop_all(vec![member]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_member_answers_many_renewals_of_one_stream_in_order() {
    let members = three().await;
    let mut leases = pb::lease_client::LeaseClient::new(members[0].channel().await);
    for id in [1, 2] {
        leases.lease_grant(pb::LeaseGrantRequest { id, ttl: 600 * id }).await.unwrap();
    }
    // More than one batch, and every third lease does not exist.
    let ids = || (0..10_000).map(|n| n % 3);
    for member in &members {
        let mut leases = pb::lease_client::LeaseClient::new(member.channel().await);
        let requests = tokio_stream::iter(ids().map(|id| pb::LeaseKeepAliveRequest { id }));
        let mut responses = leases.lease_keep_alive(requests).await.unwrap().into_inner();
        for id in ids() {
            let response = responses.message().await.unwrap().unwrap();
            assert_eq!((response.id, response.ttl), (id, 600 * id));
        }
        assert_eq!(responses.message().await.unwrap(), None);
    }
    join_all(members.into_iter().filter_map(|member| member.server).map(Server::stop)).await;
}

/// The error of a start whose clock skips all waiting once the member has begun to rejoin.
async fn rejoin_timeout(config: Config) -> String {
    let layout = drystone_datadir::Layout::new(&config.data_dir, None);
    let skip_waiting = async move {
        while layout.rejoining().unwrap().is_none() {
            tokio::time::sleep(PAUSE).await;
        }
        tokio::time::pause();
    };

    // The other members keep the real clock.
    let start = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.spawn(skip_waiting);
        runtime.block_on(crate::start_server(config)).unwrap_err().to_string()
    };
    tokio::task::spawn_blocking(start).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn auto_join_continues_after_a_timeout_once_the_others_run() {
    const AUTO_JOIN: &[&str] = &["--auto-join"];
    let mut members = three().await;
    let cluster = initial(&members);
    for member in &mut members[1..] {
        member.server.take().unwrap().stop().await;
    }
    members[2].folder = tempfile::tempdir().unwrap();

    let refusal = rejoin_timeout(members[2].config(&cluster, AUTO_JOIN)).await;
    assert!(refusal.ends_with("restart the member to continue"), "{refusal}");

    members[0].server.take().unwrap().stop().await;
    let refusal = rejoin_timeout(members[2].config(&cluster, AUTO_JOIN)).await;
    assert!(refusal.ends_with("Start the other members, then restart this member"), "{refusal}");

    for member in &mut members {
        member.start(&cluster, AUTO_JOIN).await;
    }
    let read = pb::RangeRequest { key: "a".into(), serializable: true, ..Default::default() };
    let found = members[2].kv().await.range(read).await.unwrap().into_inner();
    assert_eq!(found.kvs[0].value, "1");
    stop_all(members).await;
}
