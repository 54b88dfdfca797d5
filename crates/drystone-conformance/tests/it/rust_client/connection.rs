//! Endpoints, tokens and certificates.

use super::keys::next_key;
use super::{session, start};
use drystone_client::etcdserverpb as pb;
use drystone_client::{Client, Config, Credentials, ErrorKind};
use drystone_cluster::{Cluster, Launch, Program, SecureCluster, Stop};
use drystone_tls::testing::{Authority, Order};

pub(super) async fn endpoints_follow_the_member_list(program: &Program) {
    let mut cluster = Cluster::start(program, &Launch::of(3)).await.unwrap();
    let client = Client::new(Config::parse(&cluster.endpoints()[..1]).unwrap()).unwrap();
    client.kv().put("a", "").await.unwrap();
    client.sync_endpoints_every(super::HANG_MAX);
    super::until(async || client.transport().endpoint_list().len() == 3).await;
    cluster.member_mut(0).stop(Stop::Kill).await.unwrap();
    client.kv().range("a").serializable().await.unwrap();
}

pub(super) async fn calls_and_streams_renew_their_token(program: &Program) {
    let (cluster, anonymous) = start(program).await;
    let (admin, root) = (cluster.client(), || "root".to_owned());
    admin
        .user_add(pb::AuthUserAddRequest { name: root(), password: root(), ..Default::default() })
        .await
        .unwrap();
    admin.role_add(pb::AuthRoleAddRequest { name: root() }).await.unwrap();
    admin
        .user_grant_role(pb::AuthUserGrantRoleRequest { user: root(), role: root() })
        .await
        .unwrap();
    admin.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
    assert_eq!(anonymous.get("a").await.unwrap_err().kind(), ErrorKind::Denied);
    assert_eq!(anonymous.watch("a").await.err().unwrap().kind(), ErrorKind::Denied);

    let credentials = Credentials::Password { user: root(), password: root() };
    let client = Client::connect(Config { credentials, ..admin.config().clone() }).await.unwrap();
    let (kv, session) = (client.kv(), session(&client.kv()).await);
    let end_tokens = async || {
        let same = pb::AuthUserChangePasswordRequest {
            name: root(),
            password: root(),
            ..Default::default()
        };
        client.user_change_password(same).await.unwrap();
    };
    end_tokens().await;
    let mut watcher = kv.watch("a").await.unwrap();
    end_tokens().await;
    kv.put("a", "").lease(session.lease()).await.unwrap();
    assert_eq!(next_key(&mut watcher).await, "a");
    end_tokens().await;
    assert!(client.keep_alive_once(session.lease()).await.unwrap().ttl > 0);
}

pub(super) async fn a_new_certificate_is_used_without_a_new_client(program: &Program) {
    let authority = Authority::new("trusted");
    let cluster =
        SecureCluster::start(program, 1, &authority, &["--client-cert-auth"]).await.unwrap();
    cluster.issue(&Authority::new("unknown"), "app", &Order::default());
    let kv = Client::new(cluster.client(0, "app").unwrap()).unwrap().kv();
    assert!(kv.get("a").await.is_err());
    cluster.issue(&authority, "app", &Order::default());
    super::until(async || kv.get("a").await.is_ok()).await;
}
