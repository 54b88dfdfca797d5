//! Passes each request of a listener to gRPC, the JSON gateway or an HTTP path.

use super::answers::not_grpc;
use super::browsers::{Browsers, Entry};
use super::gateway::{JsonGateway, gateway};
use super::mux;
use super::socket::{self, Upgraded};
use super::tenants::ConnectionTenants;
use super::web::{self, is_web};
use crate::services::Services;
use crate::services::accounts::Identity;
use crate::services::stack::{Grpc, grpc};
use drystone_gateway::BODY_GROWTH;
use drystone_limits::connection::ConnectionInfo;
use drystone_limits::fair::ClientId;
use drystone_limits::memory::{Demand, Payer, Reservation, counted_request, counted_response};
use futures::future::{BoxFuture, FutureExt as _, TryFutureExt as _, ready};
use http::{HeaderMap, HeaderValue, Method, Request, Response, Version, header};
use hyper::body::Incoming;
use std::convert::Infallible;
use std::sync::{Arc, Weak};
use tonic::body::Body;
use tower::ServiceExt as _;

/// gRPC's content type.
const GRPC: &str = "application/grpc";

/// What a listener serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Traffic {
    /// gRPC and HTTP for clients.
    All,
    /// Only gRPC.
    Grpc,
    /// Only HTTP for clients.
    Http,
    /// Health checks and metrics.
    Probes,
}

impl Traffic {
    /// The name in etcd's log.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::All => "grpc+http",
            Self::Grpc => "grpc",
            Self::Http => "http",
            Self::Probes => "probes",
        }
    }

    /// Whether this version of HTTP is served. On plaintext connections HTTP/2 is only for gRPC.
    pub(super) fn takes(self, is_http2: bool, is_secure: bool) -> bool {
        match self {
            Self::All => true,
            Self::Grpc => is_http2,
            Self::Http | Self::Probes => is_secure || !is_http2,
        }
    }
}

/// Serves HTTP connections of one listener. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Endpoint {
    pub(super) services: Arc<Services>,
    grpc: Grpc,
    /// The same services as JSON, if enabled.
    gateway: Option<JsonGateway>,
    browsers: Arc<Browsers>,
    pub(super) traffic: Traffic,
    /// Held by each request of a probe, so that its connection is not closed as idle.
    pub(super) probe_requests: Weak<()>,
}

impl Endpoint {
    pub(crate) fn new(services: Arc<Services>, traffic: Traffic) -> Self {
        let browsers = Arc::new(Browsers::new(&services.cluster.config));
        let grpc = grpc(&services);
        let takes_json = matches!(traffic, Traffic::All | Traffic::Http);
        let gateway = if takes_json { gateway(&services, &grpc) } else { None };
        Self { grpc, gateway, services, browsers, traffic, probe_requests: Weak::new() }
    }

    /// Serves all requests but those for which [`Endpoint::is_grpc_alone`].
    async fn answer(self, info: ConnectionInfo, mut request: Request<Body>) -> Response<Body> {
        if self.traffic == Traffic::Probes {
            let _in_progress = self.probe_requests.upgrade();
            return mux::for_probes(self.services, request).await;
        }
        let is_grpc = self.is_grpc(&info, &request);
        let origin = match self.browsers.admit(&self.services.cluster, &info.peer, &mut request) {
            Entry::Allowed(origin) => origin,
            Entry::Answered(answer) => return *answer,
        };
        let mut answer = if is_grpc {
            let Ok(answer) = self.grpc.oneshot(request).await;
            answer
        } else if self.is_web(&request) {
            web::answer(self.grpc, request).await
        } else {
            mux::for_clients(self.services, self.gateway, request).await
        };
        self.browsers.add_cors_headers(&mut answer, origin);
        answer
    }

    /// Whether the request is gRPC-web, and that is enabled.
    fn is_web(&self, request: &Request<Body>) -> bool {
        self.services.cluster.config.grpc_web && is_web(request)
    }

    fn is_grpc(&self, info: &ConnectionInfo, request: &Request<Body>) -> bool {
        match self.traffic {
            _ if request.version() != Version::HTTP_2 || self.is_web(request) => false,
            Traffic::All => !info.peer.is_secure || is_named_grpc(request),
            Traffic::Grpc => true,
            Traffic::Http | Traffic::Probes => false,
        }
    }

    /// Whether the request can only be gRPC, so that no HTTP rules apply.
    fn is_grpc_alone(&self, info: &ConnectionInfo, request: &Request<Body>) -> bool {
        let is_shared = self.traffic == Traffic::All && info.peer.is_secure;
        !is_shared && self.is_grpc(info, request)
    }

    /// Counts a connection that the server closed or refused.
    pub(crate) fn ended(&self, reason: &'static str) {
        self.services.cluster.metrics.connection_ended(reason).increment(1);
    }
}

/// Whether a request has gRPC's content type.
fn is_named_grpc(request: &Request<Body>) -> bool {
    let kind = request.headers().get(header::CONTENT_TYPE);
    kind.is_some_and(|kind| kind.as_bytes().starts_with(GRPC.as_bytes()))
}

/// The service for the requests of one connection.
pub(crate) struct Calls {
    pub(super) endpoint: Endpoint,
    pub(super) info: ConnectionInfo,
    pub(super) memory: Arc<Reservation>,
    pub(super) tenants: Arc<ConnectionTenants>,
    pub(super) upgraded: Upgraded,
}

type Answer = Result<Response<Body>, Infallible>;
type Answering = BoxFuture<'static, Answer>;

impl hyper::service::Service<Request<Incoming>> for Calls {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Answering;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        let request = request.map(Body::new);
        let is_upgrade = socket::is_upgrade(&request);
        let socket_headers = is_upgrade.then(|| socket::call_headers(request.headers()));
        let headers = socket_headers.as_ref().unwrap_or(request.headers());
        let identity = self.tenants.identify(request.uri(), headers);
        let memory = self.memory.call(&identity.payer, Demand::of(request.uri().path(), headers));
        // A connection has only one call at a time, so its fixed cost covers a call without room, such as a probe.
        let _ = memory.begin(0);
        let answer = self.serve(request, &identity, memory);
        self.tenants.set_current(identity.group);
        if is_upgrade || !self.tenants.is_draining() {
            return answer;
        }

        // Without this header, the client could send its next request into a closed connection.
        let last = answer.map_ok(|mut response| {
            response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
            response
        });
        last.boxed()
    }
}

impl Calls {
    /// The headers of the response, if the request is gRPC and no rule for browsers concerns it.
    pub(super) fn grpc_response_headers(&self, request: &Request<Body>) -> Option<HeaderMap> {
        let Self { endpoint, info, .. } = self;
        let is_grpc = endpoint.is_grpc(info, request) && is_named_grpc(request);
        if !is_grpc
            || request.method() != Method::POST
            || request.headers().contains_key(header::ORIGIN)
        {
            return None;
        }
        let mut response = Response::new(Body::empty());
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(GRPC));
        if !endpoint.is_grpc_alone(info, request) {
            endpoint.browsers.add_cors_headers(&mut response, endpoint.browsers.origin(request));
        }
        Some(response.into_parts().0.headers)
    }

    pub(super) fn serve(
        &self,
        request: Request<Body>,
        identity: &Identity,
        memory: Arc<Reservation>,
    ) -> Answering {
        let cluster = &self.endpoint.services.cluster;
        let length_max = cluster.message_bytes_max().saturating_mul(BODY_GROWTH);
        let login = self.tenants.await_login(&request, identity, &memory);
        let mut request = counted_request(request, memory.clone(), length_max, login);

        let account = identity.account().cloned();
        let client = match &identity.payer {
            Payer::User(user) => ClientId::named(user),
            Payer::Connection | Payer::Anonymous(_) => self.info.client,
        };
        request.extensions_mut().insert(ConnectionInfo { account, client, ..self.info.clone() });
        request.extensions_mut().insert(memory.clone());
        let count = |response| counted_response(response, memory);

        if !self.endpoint.is_grpc_alone(&self.info, &request) {
            request.extensions_mut().insert(self.upgraded.clone());
            self.endpoint.clone().answer(self.info.clone(), request).map(count).map(Ok).boxed()
        } else if is_named_grpc(&request) {
            self.endpoint.grpc.clone().oneshot(request).map_ok(count).boxed()
        } else {
            ready(Ok(count(not_grpc(&request)))).boxed()
        }
    }
}
