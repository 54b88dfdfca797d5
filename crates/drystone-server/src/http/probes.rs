//! Health checks: `/health`, `/livez` and `/readyz`.

use super::answers::{self, method_not_allowed, text};
use crate::member::cluster::{Cluster, FORKED};
use crate::member::reader::Reader;
use crate::membership::connectivity::awaited_voter;
use crate::range::read_error;
use drystone_access::Authority;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::RangeRequest;
use drystone_machine::{Alarm, Member, convert};
use futures::future::join_all;
use http::request::Parts;
use http::{Method, Response, StatusCode};
use std::borrow::Cow;
use std::fmt::Write as _;
use tonic::body::Body;

/// A single health check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
enum Check {
    /// No CORRUPT alarm is active, and this member is neither quarantined nor in the minority of a fork.
    DataCorruption,
    /// This member serves serializable reads.
    SerializableRead,
    /// This member serves linearizable reads.
    LinearizableRead,
    /// This member is a voter.
    NonLearner,
    /// This member has connected to every running voter since it started. etcd has no such check, so it is
    /// listed only when it fails.
    PeerConnections,
    /// Writes through this member can complete. Reads need no disk, so they do not show that. Also listed only when
    /// it fails.
    WriteProgress,
}

/// The checks under one path.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Checks {
    path: &'static str,
    checks: &'static [Check],
}

/// Whether the process works, or should be restarted.
pub(crate) const LIVEZ: Checks = Checks { path: "/livez", checks: &[Check::SerializableRead] };
/// Whether this member can serve clients.
pub(crate) const READYZ: Checks = Checks {
    path: "/readyz",
    checks: &[
        Check::DataCorruption,
        Check::SerializableRead,
        Check::LinearizableRead,
        Check::NonLearner,
        Check::PeerConnections,
        Check::WriteProgress,
    ],
};

impl Check {
    fn name(self) -> &'static str {
        self.into()
    }

    /// Runs the check; the error is the reason of the failure.
    async fn run(self, reader: &Reader) -> Result<(), String> {
        let is_quarantined = reader.cluster.quarantine.get().is_some();
        match self {
            Self::DataCorruption if reader.cluster.view().alarms.is_set(Alarm::Corrupt) => {
                Err(format!("alarm activated: {}", Alarm::Corrupt.name()))
            }
            Self::DataCorruption if is_quarantined => Err("the member is quarantined".to_owned()),
            Self::DataCorruption if reader.cluster.is_in_minority_of_fork() => {
                Err(format!("forked: {FORKED}"))
            }
            Self::DataCorruption => Ok(()),
            // This check alone decides on `/livez`. A restart would not help a quarantined member,
            // and the cluster would lose its vote meanwhile.
            Self::SerializableRead if is_quarantined => Ok(()),
            Self::SerializableRead => read(reader, true).await,
            Self::LinearizableRead => read(reader, false).await,
            Self::NonLearner => {
                let membership = reader.cluster.membership();
                check_voter(membership.member(reader.cluster.member))
            }
            Self::PeerConnections => match awaited_voter(&reader.cluster).await {
                Some(voter) => Err(format!("not connected to member {voter} yet")),
                None => Ok(()),
            },
            Self::WriteProgress => check_progress(&reader.cluster),
        }
    }
}

/// A slow member is still ready, until it is so slow that writes time out.
fn check_progress(cluster: &Cluster) -> Result<(), String> {
    let stalled = *cluster.raft.stalled_ticks.lock();
    let blocked = cluster.time_of_ticks(stalled.log.max(stalled.commits));
    if blocked <= cluster.config.request_timeout() {
        return Ok(());
    }
    Err(format!(
        "no write has completed for {}s; check the members' disks, and whether large packets pass between them",
        blocked.as_secs()
    ))
}

/// A member that joins does not know its role until it has applied its own addition. The checks of one
/// request run together, so the others may pass after that.
fn check_voter(own: Option<&Member>) -> Result<(), String> {
    match own {
        Some(own) if own.is_learner => Err("not supported for learner".to_owned()),
        Some(_) => Ok(()),
        None => Err("the member is not yet known to be a voter".to_owned()),
    }
}

/// Reads one key like a client, with the same timeout. The key is not returned, and no permission
/// is needed.
async fn read(reader: &Reader, serializable: bool) -> Result<(), String> {
    let message = |error: EtcdError| error.message().to_owned();
    if reader.cluster.lifecycle.is_stopping() {
        return Err(message(EtcdError::Stopped));
    }
    if !serializable {
        reader.confirm_read().await.map_err(message)?;
        if !reader.cluster.lifecycle.is_ready() {
            return Err("the member is not serving clients yet".to_owned());
        }
    }
    let first = RangeRequest {
        key: vec![0].into(),
        range_end: vec![0].into(),
        limit: 1,
        keys_only: true,
        ..RangeRequest::default()
    };
    let snapshot = reader.snapshot(&Authority::of_this_member()).map_err(message)?;
    match snapshot.range(&convert::range(first)) {
        Ok(_) => Ok(()),
        Err(error) => Err(read_error(error).message().to_owned()),
    }
}

/// The values of a query parameter.
fn values<'a>(head: &'a Parts, name: &'a str) -> impl Iterator<Item = Cow<'a, str>> {
    let query = head.uri.query().unwrap_or_default();
    form_urlencoded::parse(query.as_bytes())
        .filter(move |(key, _)| key == name)
        .map(|(_, value)| value)
}

impl Checks {
    /// Responds if the path belongs to these checks.
    pub(crate) async fn answer(self, reader: &Reader, head: &Parts) -> Option<Response<Body>> {
        let below = head.uri.path().strip_prefix(self.path)?;
        let one = match below.strip_prefix('/') {
            None if below.is_empty() => None,
            None => return None,
            Some(name) => Some(*self.checks.iter().find(|check| check.name() == name)?),
        };
        if !matches!(head.method, Method::GET | Method::HEAD) {
            return Some(method_not_allowed("GET"));
        }
        let checks = match one {
            Some(check) => vec![check],
            None => self.requested(head),
        };
        let verbose = values(head, "verbose").next().is_some();
        Some(report(self.path, reader, &checks, verbose).await)
    }

    /// The checks without those that the request excludes.
    fn requested(self, head: &Parts) -> Vec<Check> {
        let excluded: Vec<Cow<'_, str>> =
            values(head, "exclude").filter(|name| !name.is_empty()).collect();
        let unknown: Vec<&str> = excluded
            .iter()
            .map(|name| &**name)
            .filter(|name| self.checks.iter().all(|check| check.name() != *name))
            .collect();
        if !unknown.is_empty() {
            let names = unknown.join(",");
            tracing::warn!(path = self.path, names, "ignoring unknown health checks in `exclude`");
        }
        let is_requested = |check: &Check| excluded.iter().all(|name| name != check.name());
        self.checks.iter().copied().filter(is_requested).collect()
    }
}

async fn report(path: &str, reader: &Reader, checks: &[Check], verbose: bool) -> Response<Body> {
    let (last, mut checks): (Vec<Check>, Vec<Check>) =
        checks.iter().partition(|check| **check == Check::PeerConnections);
    let mut outcomes = join_all(checks.iter().map(|check| check.run(reader))).await;

    // Peer connections only matter once the member is otherwise ready.
    if let [check] = last[..]
        && outcomes.iter().all(Result::is_ok)
        && reader.cluster.has_leader()
    {
        match check.run(reader).await {
            Ok(()) => reader.cluster.lifecycle.set_connected(),
            failure => {
                checks.push(check);
                outcomes.push(failure);
            }
        }
    }

    let mut lines = String::new();
    let is_alone = checks.len() == 1;
    for (check, outcome) in checks.iter().zip(&outcomes) {
        if *check == Check::WriteProgress && outcome.is_ok() && !is_alone {
            continue;
        }
        let kind = path.trim_start_matches('/');
        reader.cluster.metrics.probes.checked(kind, check.name(), outcome.is_ok());
        // Writing to a string does not fail.
        let _ = match outcome {
            Ok(()) => writeln!(lines, "[+]{} ok", check.name()),
            Err(error) => writeln!(lines, "[-]{} failed: {error}", check.name()),
        };
    }
    if outcomes.iter().any(Result::is_err) {
        tracing::warn!(path, output = lines, "Health check error");
        return text(StatusCode::SERVICE_UNAVAILABLE, lines + "\n");
    }
    text(StatusCode::OK, if verbose { lines + "ok\n" } else { "ok\n".to_owned() })
}

/// `/health`, the older health check.
pub(crate) async fn health(reader: &Reader, head: &Parts) -> Response<Body> {
    if !matches!(head.method, Method::GET | Method::HEAD) {
        return method_not_allowed("GET");
    }
    let serializable = values(head, "serializable").next().is_some_and(|value| value == "true");
    let excluded: Vec<Cow<'_, str>> = values(head, "exclude").collect();
    let reason = unhealthy_reason(reader, &excluded, serializable).await;
    reader.cluster.metrics.probes.health(reason.is_none());
    match reason {
        None => {
            let body = r#"{"health":"true","reason":""}"#;
            answers::of_type(StatusCode::OK, answers::PLAIN_TEXT, body)
        }
        Some(reason) => {
            let reason = serde_json::Value::String(reason);
            let body = format!("{{\"health\":\"false\",\"reason\":{reason}}}\n");
            tracing::warn!(output = body.trim_end(), "/health error");
            text(StatusCode::SERVICE_UNAVAILABLE, body)
        }
    }
}

/// The reason why the member is unhealthy, if it is.
async fn unhealthy_reason(
    reader: &Reader,
    excluded: &[Cow<'_, str>],
    serializable: bool,
) -> Option<String> {
    let raised = {
        let view = reader.cluster.view();
        let mut names = view.alarms.list(None).map(|(_, alarm)| alarm.name());
        names.find(|name| excluded.iter().all(|excluded| excluded != name))
    };
    if let Some(alarm) = raised {
        return Some(format!("ALARM {alarm}"));
    }
    if !serializable && reader.cluster.raft.leader().is_none() {
        return Some("RAFT NO LEADER".to_owned());
    }
    if !serializable && let Err(reason) = check_progress(&reader.cluster) {
        return Some(format!("RAFT NO PROGRESS:{reason}"));
    }
    let error = read(reader, serializable).await.err()?;
    Some(format!("RANGE ERROR:{error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_does_not_know_its_role_does_not_pass_for_a_voter() {
        let member = |is_learner| Member { is_learner, ..Member::default() };
        assert_eq!(check_voter(Some(&member(false))), Ok(()));
        assert!(check_voter(Some(&member(true))).is_err());
        assert!(check_voter(None).is_err());
    }
}
