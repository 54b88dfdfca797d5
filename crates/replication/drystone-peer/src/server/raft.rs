//! `/raft`, `/raft/snapshot`, the streams and reverse connections.

use super::{Answer, Outcome, reply};
use crate::call::{collect, empty};
use crate::codec::decode_message;
use crate::headers::{
    CHECKSUM, HISTORY, MIN_CLUSTER_VERSION, NATIVE_SNAPSHOT, NATIVE_SNAPSHOT_1, PEER_URLS, RAFT_TO,
    SERVER_FROM, SERVER_VERSION, add_history, history, is_from_etcd, native_snapshot, parse_member,
    text, value, version,
};
use crate::peer::deliver::{NotDelivered, admit, deliver};
use crate::peer::{Peer, Shared, StreamKind};
use crate::snapshot::etcd;
use crate::snapshot::receive::{Reader, ReceiveError, receive};
use crate::stream_out::StreamBody;
use crate::transport::Inner;
use crate::url::parse_list;
use crate::{CallError, Phase, Transfer, checksum};
use drystone_raft::{Message, MessageKind};
use drystone_types::MemberId;
use http::header::{CONNECTION, UPGRADE};
use http::{HeaderMap, Request, Response, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

/// The most URLs that are accepted from an unknown peer.
pub(super) const REMOTE_URLS_MAX: usize = 16;

impl NotDelivered {
    fn answer(&self, text: &str) -> Answer {
        match self {
            Self::Removed | Self::Misrouted => {
                reply::json_message(StatusCode::FORBIDDEN, &self.to_string())
            }
            Self::OtherHistory => reply::text(StatusCode::PRECONDITION_FAILED, &self.to_string()),
            Self::Malformed(_) | Self::Refused(_) => {
                reply::closing(reply::text(StatusCode::INTERNAL_SERVER_ERROR, text))
            }
        }
    }
}

/// The checks common to all raft requests: versions, then the cluster and its history.
fn check_sender(shared: &Shared, headers: &HeaderMap) -> Result<(), Answer> {
    let own = shared.config.version;
    let versions = (version(headers, &SERVER_VERSION), version(headers, &MIN_CLUSTER_VERSION));
    let may_talk =
        matches!(versions, (Some(server), Some(oldest)) if own.may_talk_to(server, oldest));
    if !may_talk {
        if shared.refusal_pace.is_due() {
            tracing::warn!(
                remote_version = text(headers, &SERVER_VERSION),
                remote_oldest = text(headers, &MIN_CLUSTER_VERSION),
                "request sent was ignored by remote peer due to server version incompatibility"
            );
        }
        return Err(reply::text(StatusCode::PRECONDITION_FAILED, "incompatible version"));
    }

    if text(headers, &crate::headers::CLUSTER_ID) != shared.config.cluster.to_string() {
        if shared.refusal_pace.is_due() {
            tracing::warn!(
                remote_cluster = text(headers, &crate::headers::CLUSTER_ID),
                local_cluster = %shared.config.cluster,
                "request cluster ID mismatch"
            );
        }
        return Err(reply::text(StatusCode::PRECONDITION_FAILED, "cluster ID mismatch"));
    }

    if let Some(version) = versions.0
        && is_from_etcd(headers)
        && let Some(reason) = shared.handler.inbox.refuses_etcd(version)
    {
        if shared.refusal_pace.is_due() {
            let remote_member = text(headers, &SERVER_FROM);
            tracing::error!(remote_member, reason, "rejected a member that runs etcd");
        }
        return Err(reply::text(StatusCode::PRECONDITION_FAILED, &reason));
    }

    // Clusters that were bootstrapped or restored with the same flags share their ID. Raft cannot
    // tell their logs apart, so the histories must.
    refuse_history(shared, headers).map_or(Ok(()), Err)
}

/// Tells the handler the history of the sender, and refuses a sender with another one.
pub(super) fn refuse_history(shared: &Shared, headers: &HeaderMap) -> Option<Answer> {
    let from = parse_member(text(headers, &SERVER_FROM))?;
    shared.handler.lineage.set_peer_history(from, history(headers));
    let reason = shared.handler.lineage.refuses_history(from)?;
    if shared.refusal_pace.is_due() {
        tracing::error!(
            remote_member = %from,
            reason,
            remote_history = text(headers, &HISTORY),
            local_history = shared.handler.lineage.history(),
            "rejected a member from a different cluster lineage (another history); the rejected \
             member and this member both keep their data. Decide which lineage to keep, and stop \
             the members whose data you do not need. If the remaining members are a majority, \
             replace the stopped members. Otherwise, restore all members from the same snapshot \
             file, or restore them all with the flags that `backup restore` prints"
        );
    }
    Some(reply::text(StatusCode::PRECONDITION_FAILED, reason))
}

/// Stores the URLs of a peer that this member does not know yet, so that it can respond.
fn remember(transport: &Inner, headers: &HeaderMap) {
    let urls = parse_list(text(headers, &PEER_URLS), REMOTE_URLS_MAX);
    if !urls.is_empty()
        && let Some(from) = parse_member(text(headers, &SERVER_FROM))
    {
        transport.add_remote(from, urls);
    }
}

/// `GET /raft/stream/<kind>/<from>`
pub(crate) fn stream<B>(transport: &Arc<Inner>, request: &Request<B>, path: &str) -> Outcome {
    let shared = &transport.shared;
    reply::require_method(request.method(), "GET")?;
    let answer = open_stream(transport, request.headers(), path).unwrap_or_else(|refused| refused);
    let mut answer = reply::with_cluster(answer, shared.config.cluster);
    answer.headers_mut().insert(SERVER_VERSION, value(&shared.config.version));
    add_history(answer.headers_mut(), shared.handler.lineage.history().as_deref());
    answer.headers_mut().insert(NATIVE_SNAPSHOT, NATIVE_SNAPSHOT_1);
    Ok(answer)
}

fn open_stream(transport: &Arc<Inner>, headers: &HeaderMap, path: &str) -> Outcome {
    let shared = &transport.shared;
    check_sender(shared, headers)?;
    let (kind, from) = path.rsplit_once('/').unwrap_or((path, ""));
    let kind = StreamKind::ALL.into_iter().find(|known| known.name() == kind);
    let kind = kind.ok_or_else(|| reply::text(StatusCode::NOT_FOUND, "invalid path"))?;
    let from = parse_member(from);
    let from = from.ok_or_else(|| reply::text(StatusCode::NOT_FOUND, "invalid from"))?;
    let peer = known_sender(transport, headers, from)?;
    Ok(Response::new(StreamBody::new(peer, kind, headers).boxed_unsync()))
}

/// The member `from`, provided that it belongs to the cluster and meant to call this member.
fn known_sender(
    transport: &Inner,
    headers: &HeaderMap,
    from: MemberId,
) -> Result<Arc<Peer>, Answer> {
    let shared = &transport.shared;
    if shared.handler.inbox.is_removed(from) {
        return Err(reply::text(StatusCode::GONE, "removed member"));
    }
    let Some(peer) = transport.peer(from) else {
        // A new member may dial before this one has applied its addition.
        remember(transport, headers);
        return Err(reply::text(StatusCode::NOT_FOUND, "error sender not found"));
    };
    if text(headers, &RAFT_TO) != shared.config.member.to_string() {
        return Err(reply::text(StatusCode::PRECONDITION_FAILED, "to field mismatch"));
    }
    Ok(peer)
}

/// `POST /drystone/reverse`: keeps the connection for a later call to its sender.
pub(crate) fn reverse(transport: &Inner, request: Request<Incoming>) -> Outcome {
    reply::require_method(request.method(), "POST")?;
    let headers = request.headers();
    check_sender(&transport.shared, headers)?;
    let from = parse_member(text(headers, &SERVER_FROM)).unwrap_or_default();
    let peer = known_sender(transport, headers, from)?;

    let sender = Arc::clone(&peer);
    peer.spawn(async move {
        if let Ok(upgraded) = hyper::upgrade::on(request).await {
            let stream = Box::new(TokioIo::new(upgraded));
            sender.shared.dialer.add(from, sender.urls(), stream, sender.is_dialed());
        }
    });

    let mut response = Response::new(empty());
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    response.headers_mut().insert(CONNECTION, value(&"upgrade"));
    response.headers_mut().insert(UPGRADE, value(&crate::reverse::PROTOCOL));
    Ok(response)
}

/// `POST /raft`
pub(crate) async fn message(transport: &Arc<Inner>, request: Request<Incoming>) -> Outcome {
    let shared = &transport.shared;
    let (head, body) = request.into_parts();
    check_sender(shared, &head.headers)?;
    remember(transport, &head.headers);
    let config = &shared.config;
    let mut is_first = true;
    let body = body.map_frame(|frame| {
        // A small message comes in one piece.
        if !std::mem::take(&mut is_first) {
            shared.large_message_bytes.add(frame.data_ref().map_or(0, |data| data.len() as u64));
        }
        frame
    });
    let body = collect(&head.headers, body, config.frame_bytes_max, config.read_timeout).await;
    let body = body.map_err(|error: CallError| {
        if matches!(error, CallError::Checksum) {
            return refuse_damaged(transport, &head.headers, "a posted message");
        }
        tracing::debug!(%error, "cannot read a posted message");
        reply::closing(reply::text(StatusCode::BAD_REQUEST, "error reading raft message"))
    })?;
    let bytes = body.len();
    let message = decode_message(body).map_err(|error| {
        tracing::debug!(%error, "cannot decode a posted message");
        reply::text(StatusCode::BAD_REQUEST, "error unmarshalling raft message")
    })?;
    let from = message.from;
    let peer = transport.peer_or_remote(from);
    if let Some(peer) = &peer {
        peer.health.received(bytes);
        if !peer.accepts_entries(&message, head.headers.contains_key(CHECKSUM)) {
            return Err(reply::text(StatusCode::BAD_REQUEST, "corrupted log entry"));
        }
    }
    deliver(shared, message).map_err(|error| {
        if let Some(peer) = &peer {
            peer.health.counters.received_failures.add(1);
        }
        error.answer("error processing raft message")
    })?;
    Ok(reply::no_content())
}

fn refuse_damaged(transport: &Inner, headers: &HeaderMap, what: &'static str) -> Answer {
    let from = parse_member(text(headers, &SERVER_FROM));
    if let Some(peer) = from.and_then(|from| transport.peer_or_remote(from)) {
        peer.report_damage(what);
    }
    reply::closing(reply::text(StatusCode::BAD_REQUEST, checksum::MISMATCH))
}

/// `POST /raft/snapshot`
pub(crate) async fn snapshot(transport: &Arc<Inner>, request: Request<Incoming>) -> Outcome {
    let mut answer = take_snapshot(transport, request).await.unwrap_or_else(reply::closing);
    answer.headers_mut().insert(NATIVE_SNAPSHOT, NATIVE_SNAPSHOT_1);
    Ok(answer)
}

/// Reports the end of an incoming transfer, also when its connection is lost.
struct IncomingSnapshot<'a> {
    shared: &'a Shared,
    from: Option<MemberId>,
    end: Phase,
}

impl IncomingSnapshot<'_> {
    fn report(&self, phase: Phase) {
        let transfer = Transfer { peer: self.from, incoming: true, phase };
        self.shared.handler.snapshots.transferred(&transfer);
    }

    fn begin(&mut self, from: MemberId) {
        self.from = Some(from);
        self.report(Phase::Begun);
    }
}

impl Drop for IncomingSnapshot<'_> {
    fn drop(&mut self) {
        self.report(self.end);
    }
}

async fn take_snapshot(transport: &Arc<Inner>, request: Request<Incoming>) -> Outcome {
    let shared = &transport.shared;
    let began = Instant::now();
    let mut incoming = IncomingSnapshot { shared, from: None, end: Phase::Failed };

    let (head, body) = request.into_parts();
    check_sender(shared, &head.headers)?;
    remember(transport, &head.headers);

    let unsupported = || {
        let text = "only native snapshots are accepted (X-Drystone-Snapshot: 1)";
        reply::text(StatusCode::NOT_IMPLEMENTED, text)
    };
    let converter = match native_snapshot(&head.headers) {
        true => None,
        false => Some(shared.handler.snapshots.for_etcd().ok_or_else(unsupported)?),
    };

    // The permit is held until the member has the files, which limits the disk space of transfers.
    let Ok(permit) = Arc::clone(&transport.snapshot_receives).try_acquire_owned().map(Arc::new)
    else {
        if converter.is_some() {
            etcd::hold_back(shared).await;
        }
        let text = "failed to save KV snapshot (another one is being received)";
        return Err(reply::text(StatusCode::INTERNAL_SERVER_ERROR, text));
    };

    // The raft message comes first, so a refused sender writes nothing to disk.
    let admit = |message: &Message| {
        if message.kind != MessageKind::Snapshot {
            return Err(reply::text(StatusCode::BAD_REQUEST, "wrong raft message type"));
        }
        admit(shared, message)
            .map_err(|error| error.answer(&format!("failed to process raft message ({error})")))?;
        incoming.begin(message.from);
        Ok(())
    };
    let reader = Reader::new(shared, &head.headers, body);
    let received = match converter {
        Some(converter) => etcd::receive(shared, reader, admit, converter, permit.clone()).await,
        None => receive(shared, reader, admit).await,
    };
    let (message, dir) =
        received.map_err(|error| refuse_snapshot(transport, &head.headers, error))?;

    hand_over(shared, message, dir).await?;
    incoming.end = Phase::Done(began.elapsed());
    Ok(reply::no_content())
}

fn refuse_snapshot(transport: &Inner, headers: &HeaderMap, error: ReceiveError) -> Answer {
    match error {
        ReceiveError::Damaged => refuse_damaged(transport, headers, "a snapshot's metadata"),
        ReceiveError::Refused(answer) => answer,
        ReceiveError::Message(reason) => {
            let text = format!("failed to decode raft message ({reason})");
            reply::text(StatusCode::BAD_REQUEST, &text)
        }
        ReceiveError::Save(reason) => {
            tracing::warn!(reason, "failed to save a received snapshot");
            let text = format!("failed to save KV snapshot ({reason})");
            reply::text(StatusCode::INTERNAL_SERVER_ERROR, &text)
        }
    }
}

/// Gives a complete snapshot to the member. If the member refuses it, nothing else refers to the
/// directory, so it is deleted. Both happen in one task, which a lost connection cannot cancel.
async fn hand_over(shared: &Shared, message: Message, dir: PathBuf) -> Result<(), Answer> {
    let from = message.from;
    let handler = Arc::clone(&shared.handler);
    let handed_on = shared.tasks.spawn_blocking_on(
        move || {
            let outcome = handler.snapshots.snapshot_received(message, dir.clone());
            if outcome.is_err() {
                crate::snapshot::dir::remove(&dir);
            }
            outcome
        },
        &shared.runtime,
    );

    match handed_on.await {
        Ok(Ok(())) => {
            tracing::info!(peer = %from, "received and saved a snapshot");
            Ok(())
        }
        Ok(Err(refused)) => Err(NotDelivered::Refused(refused)
            .answer(&format!("failed to process raft message ({refused})"))),
        Err(_) => Err(reply::text(
            StatusCode::INTERNAL_SERVER_ERROR,
            "failed to process raft message (stopped)",
        )),
    }
}
