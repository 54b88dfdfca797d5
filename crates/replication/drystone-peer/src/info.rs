//! Information about members and the cluster, in etcd's JSON.

use drystone_common::text::escape_json_as_go;
use drystone_types::{ClusterId, MemberId};
use serde::{Deserialize, Deserializer, Serialize};

/// One member of the membership.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberInfo {
    /// Its id, a decimal number in JSON.
    pub id: u64,
    /// Its peer URLs.
    #[serde(rename = "peerURLs", default, deserialize_with = "null_is_empty")]
    pub peer_urls: Vec<String>,
    /// Whether it is a learner.
    #[serde(rename = "isLearner", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_learner: bool,
    /// Its name; empty until it has started for the first time.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Its client URLs; empty until it has started for the first time.
    #[serde(
        rename = "clientURLs",
        default,
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "null_is_empty"
    )]
    pub client_urls: Vec<String>,
}

impl MemberInfo {
    /// The id as a newtype.
    #[must_use]
    pub fn member(&self) -> MemberId {
        MemberId(self.id)
    }
}

/// The response of `/members`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterInfo {
    /// The id of the cluster.
    pub cluster: ClusterId,
    /// Its members, ascending by id.
    pub members: Vec<MemberInfo>,
    /// The hash of its initial token ([`Config::token_hash`](crate::Config::token_hash)); `None` from etcd.
    pub token_hash: Option<u64>,
    /// The member that responded, if it [is sound](crate::requests::ClusterView::is_sound).
    pub sound_member: Option<MemberId>,
}

/// The response of `/version`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionInfo {
    /// The version of the member.
    #[serde(rename = "etcdserver", default)]
    pub server: String,
    /// The cluster version, or `not_decided`.
    #[serde(rename = "etcdcluster", default)]
    pub cluster: String,
    /// The version of the stored data; empty and left out before 3.6.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub storage: String,
}

/// A member that lost its data, and the new one that will replace it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replacement {
    /// The name of both.
    pub name: String,
    /// The peer URLs of both.
    pub peer_urls: Vec<String>,
    /// The member that lost its data.
    pub old: MemberId,
    /// The new member, which has no data yet.
    pub new: MemberId,
}

#[derive(Serialize, Deserialize)]
struct ReplacementJson {
    name: String,
    #[serde(rename = "peerURLs")]
    peer_urls: Vec<String>,
    old: String,
    new: String,
}

/// A hash of the keys at one revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HashKv {
    /// The member's newest revision when it answered.
    pub revision: i64,
    /// The hash, CRC-32C.
    pub hash: u32,
    /// The compacted revision; -1 or 0 if there is none.
    pub compact_revision: i64,
    /// The revision that was hashed.
    pub hash_revision: i64,
}

#[derive(Serialize, Deserialize, Default)]
struct HashKvHeader {
    #[serde(default, skip_serializing_if = "is_zero")]
    revision: i64,
}

#[derive(Serialize, Deserialize)]
struct CommonNameJson {
    #[serde(rename = "common-name")]
    common_name: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct HashKvJson {
    #[serde(default)]
    header: HashKvHeader,
    #[serde(default, skip_serializing_if = "is_zero")]
    hash: u32,
    #[serde(default, skip_serializing_if = "is_zero")]
    compact_revision: i64,
    #[serde(default, skip_serializing_if = "is_zero")]
    hash_revision: i64,
}

#[derive(Serialize, Deserialize)]
struct HashKvRequestJson {
    #[serde(default)]
    revision: i64,
}

fn is_zero<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn null_is_empty<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<String>, D::Error> {
    Ok(Option::deserialize(input)?.unwrap_or_default())
}

fn to_json<T: Serialize>(value: &T) -> String {
    escape_json_as_go(&serde_json::to_string(value).expect("strings and numbers always serialize"))
}

/// The body of `/members`: ascending by id, with a newline at the end.
#[must_use]
pub fn members_to_json(members: &[MemberInfo]) -> String {
    let mut members = members.to_vec();
    members.sort_by_key(|member| member.id);
    to_json(&members) + "\n"
}

/// Parses the body of `/members`.
///
/// # Errors
/// When the body is invalid.
pub fn members_from_json(json: &[u8]) -> Result<Vec<MemberInfo>, serde_json::Error> {
    let mut members: Vec<MemberInfo> = serde_json::from_slice(json)?;
    members.sort_by_key(|member| member.id);
    Ok(members)
}

/// The body of `/version`.
#[must_use]
pub fn version_to_json(version: &VersionInfo) -> String {
    to_json(version)
}

pub(crate) fn replacement_to_json(replacement: &Replacement) -> String {
    let Replacement { name, peer_urls, old, new } = replacement.clone();
    let old = old.to_string();
    let new = new.to_string();
    to_json(&ReplacementJson { name, peer_urls, old, new })
}

pub(crate) fn replacement_from_json(json: &[u8]) -> Option<Replacement> {
    let json: ReplacementJson = serde_json::from_slice(json).ok()?;
    let id = crate::headers::parse_member;
    let ReplacementJson { name, peer_urls, old, new } = json;
    Some(Replacement { name, peer_urls, old: id(&old)?, new: id(&new)? })
}

/// The body of a forwarded promotion for a client that is identified only by its certificate.
pub(crate) fn common_name_to_json(common_name: &str) -> String {
    to_json(&CommonNameJson { common_name: Some(common_name.to_owned()) })
}

/// The name in such a body; `None` in one of etcd's, which is empty.
pub(crate) fn common_name_from_json(json: &[u8]) -> Result<Option<String>, serde_json::Error> {
    if json.is_empty() {
        return Ok(None);
    }
    let json: CommonNameJson = serde_json::from_slice(json)?;
    Ok(json.common_name.filter(|name| !name.is_empty()))
}

pub(crate) fn hash_kv_to_json(hash: &HashKv) -> String {
    to_json(&HashKvJson {
        header: HashKvHeader { revision: hash.revision },
        hash: hash.hash,
        compact_revision: hash.compact_revision,
        hash_revision: hash.hash_revision,
    })
}

pub(crate) fn hash_kv_from_json(json: &[u8]) -> Result<HashKv, serde_json::Error> {
    let json: HashKvJson = serde_json::from_slice(json)?;
    Ok(HashKv {
        revision: json.header.revision,
        hash: json.hash,
        compact_revision: json.compact_revision,
        hash_revision: json.hash_revision,
    })
}

pub(crate) fn hash_kv_request_to_json(revision: i64) -> String {
    to_json(&HashKvRequestJson { revision })
}

pub(crate) fn hash_kv_request_from_json(json: &[u8]) -> Result<i64, serde_json::Error> {
    Ok(serde_json::from_slice::<HashKvRequestJson>(json)?.revision)
}

#[cfg(test)]
mod tests;
