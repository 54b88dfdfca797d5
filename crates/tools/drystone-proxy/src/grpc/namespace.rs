//! `--namespace`: a prefix on all keys, which clients do not see.

use bytes::Bytes;
use drystone_api::etcdserverpb::request_op::Request as Op;
use drystone_api::etcdserverpb::response_op::Response as Answer;
use drystone_api::etcdserverpb::{RequestOp, ResponseOp, TxnRequest, TxnResponse};
use drystone_api::mvccpb::KeyValue;
use drystone_types::prefix_end;

/// The end of ranges without an upper limit.
const OPEN_END: &[u8] = &[0];

/// The prefix; empty without a namespace.
#[derive(Clone, Debug, Default)]
pub(crate) struct Namespace(Bytes);

impl Namespace {
    pub(crate) fn new(prefix: &str) -> Self {
        Self(Bytes::copy_from_slice(prefix.as_bytes()))
    }

    /// Whether there is a namespace.
    pub(crate) fn is_set(&self) -> bool {
        !self.0.is_empty()
    }

    /// The name of a lock or an election in the store. An empty name is valid.
    pub(crate) fn name(&self, name: &mut Bytes) {
        *name = self.joined(name);
    }

    /// A client's key in the store. An empty key stays empty: the servers refuse it.
    pub(crate) fn key(&self, key: &mut Bytes) {
        if !self.0.is_empty() && !key.is_empty() {
            *key = self.joined(key);
        }
    }

    /// A client's range in the store.
    pub(crate) fn range(&self, key: &mut Bytes, end: &mut Bytes) {
        if self.0.is_empty() || key.is_empty() {
            return;
        }
        self.key(key);
        if end.as_ref() == OPEN_END {
            *end = prefix_end(&self.0).map_or(Bytes::from_static(OPEN_END), Bytes::from);
        } else if !end.is_empty() {
            *end = self.joined(end);
        }
    }

    /// A key of the store as its client knows it.
    pub(crate) fn strip(&self, key: &mut Bytes) {
        if key.starts_with(&self.0) {
            *key = key.slice(self.0.len()..);
        }
    }

    /// Removes the keys of other namespaces from a list, and the prefix from the rest.
    pub(crate) fn keep_own(&self, keys: &mut Vec<Bytes>) {
        keys.retain(|key| key.starts_with(&self.0));
        keys.iter_mut().for_each(|key| self.strip(key));
    }

    fn joined(&self, key: &[u8]) -> Bytes {
        [&self.0[..], key].concat().into()
    }

    /// Every key in a transaction, in its nested ones too. Decoding limits how deep those are.
    pub(crate) fn txn(&self, txn: &mut TxnRequest) {
        for compare in &mut txn.compare {
            self.range(&mut compare.key, &mut compare.range_end);
        }
        for RequestOp { request } in txn.success.iter_mut().chain(&mut txn.failure) {
            match request {
                Some(Op::RequestRange(range)) => self.range(&mut range.key, &mut range.range_end),
                Some(Op::RequestPut(put)) => self.key(&mut put.key),
                Some(Op::RequestDeleteRange(delete)) => {
                    self.range(&mut delete.key, &mut delete.range_end);
                }
                Some(Op::RequestTxn(txn)) => self.txn(txn),
                None => {}
            }
        }
    }

    pub(crate) fn strip_pairs<'a>(&self, pairs: impl IntoIterator<Item = &'a mut KeyValue>) {
        for pair in pairs {
            self.strip(&mut pair.key);
        }
    }

    pub(crate) fn strip_txn(&self, answer: &mut TxnResponse) {
        for ResponseOp { response } in &mut answer.responses {
            match response {
                Some(Answer::ResponseRange(range)) => self.strip_pairs(&mut range.kvs),
                Some(Answer::ResponsePut(put)) => self.strip_pairs(&mut put.prev_kv),
                Some(Answer::ResponseDeleteRange(delete)) => self.strip_pairs(&mut delete.prev_kvs),
                Some(Answer::ResponseTxn(txn)) => self.strip_txn(txn),
                None => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_api::etcdserverpb::{Compare, PutRequest, RangeResponse};

    fn range(prefix: &[u8], key: &'static [u8], end: &'static [u8]) -> (Vec<u8>, Vec<u8>) {
        let namespace = Namespace(Bytes::copy_from_slice(prefix));
        let mut key = Bytes::from_static(key);
        let mut end = Bytes::from_static(end);
        namespace.range(&mut key, &mut end);
        (key.to_vec(), end.to_vec())
    }

    #[test]
    fn ranges_with_every_kind_of_end() {
        assert_eq!(range(b"n/", b"a", b""), (b"n/a".to_vec(), b"".to_vec()));
        assert_eq!(range(b"n/", b"a", b"c"), (b"n/a".to_vec(), b"n/c".to_vec()));
        assert_eq!(range(b"n/", b"a", b"\0"), (b"n/a".to_vec(), b"n0".to_vec()));
        assert_eq!(range(b"n\xff", b"\0", b"\0"), (b"n\xff\0".to_vec(), b"o".to_vec()));
        assert_eq!(range(b"\xff", b"a", b"\0"), (b"\xffa".to_vec(), b"\0".to_vec()));
        assert_eq!(range(b"n/", b"", b"\0"), (b"".to_vec(), b"\0".to_vec()));
        assert_eq!(range(b"", b"a", b"\0"), (b"a".to_vec(), b"\0".to_vec()));
    }

    #[test]
    fn all_parts_of_a_transaction() {
        let namespace = Namespace::new("n/");
        let put = PutRequest { key: "a".into(), ..PutRequest::default() };
        let op = |request| RequestOp { request: Some(request) };
        let compare = Compare { key: "a".into(), ..Compare::default() };
        let inner = TxnRequest {
            compare: vec![compare],
            failure: vec![op(Op::RequestPut(put))],
            ..TxnRequest::default()
        };
        let mut txn =
            TxnRequest { success: vec![op(Op::RequestTxn(inner))], ..TxnRequest::default() };
        namespace.txn(&mut txn);
        let Some(Op::RequestTxn(inner)) = &txn.success[0].request else { panic!("{txn:?}") };
        let Some(Op::RequestPut(put)) = &inner.failure[0].request else { panic!("{inner:?}") };
        assert_eq!((&put.key[..], &inner.compare[0].key[..]), (&b"n/a"[..], &b"n/a"[..]));
    }

    #[test]
    fn answers_have_the_clients_keys() {
        let pair = KeyValue { key: "n/a".into(), ..KeyValue::default() };
        let mut answer = RangeResponse { kvs: vec![pair], ..RangeResponse::default() };
        Namespace::new("n/").strip_pairs(&mut answer.kvs);
        assert_eq!(answer.kvs[0].key, "a");
        let mut keys = vec![Bytes::from("n/b"), Bytes::from("other")];
        Namespace::new("n/").keep_own(&mut keys);
        assert_eq!(keys, ["b"]);
    }
}
