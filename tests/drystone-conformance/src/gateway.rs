//! The JSON table: requests of HTTP under `/v3/`, and the answers of etcd 3.7.5 to them.
//!
//! The table lies in `testdata/gateway/`, a file a story; [`script`] documents the format. A
//! story runs on a fresh member of one program. Drystone must answer what is written there, to
//! the byte after [`masking`]; the installed etcd must too, unless a case gives the reason why its
//! version rightly answers otherwise. What all of etcd 3.5 and before does otherwise (the gateway's
//! first version: another shape of refusals) is not named in each case: [`older`] translates it.
//!
//! `cargo run -p drystone-conformance --example record_gateway -- ETCD` writes the answers of a
//! binary into the table.

mod client;
mod masking;
mod older;
mod script;

pub use script::{Case, Story};

use crate::commands::ScriptError;
use crate::comparison::{Finding, Verdict, broken};
use drystone_api::etcdserverpb::StatusRequest;
use drystone_cluster::{Cluster, HarnessError, Launch, Program};
use masking::{Masking, Names};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Pause between two requests for the cluster's version.
const VERSION_POLL: Duration = Duration::from_millis(50);

/// Every story, in the order of their names.
const STORIES: &[(&str, &str)] = &[
    ("auth", include_str!("../testdata/gateway/auth.txt")),
    ("cluster", include_str!("../testdata/gateway/cluster.txt")),
    ("every_path", include_str!("../testdata/gateway/every_path.txt")),
    ("kv", include_str!("../testdata/gateway/kv.txt")),
    ("lease", include_str!("../testdata/gateway/lease.txt")),
    ("lock", include_str!("../testdata/gateway/lock.txt")),
    ("maintenance", include_str!("../testdata/gateway/maintenance.txt")),
    ("mapping", include_str!("../testdata/gateway/mapping.txt")),
    ("paths", include_str!("../testdata/gateway/paths.txt")),
    ("watch", include_str!("../testdata/gateway/watch.txt")),
];

/// The table.
///
/// # Errors
/// When a file is not written as it should be.
pub fn stories() -> Result<Vec<Story>, ScriptError> {
    STORIES.iter().map(|(name, text)| Story::parse(name, text)).collect()
}

/// What a member of this program answers to each case of a story, as lines.
///
/// # Errors
/// When no member could be started.
pub async fn answers(program: &Program, story: &Story) -> Result<Vec<Vec<String>>, HarnessError> {
    let mut cluster = Cluster::start(program, &Launch::of(1)).await?;
    let is_older = program.kind() == "etcd" && older::is_older(program.version());
    if !is_older {
        agree_on_version(&cluster).await;
    }
    let address = cluster.members()[0].client_address().to_owned();
    let mut masking = Masking::new(&address, cluster.members()[0].peer_address());
    let mut names = Names::default();
    let mut answers = Vec::new();
    for case in &story.cases {
        let mut answer = client::send(&address, case, &names, cluster.limits().call).await;
        names.learn(&answer.body);
        if is_older {
            answer = older::translated(answer);
        }
        let mut lines = vec![answer.head];
        lines.extend(masking.text(&answer.body).split('\n').map(str::to_owned));
        if let Some(status) = cluster.member_mut(0).ended() {
            lines.push(format!("the member ended: {status}"));
        }
        answers.push(lines);
    }
    Ok(answers)
}

/// Waits until the cluster has a version, which some answers contain.
async fn agree_on_version(cluster: &Cluster) {
    let deadline = Instant::now() + cluster.limits().start;
    while Instant::now() < deadline {
        let status = cluster.client().status(StatusRequest {}).await;
        if status.is_ok_and(|status| !status.storage_version.is_empty()) {
            return;
        }
        sleep(VERSION_POLL).await;
    }
}

/// Checks Drystone's answers to a story, and compares them with an etcd's.
///
/// # Errors
/// When etcd could not be started. A Drystone that does not start is a finding.
pub async fn compare(
    drystone: &Program,
    etcd: &Program,
    story: &Story,
) -> Result<Vec<Finding>, HarnessError> {
    let (ours, theirs) = tokio::join!(answers(drystone, story), answers(etcd, story));
    let theirs = theirs?;
    let group = format!("gateway, {}", story.name);
    let ours = match ours {
        Ok(ours) => ours,
        Err(error) => return Ok(vec![broken(&group, "the whole story", &error.into())]),
    };

    let findings = story.cases.iter().zip(ours).zip(theirs).map(|((case, ours), theirs)| {
        let verdict =
            Verdict::if_different(&ours, "expected", &case.expected).unwrap_or_else(|| {
                Verdict::against(&ours, &etcd.title(), &theirs, case.otherwise(etcd.version()))
            });
        Finding { group: group.clone(), name: case.name.clone(), verdict }
    });
    Ok(findings.collect())
}

#[cfg(test)]
mod tests;
