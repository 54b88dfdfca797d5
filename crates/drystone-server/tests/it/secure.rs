//! TLS for clients and members of a complete server.

mod denied_watch;
mod lagging;
mod probes;
mod promote;

use crate::{READY_MAX, config_with, put};
use drystone_api::authpb::Permission;
use drystone_api::etcdserverpb::auth_client::AuthClient;
use drystone_api::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, AuthRoleGrantPermissionRequest, AuthUserAddRequest,
    AuthUserGrantRoleRequest, RangeRequest, kv_client::KvClient,
};
use drystone_client::raw::Transport;
use drystone_client::{Client, Config as ClientConfig, TlsSettings};
use drystone_config::Config;
use drystone_server::Server;
use drystone_tls::testing::{Authority, Order, write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tempfile::TempDir;
use tonic::{Code, Request};

/// A folder with `ca.crt`, the server's certificate, and those that a test issues.
struct TlsFiles {
    folder: TempDir,
    authority: Authority,
}

impl TlsFiles {
    fn new() -> Self {
        let files = Self { folder: tempfile::tempdir().unwrap(), authority: Authority::new("A") };
        write(&files.path("ca.crt"), files.authority.pem.as_bytes());
        files.issue("server", 1, "server");
        files
    }

    fn path(&self, name: &str) -> std::path::PathBuf {
        self.folder.path().join(name)
    }

    fn issue(&self, name: &str, serial: u64, common_name: &str) {
        let order = Order { common_name, serial, ..Order::default() };
        let _ = self.authority.issue(&order).write(self.folder.path(), name);
    }

    fn flag(&self, flag: &str, file: &str) -> String {
        format!("--{flag}={}", self.path(file).display())
    }

    /// A server with one port for plaintext and TLS, which requires client certificates.
    fn server(&self, data: &Path, more: &[String]) -> Config {
        let mut flags = vec![
            self.flag("cert-file", "server.crt"),
            self.flag("key-file", "server.key"),
            self.flag("trusted-ca-file", "ca.crt"),
        ];
        flags.extend_from_slice(more);
        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        let mut config = config_with(data, &flags);
        let port = crate::free_port();
        config.listen_client_urls =
            vec![format!("http://127.0.0.1:{port}"), format!("https://127.0.0.1:{port}")];
        config
    }

    /// A client's settings, with a certificate if it has a name.
    fn client(&self, server: &Server, scheme: &str, name: Option<&str>) -> ClientConfig {
        let endpoint = format!("{scheme}://{}", server.client_addresses()[0]);
        let mut config = ClientConfig::parse([endpoint]).unwrap();
        config.retries.attempts_max = 1;
        config.tls = Some(TlsSettings {
            trusted_ca: Some(self.path("ca.crt")),
            client_pair: name.map(|name| drystone_client::Pair {
                cert: self.path(&format!("{name}.crt")),
                key: self.path(&format!("{name}.key")),
            }),
            ..TlsSettings::default()
        });
        config
    }
}

/// Waits until a client is served.
async fn ready(config: &ClientConfig) -> Client {
    let client = Client::new(config.clone()).unwrap();
    let served = async {
        while client.put(put("ready", "1")).await.is_err() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(READY_MAX, served).await.unwrap();
    client
}

#[tokio::test(flavor = "multi_thread")]
async fn one_port_serves_tls_and_clear_and_keeps_strangers_and_revoked_out() {
    let (files, data) = (TlsFiles::new(), tempfile::tempdir().unwrap());
    files.issue("alice", 0xa11ce, "alice");
    files.issue("bob", 0xb0b, "bob");
    let _ = Authority::new("A").issue(&Order::default()).write(files.folder.path(), "stranger");
    let list = write(&files.path("revoked.crl"), &files.authority.revoke(&[0xb0b]));
    let flag = format!("--client-crl-file={}", list.display());
    let server = crate::start_server(files.server(data.path(), &[flag])).await.unwrap();
    ready(&files.client(&server, "https", Some("alice"))).await;
    ready(&files.client(&server, "http", None)).await;
    let ends = server.certificate_expiries();
    let ends: Vec<_> = ends.iter().map(|(listener, expiry)| (*listener, expiry.of)).collect();
    assert_eq!(ends, [("client", "certificate"), ("client", "trusted_ca")]);
    for name in [Some("bob"), Some("stranger"), None] {
        let client = Client::new(files.client(&server, "https", name)).unwrap();
        let refused = client.put(put("a", "1")).await.unwrap_err();
        assert_eq!(refused.code(), Code::Unavailable, "{name:?} {refused}");
    }
    // The changed revocation list applies to the next connection.
    write(&list, &files.authority.revoke(&[0xa11ce]));
    ready(&files.client(&server, "https", Some("bob"))).await;
    let client = Client::new(files.client(&server, "https", Some("alice"))).unwrap();
    assert!(client.put(put("a", "1")).await.is_err());
    server.stop().await;
}

/// The users `root` and `alice`; alice may only write `a`.
async fn enable_auth(transport: Transport) {
    let mut auth = AuthClient::new(transport);
    for name in ["root", "alice"] {
        let user =
            AuthUserAddRequest { name: name.into(), password: "p".into(), ..Default::default() };
        auth.user_add(user).await.unwrap();
        auth.role_add(AuthRoleAddRequest { name: name.into() }).await.unwrap();
        let grant = AuthUserGrantRoleRequest { user: name.into(), role: name.into() };
        auth.user_grant_role(grant).await.unwrap();
    }
    let perm = Some(Permission { perm_type: 2, key: "a".into(), range_end: Default::default() });
    let grant = AuthRoleGrantPermissionRequest { name: "alice".into(), perm };
    auth.role_grant_permission(grant).await.unwrap();
    auth.auth_enable(AuthEnableRequest {}).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_identifies_its_user_only_with_client_cert_auth() {
    for is_required in [true, false] {
        let (files, data) = (TlsFiles::new(), tempfile::tempdir().unwrap());
        files.issue("alice", 2, "alice");
        files.issue("root", 3, "root");
        let flag = format!("--client-cert-auth={is_required}");
        let server = crate::start_server(files.server(data.path(), &[flag])).await.unwrap();
        let alice = files.client(&server, "https", Some("alice"));
        ready(&alice).await;
        enable_auth(Transport::new(&files.client(&server, "https", Some("root"))).unwrap()).await;

        let mut kv = KvClient::new(Transport::new(&alice).unwrap());
        let code = |outcome: Result<_, tonic::Status>| outcome.map(drop).map_err(|s| s.code());
        let own = code(kv.put(put("a", "1")).await.map(drop));
        let other = code(kv.put(put("b", "1")).await.map(drop));
        let mut by_gateway = Request::new(put("a", "2"));
        by_gateway.metadata_mut().insert("grpcgateway-accept", "*/*".parse().unwrap());
        let by_gateway = kv.put(by_gateway).await.unwrap_err();
        assert_eq!(by_gateway.message(), "etcdserver: user name is empty");
        let mut by_token = Request::new(put("a", "3"));
        by_token.metadata_mut().insert("token", "unknown".parse().unwrap());
        let by_token = kv.put(by_token).await.unwrap_err();
        assert_eq!(by_token.message(), "etcdserver: invalid auth token");
        if is_required {
            assert_eq!((own, other), (Ok(()), Err(Code::PermissionDenied)));
        } else {
            assert_eq!((own, other), (Err(Code::InvalidArgument), Err(Code::InvalidArgument)));
        }
        server.stop().await;
    }
}

/// Regression: health checks and the gRPC proxy, whose certificates have no name, got `user name is
/// empty` for everything.
#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_without_a_common_name_is_a_caller_without_permissions() {
    use drystone_api::etcdserverpb as pb;
    let (files, data) = (TlsFiles::new(), tempfile::tempdir().unwrap());
    files.issue("probe", 2, "");
    let flags = ["--client-cert-auth".to_owned()];
    let server = crate::start_server(files.server(data.path(), &flags)).await.unwrap();
    let probe = ready(&files.client(&server, "https", Some("probe"))).await;
    enable_auth(probe.transport()).await;

    probe.status(pb::StatusRequest {}).await.unwrap();
    probe.member_list(pb::MemberListRequest::default()).await.unwrap();
    probe.alarm(pb::AlarmRequest::default()).await.unwrap();
    let mut leases = pb::lease_client::LeaseClient::new(probe.transport());
    leases.lease_grant(pb::LeaseGrantRequest { ttl: 600, id: 9 }).await.unwrap();
    let renew = tokio_stream::once(pb::LeaseKeepAliveRequest { id: 9 });
    let mut renewed = leases.lease_keep_alive(renew).await.unwrap().into_inner();
    assert_eq!(renewed.message().await.unwrap().unwrap().ttl, 600);
    let listed = leases.lease_leases(pb::LeaseLeasesRequest {}).await.unwrap().into_inner();
    assert_eq!(listed.leases, [pb::LeaseStatus { id: 9 }]);

    let mut kv = KvClient::new(probe.transport());
    crate::auth::denied(kv.range(RangeRequest { key: "a".into(), ..Default::default() }).await);
    crate::auth::denied(kv.put(put("a", "1")).await);
    // As in etcd, since the lease has no keys.
    leases.lease_revoke(pb::LeaseRevokeRequest { id: 9 }).await.unwrap();
    let mut auth = AuthClient::new(probe.transport());
    crate::auth::unnamed(auth.user_list(pb::AuthUserListRequest {}).await);
    let plaintext = Transport::new(&files.client(&server, "http", None)).unwrap();
    let mut leases = pb::lease_client::LeaseClient::new(plaintext);
    crate::auth::unnamed(leases.lease_grant(pb::LeaseGrantRequest { ttl: 600, id: 0 }).await);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_makes_its_own_certificate_with_auto_tls() {
    let data = tempfile::tempdir().unwrap();
    let mut config = config_with(data.path(), &["--auto-tls"]);
    config.listen_client_urls = vec!["https://127.0.0.1:0".to_owned()];
    let server = crate::start_server(config).await.unwrap();
    let endpoint = format!("https://{}", server.client_addresses()[0]);
    let mut client = ClientConfig::parse([endpoint]).unwrap();
    client.retries.attempts_max = 1;
    client.tls = Some(TlsSettings { skip_verify: true, ..TlsSettings::default() });
    ready(&client).await;
    client.tls = None;
    assert!(Client::new(client).unwrap().put(put("a", "1")).await.is_err());
    assert!(data.path().join("fixtures/client/key.pem").exists());
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unix_sockets_are_served_with_and_without_tls() {
    let (files, data) = (TlsFiles::new(), tempfile::tempdir().unwrap());
    let mut config = files.server(data.path(), &[]);
    let (clear, secure) = (files.path("clear.sock"), files.path("secure.sock"));
    // A socket file of an earlier process is replaced.
    drop(std::os::unix::net::UnixListener::bind(&clear).unwrap());
    let urls = [format!("unix://{}", clear.display()), format!("unixs://{}", secure.display())];
    config.listen_client_urls = urls.to_vec();
    let server = crate::start_server(config).await.unwrap();
    for url in &urls {
        let mut client = ClientConfig::parse([url]).unwrap();
        client.retries.attempts_max = 1;
        client.tls = Some(TlsSettings {
            trusted_ca: Some(files.path("ca.crt")),
            pair: Some(drystone_client::Pair {
                cert: files.path("server.crt"),
                key: files.path("server.key"),
            }),
            ..TlsSettings::default()
        });
        ready(&client).await;
    }
    server.stop().await;
    assert!(!clear.exists() && !secure.exists(), "they go with their listeners");
}

/// Three members that use TLS among each other.
fn three(files: &TlsFiles, folders: &[TempDir; 3]) -> [Config; 3] {
    let entry = |n| format!("m{n}=https://127.0.0.1:{}", crate::free_port());
    let cluster = [0, 1, 2].map(entry);
    [0, 1, 2].map(|n| member(files, &folders[n], n, &cluster, &[]))
}

/// The configuration of member `m<n>` in `cluster` (`NAME=URL,...`), with the certificate
/// `server.crt`.
fn member(
    files: &TlsFiles,
    folder: &TempDir,
    n: usize,
    cluster: &[String],
    more: &[&str],
) -> Config {
    let (_, url) = cluster[n].split_once('=').unwrap();
    let args = [
        format!("--name=m{n}"),
        format!("--data-dir={}", folder.path().display()),
        "--listen-client-urls=https://127.0.0.1:0".to_owned(),
        "--advertise-client-urls=https://127.0.0.1:1".to_owned(),
        format!("--listen-peer-urls={url}"),
        format!("--initial-advertise-peer-urls={url}"),
        format!("--initial-cluster={}", cluster.join(",")),
        files.flag("cert-file", "server.crt"),
        files.flag("key-file", "server.key"),
        files.flag("trusted-ca-file", "ca.crt"),
        files.flag("peer-cert-file", "server.crt"),
        files.flag("peer-key-file", "server.key"),
        files.flag("peer-trusted-ca-file", "ca.crt"),
        "--peer-client-cert-auth".to_owned(),
    ];
    crate::parsed(args, more)
}

#[tokio::test(flavor = "multi_thread")]
async fn three_members_change_certificates_and_authority_without_a_failed_request() {
    let files = TlsFiles::new();
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let configs = three(&files, &folders);
    let (a, b, c) = tokio::join!(
        crate::start_server(configs[0].clone()),
        crate::start_server(configs[1].clone()),
        crate::start_server(configs[2].clone()),
    );
    let servers = [a.unwrap(), b.unwrap(), c.unwrap()];
    // A client reads its files when it is created, so each generation has its own. Members reload
    // theirs.
    let generation = Arc::new(AtomicU64::new(0));
    files.issue("client-0", 9, "client");
    let client = |n: usize| files.client(&servers[n], "https", Some("client-0"));
    for n in 0..3 {
        ready(&client(n)).await;
    }
    let stop = Arc::new(AtomicBool::new(false));
    let counts = [(); 3].map(|()| Arc::new(AtomicU64::new(0)));
    let load: Vec<_> = (0..3)
        .map(|n| {
            let (config, folder) = (client(n), files.folder.path().to_owned());
            let (stop, count, generation) = (stop.clone(), counts[n].clone(), generation.clone());
            let established = Client::new(config.clone()).unwrap();
            tokio::spawn(async move {
                while !stop.load(Ordering::Relaxed) {
                    // Once on an established connection, and once on a new one.
                    established.put(put("a", "1")).await.unwrap();
                    let name = format!("client-{}", generation.load(Ordering::Relaxed));
                    let mut config = config.clone();
                    config.tls.as_mut().unwrap().client_pair = Some(drystone_client::Pair {
                        cert: folder.join(format!("{name}.crt")),
                        key: folder.join(format!("{name}.key")),
                    });
                    let range = RangeRequest { key: "a".into(), ..Default::default() };
                    Client::new(config).unwrap().range(range).await.unwrap();
                    count.fetch_add(1, Ordering::Relaxed);
                }
            })
        })
        .collect();
    // Waits until every client has made more requests, so that none uses the previous files any
    // more.
    let next_round = async || {
        for (count, task) in counts.iter().zip(&load) {
            let goal = count.load(Ordering::Relaxed) + 4;
            while count.load(Ordering::Relaxed) < goal && !task.is_finished() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        }
    };
    let mut old = files.authority.pem.clone();
    for next_generation in 1..4 {
        let next = Authority::new("next");
        write(&files.path("ca.crt"), format!("{old}{}", next.pem).as_bytes());
        next_round().await;
        let order = Order { serial: next_generation, ..Order::default() };
        let _ = next.issue(&order).write(files.folder.path(), "server");
        let name = format!("client-{next_generation}");
        let _ = next.issue(&order).write(files.folder.path(), &name);
        generation.store(next_generation, Ordering::Relaxed);
        next_round().await;
        write(&files.path("ca.crt"), next.pem.as_bytes());
        next_round().await;
        old = next.pem;
    }
    stop.store(true, Ordering::Relaxed);
    for task in load {
        task.await.unwrap();
    }
    assert!(counts.iter().all(|count| count.load(Ordering::Relaxed) >= 36));
    for server in servers {
        server.stop().await;
    }
}
