//! Tenants and quotas on prefixes, as clients see them.

mod connections;
mod snapshot;
mod sweep;
mod writes;

use crate::READY_MAX;
use crate::auth::{Guarded, by, denied, login, put, range};
use drystone_api::drystonepb::tenancy_change::Change;
use drystone_api::drystonepb::tenancy_client::TenancyClient;
use drystone_api::drystonepb::{
    Quota, TenancyChange, TenancyListRequest, TenancyListResponse, Tenant, TenantImport,
    TenantName, TenantSettings,
};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_api::etcdserverpb::lease_client::LeaseClient;
use drystone_api::etcdserverpb::maintenance_client::MaintenanceClient;
use drystone_api::etcdserverpb::watch_client::WatchClient;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::etcdserverpb::*;
use drystone_api::v3lockpb::{LockRequest, lock_client::LockClient};
use std::time::Duration;
use tonic::transport::Channel;
use tonic::{Code, Request, Status, Streaming};

/// A user that has logged in.
#[derive(Clone)]
struct User {
    channel: Channel,
    token: String,
}

impl User {
    fn ask<T>(&self, message: T) -> Request<T> {
        by(Some(&self.token), message)
    }

    fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone()).max_decoding_message_size(usize::MAX)
    }

    fn leases(&self) -> LeaseClient<Channel> {
        LeaseClient::new(self.channel.clone())
    }

    /// Returns the revision.
    async fn put(&self, key: &str, value: &str, lease: i64) -> Result<i64, Status> {
        let response = self.kv().put(self.ask(put(key, value, lease))).await?;
        Ok(response.into_inner().header.unwrap().revision)
    }

    async fn all_at(&self, revision: i64) -> Result<RangeResponse, Status> {
        let request = RangeRequest { revision, ..range("\0", "\0") };
        Ok(self.kv().range(self.ask(request)).await?.into_inner())
    }

    async fn grant(&self, id: i64) -> Result<i64, Status> {
        Ok(self
            .leases()
            .lease_grant(self.ask(LeaseGrantRequest { id, ttl: 600 }))
            .await?
            .into_inner()
            .id)
    }

    /// Watches all keys. Also returns the first response.
    async fn watch(
        &self,
        start_revision: i64,
    ) -> Result<(WatchResponse, Streaming<WatchResponse>), Status> {
        self.create_watch(WatchCreateRequest { start_revision, ..all_keys() }).await
    }

    async fn create_watch(
        &self,
        create: WatchCreateRequest,
    ) -> Result<(WatchResponse, Streaming<WatchResponse>), Status> {
        let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let requests = tokio_stream::once(create);
        let mut responses =
            WatchClient::new(self.channel.clone()).watch(self.ask(requests)).await?.into_inner();
        Ok((responses.message().await?.unwrap(), responses))
    }

    async fn list(&self) -> TenancyListResponse {
        let request = self.ask(TenancyListRequest {});
        TenancyClient::new(self.channel.clone()).list(request).await.unwrap().into_inner()
    }

    async fn change(&self, change: Change) -> Result<(), Status> {
        let request = self.ask(TenancyChange { change: Some(change) });
        TenancyClient::new(self.channel.clone()).change(request).await.map(drop)
    }
}

fn all_keys() -> WatchCreateRequest {
    WatchCreateRequest { range_end: "\0".into(), prev_kv: true, ..Default::default() }
}

fn settings(name: &str, quota_bytes: u64) -> TenantSettings {
    let tenant =
        Tenant { name: name.into(), prefix: format!("/tenants/{name}/"), ..Default::default() };
    TenantSettings { tenant: Some(tenant), quota_bytes }
}

fn quota(prefix: &'static str, bytes: u64, per_folder: bool) -> Change {
    Change::SetQuota(Quota { prefix: prefix.into(), bytes, per_folder })
}

/// A server with the tenants ada and bob, whose passwords are their names.
struct Site {
    guarded: Guarded,
    root: User,
    ada: User,
    bob: User,
}

impl Site {
    async fn start(flags: &[&str], quota_bytes: u64) -> Self {
        let guarded = Guarded::start(flags).await;
        let channel = guarded.channel.clone();
        let root = User { channel: channel.clone(), token: guarded.root.clone() };
        let has_level = async {
            while root.change(quota("/unused/", 1, false)).await.is_err() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(READY_MAX, has_level).await.unwrap();
        for name in ["ada", "bob"] {
            root.change(Change::AddTenant(settings(name, quota_bytes))).await.unwrap();
            let request = AuthUserChangePasswordRequest {
                name: name.into(),
                password: name.into(),
                ..Default::default()
            };
            guarded.auth().user_change_password(root.ask(request)).await.unwrap();
        }
        let ada = User { channel: channel.clone(), token: login(&channel, "ada").await };
        let bob = User { channel: channel.clone(), token: login(&channel, "bob").await };
        Self { guarded, root, ada, bob }
    }
}

#[track_caller]
fn fails_with<T: std::fmt::Debug>(result: Result<T, Status>, error: EtcdError) {
    assert_eq!(result.unwrap_err().message(), error.message());
}

#[tokio::test(flavor = "multi_thread")]
async fn two_tenants_use_the_same_keys_leases_and_locks() {
    let Site { guarded, root, ada, bob } = Site::start(&[], 1 << 20).await;
    let (_, mut events) = ada.watch(0).await.unwrap();
    for (user, value) in [(&bob, "bob's"), (&ada, "old"), (&ada, "ada's")] {
        // The second grant of ada fails. Root has a lease 7 too.
        assert_eq!(user.grant(7).await.ok(), (value != "ada's").then_some(7));
        user.put("/registry/a", value, 7).await.unwrap();
    }
    for (user, value) in [(&ada, "ada's"), (&bob, "bob's")] {
        let pairs = user.all_at(0).await.unwrap().kvs;
        assert_eq!(
            Vec::from_iter(pairs.iter().map(|it| (&it.key[..], &it.value[..], it.lease))),
            [(&b"/registry/a"[..], value.as_bytes(), 7)]
        );
        let lease = user
            .leases()
            .lease_time_to_live(user.ask(LeaseTimeToLiveRequest { id: 7, keys: true }))
            .await
            .unwrap()
            .into_inner();
        assert_eq!((lease.id, lease.keys), (7, vec!["/registry/a".into()]));
        let all =
            user.leases().lease_leases(user.ask(LeaseLeasesRequest {})).await.unwrap().into_inner();
        assert_eq!(all.leases, [LeaseStatus { id: 7 }]);
    }
    let mut seen = Vec::new();
    while seen.len() < 2 {
        seen.extend(events.message().await.unwrap().unwrap().events);
    }
    let (new, old) = (seen[1].kv.as_ref().unwrap(), seen[1].prev_kv.as_ref().unwrap());
    assert_eq!(
        (&new.key[..], new.lease, &old.key[..], &old.value[..]),
        (&b"/registry/a"[..], 7, &b"/registry/a"[..], &b"old"[..])
    );

    // Neither waits for the other.
    for user in [&ada, &bob] {
        let request = user.ask(LockRequest { name: "leader".into(), lease: 7 });
        assert_eq!(
            LockClient::new(user.channel.clone()).lock(request).await.unwrap().into_inner().key,
            "leader/7"
        );
    }
    ada.leases().lease_revoke(ada.ask(LeaseRevokeRequest { id: 7 })).await.unwrap();
    assert_eq!((ada.all_at(0).await.unwrap().count, bob.all_at(0).await.unwrap().count), (0, 2));
    let stored =
        root.kv().range(root.ask(range("/tenants/", "/tenants0"))).await.unwrap().into_inner();
    assert_eq!(stored.kvs[0].key, "/tenants/bob//registry/a");
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_list_of_a_tenant_is_whole_in_each_form() {
    let Site { guarded, ada, bob, .. } = Site::start(&[], 64 << 20).await;
    bob.put("other", "", 0).await.unwrap();
    // The store's id of this lease is longer than the tenant's, and the lengths of keys cross 128.
    ada.grant(1).await.unwrap();
    let key = |n: usize| format!("{n:03}{}", "k".repeat(100 + n % 40));
    for n in 0..130 {
        ada.put(&key(n), &"v".repeat(50_000), i64::from(n % 2 == 0)).await.unwrap();
    }
    let whole = ada.all_at(0).await.unwrap();
    let expected = (0..130).map(|n| (key(n), i64::from(n % 2 == 0)));
    assert!(
        whole
            .kvs
            .iter()
            .map(|it| (String::from_utf8_lossy(&it.key).into_owned(), it.lease))
            .eq(expected)
    );
    let limited = ada
        .kv()
        .range(ada.ask(RangeRequest { limit: 120, ..range("\0", "\0") }))
        .await
        .unwrap()
        .into_inner();
    assert!(limited.more && limited.kvs == whole.kvs[..120]);
    let mut chunks = ada.kv().range_stream(ada.ask(range("\0", "\0"))).await.unwrap().into_inner();
    let mut streamed = Vec::new();
    while let Some(chunk) = chunks.message().await.unwrap() {
        streamed.extend(chunk.range_response.unwrap().kvs);
    }
    assert!(streamed == whole.kvs);
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_prefix_within_its_quota_stops_the_cluster_and_a_full_one_recovers() {
    // The three quotas leave less room than one of the large values needs.
    let Site { guarded, root, ada, bob } =
        Site::start(&["--quota-backend-bytes=3200000"], 1 << 20).await;
    root.change(quota("open/", 1 << 20, false)).await.unwrap();
    let alice = User { token: guarded.alice.clone(), ..root.clone() };
    let large = "x".repeat(100_000);
    for user in [&ada, &bob, &alice] {
        for _ in 0..100 {
            user.put("open/rewritten", &large, 0).await.unwrap();
        }
        let mut written = 0;
        while user.put(&format!("open/large/{written}"), &large, 0).await.is_ok() {
            written += 1;
        }
        assert_eq!(written, 9);
        fails_with(user.put("open/more", &large.repeat(10), 0).await, EtcdError::NoSpace);
    }
    root.put("elsewhere", "x", 0).await.unwrap();
    let status = MaintenanceClient::new(ada.channel.clone())
        .status(ada.ask(StatusRequest {}))
        .await
        .unwrap()
        .into_inner();
    assert_eq!(
        (status.errors, status.db_size_quota, status.db_size / 100_000),
        (vec![], 1 << 20, 10)
    );

    for user in [&ada, &alice] {
        let delete = DeleteRangeRequest {
            key: "open/large/".into(),
            range_end: "open/large0".into(),
            prev_kv: false,
        };
        user.kv().delete_range(user.ask(delete)).await.unwrap();
        user.put("open/again", &large.repeat(8), 0).await.unwrap();
    }
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_compacts_only_itself() {
    let Site { guarded, root, ada, bob } = Site::start(&[], 1 << 20).await;
    let first = bob.put("a", "1", 0).await.unwrap();
    let mut last = 0;
    for user in [&ada, &bob, &ada] {
        last = user.put("a", "2", 0).await.unwrap();
    }
    let compact = CompactionRequest { revision: last, physical: true };
    ada.kv().compact(ada.ask(compact)).await.unwrap();
    fails_with(ada.kv().compact(ada.ask(compact)).await, EtcdError::Compacted);
    fails_with(ada.all_at(last - 1).await, EtcdError::Compacted);
    root.all_at(last - 1).await.unwrap();
    let (_, mut responses) = root.watch(first).await.unwrap();
    assert_eq!(responses.message().await.unwrap().unwrap().events.len(), 4);
    assert_eq!(bob.all_at(first).await.unwrap().kvs[0].value, "1");
    let (_, mut responses) = ada.watch(first).await.unwrap();
    assert_eq!(responses.message().await.unwrap().unwrap().compact_revision, last);
    let (_, mut responses) = bob.watch(first).await.unwrap();
    assert_eq!(responses.message().await.unwrap().unwrap().events.len(), 2);
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_compacted_prefix_hides_the_previous_pairs_of_its_own_keys_alone() {
    const KEYS: [&str; 3] = ["/before", "/tenants/ada/a", "after"];
    let Site { guarded, root, .. } = Site::start(&[], 1 << 20).await;

    // The tenant's history exceeds its quota, so its prefix is compacted.
    let value = "v".repeat(40_000);
    let mut revisions = Vec::new();
    for _ in 0..60 {
        let puts = KEYS.map(|key| request_op::Request::RequestPut(put(key, &value, 0)));
        let success = puts.map(|put| RequestOp { request: Some(put) }).into();
        let written = root.kv().txn(root.ask(TxnRequest { success, ..Default::default() })).await;
        revisions.push(written.unwrap().into_inner().header.unwrap().revision);
    }

    let first_response = async |key: &'static str, start_revision| {
        let from_key = WatchCreateRequest { key: key.into(), start_revision, ..all_keys() };
        let (_, mut responses) = root.create_watch(from_key).await.unwrap();
        responses.message().await.unwrap().unwrap()
    };
    let compacted = first_response(KEYS[1], revisions[0]).await.compact_revision;
    assert!(revisions[1..].contains(&compacted), "{compacted}");
    for (key, expected) in [(KEYS[0], &[true, false, true][..]), (KEYS[1], &[false, true])] {
        assert_eq!(first_response(key, compacted - 1).await.compact_revision, compacted);
        let events = first_response(key, compacted).await.events;
        let oldest = events.iter().filter(|it| it.kv.as_ref().unwrap().mod_revision == compacted);
        let has_previous = Vec::from_iter(oldest.map(|event| event.prev_kv.is_some()));
        assert_eq!(has_previous, expected, "from {key}");
    }
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leases_and_watchers_have_limits_for_each_tenant() {
    let Site { guarded, root, ada, bob } = Site::start(&[], 1 << 20).await;
    let tenant =
        Some(Tenant { name: "ada".into(), max_leases: 2, max_watches: 2, ..Default::default() });
    root.change(Change::UpdateTenant(TenantSettings { tenant, quota_bytes: 0 })).await.unwrap();
    let mut streams = Vec::new();
    for user in [&ada, &ada, &bob, &bob, &bob] {
        user.grant(0).await.unwrap();
        let (created, stream) = user.watch(0).await.unwrap();
        assert!(!created.canceled);
        streams.push(stream);
    }
    fails_with(ada.grant(0).await, EtcdError::TenantLeaseLimit);
    let (refused, _) = ada.watch(0).await.unwrap();
    assert!(
        refused.canceled && refused.cancel_reason.ends_with(EtcdError::TenantWatchLimit.message())
    );
    streams.clear();
    let has_room = async { while ada.watch(0).await.unwrap().0.canceled {} };
    tokio::time::timeout(READY_MAX, has_room).await.unwrap();
    guarded.server.stop().await;
}

fn jwt_flag(folder: &std::path::Path) -> String {
    let secret = folder.join("secret");
    std::fs::write(&secret, "of this test alone").unwrap();
    format!("--auth-token=jwt,sign-method=HS256,priv-key={}", secret.display())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_token_of_a_purged_tenant_is_of_no_use_in_a_new_one_of_its_name() {
    let folder = tempfile::tempdir().unwrap();
    let Site { guarded, root, ada, .. } = Site::start(&[&jwt_flag(folder.path())], 1 << 20).await;
    let name = || TenantName { name: "ada".into() };
    root.change(Change::RemoveTenant(name())).await.unwrap();
    root.change(Change::PurgeTenant(name())).await.unwrap();
    root.change(Change::AddTenant(settings("ada", 1 << 20))).await.unwrap();

    let ended = EtcdError::AuthOldRevision;
    fails_with(ada.all_at(0).await, ended);
    fails_with(ada.grant(7).await, ended);
    fails_with(ada.leases().lease_leases(ada.ask(LeaseLeasesRequest {})).await, ended);
    let asked = ada.ask(LeaseTimeToLiveRequest { id: 7, keys: false });
    fails_with(ada.leases().lease_time_to_live(asked).await, ended);
    let asked = ada.ask(tokio_stream::once(LeaseKeepAliveRequest { id: 7 }));
    let renewed =
        async { ada.leases().lease_keep_alive(asked).await?.into_inner().message().await };
    fails_with(renewed.await, ended);
    let mut maintenance = MaintenanceClient::new(ada.channel.clone());
    fails_with(maintenance.status(ada.ask(StatusRequest {})).await, ended);
    guarded.server.stop().await;
}

/// Each change of users or tenants raises the auth revision, at which etcd refuses the writes that are under way.
#[tokio::test(flavor = "multi_thread")]
async fn adding_and_removing_tenants_fails_no_call_of_another() {
    let folder = tempfile::tempdir().unwrap();
    for flag in ["--auth-token=simple", &jwt_flag(folder.path())] {
        let Site { guarded, root, ada, .. } = Site::start(&[flag], 1 << 20).await;
        let changes = tokio::spawn(async move {
            for number in 0..30 {
                let name = format!("t{number}");
                root.change(Change::AddTenant(settings(&name, 1 << 20))).await.unwrap();
                root.change(Change::RemoveTenant(TenantName { name: name.clone() })).await.unwrap();
                root.change(Change::PurgeTenant(TenantName { name })).await.unwrap();
            }
        });
        let (_, mut events) = ada.watch(0).await.unwrap();
        while !changes.is_finished() {
            let revision = ada.put("a", "1", 0).await.unwrap();
            assert_eq!(
                events.message().await.unwrap().unwrap().events[0]
                    .kv
                    .as_ref()
                    .unwrap()
                    .mod_revision,
                revision
            );
            ada.all_at(0).await.unwrap();
            login(&ada.channel, "ada").await;
        }
        changes.await.unwrap();
        guarded.server.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_ends_the_watches_of_its_tenant_and_a_removal_its_access() {
    let Site { guarded, root, ada, bob } = Site::start(&[], 1 << 20).await;
    let seen = ada.put("a", "1", 0).await.unwrap();
    let (_, mut own) = ada.watch(0).await.unwrap();
    let (_, mut others) = bob.watch(0).await.unwrap();
    let import = TenantImport {
        name: "ada".into(),
        import_id: 1,
        min_revision: 1_000_000,
        keys: Vec::new(),
        tenant_version: root.list().await.tenants[0].version,
    };
    root.change(Change::BeginImport(import.clone())).await.unwrap();
    assert_eq!(own.message().await.unwrap_err().code(), Code::Unavailable);
    fails_with(ada.watch(seen + 1).await, EtcdError::TenantImporting);
    fails_with(ada.all_at(0).await, EtcdError::TenantImporting);
    root.change(Change::FinishImport(import)).await.unwrap();
    let (_, mut resumed) = ada.watch(seen + 1).await.unwrap();
    assert_eq!(resumed.message().await.unwrap().unwrap().compact_revision, 1_000_001);
    assert_eq!(bob.put("b", "1", 0).await.unwrap(), 1_000_002);
    assert_eq!(others.message().await.unwrap().unwrap().events.len(), 1);

    let bobs = || TenantName { name: "bob".into() };
    root.change(Change::FreezeTenant(bobs())).await.unwrap();
    fails_with(bob.put("b", "2", 0).await, EtcdError::TenantFrozen);
    root.change(Change::RemoveTenant(bobs())).await.unwrap();
    assert!(others.message().await.unwrap().unwrap().canceled);
    denied(bob.all_at(0).await);
    root.change(Change::ResumeTenant(bobs())).await.unwrap();
    assert_eq!(bob.all_at(0).await.unwrap().kvs[0].value, "1");
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_that_is_not_possible_says_why_and_changes_nothing() {
    let Site { guarded, root, ada, .. } = Site::start(&[], 1 << 20).await;
    let revision = ada.put("a", &"x".repeat(1_000), 0).await.unwrap();
    let with_prefix = |prefix: &str| {
        let mut settings = settings("new", 1 << 20);
        settings.tenant.as_mut().unwrap().prefix = prefix.into();
        Change::AddTenant(settings)
    };
    let list = async || TenancyListResponse { cluster_used_bytes: 0, ..root.list().await };
    let before = list().await;
    for (change, text) in [
        (Change::AddTenant(settings("a/b", 1)), "letters, digits"),
        (Change::AddTenant(settings("", 1)), "letters, digits"),
        (Change::AddTenant(settings("ada", 1)), "tenant ada already exists"),
        (Change::AddTenant(settings("alice", 1)), "user alice already exists"),
        (Change::AddTenant(settings("open", 1)), "role open already exists"),
        (Change::AddTenant(settings("new", 0)), "greater than 0"),
        (with_prefix("/new"), "end with a slash"),
        (with_prefix("/tenants/ada/"), "overlaps /tenants/ada/"),
        (with_prefix("/tenants/ada/inner/"), "overlaps /tenants/ada/"),
        (with_prefix("secret/"), "keys with the prefix"),
        (quota("/tenants/", 1 << 30, false), "overlaps /tenants/ada/"),
        (quota("/", 1 << 30, true), "overlaps /tenants/ada/"),
        (quota("", 1 << 30, false), "1 to 512 bytes"),
        (quota("secret/", 10, false), "secret/ already uses"),
        (Change::UpdateTenant(settings("ada", 999)), "/tenants/ada/ already uses"),
        (Change::RemoveQuota("/tenants/ada/".into()), "prefix belongs to tenant ada"),
        (Change::RemoveQuota("/none/".into()), "no quota is set"),
        (Change::PurgeTenant(TenantName { name: "ada".into() }), "has not been removed"),
        (Change::FreezeTenant(TenantName { name: "none".into() }), "tenant none does not exist"),
    ] {
        let refused = root.change(change).await.unwrap_err();
        assert!(
            refused.code() == Code::FailedPrecondition && refused.message().contains(text),
            "{text}: {refused}"
        );
    }
    let refused = guarded.auth().auth_disable(root.ask(AuthDisableRequest {})).await.unwrap_err();
    assert!(refused.message().contains("all tenants would share"), "{refused}");
    let grant = AuthUserGrantRoleRequest { user: "ada".into(), role: "root".into() };
    fails_with(guarded.auth().user_grant_role(root.ask(grant)).await, EtcdError::InvalidAuthMgmt);
    assert_eq!(
        (list().await, ada.all_at(0).await.unwrap().header.unwrap().revision),
        (before, revision)
    );
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_renewal_of_an_ended_lease_holds_up_no_other_lease_of_the_tenant() {
    let Site { guarded, ada, .. } = Site::start(crate::renewals::PATIENT, 1 << 20).await;
    let (alive, ended) = (ada.grant(0).await.unwrap(), ada.grant(0).await.unwrap());
    ada.leases().lease_revoke(ada.ask(LeaseRevokeRequest { id: ended })).await.unwrap();
    crate::renewals::build_backlog(&guarded).await;

    let ttls = crate::renewals::renew(&guarded, &ada.token, [ended, alive, ended, alive]).await;
    assert_eq!(ttls, [(alive, 600), (alive, 600), (ended, 0), (ended, 0)]);
    guarded.server.stop().await;
}
