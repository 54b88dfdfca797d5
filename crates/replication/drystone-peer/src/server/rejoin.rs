//! Drystone's own requests: a member that lost its data is replaced by a new one, which starts as a
//! learner and is promoted when it has caught up. Members trust each other here, as with raft
//! messages: access to the peer port must be restricted.

use super::{Answer, Outcome, reply};
use crate::call::collect;
use crate::headers::{CLUSTER_ID, text};
use crate::info::{members_to_json, replacement_from_json};
use crate::transport::Inner;
use crate::{MemberInfo, ReplaceRefused};
use http::{Request, StatusCode};
use hyper::body::Incoming;

/// Maximum body length of a request for a replacement.
const REQUEST_BYTES_MAX: usize = 64 << 10;

/// `POST /drystone/members/replace`
pub(crate) async fn replace(transport: &Inner, request: Request<Incoming>) -> Outcome {
    check(transport, &request)?;

    let shared = &transport.shared;
    let unread = || reply::closing(reply::text(StatusCode::BAD_REQUEST, "error reading body"));
    let (head, body) = request.into_parts();
    let body = collect(&head.headers, body, REQUEST_BYTES_MAX, shared.config.read_timeout).await;
    let body = body.map_err(|_| unread())?;
    let replacement = replacement_from_json(&body).ok_or_else(reply::malformed)?;
    Ok(answer(shared.handler.changes.replace_member(replacement).await))
}

/// `POST /drystone/members/promote/<hex id>`
pub(crate) async fn promote<B>(transport: &Inner, request: &Request<B>, id: &str) -> Outcome {
    check(transport, request)?;
    let id = crate::headers::parse_member(id).ok_or_else(reply::not_found)?;
    Ok(answer(transport.shared.handler.changes.promote_replacement(id).await))
}

/// Common checks: the method, and the cluster of the sender.
fn check<B>(transport: &Inner, request: &Request<B>) -> Result<(), Answer> {
    reply::require_method(request.method(), "POST")?;
    if text(request.headers(), &CLUSTER_ID) != transport.shared.config.cluster.to_string() {
        return Err(reply::text(StatusCode::PRECONDITION_FAILED, "cluster ID mismatch"));
    }
    Ok(())
}

fn answer(outcome: Result<Vec<MemberInfo>, ReplaceRefused>) -> Answer {
    let refused = match outcome {
        Ok(members) => return reply::body("application/json", members_to_json(&members)),
        Err(refused) => refused,
    };
    let status = match refused {
        ReplaceRefused::NotLeader => StatusCode::MISDIRECTED_REQUEST,
        ReplaceRefused::Later(_) => StatusCode::SERVICE_UNAVAILABLE,
        ReplaceRefused::Never(_) => StatusCode::CONFLICT,
    };
    reply::text(status, &refused.to_string())
}
