//! Requests between members about the cluster.

use super::{Answer, Outcome, reply};
use crate::call::{Body, collect};
use crate::clock::to_rfc3339;
use crate::digest::{DigestAnswer, DigestRequest, REVISIONS_MAX, to_json};
use crate::headers::{
    CLUSTER_ID, FEATURE_LEVEL, HISTORY, NATIVE_SNAPSHOT, NATIVE_SNAPSHOT_1, OPEN_TO_ETCD,
    SNAPSHOT_BYTES, SOUND_MEMBER, TOKEN_HASH, is_from_etcd, parse_member, text, value,
};
use crate::info::{
    common_name_from_json, hash_kv_request_from_json, hash_kv_to_json, members_to_json,
    version_to_json,
};
use crate::peer::Shared;
use crate::peer::prober::{PADDING_BYTES, Probe};
use crate::transport::Inner;
use crate::{ForwardedClient, HashKv, HashKvRefused, PromoteRefused};
use bytes::Bytes;
use drystone_go::origin::Origin;
use drystone_types::MemberId;
use futures::future::BoxFuture;
use futures::stream;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Incoming;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::time::timeout;

/// Maximum body length of a request for a hash.
const REQUEST_BYTES_MAX: usize = 64 << 10;
/// How often a member that hashes its store sends a sign of progress.
const PROGRESS_PAUSE: Duration = Duration::from_secs(1);

/// `/raft/probing`, with any method. Also reports whether native snapshots are supported, and
/// whether there is enough space for the one that the sender announces.
pub(crate) async fn probing(transport: &Arc<Inner>, headers: &HeaderMap) -> Answer {
    let announced = text(headers, &SNAPSHOT_BYTES).parse().ok();
    if let Some(refused) = refuse_for_room(&transport.shared, announced).await {
        return refused;
    }
    let probe = Probe { ok: true, now: to_rfc3339(SystemTime::now()) };
    let mut json = serde_json::to_string(&probe).unwrap_or_default() + "\n";
    if headers.contains_key(crate::headers::PADDING) {
        json += &" ".repeat(PADDING_BYTES);
    }
    let mut answer = reply::body("text/plain; charset=utf-8", json);
    answer.headers_mut().insert(NATIVE_SNAPSHOT, NATIVE_SNAPSHOT_1);
    answer
        .headers_mut()
        .insert(OPEN_TO_ETCD, value(&transport.shared.handler.view.is_open_to_etcd()));

    let ids = std::iter::once(transport.shared.config.member).chain(transport.reachable());
    let ids: Vec<String> = ids.map(|id| id.to_string()).collect();
    answer.headers_mut().insert(crate::headers::REACHABLE, value(&ids.join(",")));
    answer
}

async fn refuse_for_room(shared: &Arc<Shared>, announced: Option<u64>) -> Option<Answer> {
    let announced = announced?;
    let handler = Arc::clone(&shared.handler);
    let room =
        shared.tasks.spawn_blocking_on(move || handler.snapshots.snapshot_room(), &shared.runtime);
    // If the free space is unknown, the snapshot is accepted.
    let room = room.await.ok()?.ok()??;
    if announced <= room {
        return None;
    }
    if shared.refusal_pace.is_due() {
        tracing::error!(
            snapshot_bytes = announced,
            room_bytes = room,
            "not enough disk space for the snapshot that this member needs to catch up, after \
             reserving space for the WAL. Free up space or use a larger disk. If the data \
             directory contains `damaged` directories from an earlier automatic repair, you can \
             delete them"
        );
    }
    let text = format!(
        "the snapshot needs {announced} bytes, but only {room} bytes are available after \
         reserving space for the WAL"
    );
    Some(reply::text(StatusCode::INSUFFICIENT_STORAGE, &text))
}

/// `GET /members`
pub(crate) fn members<B>(transport: &Inner, request: &Request<B>) -> Outcome {
    reply::require_method(request.method(), "GET")?;
    let shared = &transport.shared;
    let json = members_to_json(&shared.handler.view.members());
    let mut answer = reply::body("application/json", json);
    if shared.handler.view.is_sound() {
        answer.headers_mut().insert(SOUND_MEMBER, value(&shared.config.member));
    }
    let sender = parse_member(text(request.headers(), &crate::headers::SERVER_FROM));
    if sender.is_some_and(|id| shared.handler.inbox.is_removed(id)) {
        answer.headers_mut().insert(crate::headers::SENDER_REMOVED, value(&true));
    }
    if let Some(hash) = shared.config.token_hash {
        answer.headers_mut().insert(TOKEN_HASH, value(&hash));
    }
    Ok(reply::with_cluster(answer, shared.config.cluster))
}

/// `GET /version`
pub(crate) fn version<B>(transport: &Inner, request: &Request<B>) -> Outcome {
    reply::require_method(request.method(), "GET")?;
    let handler = &transport.shared.handler;
    let mut answer = reply::body("application/json", version_to_json(&handler.view.version()));
    answer.headers_mut().insert(FEATURE_LEVEL, value(&handler.view.feature_level()));
    Ok(answer)
}

/// `GET /members/hashkv`, with a body.
pub(crate) async fn hash_kv(transport: &Arc<Inner>, request: Request<Incoming>) -> Outcome {
    let is_withheld =
        is_from_etcd(request.headers()) && transport.shared.handler.view.is_open_to_etcd();
    let body = read_in_cluster(transport, request).await?;
    let bad = |text| reply::text(StatusCode::BAD_REQUEST, text);
    if is_withheld {
        return Err(bad(
            "this member runs Drystone and does not report its hash to etcd; Drystone performs \
             the hash comparison with etcd itself",
        ));
    }
    let revision = hash_kv_request_from_json(&body).map_err(|_| reply::malformed())?;
    let mut hashing = transport.shared.handler.hashes.hash_kv(revision);
    match timeout(PROGRESS_PAUSE, &mut hashing).await {
        Ok(Ok(hash)) => Ok(reply::body("application/json", hash_kv_to_json(&hash))),
        Ok(Err(refused)) => Err(bad(&refused.to_string())),
        Err(_) => {
            let mut answer = Response::new(slow_hash(hashing));
            let json = HeaderValue::from_static("application/json");
            answer.headers_mut().insert(CONTENT_TYPE, json);
            Ok(answer)
        }
    }
}

/// The response to a long-running hash request: spaces, which JSON ignores, show that this member
/// is working on it. The work ends with the connection.
fn slow_hash(hashing: BoxFuture<'static, Result<HashKv, HashKvRefused>>) -> Body {
    let frames = stream::unfold(Some(hashing), |hashing| async {
        let mut hashing = hashing?;
        match timeout(PROGRESS_PAUSE, &mut hashing).await {
            Ok(Ok(hash)) => Some((Ok(Frame::data(hash_kv_to_json(&hash).into())), None)),
            Ok(Err(refused)) => Some((Err(refused.into()), None)),
            Err(_) => Some((Ok(Frame::data(Bytes::from_static(b" "))), Some(hashing))),
        }
    });
    BodyExt::boxed_unsync(StreamBody::new(frames))
}

/// `GET /drystone/digest`, with a body.
pub(crate) async fn digest(transport: &Arc<Inner>, request: Request<Incoming>) -> Outcome {
    let body = read_in_cluster(transport, request).await?;
    let bad = |text| reply::text(StatusCode::BAD_REQUEST, text);
    let asked: DigestRequest = serde_json::from_slice(&body).map_err(|_| reply::malformed())?;
    if asked.revisions.len() > REVISIONS_MAX {
        return Err(bad("too many revisions; request at most 256 at a time"));
    }
    let marks = transport.shared.handler.hashes.digests(&asked.revisions);
    let position = transport.shared.handler.hashes.position();
    Ok(reply::body("application/json", to_json(&DigestAnswer { marks, position })))
}

/// `GET /drystone/report`
pub(crate) async fn report(transport: &Arc<Inner>, request: Request<Incoming>) -> Outcome {
    read_in_cluster(transport, request).await?;
    let report = transport.shared.handler.recovery.report().await.ok_or_else(reply::not_found)?;
    Ok(reply::body("application/protobuf", report))
}

/// `POST /drystone/recovery`
pub(crate) async fn recovery(transport: &Arc<Inner>, request: Request<Incoming>) -> Outcome {
    let body = read_in_cluster(transport, request).await?;
    let candidate = parse_member(&String::from_utf8_lossy(&body))
        .ok_or_else(|| reply::text(StatusCode::BAD_REQUEST, "expected a member ID"))?;

    match transport.shared.handler.recovery.promise_recovery(candidate) {
        Some(holder) => Ok(reply::text(StatusCode::OK, &holder.to_string())),
        None => Err(reply::text(StatusCode::SERVICE_UNAVAILABLE, "the member is stopping")),
    }
}

/// `POST /drystone/commit`
pub(crate) async fn commit(transport: &Arc<Inner>, request: Request<Incoming>) -> Outcome {
    read_in_cluster(transport, request).await?;
    match transport.shared.handler.recovery.prove_commit().await {
        Ok(proof) => Ok(reply::body("application/json", to_json(&proof))),
        Err(reason) => Err(reply::text(StatusCode::SERVICE_UNAVAILABLE, &reason)),
    }
}

/// Reads the body of a request that only members of this cluster may make.
async fn read_in_cluster(
    transport: &Arc<Inner>,
    request: Request<Incoming>,
) -> Result<Bytes, Answer> {
    let shared = &transport.shared;
    let named = text(request.headers(), &CLUSTER_ID);
    if !named.is_empty() && named != shared.config.cluster.to_string() {
        return Err(reply::text(StatusCode::PRECONDITION_FAILED, "cluster ID mismatch"));
    }
    // Members of two histories must not outvote each other.
    if request.headers().contains_key(HISTORY)
        && let Some(refused) = super::raft::refuse_history(shared, request.headers())
    {
        return Err(reply::closing(refused));
    }
    let (head, body) = request.into_parts();
    let body = collect(&head.headers, body, REQUEST_BYTES_MAX, shared.config.read_timeout).await;
    let bad = |text| reply::text(StatusCode::BAD_REQUEST, text);
    body.map_err(|_| reply::closing(bad("error reading body")))
}

/// `POST /members/promote/<decimal id>`. The common name in the body is an extension of Drystone,
/// and is only used if the sender was authenticated as a member; see [`ForwardedClient`].
pub(crate) async fn promote(
    transport: &Arc<Inner>,
    request: Request<Incoming>,
    id: &str,
    is_proven: bool,
) -> Outcome {
    let shared = &transport.shared;
    let Ok(id) = id.parse::<u64>() else {
        let shown: String = id.chars().take(64).collect();
        let text = format!("member {shown} not found in cluster");
        return Err(reply::text(StatusCode::NOT_FOUND, &text));
    };
    let token = Some(text(request.headers(), &AUTHORIZATION).to_owned());
    let token = token.filter(|token| !token.is_empty());
    // Whoever reaches the peer port can propose entries with any author, so this needs no proof.
    let origin = Origin::from_headers(request.headers());

    let body = read_in_cluster(transport, request).await?;
    let common_name = common_name_from_json(&body).map_err(|_| reply::malformed())?;
    if common_name.is_some() && !is_proven {
        tracing::warn!(
            "ignored the common name in a forwarded request because the sender was not \
             authenticated as a member; set --peer-client-cert-auth"
        );
    }
    let common_name = if is_proven { common_name } else { None };
    let caller = ForwardedClient { token, common_name, origin };
    match shared.handler.changes.promote_member(MemberId(id), caller).await {
        Ok(members) => Ok(reply::body("application/json", members_to_json(&members))),
        Err(error) => Err(refuse_promote(&error)),
    }
}

fn refuse_promote(error: &PromoteRefused) -> Answer {
    match error {
        PromoteRefused::NotFound => reply::text(StatusCode::NOT_FOUND, &error.to_string()),
        PromoteRefused::NotLearner | PromoteRefused::NotReady => {
            reply::text(StatusCode::PRECONDITION_FAILED, &error.to_string())
        }
        PromoteRefused::Other(reason) => {
            tracing::warn!(reason, "failed to promote a member");
            reply::json_message(StatusCode::INTERNAL_SERVER_ERROR, "Internal Server Error")
        }
    }
}

/// `GET /downgrade/enabled`
pub(crate) async fn downgrade_enabled(transport: &Inner) -> Outcome {
    let enabled = transport.shared.handler.view.downgrade_enabled().await.map_err(|reason| {
        reply::text(StatusCode::INTERNAL_SERVER_ERROR, &format!("failed linearized read: {reason}"))
    })?;
    Ok(reply::body("text/plain", enabled.to_string()))
}
