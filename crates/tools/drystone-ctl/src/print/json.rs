//! JSON as written by Go's `encoding/json` for etcd's structs: compact, fields in order, zero
//! values left out, numbers as numbers, bytes in base64.

use std::fmt::Write as _;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use drystone_api::etcdserverpb as pb;
use drystone_api::mvccpb::KeyValue;
use drystone_common::text::escape_json_as_go;
use prost_reflect::{DescriptorPool, DynamicMessage, Value};

use super::{Answer, Health};
use crate::go;

pub(crate) fn render(answer: Answer<'_>, hex: bool) -> String {
    let mut out = String::new();
    write_answer(&mut out, answer, hex);
    out.push('\n');
    out
}

/// An object that is being written. Methods that begin with `all_` include zero values.
struct Object<'a> {
    out: &'a mut String,
    empty: bool,
}

fn object(out: &mut String, fill: impl FnOnce(&mut Object<'_>)) {
    out.push('{');
    fill(&mut Object { out, empty: true });
    out.push('}');
}

fn array<T>(out: &mut String, items: impl IntoIterator<Item = T>, each: impl Fn(&mut String, T)) {
    out.push('[');
    for (at, item) in items.into_iter().enumerate() {
        if at > 0 {
            out.push(',');
        }
        each(out, item);
    }
    out.push(']');
}

impl Object<'_> {
    fn name(&mut self, name: &str) -> &mut String {
        if !std::mem::take(&mut self.empty) {
            self.out.push(',');
        }
        self.out.push('"');
        self.out.push_str(name);
        self.out.push_str("\":");
        self.out
    }

    fn all_num(&mut self, name: &str, value: impl Into<i128>) {
        let value = value.into();
        // Writing to a string cannot fail.
        let _ = write!(self.name(name), "{value}");
    }

    fn num(&mut self, name: &str, value: impl Into<i128>) {
        let value = value.into();
        if value != 0 {
            self.all_num(name, value);
        }
    }

    fn all_bool(&mut self, name: &str, value: bool) {
        self.name(name).push_str(if value { "true" } else { "false" });
    }

    fn bool(&mut self, name: &str, value: bool) {
        if value {
            self.all_bool(name, value);
        }
    }

    fn all_text(&mut self, name: &str, value: &str) {
        text(self.name(name), value);
    }

    fn text(&mut self, name: &str, value: &str) {
        if !value.is_empty() {
            self.all_text(name, value);
        }
    }

    fn bytes(&mut self, name: &str, value: &[u8]) {
        if !value.is_empty() {
            base64(self.name(name), value);
        }
    }

    fn texts(&mut self, name: &str, values: &[String]) {
        self.list(name, values, |out, value| text(out, value));
    }

    fn list<'v, T>(&mut self, name: &str, values: &'v [T], each: impl Fn(&mut String, &'v T)) {
        if !values.is_empty() {
            array(self.name(name), values, each);
        }
    }

    fn some<T>(&mut self, name: &str, value: &Option<T>, write: impl FnOnce(&mut String, &T)) {
        if let Some(value) = value {
            write(self.name(name), value);
        }
    }
}

/// An object of texts, as a line of a log.
pub(crate) fn log_line(fields: &[(&str, &str)]) -> String {
    let mut out = String::new();
    object(&mut out, |o| fields.iter().for_each(|(name, value)| o.all_text(name, value)));
    out
}

/// A string with Go's additional escapes for HTML.
fn text(out: &mut String, value: &str) {
    let quoted = serde_json::Value::from(value).to_string();
    // Go writes this escape for invalid UTF-8, which has become U+FFFD by now.
    out.push_str(&escape_json_as_go(&quoted).replace('\u{fffd}', "\\ufffd"));
}

fn base64(out: &mut String, value: &[u8]) {
    out.push('"');
    STANDARD.encode_string(value, out);
    out.push('"');
}

fn header_fields(o: &mut Object<'_>, header: &pb::ResponseHeader) {
    o.num("cluster_id", header.cluster_id);
    o.num("member_id", header.member_id);
    o.num("revision", header.revision);
    o.num("raft_term", header.raft_term);
}

fn header(out: &mut String, header: &pb::ResponseHeader) {
    object(out, |o| header_fields(o, header));
}

/// A message of etcd's API, whose struct in Go has the field names of the `.proto` file.
fn message(out: &mut String, name: &str, message: &impl prost::Message) {
    static TYPES: LazyLock<DescriptorPool> = LazyLock::new(|| {
        DescriptorPool::decode(drystone_api::FILE_DESCRIPTOR_SET).expect("it is generated")
    });
    let descriptor = TYPES.get_message_by_name(name).expect("the name is a constant");
    let mut dynamic = DynamicMessage::new(descriptor);
    dynamic.transcode_from(message).expect("the name is that of the message");
    value(out, &Value::Message(dynamic));
}

fn value(out: &mut String, shown: &Value) {
    match shown {
        Value::Message(message) => object(out, |o| {
            for (field, it) in message.fields() {
                // The only oneof in a response is that of a transaction's results. Go wraps it in a struct.
                if field.containing_oneof().is_some() {
                    object(o.name("Response"), |o| value(o.name(field.name()), it));
                } else {
                    value(o.name(field.name()), it);
                }
            }
        }),
        Value::List(items) => array(out, items, value),
        Value::String(it) => text(out, it),
        Value::Bytes(it) => base64(out, it),
        Value::Bool(it) => out.push_str(&it.to_string()),
        Value::I32(it) | Value::EnumNumber(it) => out.push_str(&it.to_string()),
        Value::I64(it) => out.push_str(&it.to_string()),
        Value::U32(it) => out.push_str(&it.to_string()),
        Value::U64(it) => out.push_str(&it.to_string()),
        Value::F32(_) | Value::F64(_) | Value::Map(_) => unreachable!("etcd's API has none"),
    }
}

fn write_answer(out: &mut String, answer: Answer<'_>, hex: bool) {
    match answer {
        Answer::Put(response) => message(out, "etcdserverpb.PutResponse", response),
        Answer::Get(response, _) => range(out, response),
        Answer::Del(response) => message(out, "etcdserverpb.DeleteRangeResponse", response),
        Answer::Txn(response) => message(out, "etcdserverpb.TxnResponse", response),
        Answer::Watch(response) => watch(out, response),
        Answer::LeaseGrant(response) => object(out, |o| {
            header_fields(o, &response.header.unwrap_or_default());
            o.all_num("ID", response.id);
            o.all_num("TTL", response.ttl);
            o.all_text("Error", &response.error);
        }),
        Answer::LeaseRevoke(response, _) => {
            message(out, "etcdserverpb.LeaseRevokeResponse", response)
        }
        Answer::LeaseTimeToLive(response, _) => object(out, |o| {
            header_fields(o, &response.header.unwrap_or_default());
            o.all_num("id", response.id);
            o.all_num("ttl", response.ttl);
            o.all_num("granted-ttl", response.granted_ttl);
            match response.keys.is_empty() {
                true => o.name("keys").push_str("null"),
                false => array(o.name("keys"), &response.keys, |out, key| base64(out, key)),
            }
        }),
        Answer::LeaseList(response) => object(out, |o| {
            header_fields(o, &response.header.unwrap_or_default());
            array(o.name("leases"), &response.leases, |out, lease| {
                object(out, |o| o.all_num("id", lease.id));
            });
        }),
        Answer::LeaseKeepAlive(response) => object(out, |o| {
            header_fields(o, &response.header.unwrap_or_default());
            o.all_num("ID", response.id);
            o.all_num("TTL", response.ttl);
        }),
        Answer::Alarm(response) => message(out, "etcdserverpb.AlarmResponse", response),
        Answer::AuthStatus(response) => message(out, "etcdserverpb.AuthStatusResponse", response),
        Answer::Changed(head, _) => object(out, |o| o.some("header", head, header)),
        Answer::UserGet(response, _) => message(out, "etcdserverpb.AuthUserGetResponse", response),
        Answer::UserList(response) => message(out, "etcdserverpb.AuthUserListResponse", response),
        Answer::RoleList(response) => message(out, "etcdserverpb.AuthRoleListResponse", response),
        Answer::RoleGet(response, _) => message(out, "etcdserverpb.AuthRoleGetResponse", response),
        Answer::MemberList(response) => members(out, response.header, None, &response.members, hex),
        Answer::MemberChange(change) => {
            let added = change.added.map(|(member, _)| member);
            members(out, change.header, added, change.members, hex);
        }
        Answer::MoveLeader { .. } => object(out, |_| {}),
        Answer::Downgrade(response, _) => message(out, "etcdserverpb.DowngradeResponse", response),
        Answer::EndpointHealth(all) => array(out, all, health),
        Answer::EndpointStatus([]) | Answer::EndpointHashKv([]) => out.push_str("null"),
        Answer::EndpointStatus(all) => array(out, all, |out, (endpoint, response)| {
            object(out, |o| {
                o.all_text("Endpoint", endpoint);
                message(o.name("Status"), "etcdserverpb.StatusResponse", response);
            });
        }),
        Answer::EndpointHashKv(all) => array(out, all, |out, (endpoint, response)| {
            object(out, |o| {
                o.all_text("Endpoint", endpoint);
                message(o.name("HashKV"), "etcdserverpb.HashKVResponse", response);
            });
        }),
    }
}

/// A range may have millions of pairs, for which `message` would take three times as long.
fn range(out: &mut String, response: &pb::RangeResponse) {
    object(out, |o| {
        o.some("header", &response.header, header);
        o.list("kvs", &response.kvs, pair);
        o.bool("more", response.more);
        o.num("count", response.count);
    });
}

fn pair(out: &mut String, kv: &KeyValue) {
    object(out, |o| {
        o.bytes("key", &kv.key);
        o.num("create_revision", kv.create_revision);
        o.num("mod_revision", kv.mod_revision);
        o.num("version", kv.version);
        o.bytes("value", &kv.value);
        o.num("lease", kv.lease);
    });
}

/// The client's own struct, for which Go writes all fields.
fn watch(out: &mut String, response: &pb::WatchResponse) {
    object(out, |o| {
        header(o.name("Header"), &response.header.unwrap_or_default());
        match response.events.is_empty() {
            true => o.name("Events").push_str("null"),
            false => array(o.name("Events"), &response.events, |out, it| {
                message(out, "mvccpb.Event", it)
            }),
        }
        o.all_num("CompactRevision", response.compact_revision);
        o.all_bool("Canceled", response.canceled);
        o.all_bool("Created", response.created);
        o.all_text("CancelReason", &response.cancel_reason);
    });
}

fn member(out: &mut String, member: &pb::Member, hex: bool) {
    object(out, |o| {
        if hex {
            o.all_text("ID", &format!("{:x}", member.id));
        } else {
            o.num("ID", member.id);
        }
        o.text("name", &member.name);
        o.texts("peerURLs", &member.peer_ur_ls);
        o.texts("clientURLs", &member.client_ur_ls);
        o.bool("isLearner", member.is_learner);
    });
}

/// With `--hex`, etcdctl prints IDs as strings, which tools that use floating-point numbers do not
/// round. It then omits neither the header nor an empty list.
fn members(
    out: &mut String,
    head: Option<pb::ResponseHeader>,
    added: Option<&pb::Member>,
    all: &[pb::Member],
    hex: bool,
) {
    object(out, |o| {
        if hex {
            let head = head.unwrap_or_default();
            object(o.name("header"), |o| {
                o.all_text("cluster_id", &format!("{:x}", head.cluster_id));
                o.all_text("member_id", &format!("{:x}", head.member_id));
                o.num("revision", head.revision);
                o.num("raft_term", head.raft_term);
            });
        } else {
            o.some("header", &head, header);
        }
        if let Some(added) = added {
            member(o.name("member"), added, hex);
        }
        if hex || !all.is_empty() {
            array(o.name("members"), all, |out, one| member(out, one, hex));
        }
    });
}

fn health(out: &mut String, health: &Health) {
    object(out, |o| {
        o.all_text("endpoint", &health.endpoint);
        o.all_bool("health", health.healthy);
        o.all_text("took", &health.took.map_or(String::new(), go::format_duration));
        o.text("error", &health.error);
    });
}
