//! What differs behind the gRPC proxy, as behind etcd's own.

use crate::comparison::{Finding, Verdict};
use crate::report::Report;

const OWN_LIST: &str = "the proxy lists itself as the only member";
const LIMIT: &str = "the proxy refuses requests above 1.5 MiB itself";

/// The row's group and name, and the reason.
const DIFFERENCES: &[(&str, &str, &str)] = &[
    ("put", "a value just small enough and one too large", LIMIT),
    ("cluster", "member list", OWN_LIST),
    ("cluster", "changes of members that are refused", OWN_LIST),
    ("cluster", "endpoint health", OWN_LIST),
    ("KV", "a request too large for the store, and one too large for the connection", LIMIT),
    ("Cluster", "the list of members", OWN_LIST),
    ("Cluster", "URLs of a new member that cannot be", OWN_LIST),
    ("Cluster", "unknown members, and the last voter", OWN_LIST),
];

/// Accepts the known differences in a report.
pub fn explain(report: &mut Report) {
    let commands = report.commands.iter_mut().flat_map(|(_, findings)| findings);
    for finding in commands.chain(&mut report.rows) {
        let is_it = |(group, name, _): &&(&str, &str, &str)| {
            *group == finding.group && *name == finding.name
        };
        if !Finding::is_good(finding)
            && let Some((_, _, reason)) = DIFFERENCES.iter().find(is_it)
        {
            finding.verdict = Verdict::Otherwise { reason: (*reason).to_owned() };
        }
    }
}
