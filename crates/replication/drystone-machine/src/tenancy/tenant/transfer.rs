//! A tenant's part in a restore, an import, an export or a move (`docs/internals/formats/tenants.md`).

use serde::{Deserialize, Serialize};

/// A tenant's latest transfer. Freezing and removal are tracked separately, so undoing either does
/// not end the transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    /// Chosen at random by the command that drives it. A move has the same ID in both clusters.
    pub id: u64,
    /// The transfer's progress.
    pub phase: Phase,
}

/// The progress of a [`Transfer`] in one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum Phase {
    /// Writes wait. Nothing has changed yet, so the leader ends the hold after `seconds`.
    Held { seconds: u32 },
    /// Keys without a lease are being rewritten. Watches and lease renewals continue.
    Restoring,
    /// All keys are being replaced.
    Importing,
    /// A move is copying the tenant here, while another cluster serves it.
    Arriving,
    /// That copy is complete, and waits for the other cluster to give up the tenant.
    Ready,
    /// The frozen tenant was exported. It may be running elsewhere, so its leases are not renewed here.
    Exported,
    /// The tenant has moved to another cluster. Its clients have seen no revision above `revision`.
    Moved { revision: i64 },
    /// The transfer has finished here. The record lets a retried step succeed.
    Done,
}
