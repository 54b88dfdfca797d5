//! Rolling digests, which Drystone's members request from each other: `/drystone/digest`.

use serde::{Deserialize, Serialize};

/// The most marks in one request.
pub(crate) const REVISIONS_MAX: usize = 256;

/// The sum of a member's digests up to a revision. Only differences are meaningful.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DigestMark {
    /// The revision.
    pub revision: i64,
    /// The sum, modulo 2^64.
    pub sum: u64,
}

/// The body of the request.
#[derive(Serialize, Deserialize)]
pub(crate) struct DigestRequest {
    pub(crate) revisions: Vec<i64>,
}

/// The last entry that a member has applied, and its revision after that.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The index of the entry.
    pub index: u64,
    /// The revision.
    pub revision: i64,
}

/// The body of the response.
#[derive(Debug, Serialize, Deserialize)]
pub struct DigestAnswer {
    /// The marks that the member still has.
    pub marks: Vec<DigestMark>,
    /// How far the member has applied its log; `None` while it is stopping.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<Position>,
}

pub(crate) fn to_json<T: Serialize>(value: &T) -> String {
    serde_json::to_string(value).expect("numbers always serialize")
}
