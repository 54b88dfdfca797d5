//! Probes each peer regularly: detects dead connections, and measures delays and clock differences.
//!
//! Followers send each other only small messages, so a path that drops large packets would go unnoticed until one of
//! them leads. A probe is therefore larger than one packet, in both directions.

use super::Peer;
use crate::CallError;
use crate::PeerUrl;
use crate::call::{Connection, empty, refusal};
use crate::clock::{from_rfc3339, nanos_of};
use crate::headers::PADDING;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use serde::{Deserialize, Serialize};
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

/// The response of `/raft/probing`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Probe {
    #[serde(rename = "OK")]
    pub(crate) ok: bool,
    #[serde(rename = "Now")]
    pub(crate) now: String,
}

/// More than a jumbo frame.
pub(crate) const PADDING_BYTES: usize = 9 << 10;
/// The request's padding is split, because proxies limit the length of a header line to 8 kB.
const PADDING_LINES: usize = 3;
const PROBE_BYTES_MAX: usize = PADDING_BYTES + 4096;
/// The clock difference from which on etcd logs a warning.
const CLOCK_DIFFERENCE_WARN_NANOS: i64 = 1_000_000_000;

/// The outcome of the last probe.
#[derive(Clone, Copy, Debug, Default)]
enum Outcome {
    /// It began at this time.
    Passed(Instant),
    /// It got no response, or an earlier one got none and nothing has disproved that since.
    Unanswered,
    /// It says nothing about large packets, for example because the peer cannot be dialed.
    #[default]
    Inconclusive,
    /// It was inconclusive, and the next probe is on its way.
    Pending,
}

/// What the other tasks know of a peer's prober.
#[derive(Debug, Default)]
pub(crate) struct Prober {
    last: watch::Sender<Outcome>,
    wanted: Notify,
}

impl Prober {
    /// Asks for a new probe, and returns whether it gets no response within `limit`. After a failure, it returns what
    /// that has shown, and does not wait.
    pub(crate) async fn finds_no_response(&self, limit: Duration) -> bool {
        let asked = Instant::now();
        let mut last = self.last.subscribe();
        self.wanted.notify_one();

        let is_decided = |outcome: &Outcome| match outcome {
            Outcome::Passed(began) => *began >= asked,
            Outcome::Unanswered | Outcome::Inconclusive => true,
            Outcome::Pending => false,
        };
        let is_late = timeout(limit, last.wait_for(is_decided)).await.is_err();
        is_late || matches!(*self.last.borrow(), Outcome::Unanswered)
    }

    fn sending(&self) {
        if matches!(*self.last.borrow(), Outcome::Inconclusive) {
            self.last.send_replace(Outcome::Pending);
        }
    }

    /// Repeats a failed probe without the usual pause.
    pub(crate) fn retry(&self) {
        if !matches!(*self.last.borrow(), Outcome::Passed(_)) {
            self.wanted.notify_one();
        }
    }
}

/// Probes as long as the peer exists. A failed probe does not mark the peer as inactive: only the
/// streams do.
pub(crate) async fn run(peer: Arc<Peer>) {
    let mut open: Option<(PeerUrl, Connection)> = None;
    let mut healthy = true;
    loop {
        let began = Instant::now();
        let outcome = match probe(&peer, &mut open).await {
            Ok(()) => {
                healthy = true;
                // A failed POST has marked it as inactive, and open streams would not undo that.
                if peer.is_dialed() {
                    peer.health.activate();
                }
                Outcome::Passed(began)
            }
            Err(error) => {
                open = None;
                let outcome = outcome_of(&error, *peer.prober.last.borrow());
                let error = crate::error::chain(&error);
                if std::mem::take(&mut healthy) {
                    tracing::warn!(peer = %peer.id, error, "prober detected unhealthy status");
                }
                peer.health.probe_failed(began, error);
                outcome
            }
        };
        peer.prober.last.send_replace(outcome);

        let _ = timeout(peer.shared.config.probe_pause, peer.prober.wanted.notified()).await;
    }
}

fn outcome_of(error: &CallError, last: Outcome) -> Outcome {
    let dial_error = match error {
        CallError::Dial { source, .. } => Some(source.kind()),
        _ => None,
    };
    match (error, dial_error, last) {
        (_, Some(ErrorKind::ConnectionRefused), _) => Outcome::Inconclusive,
        // A TLS handshake has large packets too. If the peer's timeout comes first, the same fault looks like a closed
        // connection, so other errors do not clear it.
        (CallError::ReadTimeout { .. }, _, _)
        | (_, Some(ErrorKind::TimedOut), _)
        | (_, _, Outcome::Unanswered) => Outcome::Unanswered,
        _ => Outcome::Inconclusive,
    }
}

async fn probe(peer: &Peer, open: &mut Option<(PeerUrl, Connection)>) -> Result<(), CallError> {
    let url = peer.url()?;
    let connection = match open {
        Some((to, connection)) if *to == url && connection.is_open() => connection,
        _ => &mut open.insert(peer.connect().await?).1,
    };
    peer.prober.sending();
    let sent = Instant::now();
    let answer = connection.send(Method::GET, "/raft/probing", padding(), empty(), 0).await?;
    if answer.status() != StatusCode::OK {
        return Err(refusal(connection, answer).await);
    }
    let body = connection.body(answer, PROBE_BYTES_MAX).await?;
    let round_trip = sent.elapsed();
    let probe: Probe = serde_json::from_slice(&body)
        .map_err(|_| CallError::Malformed("expected a probe response"))?;
    let difference = from_rfc3339(&probe.now).and_then(|there| {
        let here = nanos_of(SystemTime::now()) - half_nanos(round_trip);
        i64::try_from(there - here).ok()
    });
    if difference.is_some_and(|d| d.unsigned_abs() > CLOCK_DIFFERENCE_WARN_NANOS.unsigned_abs()) {
        tracing::warn!(peer = %peer.id, difference_nanos = difference, "prober found high clock drift");
    }
    peer.health.probed(round_trip, difference);
    Ok(())
}

/// Headers, because a peer may respond before it has received a request's body.
fn padding() -> HeaderMap {
    let line = HeaderValue::from_bytes(&[b'0'; PADDING_BYTES / PADDING_LINES]);
    let line = line.expect("digits are valid in a header");
    std::iter::repeat_n((PADDING, line), PADDING_LINES).collect()
}

fn half_nanos(round_trip: Duration) -> i128 {
    i128::try_from(round_trip.as_nanos() / 2).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression: `tls handshake eof` made a link that drops large packets count again.
    #[test]
    fn only_a_refused_connection_clears_an_unanswered_link() {
        let dial = |kind: ErrorKind| CallError::Dial { url: String::new(), source: kind.into() };
        let after = Duration::ZERO;
        for (error, sets, keeps) in [
            (CallError::ReadTimeout { after }, true, true),
            (dial(ErrorKind::TimedOut), true, true),
            (dial(ErrorKind::UnexpectedEof), false, true),
            (dial(ErrorKind::ConnectionReset), false, true),
            (CallError::http("closed"), false, true),
            (CallError::DialTimeout { url: String::new(), after }, false, true),
            (dial(ErrorKind::ConnectionRefused), false, false),
        ] {
            let is_unanswered = |last| matches!(outcome_of(&error, last), Outcome::Unanswered);
            assert_eq!(is_unanswered(Outcome::Passed(Instant::now())), sets, "{error:?}");
            assert_eq!(is_unanswered(Outcome::Unanswered), keeps, "{error:?}");
        }
    }
}
