//! Whether all members have the same history, keys, hashes and member list at the end.

use crate::load::{KEY_PREFIX, KEY_PREFIX_END};
use crate::members::{client, hash};
use drystone_api::etcdserverpb as pb;
use drystone_api::mvccpb::{Event, KeyValue, event::EventType};
use drystone_client::WatchOptions;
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
        let read = tokio::time::timeout(HISTORY_MAX, read_events(endpoint, last)).await;
        let read = read.unwrap_or_else(|_| Err(format!("not read within {HISTORY_MAX:?}")));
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

async fn read_events(endpoint: &str, last: i64) -> Result<Vec<Event>, String> {
    let client = client(&[endpoint.to_owned()], CALL_MAX);
    let everything = pb::WatchCreateRequest {
        key: vec![0].into(),
        range_end: vec![0].into(),
        start_revision: 1,
        prev_kv: true,
        ..Default::default()
    };
    let mut watch = client.watch(everything, WatchOptions::default());
    let mut events: Vec<Event> = Vec::new();
    let revision = |event: &Event| event.kv.as_ref().map_or(0, |pair| pair.mod_revision);
    while events.last().map_or(0, revision) < last {
        let response = watch.next().await.map_err(|error| error.to_string())?;
        let response = response.filter(|response| !response.canceled).ok_or("canceled")?;
        events.extend(response.events);
    }
    Ok(events)
}

/// Compares the members with each other and with the history. Gives each hash that was found, with
/// its revision and how many members have it.
pub(super) async fn compare(
    endpoints: &[String],
    last: i64,
    events: &[Event],
    faults: &mut Vec<String>,
) -> Vec<(i64, u32, usize)> {
    let expected = pairs_after(events);
    let mut lists: BTreeMap<String, Vec<&String>> = BTreeMap::new();
    let mut hashes: BTreeMap<(i64, u32), Vec<&String>> = BTreeMap::new();
    for endpoint in endpoints {
        match pairs(endpoint, last).await {
            Ok(pairs) if pairs == expected => {}
            Ok(pairs) => {
                let found = pairs.len();
                let wanted = expected.len();
                let differs = pairs.iter().zip(&expected).find(|(one, other)| one != other);
                faults.push(format!(
                    "{endpoint} lists {found} keys of {wanted}; the first different one: {differs:?}"
                ));
            }
            Err(why) => faults.push(format!("keys of {endpoint}: {why}")),
        }
        for revision in [last / 3, last / 3 * 2, last] {
            match hash(endpoint, revision).await {
                Ok(hash) => hashes.entry((revision, hash)).or_default().push(endpoint),
                Err(error) => faults.push(format!("{endpoint}: {error:#}")),
            }
        }
        match member_list(endpoint).await {
            Ok(list) => lists.entry(list).or_default().push(endpoint),
            Err(why) => faults.push(format!("member list of {endpoint}: {why}")),
        }
    }
    for ((revision, hash), members) in &hashes {
        if members.len() != endpoints.len() {
            faults.push(format!("only {members:?} have hash {hash} at revision {revision}"));
        }
    }
    if lists.len() > 1 {
        faults.push(format!("member lists differ: {lists:?}"));
    }
    hashes.into_iter().map(|((revision, hash), members)| (revision, hash, members.len())).collect()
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

/// All keys by a linearizable read of one member, at exactly the last revision.
async fn pairs(endpoint: &str, last: i64) -> Result<Vec<KeyValue>, String> {
    let client = client(&[endpoint.to_owned()], CALL_MAX);
    let all = pb::RangeRequest {
        key: KEY_PREFIX.into(),
        range_end: KEY_PREFIX_END.into(),
        ..Default::default()
    };
    let response = client.range(all).await.map_err(|error| error.to_string())?;
    let revision = response.header.map_or(0, |header| header.revision);
    if revision != last {
        return Err(format!("it is at revision {revision}, not {last}"));
    }
    Ok(response.kvs)
}

/// Ids, names and URLs of all members, as this one lists them.
async fn member_list(endpoint: &str) -> Result<String, String> {
    let client = client(&[endpoint.to_owned()], CALL_MAX);
    let request = pb::MemberListRequest { linearizable: true };
    let mut list = client.member_list(request).await.map_err(|error| error.to_string())?;
    list.members.sort_by_key(|member| member.id);
    let one = |member: &pb::Member| {
        let pb::Member { id, name, peer_ur_ls, client_ur_ls, is_learner } = member;
        format!("{id:x} {name} {peer_ur_ls:?} {client_ur_ls:?} {is_learner}")
    };
    Ok(list.members.iter().map(one).collect::<Vec<_>>().join("; "))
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
