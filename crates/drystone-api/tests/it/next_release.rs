//! Answers of etcd 3.8, which have more fields.

use drystone_api::etcdserverpb::{
    DefragmentResponse, MoveLeaderResponse, PutResponse, ResponseHeader, SnapshotResponse,
};
use prost::Message;

/// An answer with only a header: `revision` (field 3) is 7, and `leader_id` (field 5) is 9.
const ANSWER: &[u8] = b"\x0a\x04\x18\x07\x28\x09";

#[test]
fn headers_with_a_leader_id_are_read() {
    let header = Some(ResponseHeader { revision: 7, ..Default::default() });
    assert_eq!(PutResponse::decode(ANSWER).unwrap().header, header);
    assert_eq!(DefragmentResponse::decode(ANSWER).unwrap().header, header);
    assert_eq!(SnapshotResponse::decode(ANSWER).unwrap().header, header);
    assert_eq!(MoveLeaderResponse::decode(ANSWER).unwrap().header, header);
}
