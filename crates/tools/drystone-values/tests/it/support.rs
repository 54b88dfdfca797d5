//! Builds values.

use drystone_values::{Decoded, Secrets, decode};

pub(crate) const STORED: [&str; 6] =
    ["configmap", "deployment", "lease", "pod", "secret", "service"];

pub(crate) fn path(name: &str, extension: &str) -> String {
    format!("{}/testdata/{name}.{extension}", env!("CARGO_MANIFEST_DIR"))
}

pub(crate) fn stored(name: &str) -> Vec<u8> {
    std::fs::read(path(name, "pb")).unwrap()
}

pub(crate) fn hidden(value: impl AsRef<[u8]>) -> Decoded {
    decode(b"/key", value.as_ref(), Secrets::Hidden)
}

pub(crate) fn field(number: u32, content: impl AsRef<[u8]>) -> Vec<u8> {
    let mut out = Vec::new();
    prost::encoding::bytes::encode(number, &content.as_ref().to_vec(), &mut out);
    out
}

pub(crate) fn pair(first: impl AsRef<[u8]>, second: impl AsRef<[u8]>) -> Vec<u8> {
    [field(1, first), field(2, second)].concat()
}

pub(crate) fn object(kind: &str, body: Vec<u8>) -> Vec<u8> {
    [b"k8s\0".to_vec(), pair(pair("v1", kind), body)].concat()
}
