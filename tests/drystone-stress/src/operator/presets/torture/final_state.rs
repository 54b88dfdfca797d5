//! Whether all members have the same history, keys and member list at the end.

use crate::members::{all_pairs, config, events_until, watch_from, with_timeout};
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb as pb;
use drystone_api::mvccpb::{Event, KeyValue, event::EventType};
use drystone_client::Client;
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

/// Compares the members with each other and with the history.
pub(super) async fn compare(
    endpoints: &[String],
    last: i64,
    events: &[Event],
    faults: &mut Vec<String>,
) {
    let expected = pairs_after(events);
    let mut lists: BTreeMap<String, Vec<&String>> = BTreeMap::new();
    for endpoint in endpoints {
        let client = with_timeout(config(std::slice::from_ref(endpoint)), CALL_MAX);
        if let Err(why) = check_pairs(&client, last, &expected).await {
            faults.push(format!("keys of {endpoint}: {why}"));
        }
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

/// The keys that there are after some events.
fn pairs_after(events: &[Event]) -> Vec<KeyValue> {
    let mut pairs = BTreeMap::new();
    for event in events {
        let Some(pair) = &event.kv else { continue };
        if event.r#type == EventType::Put as i32 {
            pairs.insert(&pair.key, pair);
        } else {
            pairs.remove(&pair.key);
        }
    }
    pairs.into_values().cloned().collect()
}

/// A linearizable read must return these pairs, at exactly the last revision.
async fn check_pairs(client: &Client, last: i64, expected: &[KeyValue]) -> anyhow::Result<()> {
    let pb::RangeResponse { header, kvs, .. } = all_pairs(client).await?;
    let revision = header.unwrap_or_default().revision;
    ensure!(revision == last, "it is at revision {revision}, not {last}");

    let difference = kvs.iter().zip(expected).find(|(one, other)| one != other);
    ensure!(difference.is_none(), "the first difference is {difference:?}");
    ensure!(kvs.len() == expected.len(), "it lists {} of {}", kvs.len(), expected.len());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_leave_the_newest_pair_of_each_key() {
        let event = |kind: EventType, key: &str, mod_revision| {
            let kv = KeyValue { key: key.to_owned().into(), mod_revision, ..Default::default() };
            Event { r#type: kind.into(), kv: Some(kv), prev_kv: None }
        };
        let events = [
            event(EventType::Put, "b", 2),
            event(EventType::Put, "a", 3),
            event(EventType::Put, "b", 4),
            event(EventType::Delete, "a", 5),
            event(EventType::Put, "a", 6),
            event(EventType::Put, "c", 7),
            event(EventType::Delete, "c", 8),
        ];
        let left = pairs_after(&events);
        let left: Vec<(&[u8], i64)> =
            left.iter().map(|pair| (pair.key.as_ref(), pair.mod_revision)).collect();
        assert_eq!(left, [(&b"a"[..], 6), (&b"b"[..], 4)]);
    }
}
