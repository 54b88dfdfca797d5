//! Warnings about slow operations, with etcd's messages.
//!
//! Requests are logged with their kind and size, but without keys and values.

use drystone_go::format_duration;
use drystone_machine::command::Proposal;
use drystone_types::Entry;
use std::time::Duration;

/// Slower syncs of the log cause a warning, as in etcd.
pub(crate) const SYNC_EXPECTED: Duration = Duration::from_secs(1);

/// Warns if a sync of the log was slow.
pub fn sync(took: Duration) {
    if took > SYNC_EXPECTED {
        let expected = format_duration(SYNC_EXPECTED);
        let took = format_duration(took);
        tracing::warn!(took, "expected-duration" = expected, "slow fdatasync");
    }
}

/// Logs a warning if applying a batch took longer than `expected`, and returns whether it did. The
/// warning has the batch's largest request.
pub fn apply<'a>(
    entries: impl Iterator<Item = &'a Entry>,
    took: Duration,
    expected: Duration,
) -> bool {
    if took <= expected {
        return false;
    }
    let mut requests = 0_u64;
    let mut largest = None::<&Entry>;
    for entry in entries {
        requests += 1;
        if largest.is_none_or(|largest| entry.data.len() > largest.data.len()) {
            largest = Some(entry);
        }
    }
    let request = largest.map(|entry| {
        let kind = Proposal::decode(entry).map_or("unknown", |it| it.command.label());
        let bytes = entry.data.len();
        format!("index:{} kind:{kind} size:{bytes}", entry.index)
    });
    tracing::warn!(
        took = format_duration(took),
        "expected-duration" = format_duration(expected),
        prefix = "",
        request,
        requests,
        "apply request took too long"
    );
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_api::etcdserverpb::{InternalRaftRequest, PutRequest};
    use drystone_config::LogFormat;
    use drystone_logging::testing::logged;
    use drystone_types::{EntryKind, LogIndex, Term};
    use prost::Message as _;

    #[test]
    fn a_slow_batch_names_its_largest_request_without_key_and_value() {
        let entry = |index, value: &'static [u8]| {
            let put = PutRequest {
                key: b"secret".as_slice().into(),
                value: value.into(),
                ..Default::default()
            };
            let request = InternalRaftRequest { put: Some(put), ..Default::default() };
            let data = request.encode_to_vec().into();
            Entry { term: Term(1), index: LogIndex(index), kind: EntryKind::Normal, data }
        };
        let entries = [entry(7, b"a"), entry(8, b"secret too"), entry(9, b"")];
        let limit = Duration::from_millis(100);
        let lines = logged(LogFormat::Json, || {
            assert!(!apply(entries.iter(), limit, limit));
            assert!(apply(entries.iter(), Duration::from_millis(1_234), limit));
            sync(SYNC_EXPECTED);
            sync(Duration::from_millis(61_500));
        });
        let lines: Vec<serde_json::Value> =
            lines.iter().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert_eq!(lines.len(), 2, "{lines:?}");
        assert_eq!(lines[0]["msg"], "apply request took too long");
        assert_eq!(lines[0]["level"], "warn");
        assert_eq!((&lines[0]["took"], &lines[0]["requests"]), (&"1.234s".into(), &3.into()));
        assert_eq!(lines[0]["expected-duration"], "100ms");
        let size = entries[1].data.len();
        assert_eq!(lines[0]["request"], format!("index:8 kind:Put size:{size}"));
        assert!(!lines[0].to_string().contains("secret"), "{}", lines[0]);
        assert_eq!(lines[1]["msg"], "slow fdatasync");
        assert_eq!(lines[1]["took"], "1m1.5s");
    }
}
