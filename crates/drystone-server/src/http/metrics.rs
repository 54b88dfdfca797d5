//! Serves `GET /metrics`.

mod sample;
mod tenants;

use crate::periodic::sleep_unless_stopped;
use crate::services::Services;
use crate::services::gzip::gzip;
use drystone_api::adminpb::Report;
use drystone_limits::connection::ConnectionInfo;
use drystone_metrics::metric;
use http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_TYPE, HeaderValue};
use http::request::Parts;
use http::{HeaderMap, Response, StatusCode};
use http_body_util::Full;
use sample::sample;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tonic::body::Body;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

/// The text format, as etcd's library names it.
const TEXT: HeaderValue =
    HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8; escaping=underscores");

/// Responds to a scrape, compressed if the client accepts that. Samples and renders on a blocking
/// thread. An operator has a thread that other clients cannot occupy, and also gets the metrics of
/// quotas and tenants, which have the names of tenants.
pub(crate) async fn respond(
    services: Arc<Services>,
    head: &Parts,
    is_operator: bool,
) -> Response<Body> {
    let compressed = accepts_gzip(&head.headers);
    let client = head.extensions.get::<ConnectionInfo>().map(|it| it.client).unwrap_or_default();
    let scrapes = services.cluster.metrics.clone();
    let report = services.surveyor.local_report().await;
    let own = services.clone();
    let work = move || {
        let in_flight = &own.cluster.metrics.scrapes.in_flight;
        in_flight.increment(1.0);
        let body = render(&own, report, compressed, is_operator);
        in_flight.decrement(1.0);
        body
    };

    let rendered = services.scrapes[usize::from(is_operator)].run(client, 1, work).await;
    let Ok(body) = rendered else {
        scrapes.scrapes.failed.increment(1);
        let mut answer =
            Response::new(Body::new(Full::from("metrics are temporarily unavailable\n")));
        *answer.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
        return answer;
    };
    scrapes.scrapes.answered.increment(1);
    let mut answer = Response::new(Body::new(Full::from(body)));
    answer.headers_mut().insert(CONTENT_TYPE, TEXT);
    if compressed {
        answer.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    answer
}

/// Updates the sampled metrics of an embedded server. A recorder does not say when it reads them.
pub(crate) async fn sample_for_recorder(services: Arc<Services>, mut stop: watch::Receiver<bool>) {
    if !services.cluster.metrics.registry.is_forwarding() {
        return;
    }
    while sleep_unless_stopped(SAMPLE_INTERVAL, &mut stop).await {
        let report = services.surveyor.local_report().await;
        let services = services.clone();
        let work = move || {
            sample(&services, report);
            // Dropping the server does not wait for this.
            if *services.cluster.lifecycle.closing.borrow() {
                clear_leader_gauges(&services);
            }
        };
        let _ = tokio::task::spawn_blocking(work).await;
    }
    clear_leader_gauges(&services);
}

/// A recorder outlives the server, and alerts count leaders.
pub(crate) fn clear_leader_gauges(services: &Services) {
    for name in [metric!("etcd_server_has_leader"), metric!("etcd_server_is_leader")] {
        services.cluster.metrics.registry.gauge(name, &[]).set(0.0);
    }
}

fn render(services: &Services, report: Report, compressed: bool, with_prefixes: bool) -> Vec<u8> {
    let began = Instant::now();
    sample(services, report);
    let mut text = services.cluster.metrics.registry.render();
    if with_prefixes {
        let registry = sample::prefixes(&services.cluster);
        tenants::sample(services, &registry);
        text += &registry.render();
    }
    let body = if compressed { gzip(text.as_bytes()) } else { text.into_bytes() };
    services.cluster.metrics.scrapes.seconds.increment(began.elapsed().as_secs_f64());
    body
}

/// Whether the client accepts gzip: `Accept-Encoding` has it with a weight above 0.
fn accepts_gzip(headers: &HeaderMap) -> bool {
    let offers = headers.get_all(ACCEPT_ENCODING);
    offers.iter().filter_map(|value| value.to_str().ok()).flat_map(|v| v.split(',')).any(|offer| {
        let mut parts = offer.split(';').map(str::trim);
        let named = parts.next().is_some_and(|name| name.eq_ignore_ascii_case("gzip"));
        let weight = parts.find_map(|part| part.strip_prefix("q="));
        named && weight.is_none_or(|q| q.trim().parse::<f32>().is_ok_and(|q| q > 0.0))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read as _;

    #[test]
    fn gzip_is_used_only_where_it_is_taken() {
        let takes = |offer: &'static str| {
            let mut asked = HeaderMap::new();
            asked.insert(ACCEPT_ENCODING, HeaderValue::from_static(offer));
            accepts_gzip(&asked)
        };
        assert!(takes("gzip") && takes("deflate, GZIP;q=0.5") && !takes("gzip;q=0"));
        assert!(!takes("br") && !takes("gzip;q=x") && !accepts_gzip(&HeaderMap::new()));
    }

    #[test]
    fn what_was_compressed_is_the_same_again() {
        let mut text = String::new();
        flate2::read::GzDecoder::new(&gzip(b"abc\n")[..]).read_to_string(&mut text).unwrap();
        assert_eq!(text, "abc\n");
    }
}
