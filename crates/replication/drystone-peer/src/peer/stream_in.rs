//! Incoming messages: this member opens the stream, and the peer sends messages on it.

use super::deliver::NotDelivered;
use super::{Peer, StreamKind};
use crate::call::{Connection, empty, refusal};
use crate::codec::{Item, MsgAppDecoder, StreamDecoder};
use crate::headers;
use crate::{ApiVersion, CallError, Fetch, PeerUrl, Program};
use bytes::BytesMut;
use drystone_raft::Message;
use http::{Method, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Opens the stream, reads until it ends, and repeats this as long as the peer exists.
pub(crate) async fn run(peer: Arc<Peer>, kind: StreamKind) {
    loop {
        // After a stream that lasted there is no pause: the next dial shows whether the peer lives.
        let pause = sleep(peer.shared.config.redial_pause);
        if matches!(once(&peer, kind).await, Err(CallError::Removed)) {
            peer.shared.removed(peer.id);
        }
        pause.await;
    }
}

async fn once(peer: &Arc<Peer>, kind: StreamKind) -> Result<(), CallError> {
    let url = peer.url()?;
    let opened = async {
        let mut connection = peer.shared.connect(&url).await?;
        let body = open(peer, &url, kind, &mut connection).await?;
        Ok((connection, body))
    };
    let opened: Result<_, CallError> = opened.await;
    peer.health.dialed(opened.as_ref().err().map(|it| crate::error::chain(it)));
    let (connection, body) = match opened {
        Ok(opened) => opened,
        Err(error) => {
            peer.failed("dial stream", Some(&url), &error);
            log_refusal(peer, &url, &error);
            if peer.streams_in.lock().take_if(|open| *open == 0).is_some() {
                peer.shared.handler.inbox.report_disconnected(peer.id);
            }
            return Err(error);
        }
    };
    peer.health.activate();
    peer.prober.retry();
    peer.shared.dialer.forget(peer.id);
    // Start scripts wait for this line of etcd.
    tracing::info!(
        "stream-reader-type" = kind.name(),
        "local-member-id" = %peer.shared.config.member,
        "remote-peer-id" = %peer.id,
        "established TCP streaming connection with remote peer"
    );
    *peer.streams_in.lock().get_or_insert(0) += 1;
    let outcome = receive(peer, kind, body).await;
    peer.streams_in.lock().iter_mut().for_each(|open| *open -= 1);
    drop(connection);
    if let Err(error) = &outcome {
        // After a reset, the next dial shows at once whether the URL works. Silence would cost another timeout.
        let silent_url = matches!(error, CallError::ReadTimeout { .. }).then_some(&url);
        peer.failed("read stream", silent_url, error);
    }
    outcome
}

/// A peer of another cluster or lineage may never dial this member, so only this side can log it here.
fn log_refusal(peer: &Peer, url: &PeerUrl, error: &CallError) {
    let pace = &peer.shared.refused_pace;
    match error {
        // Hydra recognizes this line of etcd by its text and its level.
        CallError::ClusterMismatch if pace.is_due() => {
            tracing::error!(peer = %peer.id, %url, "request sent was ignored due to cluster ID mismatch");
        }
        CallError::Status { status: 412, text } if pace.is_due() => {
            let reason = text.as_str();
            tracing::warn!(peer = %peer.id, %url, reason, "request sent was ignored by remote peer");
        }
        _ => {}
    }
}

async fn open(
    peer: &Peer,
    url: &PeerUrl,
    kind: StreamKind,
    connection: &mut Connection,
) -> Result<Incoming, CallError> {
    let config = &peer.shared.config;
    let path = format!("/raft/stream/{}/{}", kind.name(), config.member);
    let mut request = peer.shared.request_headers();
    request.insert(headers::RAFT_TO, headers::value(&peer.id));
    request.insert(headers::CHECKED_STREAM, headers::value(&1));
    let answer = connection.send(Method::GET, &path, request, empty(), 0).await?;
    // A peer that cannot dial this member, or has removed it, names its history only here.
    if headers::text(answer.headers(), &headers::CLUSTER_ID) == config.cluster.to_string()
        && let named @ Some(_) = headers::history(answer.headers())
    {
        peer.shared.handler.lineage.set_peer_history(peer.id, named);
    }
    if answer.status() != StatusCode::OK {
        return Err(refusal(connection, answer).await);
    }
    // An etcd that does not support a newer minor checks it from its side; here every peer with the
    // same protocol is accepted.
    let version = match headers::version(answer.headers(), &headers::SERVER_VERSION) {
        Some(version) if version.release() >= ApiVersion::OLDEST.release() => version,
        _ => {
            let text = headers::text(answer.headers(), &headers::SERVER_VERSION);
            return Err(CallError::Incompatible(text.chars().take(64).collect()));
        }
    };
    // A missing header does not prove that the peer is etcd, so a probe decides.
    if !headers::native_snapshot(answer.headers())
        && let Some(reason) = peer.shared.handler.inbox.refuses_etcd(version)
        && let Program::Etcd(_) =
            Fetch::new(peer.shared.dialer.direct.clone(), config.read_timeout).program(url).await?
    {
        return Err(CallError::RefusedEtcd(reason));
    }
    Ok(answer.into_body())
}

/// With another URL to try, one overdue heartbeat is reason enough to move: the full timeout is as long as
/// five elections.
fn silence_max(peer: &Peer) -> Duration {
    let config = &peer.shared.config;
    let overdue = (config.read_timeout / 2).max(config.heartbeat_pause.saturating_mul(3) / 2);
    if peer.urls().len() > 1 { overdue.min(config.read_timeout) } else { config.read_timeout }
}

/// Reads until the peer closes the stream, or is found to have another history.
async fn receive(peer: &Peer, kind: StreamKind, mut body: Incoming) -> Result<(), CallError> {
    let config = &peer.shared.config;
    let after = silence_max(peer);
    let appends = MsgAppDecoder::new(peer.id, config.member, config.frame_bytes_max);
    let appends = (kind == StreamKind::MsgApp).then_some(appends);
    let mut decoder = StreamDecoder::new(appends, config.frame_bytes_max);
    let mut buf = BytesMut::new();
    // Moving a timer to a later time is much cheaper than a new one.
    let mut silence = std::pin::pin!(sleep(after));
    loop {
        let frame = tokio::select! {
            biased;
            frame = body.frame() => frame,
            () = &mut silence => return Err(CallError::ReadTimeout { after }),
        };
        if let Some(deadline) = Instant::now().checked_add(after) {
            silence.as_mut().reset(deadline);
        }
        let Some(frame) = frame else {
            return Ok(());
        };
        let Ok(data) = frame.map_err(CallError::http)?.into_data() else { continue };
        peer.health.received(data.len());
        buf.extend_from_slice(&data);
        let mut has_item = false;
        while let Some(item) =
            decoder.decode(&mut buf).inspect_err(|_| peer.report_damage("a stream"))?
        {
            has_item = true;
            if let Item::Message(message) = item
                && peer.accepts_entries(&message, decoder.is_checked())
                && let Err(NotDelivered::OtherHistory) = deliver(peer, message)
            {
                // The peer may not have noticed. The next dial tells it this member's history as it is now.
                return Ok(());
            }
        }
        if !has_item {
            peer.shared.large_message_bytes.add(data.len() as u64);
        }
    }
}

/// A stream has no way to respond: a refused message is dropped and counted.
fn deliver(peer: &Peer, message: Message) -> Result<(), NotDelivered> {
    let kind = message.kind;
    super::deliver::deliver(&peer.shared, message).inspect_err(|error| {
        peer.health.counters.received_failures.add(1);
        tracing::debug!(peer = %peer.id, ?kind, %error, "dropped a message from a peer");
    })
}
