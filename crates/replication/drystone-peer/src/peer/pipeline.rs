//! Sends messages as single POSTs while there is no stream for them.

use super::{Peer, Queued};
use crate::CallError;
use crate::PeerUrl;
use crate::call::{Connection, full, refusal};
use crate::checksum;
use crate::codec::encode_message;
use crate::outbox::Ticket;
use bytes::{Bytes, BytesMut};
use drystone_raft::MessageKind;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Method, StatusCode};
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Sends one lane's messages in order over one connection. Appends and other messages have separate
/// lanes, as they have separate streams: a slow append delays no heartbeat.
pub(crate) async fn run(peer: Arc<Peer>, lane: usize, ticket: Ticket) {
    let mut open: Option<(PeerUrl, Connection)> = None;
    let mut batch = Vec::new();
    loop {
        let outbox = peer.lane(lane);
        if !poll_fn(|cx| outbox.poll_take(cx, ticket, 1, &mut batch)).await {
            return;
        }
        for queued in batch.drain(..) {
            if peer.is_overdue(&queued) {
                peer.lost(1);
                continue;
            }

            peer.is_posting[lane].store(true, Ordering::Relaxed);
            let mut posted = post(&peer, &mut open, &queued).await;
            if matches!(&posted, Err(CallError::Status { text, .. }) if text == checksum::MISMATCH)
            {
                open = None;
                posted = post(&peer, &mut open, &queued).await;
            }
            peer.is_posting[lane].store(false, Ordering::Relaxed);
            match posted {
                Ok(()) => peer.health.activate(),
                Err(error) => {
                    if matches!(error, CallError::Removed) {
                        peer.shared.removed(peer.id);
                    }
                    // Without a connection, the dial has blamed its URLs already.
                    let url = open.take().map(|(url, _)| url);
                    peer.failed("post message", url.as_ref(), &error);
                    peer.lost(1);
                }
            }
        }
    }
}

async fn post(
    peer: &Peer,
    open: &mut Option<(PeerUrl, Connection)>,
    queued: &Queued,
) -> Result<(), CallError> {
    let message = &queued.message;
    let mut body = BytesMut::new();
    encode_message(message, &mut body);
    let body = body.freeze();
    let url = peer.url()?;
    let usable = open.as_ref().is_some_and(|(to, connection)| *to == url && connection.is_open());
    if usable {
        // The peer may have closed the idle connection at this moment. But it may also have taken
        // the message. Raft accepts duplicates, except that it would append a proposal twice.
        match post_over(peer, open, &body).await {
            Err(CallError::Http(_)) if message.kind != MessageKind::Propose => {}
            outcome => return outcome,
        }
    }
    *open = None;
    *open = Some(peer.connect().await?);

    // A slow handshake can outlast the caller's request.
    if peer.is_overdue(queued) {
        peer.lost(1);
        return Ok(());
    }
    post_over(peer, open, &body).await
}

async fn post_over(
    peer: &Peer,
    open: &mut Option<(PeerUrl, Connection)>,
    body: &Bytes,
) -> Result<(), CallError> {
    let Some((_, connection)) = open else { return Err(CallError::NoUrl) };
    let mut request = peer.shared.request_headers();
    request.insert(CONTENT_TYPE, HeaderValue::from_static("application/protobuf"));
    checksum::add(&mut request, body);
    let sent = connection.send(Method::POST, "/raft", request, full(body.clone()), body.len());
    let answer = sent.await?;
    if answer.status() != StatusCode::NO_CONTENT {
        return Err(refusal(connection, answer).await);
    }
    peer.health.counters.sent_bytes.add(body.len() as u64);
    connection.body(answer, 0).await?;
    Ok(())
}
