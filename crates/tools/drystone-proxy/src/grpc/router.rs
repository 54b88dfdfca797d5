//! Which calls the proxy answers itself, which it only forwards, and which it refuses.

use super::cache::{Cache, Span};
use super::identity::{forwarded, message, passed_on};
use super::kv::KvService;
use super::lease::LeaseService;
use super::locks::LockService;
use super::members::Advertised;
use super::methods::Kind;
use super::upstream::Upstream;
use super::watch::WatchService;
use drystone_api::etcdserverpb::AlarmRequest;
use drystone_api::etcdserverpb::alarm_request::AlarmAction;
use drystone_api::etcdserverpb::kv_server::KvServer;
use drystone_api::etcdserverpb::lease_server::LeaseServer;
use drystone_api::etcdserverpb::maintenance_client::MaintenanceClient;
use drystone_api::raw::watch_server::WatchServer;
use drystone_api::v3electionpb::election_server::ElectionServer;
use drystone_api::v3lockpb::lock_server::LockServer;
use drystone_go::grpc::{name_unknown_method, respell_status};
use futures::future::{BoxFuture, FutureExt as _};
use http::{HeaderValue, Method, Request, Response, header};
use http_body_util::BodyExt as _;
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::Status;
use tonic::body::Body;
use tonic::codec::CompressionEncoding::Gzip;
use tonic::metadata::MetadataMap;
use tower::ServiceExt as _;

/// The largest request that is decoded: that of Go's servers, of which etcd's proxy is one.
const REQUEST_BYTES_MAX: usize = 4 << 20;

/// All services. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Router {
    kv: KvServer<KvService>,
    watch: WatchServer<WatchService>,
    lease: LeaseServer<LeaseService>,
    lock: LockServer<LockService>,
    election: ElectionServer<LockService>,
    has_namespace: bool,
    advertised: Arc<Advertised>,
    upstream: Arc<Upstream>,
    cache: Arc<Cache>,
}

impl Router {
    pub(crate) fn new(
        kv: KvService,
        watch: WatchService,
        lease: LeaseService,
        locks: LockService,
        advertised: Advertised,
    ) -> Self {
        let upstream = kv.upstream.clone();
        let cache = kv.cache.clone();
        Self {
            has_namespace: kv.namespace.is_set(),
            kv: KvServer::new(kv)
                .accept_compressed(Gzip)
                .max_decoding_message_size(REQUEST_BYTES_MAX)
                .max_encoding_message_size(usize::MAX),
            watch: WatchServer::new(watch)
                .accept_compressed(Gzip)
                .max_encoding_message_size(usize::MAX),
            lease: LeaseServer::new(lease).accept_compressed(Gzip),
            lock: LockServer::new(locks.clone()).accept_compressed(Gzip),
            election: ElectionServer::new(locks).accept_compressed(Gzip),
            advertised: Arc::new(advertised),
            upstream,
            cache,
        }
    }

    async fn answer(self, request: Request<Body>) -> Result<Response<Body>, Infallible> {
        let path = request.uri().path();
        let method = drystone_api::methods::Method::of_path(path);
        let Some(kind) = method.and_then(|it| Kind::of(it, self.has_namespace)) else {
            let mut refusal = Status::unimplemented("").into_http();
            respell_status(refusal.headers_mut());
            name_unknown_method(refusal.headers_mut(), path);
            return Ok(refusal);
        };
        let advertised = &self.advertised;
        let upstream = &self.upstream;
        let answer = match kind {
            Kind::Compact | Kind::Cluster | Kind::Users if self.has_namespace => {
                return Ok(beyond_namespace(path).into_http());
            }
            Kind::Kv | Kind::Compact => self.kv.oneshot(request).await?,
            Kind::Watch => self.watch.oneshot(request).await?,
            Kind::Lease => self.lease.oneshot(request).await?,
            Kind::MemberList => unary(request, |list| advertised.list(upstream, list)).await,
            Kind::Lock if self.has_namespace => self.lock.oneshot(request).await?,
            Kind::Election if self.has_namespace => self.election.oneshot(request).await?,
            Kind::Alarm if self.has_namespace => {
                unary(request, |alarm| list_alarms(upstream, alarm)).await
            }
            Kind::Lock
            | Kind::Election
            | Kind::Alarm
            | Kind::Status
            | Kind::Cluster
            | Kind::Drystone
            | Kind::Users => forward(upstream, request).await,
        };
        // These change rights, or keys that the proxy does not know.
        if matches!(kind, Kind::Lock | Kind::Election | Kind::Users | Kind::Drystone) {
            self.cache.invalidate([Span::all()]);
        }
        Ok(answer)
    }
}

fn beyond_namespace(what: &str) -> Status {
    Status::permission_denied(format!(
        "{what} affects the whole cluster, but this proxy serves only one namespace; send \
         the request directly to a cluster member"
    ))
}

async fn list_alarms(
    upstream: &Upstream,
    request: tonic::Request<AlarmRequest>,
) -> Result<impl prost::Message + use<>, Status> {
    if request.get_ref().action != AlarmAction::Get as i32 {
        return Err(beyond_namespace("changing an alarm"));
    }
    message(MaintenanceClient::new(upstream.transport()).alarm(forwarded(request)).await)
}

/// Serves one method of a service whose other methods are forwarded.
async fn unary<Q, A, F>(
    request: Request<Body>,
    mut serve: impl FnMut(tonic::Request<Q>) -> F,
) -> Response<Body>
where
    Q: prost::Message + Default + 'static,
    A: prost::Message + 'static,
    F: Future<Output = Result<A, Status>>,
{
    let serve = tower::service_fn(|request| serve(request).map(|a| a.map(tonic::Response::new)));
    let codec = tonic_prost::ProstCodec::<A, Q>::default();
    tonic::server::Grpc::new(codec).accept_compressed(Gzip).unary(serve, request).await
}

/// Sends a call to a server without decoding its messages.
async fn forward(upstream: &Upstream, request: Request<Body>) -> Response<Body> {
    let answer = async {
        let path = request.uri().path();
        if path != "/etcdserverpb.Maintenance/Snapshot" {
            let transport = match path {
                "/etcdserverpb.Auth/Authenticate" => upstream.transport().for_logins(),
                _ => upstream.transport(),
            };
            return Ok(transport.oneshot(rebuilt(request)).await?.map(Body::new));
        }
        let share = request.extensions().get().cloned().unwrap_or_default();
        let (transport, counted) = upstream.own_transport(share).await?;
        let relay = move |frame| {
            let _until_the_end = &counted;
            frame
        };
        let answer = transport.oneshot(rebuilt(request)).await?;
        Ok::<_, Status>(answer.map(|body| Body::new(body.map_frame(relay))))
    };
    match answer.await {
        Ok(answer) => answer,
        Err(status) => Status::new(status.code(), status.message()).into_http(),
    }
}

/// The request with a new head, so that a server can take it for nothing but a call of this method.
fn rebuilt(request: Request<Body>) -> Request<Body> {
    let (head, body) = request.into_parts();
    let given = MetadataMap::from_headers(head.headers);
    let mut headers = passed_on(&given).into_headers();
    for name in ["grpc-encoding", "grpc-accept-encoding"] {
        if let Some(value) = given.as_ref().get(name) {
            headers.insert(name, value.clone());
        }
    }
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    headers.insert(header::TE, HeaderValue::from_static("trailers"));
    let mut request = Request::new(body);
    *request.method_mut() = Method::POST;
    *request.version_mut() = head.version;
    *request.uri_mut() = head.uri.path().parse().unwrap_or_default();
    *request.headers_mut() = headers;
    request
}

impl tower_service::Service<Request<Body>> for Router {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        self.clone().answer(request).boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forwarded_call_has_only_known_headers_and_no_query() {
        let request = Request::post("http://proxy/etcdserverpb.Maintenance/Status?a=b")
            .header("content-type", "application/grpc+json")
            .header("connection", "content-type")
            .header("grpcgateway-accept", "*/*")
            .header("grpc-encoding", "gzip")
            .header("token", "t");
        let sent = rebuilt(request.body(Body::empty()).unwrap());
        assert_eq!(sent.uri(), "/etcdserverpb.Maintenance/Status");
        let line = |(name, value)| format!("{name}: {value:?}");
        let mut lines: Vec<String> = sent.headers().iter().map(line).collect();
        lines.sort();
        let expected = [
            r#"content-type: "application/grpc""#,
            r#"grpc-encoding: "gzip""#,
            r#"te: "trailers""#,
            r#"token: "t""#,
        ];
        assert_eq!(lines, expected);
    }
}
