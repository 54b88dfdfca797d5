//! The headers of the peer protocol, as etcd writes and checks them.

use crate::{ApiVersion, Config};
use drystone_types::MemberId;
use http::header::USER_AGENT;
use http::{HeaderMap, HeaderName, HeaderValue};

pub(crate) const SERVER_FROM: HeaderName = HeaderName::from_static("x-server-from");
pub(crate) const SERVER_VERSION: HeaderName = HeaderName::from_static("x-server-version");
pub(crate) const MIN_CLUSTER_VERSION: HeaderName = HeaderName::from_static("x-min-cluster-version");
pub(crate) const CLUSTER_ID: HeaderName = HeaderName::from_static("x-etcd-cluster-id");
pub(crate) const PEER_URLS: HeaderName = HeaderName::from_static("x-peerurls");
pub(crate) const RAFT_TO: HeaderName = HeaderName::from_static("x-raft-to");
/// Announces the framing of snapshots that both ends support.
pub(crate) const NATIVE_SNAPSHOT: HeaderName = HeaderName::from_static("x-drystone-snapshot");
pub(crate) const NATIVE_SNAPSHOT_1: HeaderValue = HeaderValue::from_static("1");
/// The size of the snapshot that is about to be sent, in bytes.
pub(crate) const SNAPSHOT_BYTES: HeaderName = HeaderName::from_static("x-drystone-snapshot-bytes");
/// The CRC-32C of a body, or of the raft message in front of a snapshot.
pub(crate) const CHECKSUM: HeaderName = HeaderName::from_static("x-drystone-checksum");
/// Asks for a stream with checksums.
pub(crate) const CHECKED_STREAM: HeaderName = HeaderName::from_static("x-drystone-stream");
/// A hash of the cluster's initial token.
pub(crate) const TOKEN_HASH: HeaderName = HeaderName::from_static("x-drystone-token-hash");
/// The highest feature level that a member supports.
pub(crate) const FEATURE_LEVEL: HeaderName = HeaderName::from_static("x-drystone-feature-level");
/// `true` or `false`: whether a member's cluster is open to etcd.
pub(crate) const OPEN_TO_ETCD: HeaderName = HeaderName::from_static("x-drystone-open-to-etcd");
/// The id of a member that serves, votes and knows of no damage.
pub(crate) const SOUND_MEMBER: HeaderName = HeaderName::from_static("x-drystone-sound-member");
/// Where a member's data comes from, as its handler writes it.
pub(crate) const HISTORY: HeaderName = HeaderName::from_static("x-drystone-history");
/// The responding member's ID, followed by the IDs of the members that it can call, separated by commas.
pub(crate) const REACHABLE: HeaderName = HeaderName::from_static("x-drystone-reachable");
/// Makes a probe larger than one packet, and asks for a response of the same size.
pub(crate) const PADDING: HeaderName = HeaderName::from_static("x-drystone-padding");
/// Present if the responding member has removed the sender of the request.
pub(crate) const SENDER_REMOVED: HeaderName = HeaderName::from_static("x-drystone-sender-removed");
/// Marks the responses of a member that belongs to no cluster yet.
pub(crate) const NEW_MEMBER: HeaderName = HeaderName::from_static("x-drystone-new-member");
pub(crate) const NEW_MEMBER_1: HeaderValue = HeaderValue::from_static("1");

/// The headers of every raft request of this member that never change.
pub(crate) fn own(config: &Config) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert(SERVER_FROM, value(&config.member));
    headers.insert(SERVER_VERSION, value(&config.version));
    headers.insert(MIN_CLUSTER_VERSION, value(&ApiVersion::OLDEST));
    headers.insert(CLUSTER_ID, value(&config.cluster));
    headers.insert(USER_AGENT, HeaderValue::from_static("drystone"));
    if !config.peer_urls.is_empty() {
        let urls = config.peer_urls.iter().map(ToString::to_string).collect::<Vec<_>>();
        headers.insert(PEER_URLS, value(&urls.join(",")));
    }
    headers
}

/// Adds the history of this member, if it names one.
pub(crate) fn add_history(headers: &mut HeaderMap, history: Option<&str>) {
    if let Some(history) = history.and_then(|text| HeaderValue::from_str(text).ok()) {
        headers.insert(HISTORY, history);
    }
}

/// The history that the sender of these headers names. etcd names none.
pub(crate) fn history(headers: &HeaderMap) -> Option<&str> {
    headers.contains_key(HISTORY).then(|| text(headers, &HISTORY))
}

/// Ids, versions and checked URLs are visible ASCII.
pub(crate) fn value(text: &impl ToString) -> HeaderValue {
    HeaderValue::from_str(&text.to_string()).expect("ids, versions and URLs are visible ASCII")
}

/// The text of a header; empty if it is absent or not visible ASCII.
pub(crate) fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> &'a str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// A version header. An absent one counts as 2.0.0, as in etcd; an invalid one is `None`.
pub(crate) fn version(headers: &HeaderMap, name: &HeaderName) -> Option<ApiVersion> {
    match headers.get(name) {
        None => Some(ApiVersion::UNKNOWN),
        Some(value) => value.to_str().ok().and_then(|text| text.parse().ok()),
    }
}

/// Parses an id in etcd's format.
pub(crate) fn parse_member(text: &str) -> Option<MemberId> {
    let sound = (1..=16).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_hexdigit());
    if sound { u64::from_str_radix(text, 16).ok().map(MemberId) } else { None }
}

/// Whether etcd sent a request.
pub(crate) fn is_from_etcd(headers: &HeaderMap) -> bool {
    text(headers, &USER_AGENT).starts_with("Go-http-client")
}

/// Whether the peer supports snapshots in this crate's framing.
pub(crate) fn native_snapshot(headers: &HeaderMap) -> bool {
    headers.get(NATIVE_SNAPSHOT) == Some(&NATIVE_SNAPSHOT_1)
}
