//! Converts messages to JSON: field names as in the `.proto` files, zeros left out, 64-bit integers
//! as strings.

use bytes::Bytes;
use drystone_common::text::escape_json_as_go;
use prost_reflect::{DynamicMessage, FieldDescriptor, SerializeOptions};
use serde::Serialize;
use tonic::{Code, Status};

const OPTIONS: SerializeOptions = SerializeOptions::new()
    .stringify_64_bit_integers(true)
    .use_enum_numbers(false)
    .use_proto_field_name(true)
    .skip_default_fields(true);

/// The body for the response of a unary call.
pub(crate) fn message(message: &DynamicMessage) -> Vec<u8> {
    let mut json = Vec::new();
    message
        .serialize_with_options(&mut serde_json::Serializer::new(&mut json), &OPTIONS)
        .expect("memory takes every byte, and every value of a message has a form");
    json
}

/// One object from the parts of a message, each of which has one field: a list may continue in the
/// next part.
#[derive(Debug, Default)]
pub(crate) struct Parts {
    has_begun: bool,
    /// The field number of the list that is still open.
    list: Option<u32>,
    /// The same for each object around the current one.
    outer_lists: Vec<Option<u32>>,
}

impl Parts {
    /// The next piece of the object. Empty for a part that contains only zeros.
    pub(crate) fn next(&mut self, part: &DynamicMessage) -> Bytes {
        let json = message(part);
        if json.len() <= "{}".len() {
            return Bytes::new();
        }
        let Some((field, _)) = part.fields().next() else {
            return Bytes::new();
        };

        // Only the value, or the elements of a list.
        let brackets = usize::from(field.is_list());
        let start = "{\"\":".len() + field.name().len() + brackets;
        [&self.before_value(&field), &json[start..json.len() - 1 - brackets]].concat().into()
    }

    /// Begins a nested object, which lasts until [`Parts::end`].
    pub(crate) fn open(&mut self, field: &FieldDescriptor) -> Bytes {
        let piece = self.before_value(field);
        self.outer_lists.push(self.list.take());
        self.has_begun = false;
        piece.into()
    }

    fn before_value(&mut self, field: &FieldDescriptor) -> Vec<u8> {
        if self.list == Some(field.number()) {
            return b",".to_vec();
        }

        let mut piece = Vec::from_iter(self.list.map(|_| b']'));
        piece.push(if self.has_begun { b',' } else { b'{' });
        piece.extend(format!("\"{}\":", field.name()).bytes());
        self.has_begun = true;
        self.list = field.is_list().then(|| field.number());
        piece.extend(self.list.map(|_| b'['));
        piece
    }

    /// The end of the innermost object.
    pub(crate) fn end(&mut self) -> Bytes {
        let piece = Bytes::from_static(match (self.has_begun, self.list) {
            (false, _) => b"{}",
            (true, None) => b"}",
            (true, Some(_)) => b"]}",
        });
        self.has_begun = true;
        self.list = self.outer_lists.pop().flatten();
        piece
    }
}

/// A message as a line of a stream.
pub(crate) fn result_line(answer: &DynamicMessage) -> Bytes {
    line("result", &message(answer))
}

/// An error that ends a stream, as its last line.
pub(crate) fn error_line(status: &Status) -> Bytes {
    line("error", &error(status))
}

/// An error as a JSON response of its own.
#[must_use]
pub fn error(status: &Status) -> Vec<u8> {
    #[derive(Serialize)]
    struct Refusal<'a> {
        #[serde(skip_serializing_if = "is_zero")]
        code: i32,
        #[serde(skip_serializing_if = "str::is_empty")]
        message: &'a str,
    }
    let refusal = Refusal { code: status.code() as i32, message: status.message() };
    serde_json::to_vec(&refusal).expect("numbers and strings have a form")
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde requires a reference")]
fn is_zero(code: &i32) -> bool {
    *code == 0
}

/// Stream responses are encoded again with Go's `encoding/json`, which escapes characters with a
/// meaning in HTML and JavaScript. They only occur in strings.
fn line(name: &str, json: &[u8]) -> Bytes {
    let json = escape_json_as_go(&String::from_utf8_lossy(json));
    format!("{{\"{name}\":{json}}}\n").into()
}

/// The HTTP status for a gRPC code.
pub(crate) fn http_status(code: Code) -> http::StatusCode {
    let number = match code {
        Code::Ok => 200,
        Code::Cancelled => 499,
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => 400,
        Code::DeadlineExceeded => 504,
        Code::NotFound => 404,
        Code::AlreadyExists | Code::Aborted => 409,
        Code::PermissionDenied => 403,
        Code::Unauthenticated => 401,
        Code::ResourceExhausted => 429,
        Code::Unimplemented => 501,
        Code::Unavailable => 503,
        Code::Unknown | Code::Internal | Code::DataLoss => 500,
    };
    http::StatusCode::from_u16(number).expect("all of them are statuses")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routes::find;
    use drystone_api::authpb;
    use drystone_api::etcdserverpb as pb;
    use drystone_api::mvccpb;
    use prost::Message;

    fn json<M: Message>(path: &str, answer: &M) -> String {
        let kind = find(path).unwrap().output.clone();
        let dynamic = DynamicMessage::decode(kind, answer.encode_to_vec().as_slice()).unwrap();
        String::from_utf8(message(&dynamic)).unwrap()
    }

    #[test]
    fn names_zeros_integers_and_bytes_are_written_as_etcd_writes_them() {
        let header = pb::ResponseHeader { cluster_id: u64::MAX, revision: 7, ..Default::default() };
        let pair = mvccpb::KeyValue {
            key: "a".into(),
            create_revision: 7,
            value: b"\xfb\xff"[..].into(),
            ..Default::default()
        };
        let answer = pb::RangeResponse {
            header: Some(header),
            kvs: vec![pair, mvccpb::KeyValue::default()],
            more: false,
            count: 2,
        };
        assert_eq!(
            json("/v3/kv/range", &answer),
            r#"{"header":{"cluster_id":"18446744073709551615","revision":"7"},"#.to_owned()
                + r#""kvs":[{"key":"YQ==","create_revision":"7","value":"+/8="},{}],"count":"2"}"#
        );
        assert_eq!(json("/v3/kv/put", &pb::PutResponse::default()), "{}");
        let hash = pb::HashResponse { hash: 9, ..Default::default() };
        assert_eq!(json("/v3/maintenance/hash", &hash), r#"{"hash":9}"#);
    }

    #[test]
    fn enums_are_names_and_choices_are_written_even_when_they_are_zero() {
        let permission = |kind| authpb::Permission { perm_type: kind, ..Default::default() };
        let role = pb::AuthRoleGetResponse {
            perm: vec![permission(0), permission(2), permission(9)],
            ..Default::default()
        };
        assert_eq!(
            json("/v3/auth/role/get", &role),
            r#"{"perm":[{},{"permType":"READWRITE"},{"permType":9}]}"#
        );
        let put = pb::response_op::Response::ResponsePut(pb::PutResponse::default());
        let txn = pb::TxnResponse {
            responses: vec![pb::ResponseOp { response: Some(put) }],
            ..Default::default()
        };
        assert_eq!(json("/v3/kv/txn", &txn), r#"{"responses":[{"response_put":{}}]}"#);
    }

    #[test]
    fn lines_hide_what_html_reads_and_single_answers_do_not() {
        let users = pb::AuthUserListResponse {
            users: vec!["<a&b>\u{2028}\u{2029}\u{e9}\u{1}\"".to_owned()],
            ..Default::default()
        };
        let kind = find("/v3/auth/user/list").unwrap().output.clone();
        let dynamic = DynamicMessage::decode(kind, users.encode_to_vec().as_slice()).unwrap();
        let alone = String::from_utf8(message(&dynamic)).unwrap();
        assert_eq!(alone, "{\"users\":[\"<a&b>\u{2028}\u{2029}\u{e9}\\u0001\\\"\"]}");
        let line = String::from_utf8(result_line(&dynamic).to_vec()).unwrap();
        let escaped = r#"{"result":{"users":["\u003ca\u0026b\u003e\u2028\u2029é\u0001\""]}}"#;
        assert_eq!(line, format!("{escaped}\n"));
    }

    #[test]
    fn parts_make_the_object_that_the_whole_makes() {
        let pair = |key: &'static str| mvccpb::KeyValue { key: key.into(), ..Default::default() };
        let header = pb::ResponseHeader { revision: 7, ..Default::default() };
        let whole = pb::RangeResponse {
            header: Some(header),
            kvs: vec![pair("a"), pair("b"), pair(""), pair("d")],
            more: true,
            count: 9,
        };
        let empty = pb::RangeResponse::default;
        let list = |kvs: &[mvccpb::KeyValue]| pb::RangeResponse { kvs: kvs.to_vec(), ..empty() };
        let kind = &find("/v3/kv/range").unwrap().output;
        let object = |parts: &[pb::RangeResponse]| {
            let mut object = Parts::default();
            let mut json = Vec::new();
            for part in parts {
                let part = part.encode_to_vec();
                json.extend(object.next(&DynamicMessage::decode(kind.clone(), &part[..]).unwrap()));
            }
            json.extend(object.end());
            String::from_utf8(json).unwrap()
        };
        let parts = [
            pb::RangeResponse { header: whole.header, ..empty() },
            list(&whole.kvs[..1]),
            list(&whole.kvs[1..3]),
            list(&whole.kvs[3..]),
            pb::RangeResponse { more: true, ..empty() },
            empty(),
            pb::RangeResponse { count: 9, ..empty() },
        ];
        assert_eq!(object(&parts), json("/v3/kv/range", &whole));
        assert_eq!(object(&parts[1..4]), json("/v3/kv/range", &list(&whole.kvs)));
        assert_eq!(object(&[]), "{}");
    }

    #[test]
    fn refusals_have_two_shapes() {
        let status = Status::not_found("etcdserver: requested lease not found");
        let alone = r#"{"code":5,"message":"etcdserver: requested lease not found"}"#;
        assert_eq!(error(&status), alone.as_bytes());
        assert_eq!(error_line(&status), format!("{{\"error\":{alone}}}\n"));
        assert_eq!(http_status(status.code()), 404);
    }
}
