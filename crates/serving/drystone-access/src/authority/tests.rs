//! Callers, identified by their tokens and by their connections.

use super::*;
use drystone_api::etcdserverpb as pb;
use drystone_limits::connection::{ConnectionInfo, PeerIdentity};
use parking_lot::Mutex;
use tonic::Extensions;
use tonic::metadata::MetadataMap;

fn caller(pairs: &[(&'static str, &'static str)]) -> Option<String> {
    let mut metadata = MetadataMap::new();
    for (key, value) in pairs {
        metadata.append(*key, value.parse().unwrap());
    }
    token(&metadata)
}

fn token(metadata: &MetadataMap) -> Option<String> {
    Caller::of(metadata, &Extensions::new()).to_pass_on().token
}

#[test]
fn the_token_comes_first_and_only_its_first_value() {
    assert_eq!(caller(&[]), None);
    assert_eq!(caller(&[("authorization", "a")]).as_deref(), Some("a"));
    assert_eq!(caller(&[("authorization", "a"), ("token", "t")]).as_deref(), Some("t"));
    assert_eq!(caller(&[("token", "t"), ("token", "u")]).as_deref(), Some("t"));
    assert_eq!(caller(&[("token", "")]).as_deref(), Some(""));
}

#[test]
fn bearer_is_stripped_once_and_as_it_is_written() {
    assert_eq!(caller(&[("token", "Bearer t")]).as_deref(), Some("t"));
    assert_eq!(caller(&[("authorization", "Bearer Bearer t")]).as_deref(), Some("Bearer t"));
    for other in ["bearer t", "Bearert", " Bearer t"] {
        let mut metadata = MetadataMap::new();
        metadata.insert("token", other.parse().unwrap());
        assert_eq!(token(&metadata).as_deref(), Some(other));
    }
}

#[test]
fn a_token_that_is_no_text_is_a_bad_one() {
    let mut metadata = MetadataMap::new();
    let bytes = http::HeaderValue::from_bytes(b"\xff\xfe").unwrap();
    metadata.as_mut().insert("token", bytes);
    assert_eq!(token(&metadata).as_deref(), Some(""));
}

#[test]
fn debug_output_has_no_token() {
    let caller = by_certificate(&[("token", "hsuEZDJyIutCAcuV.44")]);
    let shown = format!("{caller:?}");
    assert!(!shown.contains("hsuEZ"), "{shown}");
}

fn by_certificate(pairs: &[(&'static str, &'static str)]) -> Caller {
    let mut metadata = MetadataMap::new();
    for (key, value) in pairs {
        metadata.append(*key, value.parse().unwrap());
    }
    let mut extensions = Extensions::new();
    let peer = PeerIdentity { address: None, is_secure: true, common_name: Some("alice".into()) };
    extensions.insert(ConnectionInfo::new(peer));
    Caller::of(&metadata, &extensions)
}

fn bob(_: &str) -> Option<TokenOwner> {
    Some(TokenOwner { user: "bob".into(), revision: 7, is_signed: false, password_tag: None })
}

/// Users at revision 7, at which bob got his password.
fn auth(is_enabled: bool) -> Auth {
    let mut auth = Auth::default();
    let out = &mut drystone_backend::Batch::new();
    for name in ["root", "alice", "bob"] {
        auth.add_user(out, name, Some("hash".into()), false).unwrap();
    }
    auth.grant_role(out, "root", "root").unwrap();
    auth.grant_role(out, "bob", "root").unwrap();
    auth.change_password(out, "bob", Some("other".into())).unwrap();
    if is_enabled {
        auth.enable(out).unwrap();
    }
    auth
}

fn identity(user: &str) -> Option<Identity> {
    Some(Identity { user: user.into(), revision: 7 })
}

#[test]
fn a_token_counts_before_a_certificate() {
    assert_eq!(identify(&auth(true), &by_certificate(&[]), bob), Ok(identity("alice")));
    let with_token = by_certificate(&[("token", "t")]);
    assert_eq!(identify(&auth(true), &with_token, bob), Ok(identity("bob")));
    let refused = identify(&auth(true), &with_token, |_| None);
    assert_eq!(refused, Err(EtcdError::InvalidAuthToken), "and a bad one is not made good by it");
}

/// A watcher that was created in this moment would pass as one of the new login.
#[test]
fn a_simple_token_ends_as_soon_as_the_new_password_is_published() {
    let not_ended_yet = |_: &str| {
        Some(TokenOwner { user: "bob".into(), revision: 6, is_signed: false, password_tag: None })
    };
    let refused = identify(&auth(true), &by_certificate(&[("token", "t")]), not_ended_yet);
    assert_eq!(refused, Err(EtcdError::InvalidAuthToken));
}

#[test]
fn a_call_of_the_gateway_is_never_the_certificates_cve_2018_16886() {
    let mark = ("grpcgateway-accept", "*/*");
    assert_eq!(identify(&auth(true), &by_certificate(&[mark]), bob), Ok(None));
    let with_token = by_certificate(&[mark, ("authorization", "t")]);
    assert_eq!(identify(&auth(true), &with_token, bob), Ok(identity("bob")));
}

/// What is logged while `run` runs.
fn logged_lines(run: impl FnOnce()) -> String {
    let log = Arc::new(Mutex::new(Vec::new()));
    let sink = log.clone();
    let subscriber = tracing_subscriber::fmt()
        .with_max_level(tracing::Level::TRACE)
        .with_writer(move || Sink(sink.clone()))
        .finish();
    tracing::subscriber::with_default(subscriber, run);
    let bytes = log.lock().clone();
    String::from_utf8(bytes).unwrap()
}

struct Sink(Arc<Mutex<Vec<u8>>>);

impl std::io::Write for Sink {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[test]
fn a_login_by_certificate_is_logged_only_when_there_was_one_go_2024_2530() {
    const LOGIN: &str = "found command name";
    let logs_in = |enabled: bool, pairs: &[(&'static str, &'static str)]| {
        logged_lines(|| drop(identify(&auth(enabled), &by_certificate(pairs), bob))).contains(LOGIN)
    };
    assert!(logs_in(true, &[]));
    assert!(!logs_in(false, &[]), "no user logs in while authentication is off");
    assert!(!logs_in(true, &[("token", "t")]));
    assert!(!logs_in(true, &[("grpcgateway-accept", "*/*")]));
}

#[test]
fn reasons_are_those_that_clients_look_for() {
    for (error, reason) in [
        (
            EtcdError::UserEmpty,
            "rpc error: code = InvalidArgument desc = etcdserver: user name is empty",
        ),
        (
            EtcdError::InvalidAuthToken,
            "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token",
        ),
        (
            EtcdError::AuthOldRevision,
            "rpc error: code = InvalidArgument desc = etcdserver: revision of auth store is old",
        ),
        (
            EtcdError::UserNotFound,
            "rpc error: code = PermissionDenied desc = etcdserver: permission denied",
        ),
    ] {
        assert_eq!(cancel_reason(error), reason);
    }
}

#[test]
fn a_read_goes_on_unless_a_change_takes_its_permission_or_ends_its_login() {
    use drystone_auth::{Permission, PermissionKind};
    type Change = fn(&mut Auth, &mut drystone_backend::Batch);
    fn reads(key: &'static str) -> Permission {
        Permission { kind: PermissionKind::Read, key: key.into(), range_end: Bytes::new() }
    }
    // Whether the reads of alice and of bob, who is root, go on.
    let changes: [(Change, [bool; 2]); 6] = [
        (|auth, out| auth.add_user(out, "tenant", None, true).unwrap(), [true, true]),
        (|auth, out| auth.grant_permission(out, "reader", reads("b")).unwrap(), [true, true]),
        (|auth, out| auth.revoke_role(out, "alice", "reader").unwrap(), [false, true]),
        (|auth, out| auth.delete_user(out, "alice").unwrap(), [false, true]),
        (|auth, out| auth.revoke_role(out, "bob", "root").unwrap(), [true, false]),
        (|auth, out| auth.change_password(out, "bob", Some("new".into())).unwrap(), [true, false]),
    ];
    for (number, (change, expected)) in changes.into_iter().enumerate() {
        let mut auth = auth(true);
        let out = &mut drystone_backend::Batch::new();
        auth.add_role(out, "reader").unwrap();
        auth.grant_permission(out, "reader", reads("a")).unwrap();
        auth.grant_role(out, "alice", "reader").unwrap();
        let read = pb::RangeRequest { key: "a".into(), ..Default::default() };
        let granted = [by_certificate(&[]), by_certificate(&[("token", "t")])]
            .map(|caller| check(&auth, &caller, &mut read.clone(), bob).unwrap());
        change(&mut auth, out);
        assert_eq!(granted.map(|it| it.holds(&auth).is_ok()), expected, "change {number}");
    }
}

#[test]
fn a_certificate_without_a_user_can_do_nothing_while_there_are_tenants() {
    let mut auth = auth(true);
    let out = &mut drystone_backend::Batch::new();
    auth.delete_user(out, "alice").unwrap();
    let outcomes = |auth: &Auth| {
        let caller = by_certificate(&[]);
        [
            check(auth, &caller, &mut pb::LeaseGrantRequest::default(), bob).err(),
            check(auth, &caller, &mut pb::StatusRequest {}, bob).err(),
            check(auth, &caller, &mut pb::AuthStatusRequest {}, bob).err(),
        ]
    };
    assert_eq!(outcomes(&auth), [None; 3]);
    auth.set_tenant(out, Tenant { name: "shop".into(), ..Tenant::default() });
    let denied = Some(EtcdError::PermissionDenied);
    assert_eq!(outcomes(&auth), [denied, denied, None]);
}

#[test]
fn a_read_fails_if_its_tenant_has_moved_or_gone_offline_since_it_was_authorized() {
    use EtcdError::{PermissionDenied, TenantElsewhere, TenantImporting};
    use drystone_auth::{Permission, PermissionKind};
    use drystone_machine::tenancy::{Phase, TenantState, Transfer};

    let active = TenantState::Active;
    // The errors of the read, and of a new call of Drystone's own.
    for (state, phase, expected) in [
        (TenantState::Frozen, Phase::Held { seconds: 5 }, [None; 2]),
        (TenantState::Frozen, Phase::Moved { revision: 9 }, [Some(TenantElsewhere); 2]),
        (active.incomplete(1), Phase::Arriving, [Some(TenantElsewhere); 2]),
        (active.incomplete(1), Phase::Restoring, [Some(TenantImporting), None]),
        (active.removed(), Phase::Done, [Some(PermissionDenied); 2]),
    ] {
        let mut auth = auth(true);
        let out = &mut drystone_backend::Batch::new();
        let keys =
            Permission { kind: PermissionKind::Read, key: "a/".into(), range_end: "a0".into() };
        auth.add_role(out, "alice").unwrap();
        auth.grant_permission(out, "alice", keys).unwrap();
        auth.grant_role(out, "alice", "alice").unwrap();
        let tenant = Tenant { name: "alice".into(), prefix: "a/".into(), ..Tenant::default() };
        auth.set_tenant(out, tenant.clone());

        let caller = by_certificate(&[]);
        let mut read = pb::RangeRequest { key: "k".into(), ..Default::default() };
        let granted = check(&auth, &caller, &mut read, bob).unwrap();
        auth.set_tenant(out, Tenant { state, transfer: Some(Transfer { id: 1, phase }), ..tenant });
        let own_call = check(&auth, &caller, &mut Need::User, bob);
        assert_eq!([granted.holds(&auth).err(), own_call.err()], expected, "{phase:?}");
    }
}
