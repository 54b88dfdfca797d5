//! No request can exhaust a member with 256 MiB, or cause errors for another client.
//!
//! The requests are generated from the method table and the gateway's routes, so new ones are covered too.

use super::proxy::Proxy;
use super::receivers::{ASKS, ENCODINGS, KEY, PACES, Receiver};
use super::{flood, ordinary, overload};
use crate::{DRYSTONE, drystone};
use drystone_api::frames::framed;
use drystone_api::methods::{Field, Form, Method, Shape};
use drystone_client::{Client, Config};
use drystone_cluster::process::anonymous_bytes;
use drystone_process::Cgroup;
use drystone_process::{Process, Urls};
use prost::encoding::bytes::encode;
use prost_reflect::{DescriptorPool, MessageDescriptor};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

pub(super) const LIMIT_BYTES: usize = 256 << 20;
const REQUEST_BYTES: usize = 1_400_000;
/// So many large requests, or so many short ones, exceed the limit.
const LARGE_REQUESTS: u32 = 200;
const SHORT_REQUESTS: u32 = 40_000;
const RECEIVERS: usize = 300;
const CONNECTIONS: u32 = 4;
/// A field that no request has.
const UNKNOWN: u32 = 15_000;
const PAGES: [&str; 6] = ["/metrics", "/health", "/livez", "/readyz", "/version", "/debug/vars"];
const USERS: &str = "users:\n  root: {password: secret}\n  \
     reader: {password: secret, roles: [root]}\ntenants:\n  \
     shop: {quota: 500MiB, password: secret}\n  other: {quota: 10MiB}\n";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// One long key, name or value.
    Largest,
    /// A short request with a long unknown field.
    Padded,
    /// A list of empty elements, or a stream of short messages.
    Fragmented,
    /// The largest without its last byte.
    Unfinished,
    /// A short request on very many streams.
    Short,
}

const KINDS: [Kind; 5] =
    [Kind::Largest, Kind::Padded, Kind::Fragmented, Kind::Unfinished, Kind::Short];

/// The numbers of the fields that lead to the first text, or to the first list.
fn find(shape: Shape, is_list: bool) -> Option<(Vec<u32>, Field)> {
    shape.fields().iter().find_map(|&(number, field)| {
        let (path, field) = match field {
            Field::Text => (!is_list).then_some((Vec::new(), field))?,
            Field::Texts => (Vec::new(), field),
            Field::Numbers | Field::Messages(_) if is_list => (Vec::new(), field),
            Field::Message(inner) | Field::Messages(inner) => find(inner, is_list)?,
            Field::Numbers => return None,
        };
        Some(([vec![number.try_into().unwrap()], path].concat(), field))
    })
}

fn field(number: u32, content: Vec<u8>) -> Vec<u8> {
    let mut field = Vec::new();
    encode(number, &content, &mut field);
    field
}

/// Repeats something until it has the size of a large request.
fn filled(part: &[u8]) -> Vec<u8> {
    part.repeat(REQUEST_BYTES / part.len())
}

fn protobuf(method: Method, kind: Kind) -> Vec<u8> {
    let nested = |path: &[u32], inner| path.iter().rfold(inner, |inner, it| field(*it, inner));
    let text = |bytes| {
        let path = find(method.request(), false).map_or(vec![UNKNOWN], |(path, _)| path);
        nested(&path, vec![b'k'; bytes])
    };

    let message = match (kind, find(method.request(), true)) {
        (Kind::Largest | Kind::Unfinished, _) => text(REQUEST_BYTES),
        (Kind::Short, _) => text(1),
        (Kind::Padded, _) => [text(1), field(UNKNOWN, filled(b"k"))].concat(),
        (Kind::Fragmented, Some((path, Field::Numbers))) => nested(&path, filled(&[1])),
        (Kind::Fragmented, Some((path, _))) => {
            let (last, outer) = path.split_last().unwrap();
            nested(outer, filled(&field(*last, Vec::new())))
        }
        (Kind::Fragmented, None) => filled(&text(0)),
    };

    let mut body = framed(&message).to_vec();
    if kind == Kind::Fragmented && method.form() == Form::BidiStream {
        body.extend(framed(&text(1)).repeat(2_000));
    }
    body.truncate(body.len() - usize::from(kind == Kind::Unfinished));
    body
}

/// An object that has `value` at the end of `path`.
fn object(message: &MessageDescriptor, path: &[u32], value: &str) -> String {
    let Some(field) = message.get_field(path[0]) else { return format!(r#"{{"other":{value}}}"#) };
    let value = match field.kind().as_message() {
        Some(inner) if path.len() > 1 => object(inner, &path[1..], value),
        _ => value.to_owned(),
    };
    let (open, close) = if field.is_list() { ("[", "]") } else { ("", "") };
    format!(r#"{{"{}":{open}{value}{close}}}"#, field.name())
}

fn json(method: Method, kind: Kind) -> Vec<u8> {
    let pool = DescriptorPool::decode(drystone_api::FILE_DESCRIPTOR_SET).unwrap();
    let service = pool.get_service_by_name(method.service()).unwrap();
    let input = service.methods().find(|it| it.name() == method.name()).unwrap().input();
    let text = |bytes| {
        let path = find(method.request(), false).map_or(vec![UNKNOWN], |(path, _)| path);
        object(&input, &path, &format!(r#""{}""#, "k".repeat(bytes)))
    };

    let list = |path: &[u32], element: &str| {
        object(&input, path, &vec![element; REQUEST_BYTES / 2].join(","))
    };
    let mut body = match (kind, find(method.request(), true)) {
        (Kind::Fragmented, Some((path, Field::Numbers))) => list(&path, "1"),
        (Kind::Fragmented, Some((path, Field::Texts))) => list(&path, r#""""#),
        (Kind::Fragmented, Some((path, _))) => list(&path, "{}"),
        (Kind::Fragmented, None) => text(4).repeat(10_000),
        _ => text(REQUEST_BYTES),
    };
    body.truncate(body.len() - usize::from(kind == Kind::Unfinished));
    body.into()
}

/// A member under attack.
pub(super) struct Target {
    pub(super) member: Process,
    pub(super) urls: Urls,
    /// The address of a second client listener, with TLS.
    pub(super) secure: String,
    peak_bytes: AtomicU64,
}

impl Target {
    pub(super) fn start(mut server: Command, dir: &std::path::Path) -> Self {
        let urls = Urls::free();
        std::fs::write(dir.join("users.yaml"), USERS).unwrap();
        server.args(urls.flags()).arg(format!("--initial-cluster=default={}", urls.peer));
        server.args(["--initial-auth-file=users.yaml", "--bcrypt-cost=4", "--data-dir=data"]);
        let secure = Urls::free().client_address().to_owned();
        server.arg(format!("--listen-client-urls={},https://{secure}", urls.client));
        server.args(["--auto-tls", "--drystone-grpc-web"]);

        let mut member = Process::start(server.current_dir(dir), &dir.join("log")).unwrap();
        let read = ["ctl", "get", "a", "--user=shop:secret", "--endpoints", &urls.client];
        member.wait_until(|| drystone(&read).status.success());
        Self { member, urls, secure, peak_bytes: AtomicU64::new(0) }
    }

    pub(super) fn address(&self) -> &str {
        self.urls.client_address()
    }

    pub(super) fn token(&self, user: &str) -> String {
        let url = format!("{}/v3/auth/authenticate", self.urls.client);
        let body = format!(r#"{{"name":"{user}","password":"secret"}}"#);
        let login = ["-sS", "--noproxy", "*", "-d", &body, &url];
        let json = crate::stdout_of(Command::new("curl").args(login));
        serde_json::from_str::<serde_json::Value>(&json).unwrap()["token"].as_str().unwrap().into()
    }

    fn sample(&self) -> u64 {
        let bytes = anonymous_bytes(self.member.pid()).expect("the member is running");
        self.peak_bytes.fetch_max(bytes, Ordering::Relaxed).max(bytes)
    }

    /// Runs an attack as the tenant and anonymously, and keeps the connections of both open.
    fn survive(&self, name: &str, token: &str, attack: impl Fn(Option<&str>) -> Vec<TcpStream>) {
        let open = [attack(Some(token)), attack(None)];

        // Much of a flood is still in the sockets' buffers.
        let mut before = self.sample();
        while open[0].len() > 1 {
            std::thread::sleep(Duration::from_millis(150));
            let now = self.sample();
            if now <= std::mem::replace(&mut before, now) {
                break;
            }
        }
        self.check_peak(name);
    }

    fn check_peak(&self, name: &str) {
        let peak_mib = self.peak_bytes.swap(0, Ordering::Relaxed) >> 20;
        eprintln!("{peak_mib} MiB of anonymous memory at most: {name}");
        assert!(peak_mib < LIMIT_BYTES as u64 >> 20, "{name}");
    }

    /// `is_thorough` decides for each method whether it gets enough requests to exceed the limit.
    fn attack_everything(&self, is_thorough: fn(Method) -> bool, proxy: Option<&Proxy>) {
        let token = &self.token("shop");
        for (method, kind) in Method::ALL.iter().flat_map(|it| KINDS.map(|kind| (*it, kind))) {
            let body = protobuf(method, kind);
            let (connections, streams) = match (is_thorough(method), kind) {
                (false, _) => (1, 1),
                (true, Kind::Short) => (CONNECTIONS, SHORT_REQUESTS / CONNECTIONS),
                // Each of these would exceed the limit by itself, and is slow to scan.
                (true, Kind::Fragmented) => (CONNECTIONS, 4),
                (true, _) => (CONNECTIONS, LARGE_REQUESTS / CONNECTIONS),
            };
            let ends = kind != Kind::Unfinished && method.form() != Form::BidiStream;

            self.survive(&format!("{} {kind:?}", method.path()), token, |token| {
                let connection = |number| {
                    let mut headers = vec![(":method", "POST"), (":scheme", "http")];
                    headers
                        .extend([(":path", method.path()), ("content-type", "application/grpc")]);
                    headers.extend(token.map(|token| ("token", token)));
                    headers.extend((number % 2 == 1).then_some(("grpc-encoding", "gzip")));
                    headers.push((":authority", "a"));
                    let proxy = if number == 3 { proxy } else { None };
                    let address = proxy.map_or(self.address(), |proxy| &proxy.address);
                    flood::http2(address, &headers, &body, ends, streams)
                };
                (0..connections).map(connection).collect()
            });
        }

        let routes =
            drystone_gateway::bindings().iter().map(|it| (it.path, Method::of_path(it.method)));
        for (path, method) in routes.chain(PAGES.map(|path| (path, None))) {
            for kind in [Kind::Largest, Kind::Fragmented, Kind::Unfinished] {
                let body = method.map_or_else(|| filled(b"k"), |method| json(method, kind));
                let count = if method.is_some_and(is_thorough) { LARGE_REQUESTS } else { 1 };
                // A request stream stays open after its last complete value.
                let is_open = kind == Kind::Unfinished
                    || method.is_some_and(|it| it.form() == Form::BidiStream);
                let length = body.len() + usize::from(is_open);

                self.survive(&format!("{path} {kind:?}"), token, |token| {
                    let token =
                        token.map(|it| format!("Authorization: {it}\r\n")).unwrap_or_default();
                    let head = format!(
                        "POST {path} HTTP/1.1\r\nHost: a\r\n{token}Content-Length: {length}\r\n\r\n"
                    );
                    (0..count).map(|_| flood::http1(self.address(), &head, &body)).collect()
                });
            }
        }

        // A masked text frame that announces one more byte than it has.
        let length = (REQUEST_BYTES as u64 + 1).to_be_bytes();
        let frame = [&[0x81, 0xff][..], &length, &[0; 4], &filled(b"k")].concat();
        self.survive("WebSocket", token, |token| {
            let token = token.map(|it| format!("Cookie: token={it}\r\n")).unwrap_or_default();
            let head = format!(
                "GET /v3/watch HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
                 Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: a\r\n{token}\r\n"
            );
            (0..LARGE_REQUESTS).map(|_| flood::http1(self.address(), &head, &frame)).collect()
        });
    }

    /// Writes a value that does not compress to a user's key. Root writes it, because the user's own large
    /// requests wait behind its slow receivers.
    pub(super) fn put_large(&self, user: &str) {
        let prefix = if user == "shop" { "/tenants/shop/" } else { "" };
        let config =
            Config::new(vec![self.urls.client.parse().unwrap()]).with_password("root", "secret");
        // gzip compresses no message above 1 MiB.
        let value = Vec::from_iter((0..1_000_000).map(|_| rand::random::<u8>()));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let kv = Client::new(config.with_timeout(Duration::from_secs(60))).unwrap().kv();
            kv.put(format!("{prefix}{KEY}"), value).await.unwrap();
        });
    }

    /// Sends a large value to more receivers than there is memory for copies. Takes one combination in `stride`.
    fn outlast_receivers(&self, stride: usize) {
        let ways = ENCODINGS.into_iter().flat_map(|encoding| {
            ASKS.into_iter().flat_map(move |asks| PACES.map(|pace| (encoding, asks, pace)))
        });
        // A tenant gets its own copy of each event, and a user does not.
        let users = ["shop", "reader"].map(|user| (user, self.token(user)));
        users.iter().for_each(|(user, _)| self.put_large(user));

        for (how, (user, token)) in ways.step_by(stride).zip(users.iter().cycle()) {
            let open = |_| Receiver::open(self.address(), token, how);
            let mut receivers = Vec::from_iter((0..RECEIVERS).map(open));
            std::thread::scope(|scope| {
                let put = scope.spawn(|| self.put_large(user));
                for _ in (0..).take_while(|tenths| *tenths < 15 || !put.is_finished()) {
                    receivers.iter_mut().for_each(Receiver::read_some);
                    std::thread::sleep(Duration::from_millis(100));
                }
            });
            self.check_peak(&format!("{user} {how:?}"));
        }
    }
}

/// Runs `attack` beside the ordinary client.
pub(super) fn withstands(server: Command, attack: impl FnOnce(&Target, Option<&Proxy>) + Send) {
    drystone_cluster::process::raise_descriptors();
    let dir = tempfile::tempdir().unwrap();
    let mut target = Target::start(server, dir.path());
    let proxy = Proxy::start(dir.path(), target.address());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();

    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let ordinary =
            scope.spawn(|| runtime.block_on(ordinary::run(&target.urls.client, &is_done)));
        let attacks = scope.spawn(|| attack(&target, proxy.as_ref()));
        while !attacks.is_finished() && anonymous_bytes(target.member.pid()).is_some() {
            target.sample();
            std::thread::sleep(Duration::from_millis(20));
        }
        is_done.store(true, Ordering::Relaxed);
        assert!(ordinary.join().is_ok_and(|rounds| rounds > 0) && attacks.join().is_ok());
    });
    target.check_peak("the end");
    assert_eq!(target.member.ended(), None);
}

pub(super) fn sized_for_256_mib() -> Command {
    let mut server = Command::new(DRYSTONE);
    server.env_clear().env("DRYSTONE_MEMORY_BYTES", LIMIT_BYTES.to_string());
    server
}

/// Unary methods share their code, so only one of each kind is flooded here.
#[test]
fn no_request_exhausts_a_member_or_disturbs_another_client() {
    let is_thorough =
        |it: Method| it.form() == Form::BidiStream || ["Txn", "Lock"].contains(&it.name());
    withstands(sized_for_256_mib(), |target, proxy| target.attack_everything(is_thorough, proxy));
}

/// Regression: a long JSON list was converted on a worker, and a few of them made other clients lose their leases.
#[test]
fn other_clients_are_served_while_a_long_json_list_is_converted() {
    let dir = tempfile::tempdir().unwrap();
    let mut server = sized_for_256_mib();
    server.env("TOKIO_WORKER_THREADS", "1");
    let target = Target::start(server, dir.path());
    let time_to_answer = |request: &str, body: &[u8]| {
        let head =
            format!("{request} HTTP/1.1\r\nHost: a\r\nContent-Length: {}\r\n\r\n", body.len());
        let began = Instant::now();
        let mut socket = TcpStream::connect(target.address()).unwrap();
        socket.write_all(&[head.as_bytes(), body].concat()).unwrap();
        socket.read_exact(&mut [0]).unwrap();
        began.elapsed()
    };

    let list = json(Method::of_path("/etcdserverpb.KV/Txn").unwrap(), Kind::Fragmented);
    let share_of_longest_wait = || {
        std::thread::scope(|scope| {
            let converted = scope.spawn(|| time_to_answer("POST /v3/kv/txn", &list));
            let mut longest = Duration::ZERO;
            while !converted.is_finished() {
                longest = longest.max(time_to_answer("GET /version", &[]));
                std::thread::sleep(Duration::from_millis(5));
            }
            longest.div_duration_f64(converted.join().unwrap())
        })
    };
    // A busy machine can delay any one request, but a blocked worker delays one in every attempt.
    let shares = [(); 3].map(|()| share_of_longest_wait());
    assert!(shares.iter().any(|share| *share < 0.4), "{shares:?}");
}

#[test]
fn no_receiver_exhausts_a_member_or_disturbs_another_client() {
    withstands(sized_for_256_mib(), |target, _| target.outlast_receivers(5));
}

#[test]
#[ignore = "needs root and several minutes"]
fn no_flood_of_any_method_gets_a_member_killed_in_256_mib() {
    let cgroup = Cgroup::create(LIMIT_BYTES);
    withstands(cgroup.command(DRYSTONE), |target, proxy| {
        overload::upload_directly_and_through(target, proxy);
        target.outlast_receivers(1);
        target.attack_everything(|_| true, proxy);
    });
}
