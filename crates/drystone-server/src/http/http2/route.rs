//! Decides how the requests of a connection are served.

use crate::http::endpoint::Calls;
use crate::http::tenants::ConnectionTenants;
use crate::services::unary::{Reply, UnaryRoute, UnaryService};
use bytes::Bytes;
use drystone_http2::{Head, HeaderBlock, Timeout};
use drystone_limits::connection::ConnectionInfo;
use drystone_limits::memory::{Charge, REQUEST_STREAMS};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::{HeaderValue, Request, StatusCode, Version, header};
use std::sync::Arc;
use tonic::body::Body;

/// Requests with larger headers start at once, so that their memory is counted.
const COLLECTED_HEAD_BYTES_MAX: usize = 2 << 10;
/// Ends of the paths of calls that wait for other calls, in gRPC and JSON.
const BLOCKING: [&str; 4] = ["/Lock", "/Campaign", "/lock/lock", "/election/campaign"];

/// What follows from a request's headers. Requests with the same headers share it.
pub(super) struct Route {
    pub(super) head: Head,
    /// Whether the call waits for the end of its request before it starts.
    pub(super) is_collected: bool,
    /// Whether the client sends any number of requests in the call.
    pub(super) has_request_stream: bool,
    /// Whether the call may wait for a lock or an election, for any time.
    pub(super) may_block: bool,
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

    /// The charge for the unread data of a new call.
    pub(super) fn buffer(&self, tenant: Option<&ConnectionInfo>) -> Charge {
        self.calls.endpoint.services.memory_limit.buffer(tenant.unwrap_or(&self.calls.info))
    }

    pub(super) fn route(&self, head: Head) -> Arc<Route> {
        let has_request_stream = REQUEST_STREAMS.contains(&head.uri.path());
        let may_block = BLOCKING.iter().any(|end| head.uri.path().ends_with(end));
        if head.bytes > COLLECTED_HEAD_BYTES_MAX {
            return Arc::new(Route {
                head,
                is_collected: false,
                has_request_stream,
                may_block,
                is_plain_write: false,
                is_plain_watch: false,
                unary: None,
            });
        }
        let request = request(&head, Body::empty());
        let response_headers = self.calls.grpc_response_headers(&request);
        let is_plain_watch = response_headers.is_some()
            && head.uri.path() == "/etcdserverpb.Watch/Watch"
            && !head.headers.contains_key("grpc-encoding");
        let unary = response_headers.and_then(|headers| {
            let block = HeaderBlock::response(StatusCode::OK).with(&headers);
            Some((self.unary.route(request, headers)?, block))
        });
        // Without a content type a request is not a stream of messages. An early response would have
        // to reset it, which some clients report as an error.
        let is_collected = unary.is_some() || !head.headers.contains_key(header::CONTENT_TYPE);
        let is_plain_write = unary.is_some() && !head.uri.path().ends_with("/Range");
        Arc::new(Route {
            head,
            is_collected,
            has_request_stream,
            may_block,
            is_plain_write,
            is_plain_watch,
            unary,
        })
    }

    /// Starts a call whose request is complete; `None` if it needs [`Router::call`].
    pub(super) fn call_unary(
        &mut self,
        route: &Route,
        tenant: Option<&ConnectionInfo>,
        timeout: Option<Timeout>,
        body: &Bytes,
    ) -> Option<BoxFuture<'static, Reply>> {
        self.unary.call(&route.unary.as_ref()?.0, tenant, timeout.map(Timeout::duration), body)
    }

    /// Starts any call.
    pub(super) fn call(
        &self,
        route: &Route,
        tenant: Option<&ConnectionInfo>,
        timeout: Option<Timeout>,
        body: Body,
    ) -> BoxFuture<'static, Reply> {
        let mut request = request(&route.head, body);
        if let Some(Ok(value)) = timeout.map(|timeout| HeaderValue::try_from(timeout.to_string())) {
            request.headers_mut().insert(Timeout::NAME, value);
        }
        self.calls.serve(request, tenant).map(|Ok(response)| Reply::Response(response)).boxed()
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
