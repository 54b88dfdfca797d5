//! The proof that a member works, which a damaged member asks for: `/drystone/commit`.

use serde::{Deserialize, Serialize};

/// A member has synced and applied an entry that it proposed after it was asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CommitProof {
    /// The member.
    pub member: u64,
    /// The leader that committed the entry.
    pub leader: u64,
    /// The id of its history; 0 if it has none.
    pub history: u64,
    /// Its revision after the entry.
    pub revision: i64,
    /// The size of its store.
    pub store_bytes: u64,
    /// What it has committed in its newest terms.
    #[serde(default)]
    pub terms: String,
}
