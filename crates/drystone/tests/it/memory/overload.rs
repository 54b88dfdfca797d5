//! Ordinary clients that together want more memory than the member has.

use super::flood;
use super::proxy::Proxy;
use super::receivers::{Asks, Encoding, KEY, Pace, Receiver};
use super::requests::{Target, sized_for_256_mib, withstands};
use crate::DRYSTONE;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::etcdserverpb::{WatchCreateRequest, WatchRequest};
use drystone_api::frames::framed;
use drystone_client::{Client, Config, Keys};
use drystone_process::awaited;
use futures::future::try_join_all;
use prost::Message as _;
use std::io::Read as _;
use std::process::Command;
use std::time::{Duration, Instant};

const ENDED: &str = "ended stalled client streams";

/// Sends so many puts of 1 MB at once, on a connection that also renews a lease.
fn upload(url: &str, puts: usize, attempts: u32) {
    let config = Config::new(vec![url.parse().unwrap()]).with_password("reader", "secret");
    let config = config.with_attempts(attempts).with_timeout(Duration::from_secs(240));
    let value = vec![7; 1_000_000];
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();

    runtime.block_on(async {
        let kv = Client::new(config).unwrap().kv();
        let session = kv.session(Duration::from_secs(15)).await.unwrap();
        let key = format!("uploads/{url}");
        let put = |_| kv.put(&key, &value).prev_kv().into_future();
        try_join_all((0..puts).map(put)).await.unwrap();

        let version = kv.get(&key).await.unwrap().unwrap().version;
        assert_eq!(version, i64::try_from(puts).unwrap(), "each put is applied once");
        assert!(session.is_alive());
    });
}

/// A direct client waits. One behind a proxy has to retry.
pub(super) fn upload_directly_and_through(target: &Target, proxy: Option<&Proxy>) {
    upload(&target.urls.client, 400, 1);
    proxy.inspect(|proxy| upload(&format!("http://{}", proxy.address), 400, 100));
}

fn unlimited() -> Command {
    let mut server = Command::new(DRYSTONE);
    // It shrinks the caches, but must refuse nothing.
    server.env_clear().env("GOMEMLIMIT", "128MiB");
    server
}

#[test]
fn uploads_beyond_the_limit_finish_directly_and_through_a_proxy() {
    withstands(sized_for_256_mib(), upload_directly_and_through);
}

#[test]
fn below_the_limit_nothing_is_refused_or_ended() {
    let dir = tempfile::tempdir().unwrap();
    drystone_cluster::process::raise_descriptors();
    let target = Target::start(unlimited(), dir.path());
    let token = target.token("reader");
    let how = (Encoding::Grpc, Asks::Watch, Pace::Stalled);
    let _stalled = Vec::from_iter((0..600).map(|_| Receiver::open(target.address(), &token, how)));
    target.put_large("reader");

    let stalled_at = Instant::now();
    if let Some(proxy) = Proxy::start(dir.path(), target.address()) {
        upload(&format!("http://{}", proxy.address), 100, 1);
    }
    std::thread::sleep(Duration::from_secs(7).saturating_sub(stalled_at.elapsed()));
    upload(&target.urls.client, 1, 1);
    assert!(!target.member.log().contains(ENDED));
}

#[test]
fn stalled_receivers_are_ended_so_that_their_own_user_can_go_on() {
    withstands(sized_for_256_mib(), |target, _| {
        let token = target.token("reader");
        target.put_large("reader");
        let mut stalled = Vec::new();
        for pace in [Pace::Stalled, Pace::Gone] {
            let open =
                |_| Receiver::open(target.address(), &token, (Encoding::Gzip, Asks::Range, pace));
            stalled.extend((0..120).map(open));
        }

        upload(&target.urls.client, 3, 100);
        let line = awaited(|| {
            let log = target.member.log();
            log.lines().find(|line| line.contains(ENDED)).map(str::to_owned).ok_or(log)
        });
        assert!(line.contains(r#""largest-holder":"reader""#), "{line}");
    });
}

#[test]
fn writes_wait_until_their_responses_have_room() {
    withstands(sized_for_256_mib(), |target, _| {
        let token = target.token("reader");
        target.put_large("reader");
        let how = (Encoding::Grpc, Asks::Write, Pace::Stalled);
        let open = |_| {
            // A batch of its own for each, so that the store defers none of their values.
            std::thread::sleep(Duration::from_millis(10));
            Receiver::open(target.address(), &token, how)
        };
        let _stalled = Vec::from_iter((0..200).map(open));

        let config = Config::new(vec![target.urls.client.parse().unwrap()]).with_attempts(1);
        let config = config.with_password("reader", "secret").with_timeout(Duration::from_secs(60));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let kv = Client::new(config).unwrap().kv();
            let deleted = kv.delete(KEY).prev_kv().await.unwrap();
            assert_eq!(deleted.prev_kvs[0].value.len(), 1_000_000);
            assert_eq!(kv.get("w").await.unwrap().unwrap().version, 200, "each was applied once");
        });
    });
}

#[test]
fn a_slow_watcher_of_a_delete_beyond_the_limit_holds_back_nobody_else() {
    withstands(sized_for_256_mib(), |target, _| {
        let config = Config::new(vec![target.urls.client.parse().unwrap()]);
        let config = config.with_password("reader", "secret").with_timeout(Duration::from_secs(60));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let revision = runtime.block_on(async {
            let kv = Client::new(config.clone()).unwrap().kv();
            for key in 0..145 {
                kv.put(format!("k/{key}"), vec![7; 1_000_000]).await.unwrap();
            }
            kv.delete(Keys::prefix("k/")).await.unwrap().header.unwrap().revision
        });

        let (key, range_end) = ("k/".into(), "k0".into());
        let create = WatchCreateRequest { key, range_end, prev_kv: true, ..Default::default() };
        let create = WatchCreateRequest { start_revision: revision, ..create };
        let watch = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let token = target.token("reader");
        let (path, _) = Asks::Watch.grpc();
        let mut headers = vec![(":method", "POST"), (":scheme", "http"), (":path", path)];
        headers.extend([("content-type", "application/grpc"), ("token", &token)]);
        let request = flood::http2_bytes(&headers, &framed(&watch.encode_to_vec()));
        let mut socket = flood::http1(target.address(), "", &request);
        socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        let mut read_some = || socket.read_exact(&mut vec![0; 50_000]).unwrap();
        read_some();

        std::thread::scope(|scope| {
            let others = scope.spawn(|| {
                let config = config.with_password("root", "secret").with_attempts(1);
                let put = async { Client::new(config)?.kv().put("large", vec![7; 500_000]).await };
                runtime.block_on(put).unwrap();
            });
            while !others.is_finished() {
                read_some();
                std::thread::sleep(Duration::from_millis(50));
            }
        });
        assert!(!target.member.log().contains(ENDED), "the watcher kept its events throughout");
    });
}
