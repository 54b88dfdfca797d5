//! Offers [reverse connections](crate::reverse) to a peer that cannot dial this member.

use super::Inner;
use crate::call::{empty, refusal};
use crate::peer::{Peer, StreamKind};
use crate::reverse::{PATH, PROTOCOL, RENEWAL};
use crate::{AcceptedStream, CallError, Stream, headers, server};
use http::header::{CONNECTION, UPGRADE};
use http::{HeaderValue, Method, StatusCode};
use hyper_util::rt::TokioIo;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{sleep, timeout};

/// How long a reachable peer gets to open its stream before it is offered a connection.
const PATIENCE: Duration = Duration::from_millis(300);
/// The pause after a refusal. etcd refuses every offer.
const REFUSED_PAUSE: Duration = Duration::from_secs(2);
/// Open reverse connections per peer: enough for its pool of lease calls and a few other requests.
const CONNECTIONS_MAX: usize = 64;

pub(super) async fn run(transport: Arc<Inner>, peer: Arc<Peer>) {
    let is_needed = || peer.is_dialed() && !peer.stream(StreamKind::Message).is_attached();
    let room = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        sleep(PATIENCE).await;
        while is_needed() {
            let Ok(permit) = Arc::clone(&room).acquire_owned().await else { return };
            match offer(&peer).await {
                Ok(stream) => {
                    let (on_use, used) = oneshot::channel();
                    let serving = serve(Arc::clone(&transport), stream, on_use);
                    peer.spawn(async move {
                        serving.await;
                        drop(permit);
                    });
                    // Offer the next connection as soon as this one is taken.
                    tokio::select! {
                        Ok(()) = used => {}
                        () = sleep(RENEWAL) => {}
                    }
                }
                Err(error) => {
                    tracing::debug!(peer = %peer.id, %error, "failed to offer a reverse connection");
                    sleep(REFUSED_PAUSE).await;
                }
            }
        }
    }
}

async fn offer(peer: &Peer) -> Result<Box<dyn Stream>, CallError> {
    let mut request = peer.shared.request_headers();
    request.insert(headers::RAFT_TO, headers::value(&peer.id));
    request.insert(CONNECTION, HeaderValue::from_static("upgrade"));
    request.insert(UPGRADE, HeaderValue::from_static(PROTOCOL));

    let (url, mut connection) = peer.connect().await?;
    let response = connection.send(Method::POST, PATH, request, empty(), 0).await;
    let response = response.inspect_err(|_| peer.avoid(&url))?;
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        return Err(refusal(&connection, response).await);
    }

    let upgraded = hyper::upgrade::on(response).await.map_err(CallError::http)?;
    Ok(Box::new(TokioIo::new(upgraded)))
}

async fn serve(transport: Arc<Inner>, stream: Box<dyn Stream>, on_use: oneshot::Sender<()>) {
    let mut stream = BufReader::new(stream);
    let first = timeout(transport.shared.config.idle_timeout, stream.fill_buf()).await;
    if matches!(first, Ok(Ok([_, ..]))) {
        let _ = on_use.send(());
        server::serve_connection(transport, AcceptedStream::unauthenticated(stream)).await;
    }
}
