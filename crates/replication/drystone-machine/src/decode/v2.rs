//! Requests of the v2 store, with which members of etcd 3.4 and 3.5 publish their names and the
//! cluster's version. Clients cannot make others that have an effect on v3.

use bytes::Bytes;
use drystone_api::etcdserverpb::{DowngradeVersionTestRequest, InternalRaftRequest, RequestHeader};
use drystone_api::membershippb::{
    Attributes, ClusterMemberAttrSetRequest, ClusterVersionSetRequest,
};
use prost::Message;
use serde::Deserialize;

const VERSION_PATH: &str = "/0/version";
const MEMBERS_PATH: &str = "/0/members/";

/// The fields of etcd's `etcdserverpb.Request` that matter here.
#[derive(Clone, PartialEq, Eq, prost::Message)]
struct V2Request {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(string, tag = "2")]
    method: String,
    #[prost(bytes = "vec", tag = "3")]
    path: Vec<u8>,
    #[prost(bytes = "vec", tag = "4")]
    value: Vec<u8>,
}

/// A request that may contain one of the v2 store.
#[derive(Clone, PartialEq, Eq, prost::Message)]
struct Wrapped {
    #[prost(message, optional, tag = "2")]
    v2: Option<V2Request>,
}

/// A member's name and client URLs as JSON.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Published {
    name: String,
    #[serde(rename = "clientURLs")]
    client_urls: Option<Vec<String>>,
}

fn find(data: &Bytes) -> Option<V2Request> {
    let wrapped = Wrapped::decode(data.clone()).ok().and_then(|wrapped| wrapped.v2);
    let has_method = |v2: &V2Request| !v2.method.is_empty();
    wrapped.filter(has_method).or_else(|| V2Request::decode(data.clone()).ok().filter(has_method))
}

/// The request of v3 with the same effect, if an entry has one of the v2 store.
#[must_use]
pub fn translate_v2(data: &Bytes) -> Option<Result<InternalRaftRequest, String>> {
    find(data).map(|v2| of_v3(&v2))
}

/// Whether an entry writes a client's key to the v2 store, which Drystone does not keep.
#[must_use]
pub fn writes_v2_key(data: &Bytes) -> bool {
    find(data).is_some_and(|v2| matches!(&*v2.method, "PUT" | "POST") && v2.path.starts_with(b"/1"))
}

fn of_v3(v2: &V2Request) -> Result<InternalRaftRequest, String> {
    let header = Some(RequestHeader { id: v2.id, ..RequestHeader::default() });
    let mut request = InternalRaftRequest { header, ..InternalRaftRequest::default() };
    let path = String::from_utf8_lossy(&v2.path);
    let value = String::from_utf8_lossy(&v2.value);
    let member = path.strip_prefix(MEMBERS_PATH).and_then(|path| path.strip_suffix("/attributes"));
    match member {
        _ if v2.method != "PUT" => {}
        Some(member) => {
            let member_id = u64::from_str_radix(member, 16).map_err(|error| error.to_string())?;
            let published: Published =
                serde_json::from_str(&value).map_err(|error| error.to_string())?;
            let attributes = Attributes {
                name: published.name,
                client_urls: published.client_urls.unwrap_or_default(),
            };
            request.cluster_member_attr_set = Some(ClusterMemberAttrSetRequest {
                member_id,
                member_attributes: Some(attributes),
            });
            return Ok(request);
        }
        None if path == VERSION_PATH => {
            request.cluster_version_set =
                Some(ClusterVersionSetRequest { ver: value.into_owned() });
            return Ok(request);
        }
        None => {}
    }
    // Something that only the v2 store had. The entry keeps its place and changes nothing.
    request.downgrade_version_test = Some(DowngradeVersionTestRequest::default());
    Ok(request)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn v2(method: &str, path: &str, value: &str) -> V2Request {
        V2Request { id: 7, method: method.into(), path: path.into(), value: value.into() }
    }

    fn translated(data: Vec<u8>) -> InternalRaftRequest {
        crate::decode_request(&data.into()).unwrap()
    }

    /// As etcd writes it: all fields, also empty ones.
    fn bare(request: &V2Request) -> Vec<u8> {
        let mut bytes = request.encode_to_vec();
        bytes.extend_from_slice(&[0x28, 0, 0x32, 0, 0x38, 0, 0x48, 0, 0x50, 0]);
        bytes
    }

    #[test]
    fn what_members_publish_is_kept() {
        let json = r#"{"name":"m1","clientURLs":["http://a:1"]}"#;
        let publishes = v2("PUT", "/0/members/1f/attributes", json);
        let expected = ClusterMemberAttrSetRequest {
            member_id: 0x1f,
            member_attributes: Some(Attributes {
                name: "m1".to_owned(),
                client_urls: vec!["http://a:1".to_owned()],
            }),
        };
        let wrapped = Wrapped { v2: Some(publishes.clone()) }.encode_to_vec();
        for data in [bare(&publishes), wrapped] {
            let found = translated(data);
            assert_eq!(found.cluster_member_attr_set.as_ref(), Some(&expected));
            assert_eq!(found.header.unwrap().id, 7);
        }
        let found = translated(bare(&v2("PUT", "/0/version", "3.5.0")));
        assert_eq!(found.cluster_version_set.unwrap().ver, "3.5.0");
    }

    #[test]
    fn the_rest_of_the_v2_store_changes_nothing() {
        for request in [v2("SYNC", "", ""), v2("PUT", "/1/a", "b"), v2("DELETE", "/1/a", "")] {
            let found = translated(bare(&request));
            assert!(found.downgrade_version_test.is_some(), "{request:?}");
        }
        assert!(crate::decode_request(&Bytes::from_static(b"\xff\xff")).is_err());
    }
}
