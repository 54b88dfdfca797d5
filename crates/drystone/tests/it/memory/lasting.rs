//! Connections, watchers and locks: how many fit into 256 MiB, and who pays for a client that leaks them.

use super::flood;
use super::receivers::{Asks, KEY};
use super::requests::{LIMIT_BYTES, Target, sized_for_256_mib, withstands};
use crate::DRYSTONE;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, WatchCreateRequest, WatchRequest, WatchResponse,
};
use drystone_api::frames::{self, framed};
use drystone_api::v3lockpb::LockRequest;
use drystone_process::Cgroup;
use drystone_tls::{Connector, Settings};
use prost::Message;
use std::collections::HashMap;
use std::io;
use std::process::Command;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;

const PATIENCE: Duration = Duration::from_secs(60);
const WATCH: &str = "/etcdserverpb.Watch/Watch";

trait Socket: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Socket for S {}

/// A gRPC client with one connection, which reads only when it is told to and never confirms a shutdown.
struct Client {
    socket: Box<dyn Socket>,
    token: String,
    next_stream: u32,
    /// By stream.
    received: HashMap<u32, Vec<u8>>,
}

impl Client {
    /// Its streams have HTTP/2's default window until [`Self::open_windows`].
    async fn connect(target: &Target, token: &str, is_secure: bool) -> Self {
        let address = if is_secure { target.secure.as_str() } else { target.address() };
        let socket = TcpStream::connect(address).await.unwrap();
        socket.set_nodelay(true).unwrap();
        let socket: Box<dyn Socket> = if is_secure {
            let settings = Settings { skip_verify: true, ..Settings::default() };
            let connector = Connector::new(&settings, &["h2"]).unwrap();
            Box::new(connector.connect(socket, "localhost").await.unwrap())
        } else {
            Box::new(socket)
        };

        let mut client = Self { socket, token: token.into(), next_stream: 1, received: [].into() };
        client.write(&[flood::PREFACE, &flood::frame(flood::SETTINGS, 0, 0, &[])].concat()).await;
        client
    }

    async fn write(&mut self, bytes: &[u8]) {
        self.socket.write_all(bytes).await.unwrap();
        self.socket.flush().await.unwrap();
    }

    async fn open_windows(&mut self) {
        self.write(&flood::large_windows()).await;
    }

    /// Returns the stream, which stays open if its method takes a stream of requests.
    async fn call(&mut self, path: &str, body: &[u8]) -> u32 {
        let stream = self.next_stream;
        self.next_stream += 2;
        // As many headers as etcd's Go client sends.
        let head = flood::header_block(&[
            (":method", "POST"),
            (":scheme", "https"),
            (":path", path),
            ("content-type", "application/grpc"),
            ("user-agent", "grpc-go/1.80.0"),
            ("te", "trailers"),
            ("grpc-accept-encoding", "identity"),
            ("client-api-version", "3.7"),
            ("token", &self.token),
        ]);

        let is_open = path == WATCH || path.ends_with("KeepAlive");
        let head = flood::frame(flood::HEADERS, flood::END_HEADERS, stream, &head);
        let flags = if is_open { 0 } else { flood::END_STREAM };
        self.write(&[head, flood::frame(flood::DATA, flags, stream, body)].concat()).await;
        stream
    }

    async fn read_frame(&mut self) -> io::Result<()> {
        let mut head = [0; 9];
        tokio::time::timeout(PATIENCE, self.socket.read_exact(&mut head)).await.unwrap()?;
        let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        self.socket.read_exact(&mut payload).await?;

        assert_ne!(head[3], flood::RST_STREAM);
        if head[3] == flood::DATA {
            let stream = u32::from_be_bytes(*head.last_chunk().unwrap());
            self.received.entry(stream).or_default().extend(payload);
        }
        Ok(())
    }

    async fn next_message(&mut self, stream: u32) -> Vec<u8> {
        loop {
            let received = self.received.entry(stream).or_default();
            if let Some(prefix) = received.first_chunk::<{ frames::HEADER_BYTES }>()
                && let length = u32::from_be_bytes(*prefix.last_chunk().unwrap()) as usize
                && received.len() >= frames::HEADER_BYTES + length
            {
                let message = received.drain(..frames::HEADER_BYTES + length);
                return message.skip(frames::HEADER_BYTES).collect();
            }
            self.read_frame().await.unwrap();
        }
    }

    async fn next_watch_response(&mut self, stream: u32) -> WatchResponse {
        WatchResponse::decode(&*self.next_message(stream).await).unwrap()
    }
}

fn message(request: &impl Message) -> Vec<u8> {
    framed(&request.encode_to_vec()).into()
}

fn watch(key: String) -> Vec<u8> {
    let create = WatchCreateRequest { key: key.into(), ..Default::default() };
    message(&WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) })
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap()
}

/// All use TLS, and have one user and one address. A large event then reaches them at once.
fn serves_3_300_clients_with_20_watchers(server: Command) {
    withstands(server, |target, _| {
        let token = target.token("reader");
        runtime().block_on(async {
            let mut clients = Vec::new();
            for number in 0..3_300 {
                let first = if number < 100 { KEY } else { "unused" };
                let own = (1..20).map(|it| format!("/services/{number}/{it}"));
                let watches = Vec::from_iter([first.into()].into_iter().chain(own).flat_map(watch));

                let mut client = Client::connect(target, &token, true).await;
                client.open_windows().await;
                let stream = client.call(WATCH, &watches).await;
                for _ in 0..20 {
                    assert!(!client.next_watch_response(stream).await.canceled, "client {number}");
                }
                clients.push((client, stream));
            }

            std::thread::scope(|scope| _ = scope.spawn(|| target.put_large("reader")));
            for (client, stream) in &mut clients[..100] {
                assert_eq!(client.next_watch_response(*stream).await.events.len(), 1);
            }
        });
    });
}

/// Each has a connection, a lease with its stream of renewals, and a call that waits.
fn serves_2_000_lock_waiters(server: Command) {
    withstands(server, |target, _| {
        let token = target.token("reader");
        let runtime = runtime();
        let _clients = runtime.block_on(async {
            let mut clients = Vec::new();
            for id in 1..=2_000 {
                let mut client = Client::connect(target, &token, false).await;
                let grant = message(&LeaseGrantRequest { id, ttl: 3_600 });
                let stream = client.call("/etcdserverpb.Lease/LeaseGrant", &grant).await;
                client.next_message(stream).await;

                let renewal = message(&LeaseKeepAliveRequest { id });
                let stream = client.call("/etcdserverpb.Lease/LeaseKeepAlive", &renewal).await;
                client.next_message(stream).await;
                let lock = message(&LockRequest { name: "contended".into(), lease: id });
                client.call("/v3lockpb.Lock/Lock", &lock).await;
                clients.push(client);
            }
            clients
        });

        let count = ["ctl", "get", "contended/", "--prefix", "--count-only", "--write-out=fields"];
        let count = [&count[..], &["--user=root:secret", "--endpoints", &target.urls.client]];
        drystone_process::awaited(|| {
            let fields = String::from_utf8(crate::drystone(&count.concat()).stdout).unwrap();
            fields.contains(r#""Count" : 2000"#).then_some(()).ok_or(fields)
        });
    });
}

#[test]
fn a_member_serves_3_300_clients_with_20_watchers_each() {
    serves_3_300_clients_with_20_watchers(sized_for_256_mib());
}

#[test]
fn a_member_serves_2_000_lock_waiters() {
    serves_2_000_lock_waiters(sized_for_256_mib());
}

#[test]
#[ignore = "needs root"]
fn thousands_of_watching_or_waiting_clients_fit_into_a_cgroup_of_256_mib() {
    for load in [serves_3_300_clients_with_20_watchers, serves_2_000_lock_waiters] {
        let cgroup = Cgroup::create(LIMIT_BYTES);
        load(cgroup.command(DRYSTONE));
    }
}

/// The ordinary client has the same address, and keeps connecting and creating watchers.
#[test]
fn a_tenant_that_leaks_watchers_and_connections_costs_others_nothing() {
    withstands(sized_for_256_mib(), |target, _| {
        let [leaky, reader] = ["shop", "reader"].map(|user| target.token(user));
        target.put_large("reader");
        runtime().block_on(async {
            let mut watching = Client::connect(target, &leaky, false).await;
            watching.open_windows().await;
            let stream = watching.call(WATCH, &watch("first".into())).await;
            // With long keys, it fills the room before it reaches a tenant's limit of watchers.
            let more = flood::frame(flood::DATA, 0, stream, &watch("k".repeat(15_000)));
            while !watching.next_watch_response(stream).await.canceled {
                watching.write(&more).await;
            }

            let (range, read) = Asks::Range.grpc();
            let mut leaked = Vec::new();
            for _ in 0..300 {
                let mut client = Client::connect(target, &leaky, false).await;
                let stream = client.call(range, &read).await;
                client.next_message(stream).await;
                // The first take a fifth of what is left. The member closes the others.
                while leaked.len() >= 250 && client.read_frame().await.is_ok() {}
                leaked.extend((leaked.len() < 250).then_some(client));
            }

            let mut paused = Client::connect(target, &reader, false).await;
            let stream = paused.call(range, &read).await;
            tokio::time::sleep(Duration::from_secs(8)).await;
            paused.open_windows().await;
            assert!(paused.next_message(stream).await.len() > 1_000_000);
        });
    });
}
