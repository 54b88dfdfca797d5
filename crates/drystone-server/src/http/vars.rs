//! `/debug/vars`: the variables of Go programs, as far as they exist here.

use super::answers;
use crate::member::cluster::Cluster;
use drystone_go::process::status_bytes;
use drystone_limits::admission::descriptors;
use http::{HeaderValue, Response, StatusCode};
use serde_json::json;
use tonic::body::Body;

const JSON: HeaderValue = HeaderValue::from_static("application/json; charset=utf-8");

/// The process and its raft status. `memstats` uses Go's names: `Sys` is resident memory, `Alloc`
/// is the part of it that is not backed by files.
pub(crate) fn vars(cluster: &Cluster) -> Response<Body> {
    let is_leader = cluster.raft.is_leader();
    let is_learner = cluster.applied.is_learner();
    let state = match (is_leader, is_learner, cluster.raft.leader()) {
        (true, _, _) => "StateLeader",
        (false, false, None) => "StateCandidate",
        (false, _, _) => "StateFollower",
    };
    let [anonymous, resident] = ["RssAnon:", "VmRSS:"].map(|it| status_bytes(it).unwrap_or(0));
    let vars = [
        ("cmdline", json!(command_line())),
        ("file_descriptor_limit", json!(descriptors())),
        ("memstats", json!({ "Alloc": anonymous, "Sys": resident })),
        (
            "raft.status",
            json!({
                "id": cluster.member.to_string(),
                "term": cluster.raft.term(),
                "commit": cluster.raft.committed(),
                "lead": cluster.raft.leader().map_or_else(|| "0".to_owned(), |id| id.to_string()),
                "raftState": state,
                "applied": cluster.applied.index(),
            }),
        ),
    ];
    let lines: Vec<String> =
        vars.iter().map(|(name, value)| format!("\"{name}\": {value}")).collect();
    answers::of_type(StatusCode::OK, JSON, format!("{{\n{}\n}}\n", lines.join(",\n")))
}

/// The arguments of this process without secrets: debug pages need no login.
pub(super) fn command_line() -> Vec<String> {
    let args: Vec<String> =
        std::env::args_os().map(|arg| arg.to_string_lossy().into_owned()).collect();
    drystone_config::without_secrets(&args)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_has_memory() {
        let [anonymous, resident] = ["RssAnon:", "VmRSS:"].map(|it| status_bytes(it).unwrap());
        assert!(resident > anonymous && anonymous > 0);
    }
}
