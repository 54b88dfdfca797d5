//! Drystone's own fields of a command, as `docs/internals/formats/feature-levels.md` describes them.

use bytes::Bytes;
use prost::Message as _;

/// The fields.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Extension {
    #[prost(int64, tag = "60001")]
    pub(super) ttl_seconds_min: i64,
    #[prost(uint32, tag = "60002")]
    pub(super) feature_level: u32,
    #[prost(fixed64, repeated, tag = "60003")]
    pub(super) supported_by: Vec<u64>,
    #[prost(bool, optional, tag = "60006")]
    pub(super) is_open: Option<bool>,
}

impl Extension {
    pub(super) fn of(command: &Bytes) -> Self {
        Self::decode(command.clone()).unwrap_or_default()
    }
}
