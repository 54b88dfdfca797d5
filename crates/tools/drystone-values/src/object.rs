//! What a stored object of Kubernetes says about itself, without decoding all of it.

use crate::{kubernetes, printable};

#[derive(serde::Deserialize)]
#[serde(rename_all = "camelCase")]
struct JsonObject {
    api_version: String,
    metadata: JsonMetadata,
}

#[derive(serde::Deserialize)]
#[serde(rename_all = "camelCase")]
struct JsonMetadata {
    deletion_timestamp: Option<String>,
}

/// What an API server must still know to read a value: `the encryption key aescbc:key1`, or
/// `the API version apps/v1`. `None` if the value is not one of Kubernetes.
#[must_use]
pub fn stored_as(value: &[u8]) -> Option<String> {
    if let Some(encrypted) = value.strip_prefix(b"k8s:enc:") {
        let mut parts = encrypted.split(|byte| *byte == b':');
        let provider = printable::as_name(parts.next()?)?;
        let key = printable::as_name(parts.nth(1)?)?;
        return Some(format!("the encryption key {provider}:{key}"));
    }
    let value = &kubernetes::decompressed(value);
    if value.starts_with(kubernetes::COMPRESSED) {
        return Some("an unknown or corrupted compression format".to_owned());
    }
    let version = match kubernetes::api_version(value) {
        Some(version) => version.to_owned(),
        None => serde_json::from_slice::<JsonObject>(value).ok()?.api_version,
    };
    Some(format!("the API version {}", printable::as_name(version.as_bytes())?))
}

/// Whether Kubernetes has encrypted a value, so that nothing more can be read from it.
#[must_use]
pub fn is_encrypted(value: &[u8]) -> bool {
    value.starts_with(b"k8s:enc:")
}

/// Whether an object has a `deletionTimestamp`; false if it [`is_encrypted`]. If it were put back so, it would be deleted again.
#[must_use]
pub fn is_being_deleted(value: &[u8]) -> bool {
    let value = &kubernetes::decompressed(value);
    kubernetes::has_deletion_timestamp(value)
        || serde_json::from_slice::<JsonObject>(value)
            .is_ok_and(|it| it.metadata.deletion_timestamp.is_some())
}
