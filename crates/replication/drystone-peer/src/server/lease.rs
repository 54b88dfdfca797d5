//! Lease calls that followers forward to the leader (etcd's `leasehttp`).

use super::{Answer, Outcome, reply};
use crate::call::collect;
use crate::transport::Inner;
use crate::{CallError, LeaseRefused, renewals};
use bytes::Bytes;
use drystone_api::etcdserverpb::LeaseKeepAliveRequest;
use drystone_api::leasepb::{LeaseInternalRequest, LeaseInternalResponse};
use http::{Method, Request, StatusCode};
use hyper::body::Incoming;
use prost::Message as _;
use std::sync::Arc;

/// The maximum body length of etcd 3.7.1.
const REQUEST_BYTES_MAX: usize = 64 << 10;

/// `POST /leases`
pub(crate) async fn keep_alive(transport: &Arc<Inner>, request: Request<Incoming>) -> Outcome {
    let body = read(transport, request).await?;
    let request = LeaseKeepAliveRequest::decode(body).map_err(|_| reply::malformed())?;
    let renewed = transport.shared.handler.leases.lease_keep_alive(request).await;
    let renewed = renewed.map_err(|error| refuse(&error, StatusCode::BAD_REQUEST))?;
    Ok(reply::body("application/protobuf", renewed.encode_to_vec()))
}

/// `POST /drystone/leases`
pub(crate) async fn renew(transport: &Arc<Inner>, request: Request<Incoming>) -> Outcome {
    let body = read(transport, request).await?;
    let ids = renewals::decode(&body).ok_or_else(reply::malformed)?;
    let renewing =
        transport.shared.handler.leases.renew_leases(ids).ok_or_else(reply::not_found)?;
    let ttls = renewing.await.map_err(|error| refuse(&error, StatusCode::BAD_REQUEST))?;
    Ok(reply::body("application/octet-stream", renewals::encode(&ttls)))
}

/// `POST /leases/internal`
pub(crate) async fn time_to_live(transport: &Arc<Inner>, request: Request<Incoming>) -> Outcome {
    let body = read(transport, request).await?;
    let request = LeaseInternalRequest::decode(body).map_err(|_| reply::malformed())?;
    let request = request.lease_time_to_live_request.ok_or_else(reply::malformed)?;

    let found = transport.shared.handler.leases.lease_time_to_live(request).await;
    let found = found.map_err(|error| refuse(&error, StatusCode::INTERNAL_SERVER_ERROR))?;
    let response = LeaseInternalResponse { lease_time_to_live_response: Some(found) };
    Ok(reply::body("application/protobuf", response.encode_to_vec()))
}

async fn read(transport: &Inner, request: Request<Incoming>) -> Result<Bytes, Answer> {
    // etcd's lease handlers spell this refusal differently from its others.
    if request.method() != Method::POST {
        return Err(reply::text(StatusCode::METHOD_NOT_ALLOWED, "Method not allowed"));
    }
    let pause_max = transport.shared.config.read_timeout;
    let (head, body) = request.into_parts();
    collect(&head.headers, body, REQUEST_BYTES_MAX, pause_max).await.map_err(|error| {
        reply::closing(match error {
            CallError::TooLong { .. } => {
                reply::text(StatusCode::PAYLOAD_TOO_LARGE, "request body too large")
            }
            _ => reply::text(StatusCode::BAD_REQUEST, "error reading body"),
        })
    })
}

fn refuse(error: &LeaseRefused, other: StatusCode) -> Answer {
    let status = match error {
        LeaseRefused::NotFound => StatusCode::NOT_FOUND,
        LeaseRefused::ApplyTimeout => StatusCode::REQUEST_TIMEOUT,
        LeaseRefused::Other(_) => other,
    };
    reply::text(status, &error.to_string())
}
