//! Attacks by slow clients: connections that never send a whole request.

use super::attacker::{Counters, Stream};
use super::frames::{PREFACE, hello};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};

/// Pause between two bytes of a head.
const DRIP: Duration = Duration::from_millis(500);
/// Pause between two bytes of a preface, which is short.
const PREFACE_DRIP: Duration = Duration::from_secs(4);
/// The beginning of a TLS ClientHello, whose record header announces more bytes.
pub(super) const HALF_GREETING: [u8; 11] = [22, 3, 1, 2, 0, 1, 0, 1, 252, 3, 3];

/// Sends some bytes, and nothing more.
pub(super) async fn silence(mut stream: Stream, first: &[u8]) {
    if stream.write_all(first).await.is_err() {
        return;
    }
    read_to_end(&mut stream).await;
}

/// Reads until the server closes the connection.
pub(super) async fn read_to_end(stream: &mut (impl AsyncRead + Unpin)) {
    let mut buffer = [0; 4 << 10];
    while stream.read(&mut buffer).await.is_ok_and(|count| count > 0) {}
}

/// An idle client after a complete HTTP/2 handshake.
pub(super) async fn idle(counters: &Counters, mut stream: Stream) {
    let greeted = stream.write_all(&hello(None)).await.is_ok();
    if greeted && stream.read(&mut [0; 64]).await.is_ok_and(|count| count > 0) {
        counters.0.lock().served += 1;
        read_to_end(&mut stream).await;
    }
}

/// Connects, reads the server's SETTINGS, and closes.
pub(super) async fn connect_and_close(mut stream: Stream) {
    if stream.write_all(&hello(None)).await.is_ok() {
        let _ = stream.read(&mut [0; 64]).await;
    }
}

/// An HTTP/1 request whose headers never end.
pub(super) async fn http_drip(stream: Stream) {
    let head = b"GET /health HTTP/1.1\r\nHost: localhost\r\n";
    drip(stream, head, b"X-Drip: drop\r\n".iter().copied().cycle(), DRIP).await;
}

/// The HTTP/2 preface, byte by byte, without the last one.
pub(super) async fn preface_drip(stream: Stream) {
    let most = PREFACE[..PREFACE.len() - 1].iter().copied();
    drip(stream, b"", most, PREFACE_DRIP).await;
}

/// Sends bytes one by one until the server closes the connection.
async fn drip(stream: Stream, first: &[u8], drops: impl Iterator<Item = u8>, pause: Duration) {
    let (mut read, mut write) = tokio::io::split(stream);
    if write.write_all(first).await.is_err() {
        return;
    }
    let dripping = async {
        for byte in drops {
            tokio::time::sleep(pause).await;
            if write.write_all(&[byte]).await.is_err() {
                return;
            }
        }
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = dripping => {}
        () = read_to_end(&mut read) => {}
    }
}
