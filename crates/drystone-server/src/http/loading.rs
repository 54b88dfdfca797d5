//! Health checks while a member opens its store, which can take minutes: alive, but not ready.

use super::answers::{self, PLAIN_TEXT, not_found, text};
use super::session::open;
use drystone_go::half_close::HalfClosable;
use drystone_limits::connection::{Accept, Connection, Guarded};
use drystone_observability::metrics::Metrics;
use futures::StreamExt as _;
use futures::stream::select_all;
use http::{Request, Response, StatusCode};
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tonic::body::Body;

/// Concurrent connections; more wait.
const CONNECTIONS_MAX: usize = 64;
/// Timeout for a whole connection.
const CONNECTION_MAX: Duration = Duration::from_secs(15);
/// Pause after a connection could not be accepted, as when descriptors ran out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

const LOADING: &str = "the member is loading its store";

/// Serves the ports for health checks until `loading` is done. The listeners stay open.
pub(crate) async fn while_loading<A: Accept<C> + Unpin, C: Connection, T>(
    listeners: &mut [A],
    metrics: &Arc<Metrics>,
    loading: impl Future<Output = T>,
) -> T {
    let mut loading = pin!(loading);
    let mut incoming = select_all(listeners.iter_mut());
    let mut sessions = JoinSet::new();
    loop {
        tokio::select! {
            done = &mut loading => {
                // They end on their own.
                sessions.detach_all();
                return done;
            }
            Some(accepted) = incoming.next(), if sessions.len() < CONNECTIONS_MAX => match accepted {
                Ok(connection) => {
                    let session = session(connection, metrics.clone());
                    sessions.spawn(tokio::time::timeout(CONNECTION_MAX, session));
                }
                Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
            },
            Some(_) = sessions.join_next(), if !sessions.is_empty() => {}
        }
    }
}

/// Answers one request and closes the connection, so that the next one reaches the started server.
async fn session<C: Connection>(connection: C, metrics: Arc<Metrics>) {
    let Ok((stream, first, _)) = open(connection).await else { return };
    let io = TokioIo::new(HalfClosable::new(Guarded::new(stream, first, None)));
    let answered = Notify::new();
    let service = service_fn(|request: Request<Incoming>| {
        answered.notify_one();
        let answer = answer(request.uri().path(), &metrics);
        async move { Ok::<_, Infallible>(answer) }
    });
    // Errors are ignored: the client is gone then.
    if first.is_http2() {
        let mut served =
            pin!(http2::Builder::new(TokioExecutor::new()).serve_connection(io, service));
        tokio::select! {
            _ = &mut served => return,
            () = answered.notified() => served.as_mut().graceful_shutdown(),
        }
        let _ = served.await;
    } else {
        let mut builder = http1::Builder::new();
        builder.timer(TokioTimer::new()).title_case_headers(true).keep_alive(false);
        let _ = builder.serve_connection(io, service).await;
    }
}

fn answer(path: &str, metrics: &Metrics) -> Response<Body> {
    match path {
        "/livez" => text(StatusCode::OK, "ok\n"),
        "/readyz" => {
            text(StatusCode::SERVICE_UNAVAILABLE, format!("[-]loading failed: {LOADING}\n\n"))
        }
        "/health" => {
            let body = format!("{{\"health\":\"false\",\"reason\":\"{LOADING}\"}}\n");
            text(StatusCode::SERVICE_UNAVAILABLE, body)
        }
        "/metrics" => answers::of_type(StatusCode::OK, PLAIN_TEXT, metrics.registry.render()),
        _ => not_found(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_limits::connection::PeerIdentity;
    use std::io;
    use std::net::SocketAddr;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};
    use tokio::sync::oneshot;

    struct Plaintext(TcpStream);

    impl Connection for Plaintext {
        type Stream = TcpStream;

        fn address(&self) -> Option<SocketAddr> {
            self.0.peer_addr().ok()
        }

        async fn open(self) -> io::Result<(TcpStream, PeerIdentity)> {
            let address = self.address();
            Ok((self.0, PeerIdentity::plaintext(address)))
        }
    }

    async fn get(to: SocketAddr, path: &str) -> String {
        let mut stream = TcpStream::connect(to).await.unwrap();
        let head = format!("GET {path} HTTP/1.1\r\nHost: a\r\n\r\n");
        stream.write_all(head.as_bytes()).await.unwrap();
        let mut answer = String::new();
        // The server closes the connection after its response.
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    }

    #[tokio::test]
    async fn supervisors_are_answered_while_the_store_is_loaded() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let accepted = futures::stream::unfold(listener, |listener| async {
            Some((listener.accept().await.map(|(stream, _)| Plaintext(stream)), listener))
        });
        let mut listeners = [Box::pin(accepted)];
        let metrics = Metrics::new(drystone_metrics::Registry::new(), false);
        let (loaded, loading) = oneshot::channel();
        let asked = async {
            for (path, status, body) in [
                ("/livez", "200 OK", "ok\n"),
                ("/readyz", "503 Service Unavailable", "the member is loading its store"),
                ("/health", "503 Service Unavailable", "\"health\":\"false\""),
                ("/metrics", "200 OK", "# TYPE etcd_server_leader_changes_seen_total counter"),
                ("/other", "404 Not Found", "404 page not found"),
            ] {
                let answer = get(address, path).await;
                assert!(answer.starts_with(&format!("HTTP/1.1 {status}\r\n")), "{path}: {answer}");
                assert!(answer.contains(body), "{path}: {answer}");
            }
            loaded.send("the server").unwrap();
        };
        let (done, ()) = tokio::join!(while_loading(&mut listeners, &metrics, loading), asked);
        assert_eq!(done.unwrap(), "the server");
    }
}
