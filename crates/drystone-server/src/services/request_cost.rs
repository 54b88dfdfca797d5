//! The memory that a call holds beyond its bytes on the wire. It is known before anything is decoded.
//!
//! The sizes are measured, with some margin. `memory::requests` in the binary's tests checks them for every method.

use drystone_api::errors::EtcdError;
use drystone_api::methods::{Election, Field, Form, KV, Lease, Lock, Method, Shape};
use drystone_common::field::{self, Value};
use tonic::Status;

/// A decoded element of a list: a message, a string, and each byte of packed numbers.
const MESSAGE_BYTES: usize = 128;
const TEXT_BYTES: usize = 64;
const NUMBER_BYTES: usize = 16;
/// The operations of a transaction are larger, and exist in several forms at once.
const TXN_COPIES: usize = 4;
/// A lock or an election derives keys, ranges and a watcher from its name.
const NAME_COPIES: usize = 16;
/// Names and passwords are copied for logs, queues and errors.
const TEXT_COPIES: usize = 2;
/// A transaction below this is decoded even if it has too many operations, so that other errors keep their precedence.
const DECODED_ANYWAY_BYTES: usize = 1 << 20;
/// A request may take this much when it is decoded, or two fifths of the memory for all clients.
const DECODED_BYTES_MAX: usize = 128 << 20;
/// prost decodes no deeper.
const DEPTH_MAX: usize = 100;

/// The buffers and tasks of an open call that goes through the stack.
pub(super) fn of_call(method: Method) -> usize {
    match method {
        Method::Watch(_) => 5 << 10,
        Method::Lease(Lease::LeaseKeepAlive) => 16 << 10,
        Method::Lock(Lock::Lock) | Method::Election(Election::Campaign | Election::Observe) => {
            24 << 10
        }
        _ if method.form() == Form::Unary => 8 << 10,
        _ => 16 << 10,
    }
}

/// What decoding and serving a message adds to its size.
///
/// # Errors
/// It has so many elements that it cannot be served, however often it is retried.
pub(super) fn of_message(
    method: Method,
    message: &[u8],
    txn_ops_max: usize,
    limit_bytes: usize,
) -> Result<usize, Status> {
    let mut lists = Lists::default();
    lists.add(method.request(), message, DEPTH_MAX);

    let bytes = match method {
        Method::KV(KV::Txn) => TXN_COPIES * lists.bytes,
        Method::Lock(_) | Method::Election(_) => NAME_COPIES * name_bytes(message),
        Method::Auth(_) | Method::Cluster(_) => lists.bytes + TEXT_COPIES * message.len(),
        _ => lists.bytes,
    };
    // Each level has three lists.
    let is_too_long = lists.most_elements > txn_ops_max.saturating_mul(3);
    if method == Method::KV(KV::Txn) && is_too_long && bytes > DECODED_ANYWAY_BYTES {
        return Err(EtcdError::TooManyOps.into());
    }
    let bytes_max = (limit_bytes / 5 * 2).min(DECODED_BYTES_MAX);
    if bytes > bytes_max {
        return Err(Status::resource_exhausted(format!(
            "the request needs {} MiB of memory, but this member allows {} MiB per request: \
             split it into smaller requests",
            bytes.div_ceil(1 << 20),
            bytes_max >> 20
        )));
    }
    Ok(bytes)
}

/// All requests of locks and elections have the name or the key in their first field.
fn name_bytes(message: &[u8]) -> usize {
    let bytes = |field| match field {
        Ok((1, Value::Bytes(name))) => name.len(),
        Ok(_) => 0,
        Err(_) => message.len(),
    };
    field::iter(message).map(bytes).sum()
}

/// The repeated fields of a request.
#[derive(Default)]
struct Lists {
    bytes: usize,
    /// The most messages in the lists of one message.
    most_elements: usize,
}

impl Lists {
    fn add(&mut self, shape: Shape, mut message: &[u8], depth_left: usize) {
        let fields = shape.fields();
        if depth_left == 0 || fields.iter().all(|(_, field)| *field == Field::Text) {
            return;
        }

        let mut elements = 0;
        while !message.is_empty() {
            let unread_bytes = message.len();
            let Ok((number, value)) = field::take(&mut message) else {
                // prost skips groups and goes on, so the rest may consist of empty elements.
                self.bytes += unread_bytes / 2 * MESSAGE_BYTES;
                break;
            };
            let content = if let Value::Bytes(content) = value { content } else { &[] };
            match fields.iter().find(|(known, _)| *known == number).map(|(_, field)| *field) {
                None | Some(Field::Text) => {}
                Some(Field::Texts) => self.bytes += TEXT_BYTES,
                Some(Field::Numbers) => self.bytes += NUMBER_BYTES * content.len().max(1),
                Some(Field::Message(inner)) => self.add(inner, content, depth_left - 1),
                Some(Field::Messages(inner)) => {
                    elements += 1;
                    self.add(inner, content, depth_left - 1);
                }
            }
        }
        self.bytes += elements * MESSAGE_BYTES;
        self.most_elements = self.most_elements.max(elements);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_api::etcdserverpb::{PutRequest, RequestOp, TxnRequest, request_op::Request};
    use prost::Message as _;
    use rand::{RngExt as _, SeedableRng as _};

    fn cost(method: Method, message: &[u8], txn_ops_max: usize) -> Result<usize, Status> {
        of_message(method, message, txn_ops_max, 2 << 30)
    }

    fn txn(op: Request, count: usize) -> TxnRequest {
        TxnRequest { success: vec![RequestOp { request: Some(op) }; count], ..Default::default() }
    }

    #[test]
    fn operations_are_counted_at_any_depth_but_values_are_not_mistaken_for_them() {
        let empty = b"\x12\0".repeat(100_000);
        let put =
            Request::RequestPut(PutRequest { value: empty.clone().into(), ..Default::default() });
        let nested = txn(Request::RequestTxn(txn(put, 2)), 3).encode_to_vec();
        let cost = |message, ops_max| cost(Method::KV(KV::Txn), message, ops_max);

        assert_eq!(cost(&nested, 128).unwrap(), (3 + 6) * MESSAGE_BYTES * TXN_COPIES);
        assert_eq!(cost(&empty, 128).unwrap_err().message(), EtcdError::TooManyOps.message());
        assert!(cost(&empty, 100_000).unwrap() > 100_000 * 2 * size_of::<RequestOp>());
    }

    #[test]
    fn a_group_does_not_hide_the_operations_after_it() {
        let message = [&b"\x7b\x7c"[..], &b"\x12\0".repeat(700_000)].concat();
        let refusal = cost(Method::KV(KV::Txn), &message, 128).unwrap_err();
        assert!(refusal.message().contains("split it into smaller requests"), "{refusal}");
    }

    #[test]
    fn any_bytes_have_a_cost_in_proportion_to_their_length() {
        let mut random = rand::rngs::StdRng::seed_from_u64(1);
        for method in Method::ALL.iter().cycle().take(20_000) {
            let length = random.random_range(0..60);
            let message = Vec::from_iter((0..length).map(|_| random.random_range(0..0x30_u8)));
            assert!(cost(*method, &message, 128).unwrap() <= length * MESSAGE_BYTES * TXN_COPIES);
        }
    }
}
