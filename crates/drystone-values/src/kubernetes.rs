//! Kubernetes' protobuf: a prefix, and a `runtime.Unknown` around the object.

mod message;
mod schema;
mod special;
mod wire;

use crate::printable;
use crate::tree::Node;

pub(crate) const MAGIC: &[u8] = b"k8s\0";

/// Returns a name such as `apps/v1 Deployment` and the object, unless it is damaged.
pub(crate) fn read(value: &[u8]) -> Option<(String, Node<'_>)> {
    let [type_meta, raw, _encoding, _content_type] = wire::numbered(value.strip_prefix(MAGIC)?)?;
    let [version, kind] = wire::numbered(type_meta?.bytes()?)?;
    let version = printable::as_name(version?.bytes()?)?;
    let kind = printable::as_name(kind?.bytes()?)?;
    let fields = schema::kind(version, kind);
    let mut entries = message::Reader::default().entries(fields, raw?.bytes()?, 0)?;
    entries.push(("apiVersion".into(), Node::String(version.into())));
    entries.push(("kind".into(), Node::String(kind.into())));
    Some((format!("{version} {kind}"), message::sorted(entries)))
}
