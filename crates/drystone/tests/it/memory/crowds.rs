//! Thousands of connections, each of which makes the member hold only a buffer.

use super::flood;
use super::receivers::Asks;
use super::requests::{sized_for_256_mib, withstands};
use drystone_tls::{Connector, Settings};
use std::io::Read as _;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpSocket;

const CONNECTIONS: usize = 2_500;

#[test]
fn tls_holds_little_for_watchers_that_do_not_read() {
    withstands(sized_for_256_mib(), |target, _| {
        let token = target.token("reader");
        let (path, message) = Asks::Watch.grpc();
        let mut headers = vec![(":method", "POST"), (":scheme", "https"), (":path", path)];
        headers.extend([("content-type", "application/grpc"), ("token", &token)]);
        let request = flood::http2_bytes(&headers, &message);

        let settings = Settings { skip_verify: true, ..Settings::default() };
        let connector = Connector::new(&settings, &["h2"]).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let open = || async {
            let socket = TcpSocket::new_v4().unwrap();
            socket.set_recv_buffer_size(4 << 10).unwrap();
            let socket = socket.connect(target.secure.parse().unwrap()).await.unwrap();
            socket.set_nodelay(true).unwrap();
            let mut stream = connector.connect(socket, "localhost").await.unwrap();
            stream.write_all(&request).await.unwrap();
            stream.read_u8().await.unwrap();
            stream
        };
        let _watchers = Vec::from_iter((0..CONNECTIONS).map(|_| runtime.block_on(open())));

        target.put_large("reader");
        std::thread::sleep(Duration::from_secs(3));
    });
}

#[test]
fn an_idle_http1_connection_keeps_no_buffer_of_its_last_upload() {
    withstands(sized_for_256_mib(), |target, _| {
        let body = format!(r#"{{"key":"{}"}}"#, "AAAA".repeat(50_000));
        let head = format!(
            "POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nAuthorization: {}\r\nContent-Length: {}\r\n\r\n",
            target.token("reader"),
            body.len()
        );
        let upload = |_| {
            let mut socket = flood::http1(target.address(), &head, body.as_bytes());
            let mut status = [0; 12];
            socket.set_read_timeout(None).unwrap();
            socket.read_exact(&mut status).unwrap();
            assert_eq!(&status, b"HTTP/1.1 200");
            socket
        };
        let _idle = Vec::from_iter((0..CONNECTIONS).map(upload));
    });
}
