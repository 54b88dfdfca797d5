//! Tokens: which user they belong to, and when they expire.

use super::*;
use drystone_auth::{Algorithm, Jwt};

fn list_all() -> RangeRequest {
    range("open/", "open0")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_comes_in_either_header_and_a_bad_one_is_never_ignored() {
    let guarded = Guarded::start(&[]).await;
    let mut kv = guarded.kv();
    let token = guarded.alice.as_str();
    for (key, value) in [
        ("token", token.to_owned()),
        ("token", format!("Bearer {token}")),
        ("authorization", token.to_owned()),
        ("authorization", format!("Bearer {token}")),
    ] {
        let mut request = Request::new(list_all());
        request.metadata_mut().insert(key, value.parse().unwrap());
        assert_eq!(kv.range(request).await.unwrap().into_inner().count, 2, "{key}");
    }
    let mut auth = guarded.auth();
    let unknown_now = "hsuEZDJyIutCAcuV.1";
    let unknown_yet = "hsuEZDJyIutCAcuV.99999999";
    for bad in ["", "x", "bearer x", unknown_now, unknown_yet, "e30.e30.e30"] {
        let status = auth.auth_status(by(Some(bad), AuthStatusRequest {})).await.unwrap_err();
        assert_eq!(status.code(), tonic::Code::Unauthenticated, "{bad}");
        assert_eq!(status.message(), BAD_TOKEN);
        let status = kv.range(by(Some(bad), list_all())).await.unwrap_err();
        assert_eq!(status.message(), BAD_TOKEN, "{bad}");
        let refused = watch(&guarded.channel, Some(bad), "open/1", "").await.unwrap_err();
        let reason = format!("rpc error: code = Unauthenticated desc = {BAD_TOKEN}");
        assert_eq!(refused.message(), reason);
    }
    let status = auth.auth_status(AuthStatusRequest {}).await.unwrap().into_inner();
    assert!(status.enabled && status.auth_revision > 1);
    let root = Some(guarded.root.as_str());
    auth.auth_disable(by(root, AuthDisableRequest {})).await.unwrap();
    kv.range(by(Some("x"), list_all())).await.unwrap();
    let off = authenticate(&guarded.channel, ALICE, ALICE).await.unwrap_err();
    assert_eq!(off.message(), "etcdserver: authentication is not enabled");
    auth.auth_enable(AuthEnableRequest {}).await.unwrap();
    let gone = kv.range(by(Some(token), list_all())).await.unwrap_err();
    assert_eq!(gone.message(), BAD_TOKEN, "tokens end when authentication is disabled");
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_ends_with_its_users_password_and_not_with_anothers() {
    let guarded = Guarded::start(&[]).await;
    let mut auth = guarded.auth();
    let root = Some(guarded.root.as_str());
    let change = |name: &str, password: &str, hashed: &str| AuthUserChangePasswordRequest {
        name: name.to_owned(),
        password: password.to_owned(),
        hashed_password: hashed.to_owned(),
    };
    auth.user_change_password(by(root, change(NO_ROLES, "new", ""))).await.unwrap();
    let mut kv = guarded.kv();
    let ended = kv.range(by(Some(&guarded.no_roles), list_all())).await.unwrap_err();
    assert_eq!(ended.message(), BAD_TOKEN);
    kv.range(by(Some(&guarded.alice), list_all())).await.unwrap();
    authenticate(&guarded.channel, NO_ROLES, NO_ROLES).await.unwrap_err();
    authenticate(&guarded.channel, NO_ROLES, "new").await.unwrap();

    // A hash in the request is used only by this call, and only without a password.
    let hash = drystone_auth::hash_password(b"brought along", 4, [3; 16]).unwrap();
    let hash = drystone_auth::encode_hash(&hash);
    auth.user_change_password(by(root, change(NO_ROLES, "", &hash))).await.unwrap();
    authenticate(&guarded.channel, NO_ROLES, "brought along").await.unwrap();
    let add = AuthUserAddRequest {
        name: "new".into(),
        password: "own".into(),
        hashed_password: hash,
        ..Default::default()
    };
    auth.user_add(by(root, add)).await.unwrap();
    authenticate(&guarded.channel, "new", "brought along").await.unwrap_err();
    let token = authenticate(&guarded.channel, "new", "own").await.unwrap();
    auth.user_delete(by(root, AuthUserDeleteRequest { name: "new".into() })).await.unwrap();
    let ended = kv.range(by(Some(&token), list_all())).await.unwrap_err();
    assert_eq!(ended.message(), BAD_TOKEN);
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn users_without_a_password_cannot_log_in_with_one() {
    let guarded = Guarded::start(&[]).await;
    let mut auth = guarded.auth();
    let root = Some(guarded.root.as_str());
    let add = AuthUserAddRequest {
        name: "cert".into(),
        options: Some(drystone_api::authpb::UserAddOptions { no_password: true }),
        ..Default::default()
    };
    auth.user_add(by(root, add)).await.unwrap();
    let refused = authenticate(&guarded.channel, "cert", "").await.unwrap_err();
    let text = "auth: authentication failed, password was given for no password user";
    assert_eq!((refused.code(), refused.message()), (tonic::Code::Unknown, text));
    let long =
        AuthUserAddRequest { name: "long".into(), password: "x".repeat(73), ..Default::default() };
    let refused = auth.user_add(by(root, long)).await.unwrap_err();
    assert_eq!(refused.message(), "bcrypt: password length exceeds 72 bytes");
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_simple_token_is_forgotten_at_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let (first, channel) = server(folder.path(), &[]).await;
    guard(&channel).await;
    let token = login(&channel, ROOT).await;
    first.stop().await;
    let (second, channel) = server(folder.path(), &[]).await;
    let mut auth = AuthClient::new(channel.clone());
    let refused = auth.user_list(by(Some(&token), AuthUserListRequest {})).await.unwrap_err();
    assert_eq!(refused.message(), BAD_TOKEN);
    let token = login(&channel, ROOT).await;
    auth.user_list(by(Some(&token), AuthUserListRequest {})).await.unwrap();
    second.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signed_token_carries_its_auth_revision() {
    let keys = tempfile::tempdir().unwrap();
    let secret = keys.path().join("secret");
    std::fs::write(&secret, "of this test alone").unwrap();
    let flag = format!("--auth-token=jwt,sign-method=HS256,priv-key={}", secret.display());
    let guarded = Guarded::start(&[&flag]).await;
    assert_eq!(guarded.alice.matches('.').count(), 2);
    let mut kv = guarded.kv();
    kv.range(by(Some(&guarded.alice), list_all())).await.unwrap();
    kv.put(by(Some(&guarded.alice), put("open/3", "x", 0))).await.unwrap();
    denied(kv.range(by(Some(&guarded.alice), range("secret/1", ""))).await);

    let mut auth = guarded.auth();
    let root = Some(guarded.root.as_str());
    auth.role_add(by(root, AuthRoleAddRequest { name: "more".into() })).await.unwrap();
    let old = "etcdserver: revision of auth store is old";
    let status = kv.range(by(Some(&guarded.alice), list_all())).await.unwrap_err();
    assert_eq!((status.code(), status.message()), (tonic::Code::InvalidArgument, old));
    let status = kv.put(by(Some(&guarded.alice), put("open/3", "x", 0))).await.unwrap_err();
    assert_eq!(status.message(), old);
    let refused = watch(&guarded.channel, Some(&guarded.alice), "open/1", "").await.unwrap_err();
    assert_eq!(refused.message(), format!("rpc error: code = InvalidArgument desc = {old}"));
    // Root's token stays valid after each change.
    auth.role_delete(by(root, AuthRoleDeleteRequest { role: "more".into() })).await.unwrap();
    let fresh = login(&guarded.channel, ALICE).await;
    kv.range(by(Some(&fresh), list_all())).await.unwrap();
    guarded.server.stop().await;
}

/// The errors of calls that need more than a name; `None` for those that are served.
async fn administer(channel: &Channel, token: &str, user: &str) -> [Option<String>; 8] {
    fn error<T>(answer: Result<T, Status>) -> Option<String> {
        answer.err().map(|status| status.message().to_owned())
    }
    let token = Some(token);
    let mut auth = AuthClient::new(channel.clone());
    let mut maintenance = maintenance_client::MaintenanceClient::new(channel.clone());
    let mut cluster = cluster_client::ClusterClient::new(channel.clone());
    let password = AuthUserChangePasswordRequest { name: NO_ROLES.into(), ..Default::default() };
    let mut leases = lease_client::LeaseClient::new(channel.clone());
    let revoked = error(leases.lease_revoke(by(token, LeaseRevokeRequest { id: 1 })).await);
    let removed = error(cluster.member_remove(by(token, MemberRemoveRequest { id: 1 })).await);
    [
        error(maintenance.snapshot(by(token, SnapshotRequest {})).await),
        error(maintenance.hash_kv(by(token, HashKvRequest::default())).await),
        error(maintenance.defragment(by(token, DefragmentRequest {})).await),
        error(auth.user_get(by(token, AuthUserGetRequest { name: user.into() })).await),
        error(auth.role_list(by(token, AuthRoleListRequest {})).await),
        error(auth.user_change_password(by(token, password)).await),
        removed.filter(|text| text != "etcdserver: member not found"),
        revoked.filter(|text| text != "etcdserver: requested lease not found"),
    ]
}

/// etcd refuses such a token for keys only.
#[tokio::test(flavor = "multi_thread")]
async fn a_signed_token_administers_until_its_users_password_is_changed() {
    let (keys, data) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let secret = keys.path().join("secret");
    std::fs::write(&secret, "of this test alone").unwrap();
    let flag = format!("--auth-token=jwt,sign-method=HS256,priv-key={}", secret.display());
    let (first, channel) = server(data.path(), &[&flag]).await;
    guard(&channel).await;
    let served = [const { None }; 8];
    let refused = [(); 8].map(|()| Some("etcdserver: revision of auth store is old".to_owned()));
    let (root, alice) = (login(&channel, ROOT).await, login(&channel, ALICE).await);
    let mut auth = AuthClient::new(channel.clone());
    let promote = AuthUserGrantRoleRequest { user: ALICE.into(), role: ROOT.into() };
    auth.user_grant_role(by(Some(&root), promote.clone())).await.unwrap();
    assert_eq!(administer(&channel, &alice, ALICE).await, served);

    auth.user_delete(by(Some(&root), AuthUserDeleteRequest { name: ALICE.into() })).await.unwrap();
    let add = AuthUserAddRequest { name: ALICE.into(), ..Default::default() };
    auth.user_add(by(Some(&root), add)).await.unwrap();
    auth.user_grant_role(by(Some(&root), promote)).await.unwrap();
    assert_eq!(administer(&channel, &alice, ALICE).await, refused, "another user of that name");
    assert_eq!(administer(&channel, &root, ROOT).await, served, "the changes were of others");

    let (name, password) = (ROOT.to_owned(), "changed".to_owned());
    let change = AuthUserChangePasswordRequest { name, password, ..Default::default() };
    auth.user_change_password(by(Some(&root), change)).await.unwrap();
    assert_eq!(administer(&channel, &root, ROOT).await, refused);

    first.stop().await;
    let (second, channel) = server(data.path(), &[&flag]).await;
    let fresh = authenticate(&channel, ROOT, "changed").await.unwrap();
    assert_eq!(administer(&channel, &root, ROOT).await, refused, "after a restart");
    assert_eq!(administer(&channel, &fresh, ROOT).await, served);
    second.stop().await;
}

/// A signed token or a certificate may name an unknown user. etcd serves all calls that need no key
/// permission. Regression: here a monitor got an error and reported the cluster as unhealthy.
#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_user_with_a_valid_token_may_query_status_and_use_leases() {
    let keys = tempfile::tempdir().unwrap();
    let secret = keys.path().join("secret");
    std::fs::write(&secret, "of this test alone").unwrap();
    let flag = format!("--auth-token=jwt,sign-method=HS256,priv-key={}", secret.display());
    let guarded = Guarded::start(&[&flag]).await;
    let status = AuthStatusRequest {};
    let revision = guarded.auth().auth_status(status).await.unwrap().into_inner().auth_revision;
    let since_1970 = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap();
    let jwt = Jwt::new(Algorithm::Hs256, None, Some(b"of this test alone"), READY_MAX).unwrap();
    let token = jwt.sign("monitor", revision, since_1970).unwrap();
    let monitor = Some(token.as_str());

    let mut maintenance = maintenance_client::MaintenanceClient::new(guarded.channel.clone());
    maintenance.status(by(monitor, StatusRequest {})).await.unwrap();
    maintenance.alarm(by(monitor, AlarmRequest::default())).await.unwrap();
    let mut cluster = cluster_client::ClusterClient::new(guarded.channel.clone());
    cluster.member_list(by(monitor, MemberListRequest::default())).await.unwrap();
    let mut leases = lease_client::LeaseClient::new(guarded.channel.clone());
    leases.lease_grant(by(monitor, LeaseGrantRequest { ttl: 600, id: 9 })).await.unwrap();
    let ask = LeaseTimeToLiveRequest { id: 9, keys: true };
    let left = leases.lease_time_to_live(by(monitor, ask)).await.unwrap().into_inner();
    assert_eq!(left.granted_ttl, 600);
    let renew = tokio_stream::once(LeaseKeepAliveRequest { id: 9 });
    let mut renewed = leases.lease_keep_alive(by(monitor, renew)).await.unwrap().into_inner();
    assert_eq!(renewed.message().await.unwrap().unwrap().ttl, 600);

    // Calls that need a permission are denied.
    denied(guarded.kv().range(by(monitor, range("open/1", ""))).await);
    denied(guarded.kv().put(by(monitor, put("open/1", "x", 9))).await);
    denied(
        leases.lease_time_to_live(by(monitor, LeaseTimeToLiveRequest { id: 7, keys: true })).await,
    );
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_tokens_no_user_can_log_in() {
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = server(folder.path(), &["--auth-token="]).await;
    guard(&channel).await;
    let refused = authenticate(&channel, ROOT, ROOT).await.unwrap_err();
    let failed = "etcdserver: authentication failed, invalid user ID or password";
    assert_eq!(refused.message(), failed);
    server.stop().await;
}

/// A restore takes a cluster back to fewer changes and to earlier passwords, as the second server has here.
#[tokio::test(flavor = "multi_thread")]
async fn a_signed_token_needs_the_password_that_it_was_issued_for() {
    let secret = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&secret, "of this test alone").unwrap();
    let flag = format!("--auth-token=jwt,sign-method=HS256,priv-key={}", secret.path().display());
    let (later, restored) = (Guarded::start(&[&flag]).await, Guarded::start(&[&flag]).await);
    let (name, password) = (ALICE.to_owned(), "later".to_owned());
    let change = AuthUserChangePasswordRequest { name, password, ..Default::default() };
    later.auth().user_change_password(by(Some(&later.root), change)).await.unwrap();

    let token = authenticate(&later.channel, ALICE, "later").await.unwrap();
    later.kv().range(by(Some(&token), list_all())).await.unwrap();
    let refusal = restored.kv().range(by(Some(&token), list_all())).await.unwrap_err();
    assert_eq!(refusal.message(), BAD_TOKEN);
    later.server.stop().await;
    restored.server.stop().await;
}
