//! Kubernetes' protobuf: a prefix, and a `runtime.Unknown` around the object.

mod message;
mod schema;
mod special;
mod wire;

use crate::printable;
use crate::tree::Node;
use flate2::bufread::DeflateDecoder;
use std::borrow::Cow;
use std::io::Read as _;

pub(crate) const MAGIC: &[u8] = b"k8s\0";
pub(crate) const COMPRESSED: &[u8] = b"\0k8s";

/// The object in a value that `--storage-compression-config` has framed (KEP-6264). Any other value is returned as it is.
pub(crate) fn decompressed(value: &[u8]) -> Cow<'_, [u8]> {
    /// The API server does not compress larger objects.
    const BYTES_MAX: u64 = 2 << 20;

    // The header ends with the algorithm and a CRC32C of four bytes.
    match value.strip_prefix(COMPRESSED) {
        Some([0, _, _, _, _, stored @ ..]) => stored.into(),
        Some([1, _, _, _, _, frame @ ..]) => {
            // The stream follows the object's length, which is a varint.
            let stream = frame.splitn(2, |byte| *byte < 0x80).nth(1).unwrap_or_default();
            let mut object = Vec::new();
            let read = DeflateDecoder::new(stream).take(BYTES_MAX).read_to_end(&mut object);
            read.map_or(value.into(), |_| object.into())
        }
        _ => value.into(),
    }
}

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

pub(crate) fn api_version(value: &[u8]) -> Option<&str> {
    field(field(value.strip_prefix(MAGIC)?, 1)?, 1).and_then(printable::as_name)
}

/// In every kind, the object's first field is its `ObjectMeta`.
pub(crate) fn has_deletion_timestamp(value: &[u8]) -> bool {
    const RAW_METADATA_DELETION_TIMESTAMP: [usize; 3] = [2, 1, 9];
    let path = |unknown| RAW_METADATA_DELETION_TIMESTAMP.into_iter().try_fold(unknown, field);
    value.strip_prefix(MAGIC).and_then(path).is_some()
}

/// Any message of protobuf, with the numbers of its fields for names.
pub(crate) fn read_by_numbers(value: &[u8]) -> Option<Node<'_>> {
    message::Reader::default().entries(&[], value, 0).map(Node::Map)
}

fn field(message: &[u8], wanted: usize) -> Option<&[u8]> {
    wire::fields(message)?.find(|(number, _)| *number == wanted)?.1.bytes()
}
