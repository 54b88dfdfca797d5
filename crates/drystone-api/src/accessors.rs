//! Reads the optional fields and oneofs of responses. A missing field reads as empty, as in Go.

use crate::etcdserverpb::response_op::Response;
use crate::etcdserverpb::{self as pb, Member, TxnResponse};
use crate::mvccpb::event::EventType;
use crate::mvccpb::{Event, KeyValue};
use bytes::Bytes;
use std::str::Utf8Error;

macro_rules! revision {
    ($($response:ident)*) => {$(
        impl pb::$response {
            /// The store's revision at the time of the response.
            pub fn revision(&self) -> i64 {
                self.header.map_or(0, |header| header.revision)
            }
        }
    )*};
}

revision! {
    RangeResponse PutResponse DeleteRangeResponse TxnResponse CompactionResponse WatchResponse
    LeaseGrantResponse LeaseRevokeResponse LeaseKeepAliveResponse LeaseTimeToLiveResponse
    LeaseLeasesResponse StatusResponse HashResponse HashKvResponse
}

macro_rules! operation {
    ($name:ident, $variant:ident, $response:ident) => {
        /// The response to operation `number` of the branch that ran, counted from 0; `None` if there is
        /// none or it is of another kind.
        pub fn $name(&self, number: usize) -> Option<&pb::$response> {
            match self.responses.get(number)?.response.as_ref()? {
                Response::$variant(response) => Some(response),
                _ => None,
            }
        }
    };
}

impl TxnResponse {
    operation!(range, ResponseRange, RangeResponse);
    operation!(put, ResponsePut, PutResponse);
    operation!(delete, ResponseDeleteRange, DeleteRangeResponse);
    operation!(txn, ResponseTxn, TxnResponse);
}

impl KeyValue {
    /// The key as text.
    pub fn key_str(&self) -> Result<&str, Utf8Error> {
        str::from_utf8(&self.key)
    }

    /// The value as text.
    pub fn value_str(&self) -> Result<&str, Utf8Error> {
        str::from_utf8(&self.value)
    }
}

impl Event {
    /// Whether the key was written.
    pub fn is_put(&self) -> bool {
        self.r#type() == EventType::Put
    }

    /// Whether the key was deleted, either explicitly or because its lease ended.
    pub fn is_delete(&self) -> bool {
        self.r#type() == EventType::Delete
    }

    /// The key that changed.
    pub fn key(&self) -> &Bytes {
        static EMPTY: Bytes = Bytes::new();
        self.kv.as_ref().map_or(&EMPTY, |pair| &pair.key)
    }

    /// The new pair; `None` for a deletion.
    pub fn pair(&self) -> Option<&KeyValue> {
        if self.is_put() { self.kv.as_ref() } else { None }
    }

    /// The revision of the change.
    pub fn revision(&self) -> i64 {
        self.kv.as_ref().map_or(0, |pair| pair.mod_revision)
    }
}

impl Member {
    /// The URLs at which clients reach the member; empty until it has started.
    pub fn client_urls(&self) -> &[String] {
        &self.client_ur_ls
    }

    /// The URLs at which other members reach the member.
    pub fn peer_urls(&self) -> &[String] {
        &self.peer_ur_ls
    }
}

impl From<Member> for crate::adminpb::Member {
    fn from(member: Member) -> Self {
        let Member { id, name, peer_ur_ls: peer_urls, client_ur_ls: client_urls, is_learner } =
            member;
        Self { id, name, peer_urls, client_urls, is_learner, ..Self::default() }
    }
}
