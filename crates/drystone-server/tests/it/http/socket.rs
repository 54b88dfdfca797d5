//! The gateway over WebSocket.

use super::ask::PATIENCE;
use crate::auth::{ALICE, Guarded};
use crate::{config_with, put, start_as};
use drystone_api::etcdserverpb::kv_client::KvClient;
use futures::{SinkExt as _, StreamExt as _};
use http::Request;
use serde_json::{Value, json};
use std::net::SocketAddr;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{WebSocketStream, client_async};

type Socket = WebSocketStream<TcpStream>;

/// Opens a socket, and returns the subprotocol that the server selected.
async fn open(
    to: SocketAddr,
    path: &str,
    headers: &[(&str, &str)],
) -> Result<(Socket, Option<String>), Error> {
    let mut request = Request::get(format!("ws://{to}{path}"))
        .header("Host", to.to_string())
        .header("Connection", "keep-alive, Upgrade")
        .header("Upgrade", "websocket")
        .header("Sec-WebSocket-Version", "13")
        .header("Sec-WebSocket-Key", generate_key());
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let stream = TcpStream::connect(to).await.unwrap();
    let opened = client_async(request.body(()).unwrap(), stream);
    let (socket, answer) = tokio::time::timeout(PATIENCE, opened).await.unwrap()?;
    let chosen = answer.headers().get("Sec-WebSocket-Protocol");
    Ok((socket, chosen.map(|chosen| chosen.to_str().unwrap().to_owned())))
}

async fn send(socket: &mut Socket, value: &Value) {
    socket.send(Message::text(value.to_string())).await.unwrap();
}

/// The next message; `None` once the server has closed the socket.
async fn receive(socket: &mut Socket) -> Option<Value> {
    match tokio::time::timeout(PATIENCE, socket.next()).await.unwrap()? {
        Ok(Message::Text(text)) => Some(serde_json::from_str(&text).unwrap()),
        Ok(Message::Close(_)) => None,
        other => panic!("{other:?}"),
    }
}

fn watch(key: &str) -> Value {
    json!({ "create_request": { "key": key } })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_over_websocket_accepts_requests_while_it_sends_events() {
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start_as(config_with(folder.path(), &[])).await;
    let to = server.client_addresses()[0];
    let mut kv = KvClient::new(channel);
    let (mut socket, chosen) = open(to, "/v3/watch", &[]).await.unwrap();
    assert_eq!(chosen, None);
    send(&mut socket, &watch("YQ==")).await;
    assert_eq!(receive(&mut socket).await.unwrap()["result"]["created"], true);
    kv.put(put("a", "1")).await.unwrap();
    let event = receive(&mut socket).await.unwrap();
    assert_eq!(event["result"]["events"][0]["kv"]["value"], "MQ==");
    send(&mut socket, &watch("Yg==")).await;
    let second = receive(&mut socket).await.unwrap();
    assert_eq!(
        (&second["result"]["created"], &second["result"]["watch_id"]),
        (&json!(true), &json!("1"))
    );
    kv.put(put("b", "2")).await.unwrap();
    assert_eq!(receive(&mut socket).await.unwrap()["result"]["watch_id"], "1");

    // After a unary call the server closes the socket.
    let (mut socket, _) = open(to, "/v3/kv/range?method=DELETE", &[]).await.unwrap();
    send(&mut socket, &json!({ "key": "YQ==" })).await;
    assert_eq!(receive(&mut socket).await.unwrap()["count"], "1");
    assert_eq!(receive(&mut socket).await, None);
    let (mut socket, _) = open(to, "/v3/nothing", &[]).await.unwrap();
    assert_eq!(receive(&mut socket).await, Some(json!({ "code": 5, "message": "Not Found" })));
    // Shutdown does not wait for open sockets.
    let (_idle, _) = open(to, "/v3/watch", &[]).await.unwrap();
    tokio::time::timeout(PATIENCE, server.stop()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_handshake_that_is_none_and_a_page_that_is_not_listed_get_no_socket() {
    let folder = tempfile::tempdir().unwrap();
    let args = ["--cors=http://a.example:80"];
    let (server, _channel) = start_as(config_with(folder.path(), &args)).await;
    let to = server.client_addresses()[0];
    let refused = |outcome: Result<(Socket, Option<String>), Error>| match outcome {
        Err(Error::Http(answer)) => answer.status().as_u16(),
        Err(error) => panic!("{error:?}"),
        Ok(_) => panic!("the handshake was accepted"),
    };
    assert_eq!(refused(open(to, "/v3/watch", &[("Origin", "http://b.example")]).await), 403);
    assert_eq!(refused(open(to, "/health", &[]).await), 200);
    let lines = ["Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 8"];
    let answer = super::ask::ask(to, "GET", "/v3/watch", &lines).await;
    assert_eq!((answer.status, answer.header("sec-websocket-version")), (400, "13"));
    let listed = open(to, "/v3/watch", &[("Origin", "http://a.example:80")]).await;
    assert!(listed.is_ok());
    server.stop().await;
}

/// An old etcd removed `Bearer` repeatedly.
#[tokio::test(flavor = "multi_thread")]
async fn a_token_over_websocket_is_taken_as_it_is_written() {
    let guarded = Guarded::start(&[]).await;
    let to = guarded.server.client_addresses()[0];
    let (open_key, secret) = (json!({ "key": "b3Blbi8x" }), json!({ "key": "c2VjcmV0LzE=" }));
    let protocol = format!("Bearer, {}", guarded.alice);
    let cookie = format!("a=b; token={}", guarded.alice);
    for header in [("Sec-WebSocket-Protocol", protocol.as_str()), ("Cookie", &cookie)] {
        let (mut socket, chosen) = open(to, "/v3/kv/range", &[header]).await.unwrap();
        assert_eq!(chosen.is_some(), header.0 != "Cookie", "{chosen:?} for {ALICE}");
        send(&mut socket, &open_key).await;
        assert_eq!(receive(&mut socket).await.unwrap()["count"], "1");
        let (mut socket, _) = open(to, "/v3/kv/range", &[header]).await.unwrap();
        send(&mut socket, &secret).await;
        let refused = receive(&mut socket).await.unwrap();
        assert_eq!(refused["message"], "etcdserver: permission denied");
    }
    let twice = format!("Bearer, Bearer {}", guarded.alice);
    let header = ("Sec-WebSocket-Protocol", twice.as_str());
    let (mut socket, _) = open(to, "/v3/kv/range", &[header]).await.unwrap();
    send(&mut socket, &open_key).await;
    assert_eq!(receive(&mut socket).await.unwrap()["message"], "etcdserver: invalid auth token");
    let (mut socket, _) = open(to, "/v3/kv/range", &[]).await.unwrap();
    send(&mut socket, &open_key).await;
    assert_eq!(receive(&mut socket).await.unwrap()["message"], "etcdserver: user name is empty");
    guarded.server.stop().await;
}

/// Reads a frame without the library, which would join fragments. Returns its first byte and its payload.
async fn raw_frame(stream: &mut TcpStream) -> (u8, Vec<u8>) {
    let kind = stream.read_u8().await.unwrap();
    let length = match stream.read_u8().await.unwrap() {
        126 => stream.read_u16().await.unwrap().into(),
        127 => stream.read_u64().await.unwrap().try_into().unwrap(),
        length => usize::from(length),
    };
    let mut payload = vec![0; length];
    stream.read_exact(&mut payload).await.unwrap();
    (kind, payload)
}

/// The list is converted in parts, and is too long for the socket's buffers.
#[tokio::test(flavor = "multi_thread")]
async fn a_long_list_is_one_frame_that_no_control_frame_interrupts() {
    const WHOLE_TEXT: u8 = 0x81;
    const CLOSE: u8 = 0x88;
    const PONG: u8 = 0x8a;
    const KEYS: usize = 20;

    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start_as(config_with(folder.path(), &[])).await;
    let mut kv = KvClient::new(channel);
    for key in 0..KEYS {
        kv.put(put(&format!("a{key}"), &"x".repeat(1_000_000))).await.unwrap();
    }

    for (control, reply) in [(Message::Ping("p".into()), PONG), (Message::Close(None), CLOSE)] {
        let (mut socket, _) =
            open(server.client_addresses()[0], "/v3/kv/range", &[]).await.unwrap();
        send(&mut socket, &json!({ "key": "YQ==", "range_end": "Yg==" })).await;
        socket.get_ref().peek(&mut [0]).await.unwrap();
        socket.send(control).await.unwrap();

        let (kind, payload) = raw_frame(socket.get_mut()).await;
        assert_eq!(kind, WHOLE_TEXT);
        let list: Value = serde_json::from_slice(&payload).unwrap();
        assert_eq!(list["kvs"].as_array().unwrap().len(), KEYS);
        assert_eq!(raw_frame(socket.get_mut()).await.0, reply);
    }
    server.stop().await;
}
