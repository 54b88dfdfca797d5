//! Decides how the requests of a connection are served.

use crate::http::endpoint::Calls;
use crate::http::tenants::ConnectionTenants;
use crate::services::accounts::Identity;
use crate::services::unary::{Reply, UnaryRoute, UnaryService};
use bytes::Bytes;
use drystone_http2::{Head, HeaderBlock, Timeout};
use drystone_limits::memory::{Demand, Reservation};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::{HeaderValue, Request, StatusCode, Version, header};
use std::sync::Arc;
use tonic::body::Body;

/// Requests with larger headers start at once, so that their memory is counted.
const COLLECTED_HEAD_BYTES_MAX: usize = 2 << 10;

/// What follows from a request's headers. Requests with the same headers share it.
pub(super) struct Route {
    pub(super) head: Head,
    /// Whether the call waits for the end of its request before it starts.
    pub(super) is_collected: bool,
    pub(super) demand: Demand,
    /// Whether it is a put, a delete or a transaction in uncompressed gRPC.
    pub(super) is_plain_write: bool,
    /// Whether it is a watch in uncompressed gRPC.
    pub(super) is_plain_watch: bool,
    /// The method, and the headers of its successful responses.
    pub(super) unary: Option<(Arc<UnaryRoute>, HeaderBlock)>,
}

/// The services of one connection.
pub(crate) struct Router {
    calls: Calls,
    unary: UnaryService,
}

impl Router {
    pub(crate) fn new(calls: Calls, unary: UnaryService) -> Self {
        Self { calls, unary }
    }

    pub(super) fn tenants(&self) -> &ConnectionTenants {
        &self.calls.tenants
    }

    /// The connection's own reservation.
    pub(super) fn memory(&self) -> &Arc<Reservation> {
        &self.calls.memory
    }

    pub(super) fn route(&self, head: Head) -> Arc<Route> {
        let demand = Demand::of(head.uri.path(), &head.headers);
        let is_short = head.bytes <= COLLECTED_HEAD_BYTES_MAX;
        let request = request(&head, Body::empty());
        let response_headers =
            if is_short { self.calls.grpc_response_headers(&request) } else { None };
        let is_plain_watch = response_headers.is_some()
            && head.uri.path() == "/etcdserverpb.Watch/Watch"
            && !head.headers.contains_key("grpc-encoding");
        let unary = response_headers.and_then(|headers| {
            let block = HeaderBlock::response(StatusCode::OK).with(&headers);
            Some((self.unary.route(request, headers)?, block))
        });
        // Without a content type a request is not a stream of messages. An early response would have
        // to reset it, which some clients report as an error.
        let is_collected =
            unary.is_some() || is_short && !head.headers.contains_key(header::CONTENT_TYPE);
        let is_plain_write = unary.is_some() && !head.uri.path().ends_with("/Range");
        Arc::new(Route { head, is_collected, demand, is_plain_write, is_plain_watch, unary })
    }

    /// Starts a call whose request is complete; `None` if it needs [`Router::call`].
    pub(super) fn call_unary(
        &mut self,
        route: &Route,
        identity: &Identity,
        memory: &Arc<Reservation>,
        timeout: Option<Timeout>,
        body: &Bytes,
    ) -> Option<BoxFuture<'static, Reply>> {
        let (route, _) = route.unary.as_ref()?;
        self.unary.call(route, identity, memory, timeout.map(Timeout::duration), body)
    }

    /// Starts any call.
    pub(super) fn call(
        &self,
        route: &Route,
        identity: &Identity,
        memory: &Arc<Reservation>,
        timeout: Option<Timeout>,
        body: Body,
    ) -> BoxFuture<'static, Reply> {
        let mut request = request(&route.head, body);
        if let Some(Ok(value)) = timeout.map(|timeout| HeaderValue::try_from(timeout.to_string())) {
            request.headers_mut().insert(Timeout::NAME, value);
        }
        self.calls
            .serve(request, identity, memory.clone())
            .map(|Ok(response)| Reply::Response(response))
            .boxed()
    }
}

fn request(head: &Head, body: Body) -> Request<Body> {
    let mut request = Request::new(body);
    *request.version_mut() = Version::HTTP_2;
    *request.method_mut() = head.method.clone();
    *request.uri_mut() = head.uri.clone();
    *request.headers_mut() = head.headers.clone();
    request
}
