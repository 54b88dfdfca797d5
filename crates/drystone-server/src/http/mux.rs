//! Dispatches HTTP requests by path.

use super::answers::{self, PLAIN_TEXT, method_not_allowed, not_found};
use super::gateway::{JsonGateway, PREFIX};
use super::paths::redirect;
use super::probes::{LIVEZ, READYZ, health};
use super::profiles;
use super::socket;
use super::vars::vars;
use crate::member::cluster::Cluster;
use crate::services::Services;
use drystone_access::Caller;
use drystone_api::errors::EtcdError;
use drystone_auth::Need;
use drystone_limits::memory::{Kind, Reservation};
use drystone_machine::tenancy::Tenancy as _;
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response, StatusCode, Version};
use http_body::Body as _;
use std::sync::Arc;
use tonic::body::Body;
use tonic::metadata::MetadataMap;

const JSON: HeaderValue = HeaderValue::from_static("application/json");

const NOT_FOR_TENANTS: &str = "this page covers all tenants, so a tenant cannot read it: use the \
     certificate or token of a user who does not belong to a tenant, or read the metrics at \
     --listen-metrics-urls\n";

/// Who asks for a page about the whole member.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Visitor {
    /// Root or a monitor, who may see the names and sizes of prefixes.
    Operator,
    /// A tenant, or an anonymous client of a cluster with tenants.
    PossibleTenant,
    Other,
}

impl Visitor {
    async fn of(services: &Services, head: &Parts) -> Self {
        let caller = Caller::of(&MetadataMap::from_headers(head.headers.clone()), &head.extensions);
        let authorizer = &services.authorizer;
        if authorizer.authorize(&caller, drystone_machine::Privilege::Monitor).await.is_ok() {
            return Self::Operator;
        }
        match authorizer.authorize(&caller, Need::User).await {
            Ok(user) if user.tenant().is_none() => Self::Other,
            _ if services.cluster.auth().has_tenants() => Self::PossibleTenant,
            _ => Self::Other,
        }
    }
}

/// Paths that are served on every HTTP port.
async fn shared_paths(
    services: &Arc<Services>,
    head: &Parts,
    visitor: Visitor,
) -> Option<Response<Body>> {
    match head.uri.path() {
        "/metrics" => {
            let is_operator = visitor == Visitor::Operator;
            Some(super::metrics::respond(services.clone(), head, is_operator).await)
        }
        "/health" => Some(health(&services.reader, head).await),
        path if path.starts_with("/livez") => LIVEZ.answer(&services.reader, head).await,
        path if path.starts_with("/readyz") => READYZ.answer(&services.reader, head).await,
        _ => None,
    }
}

/// Serves a request on a port for health checks and metrics.
pub(crate) async fn for_probes(services: Arc<Services>, request: Request<Body>) -> Response<Body> {
    // No path here has a request body.
    let (head, _) = request.into_parts();
    if let Some(answer) = redirect(&head.method, &head.uri, &[]) {
        return counted(&head, answer);
    }
    let page = shared_paths(&services, &head, Visitor::Operator).await;
    counted(&head, page.unwrap_or_else(not_found))
}

/// Refuses a page that has no room. An HTTP/1 connection can leave only one unread, so its probes always work.
fn counted(head: &Parts, page: Response<Body>) -> Response<Body> {
    let memory = head.extensions.get::<Arc<Reservation>>();
    let bytes = usize::try_from(page.body().size_hint().lower()).unwrap_or(usize::MAX);
    if head.version == Version::HTTP_2
        && memory.is_some_and(|it| it.answer(bytes, Kind::Response).is_err())
    {
        return answers::refusal(EtcdError::Busy, &head.headers);
    }
    page
}

/// Serves a request on a port for clients.
pub(crate) async fn for_clients(
    services: Arc<Services>,
    gateway: Option<JsonGateway>,
    request: Request<Body>,
) -> Response<Body> {
    let profiled = services.cluster.config.pprof;
    let folders = [(gateway.is_some(), PREFIX), (profiled, profiles::PREFIX)];
    let folders: Vec<&str> =
        folders.into_iter().filter_map(|(served, folder)| served.then_some(folder)).collect();
    if let Some(answer) = redirect(request.method(), request.uri(), &folders) {
        return counted(&request.into_parts().0, answer);
    }
    if let Some(gateway) = gateway
        && request.uri().path().starts_with(PREFIX)
    {
        if socket::is_upgrade(&request) {
            return socket::open(&services, gateway, request);
        }
        return gateway.answer(request).await;
    }
    let (head, _) = request.into_parts();
    counted(&head, page(&services, &head).await)
}

async fn page(services: &Arc<Services>, head: &Parts) -> Response<Body> {
    let is_about_all = head.uri.path() == "/metrics" || head.uri.path().starts_with("/debug/");
    let visitor = if is_about_all { Visitor::of(services, head).await } else { Visitor::Other };
    if visitor == Visitor::PossibleTenant {
        return answers::of_type(StatusCode::FORBIDDEN, PLAIN_TEXT, NOT_FOR_TENANTS);
    }
    if let Some(answer) = shared_paths(services, head, visitor).await {
        return answer;
    }
    if services.cluster.config.pprof && head.uri.path().starts_with(profiles::PREFIX) {
        return profiles::answer(head).await;
    }
    let reads: fn(&Cluster) -> Response<Body> = match head.uri.path() {
        "/version" => version,
        "/debug/vars" => vars,
        _ => return not_found(),
    };
    if head.method == Method::GET { reads(&services.cluster) } else { method_not_allowed("GET") }
}

fn version(cluster: &Cluster) -> Response<Body> {
    let membership = cluster.membership();
    let body = drystone_peer::version_to_json(&drystone_datadir::version::info(Some(&membership)));
    answers::of_type(StatusCode::OK, JSON, body)
}
