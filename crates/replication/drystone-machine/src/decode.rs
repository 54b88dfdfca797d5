//! The request in an entry. etcd's entries can hold what the generated decoder refuses: requests of the
//! v2 store, names that are not UTF-8, and transactions of any depth.

mod v2;

pub use v2::{translate_v2, writes_v2_key};

use crate::call::Call;
use bytes::Bytes;
use drystone_api::etcdserverpb::{InternalRaftRequest, RequestOp, TxnRequest, request_op::Request};
use drystone_api::limits::TXN_DEPTH_MAX;
use drystone_auth::name;
use drystone_common::field::{self, Value};
use prost::Message as _;
use prost::encoding::bytes::encode as put_bytes;
use std::error::Error;

/// Fields of `InternalRaftRequest`, `TxnRequest` and `RequestOp`.
const PUT: u32 = 4;
const TXN: u32 = 6;
const COMPARE: u32 = 1;
const SUCCESS: u32 = 2;
const FAILURE: u32 = 3;
const NESTED_TXN: u32 = 4;

/// The request in the data of an entry. One of the v2 store becomes that of v3 with the same effect.
///
/// # Errors
/// What is wrong with the data; also for a transaction that is nested deeper than [`TXN_DEPTH_MAX`],
/// although [`Machine`](crate::Machine) applies it.
pub fn decode_request(data: &Bytes) -> Result<InternalRaftRequest, String> {
    match InternalRaftRequest::decode(data.clone()) {
        Ok(request) if is_complete(&request, data) => Ok(request),
        _ if txn_depth(data) > TXN_DEPTH_MAX => {
            Err("the transaction is nested too deeply".to_owned())
        }
        _ => translate_v2(data).unwrap_or_else(|| decode_any_depth(data)),
    }
}

/// The key of a put, or of a transaction's first comparison, without decoding the rest.
pub(crate) fn first_key(data: &[u8]) -> Option<&[u8]> {
    const PUT_KEY: u32 = 1;
    const COMPARED_KEY: u32 = 3;
    fn first(mut message: &[u8], wanted: u32) -> Option<&[u8]> {
        loop {
            if let (number, Value::Bytes(bytes)) = field::take(&mut message).ok()?
                && number == u64::from(wanted)
            {
                return Some(bytes);
            }
        }
    }
    [PUT, PUT_KEY]
        .into_iter()
        .try_fold(data, first)
        .or_else(|| [TXN, COMPARE, COMPARED_KEY].into_iter().try_fold(data, first))
}

/// False if the generated decoder has skipped the request, or a name in it must be escaped.
fn is_complete(request: &InternalRaftRequest, data: &[u8]) -> bool {
    if request.put.is_some() || request.txn.is_some() {
        return !request.header.as_ref().is_some_and(|it| it.username.starts_with(name::ESCAPE));
    }
    let escape = name::ESCAPE.as_bytes();
    Call::of(request).is_some() && data.windows(escape.len()).all(|bytes| bytes != escape)
}

/// How deep transactions nest in an entry; 0 without one.
pub(crate) fn txn_depth(data: &[u8]) -> usize {
    fn inside<'a>(messages: &[&'a [u8]], numbers: &[u32]) -> Vec<&'a [u8]> {
        let all = messages.iter().flat_map(|message| fields(message).unwrap_or_default());
        all.filter(|field| numbers.contains(&field.number)).filter_map(|it| it.content).collect()
    }
    let deeper = |txns: &Vec<_>| Some(inside(&inside(txns, &[SUCCESS, FAILURE]), &[NESTED_TXN]));
    let levels = std::iter::successors(Some(inside(&[data], &[TXN])), deeper);
    levels.take_while(|txns| !txns.is_empty()).count()
}

/// Decodes a request of v3, and escapes its names. Recurses to its [`txn_depth`].
pub(crate) fn decode_any_depth(data: &[u8]) -> Result<InternalRaftRequest, String> {
    let decode = || -> Result<_, Box<dyn Error>> {
        let mut txn = None;
        let mut others = Vec::new();
        for Field { number, content, encoded } in fields(data)? {
            match content {
                Some(content) if number == TXN => txn = Some(decode_txn(content)?),
                Some(content) => put_bytes(number, &escape(content, texts(number))?, &mut others),
                None => others.extend(encoded),
            }
        }
        Ok(InternalRaftRequest { txn, ..InternalRaftRequest::decode(&*others)? })
    };
    decode().map_err(|error| error.to_string())
}

/// The fields with a client's text in the message that is field `number` of `InternalRaftRequest`.
fn texts(number: u32) -> &'static [u32] {
    match number {
        // The header.
        100 => &[2],
        // The addition of a user, whose field 3 is a message.
        1100 => &[1, 2, 4],
        // A login, and the other requests about users.
        1012 | 1101..=1105 => &[1, 2, 3],
        // Requests about roles.
        1200..=1204 => &[1],
        _ => &[],
    }
}

fn escape(message: &[u8], texts: &[u32]) -> Result<Vec<u8>, &'static str> {
    if texts.is_empty() {
        return Ok(message.to_vec());
    }
    let mut out = Vec::new();
    for Field { number, content, encoded } in fields(message)? {
        match content {
            Some(text) if texts.contains(&number) => {
                put_bytes(number, &name::from_bytes(text).into_bytes(), &mut out)
            }
            _ => out.extend(encoded),
        }
    }
    Ok(out)
}

fn decode_txn(message: &[u8]) -> Result<TxnRequest, Box<dyn Error>> {
    let mut txn = TxnRequest::default();
    for field in fields(message)? {
        match (field.number, field.content) {
            (SUCCESS, Some(op)) => txn.success.push(decode_op(op)?),
            (FAILURE, Some(op)) => txn.failure.push(decode_op(op)?),
            _ => txn.merge(field.encoded)?,
        }
    }
    Ok(txn)
}

fn decode_op(message: &[u8]) -> Result<RequestOp, Box<dyn Error>> {
    let mut op = RequestOp::default();
    for field in fields(message)? {
        match (field.number, field.content) {
            (NESTED_TXN, Some(txn)) => op.request = Some(Request::RequestTxn(decode_txn(txn)?)),
            _ => op.merge(field.encoded)?,
        }
    }
    Ok(op)
}

struct Field<'a> {
    number: u32,
    /// Of bytes, a string or a message.
    content: Option<&'a [u8]>,
    encoded: &'a [u8],
}

fn fields(mut message: &[u8]) -> Result<Vec<Field<'_>>, &'static str> {
    let mut all = Vec::new();
    while !message.is_empty() {
        let start = message;
        let (number, value) = field::take(&mut message)?;
        let number = u32::try_from(number).ok().filter(|number| (1..1 << 29).contains(number));
        all.push(Field {
            number: number.ok_or("a field has an invalid number")?,
            content: if let Value::Bytes(content) = value { Some(content) } else { None },
            encoded: &start[..start.len() - message.len()],
        });
    }
    Ok(all)
}
