//! Whether all members have the same history and member list at the end.

use crate::members::{config, events_until, watch_from, with_timeout};
use anyhow::Context as _;
use drystone_api::etcdserverpb as pb;
use drystone_api::mvccpb::Event;
use std::collections::BTreeMap;
use std::time::Duration;

/// Limit on one request to one member.
const CALL_MAX: Duration = Duration::from_secs(30);
/// Limit on reading the whole history from one member.
const HISTORY_MAX: Duration = Duration::from_secs(60);

/// All events up to revision `last`, as a new watch of each member sends them. The first member's
/// are returned; the others must send the same.
pub(super) async fn events(
    endpoints: &[String],
    last: i64,
    faults: &mut Vec<String>,
) -> Vec<Event> {
    let mut first: Option<Vec<Event>> = None;
    for endpoint in endpoints {
        let mut watch =
            watch_from(&with_timeout(config(std::slice::from_ref(endpoint)), CALL_MAX), 1, true);
        let read = tokio::time::timeout(HISTORY_MAX, events_until(&mut watch, last)).await;
        let read = read.with_context(|| format!("not read within {HISTORY_MAX:?}")).flatten();
        match (read, &first) {
            (Err(why), _) => faults.push(format!("history of {endpoint}: {why}")),
            (Ok(events), None) => first = Some(events),
            (Ok(events), Some(first)) => {
                let mut pairs = events.iter().zip(first);
                if let Some((one, other)) = pairs.find(|(one, other)| one != other) {
                    let text = format!("{endpoint} sends {one:?}, {} {other:?}", endpoints[0]);
                    faults.push(format!("histories of members differ: {text}"));
                } else if events.len() != first.len() {
                    faults.push(format!("{endpoint} has a history of another length"));
                }
            }
        }
    }
    first.unwrap_or_default()
}

pub(super) async fn compare_member_lists(endpoints: &[String], faults: &mut Vec<String>) {
    let mut lists: BTreeMap<String, Vec<&String>> = BTreeMap::new();
    for endpoint in endpoints {
        let client = with_timeout(config(std::slice::from_ref(endpoint)), CALL_MAX);
        match client.member_list(pb::MemberListRequest { linearizable: true }).await {
            Ok(mut list) => {
                list.members.sort_by_key(|member| member.id);
                lists.entry(format!("{:x?}", list.members)).or_default().push(endpoint);
            }
            Err(why) => faults.push(format!("member list of {endpoint}: {why}")),
        }
    }
    if lists.len() > 1 {
        faults.push(format!("member lists differ: {lists:?}"));
    }
}
