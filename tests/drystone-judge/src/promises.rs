//! The promises that hold across operator commands, checked from what clients see.
//!
//! After a restore, a recovery or a move, no single log explains the responses. So the writes of a
//! [`Ledger`] form a chain: each one is a compare-and-swap that names the write before it. The last
//! write then determines the whole state, wherever that state is found. The chain may only grow,
//! unless the operator has announced that it will go back.
//!
//! All times count from one instant, which the caller chooses.

/// Returns a violation unless the condition holds.
macro_rules! require {
    ($condition:expr, $rule:expr, $($text:tt)+) => {
        if !$condition {
            return Err($rule.violation(format!($($text)+)));
        }
    };
}

mod census;
mod chain;
mod election;
mod etcd_view;
mod home;
mod ledger;
mod lock;
mod mod_revisions;

pub use census::{Access, Account, Accounts, Census};
pub use chain::{LIVE_BYTES, WriteId};
pub use election::Election;
pub use etcd_view::EtcdView;
pub use home::Home;
pub use ledger::Ledger;
pub use lock::Lock;
pub use mod_revisions::ModRevisions;

use crate::Violation;
use std::collections::BTreeMap;

/// One promise. The first seven have the order of `docs/concepts/guarantees.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promise {
    /// An acknowledged write stays, unless a command announced its loss beforehand.
    WritesStay,
    /// A key's mod revision never decreases, and it increases whenever the value changes.
    ModRevisionsRise,
    /// At most one client whose renewals succeed holds a lock, or leads through a Lease object.
    OneLockHolder,
    /// Processes with one cluster ID never accept writes to two histories.
    OneHistory,
    /// A snapshot or backup that reported success holds a state that the cluster had.
    RealBackups,
    /// At most one cluster serves a tenant. Once the faults end, exactly one does.
    OneTenantHome,
    /// A command that exits with 0 did what it said.
    HonestCommands,
    /// A tenant's credential reads only the keys that were written for its own account.
    TenantsApart,
    /// A key that a running client relies on does not vanish.
    OwnedKeysStay,
    /// No revoked password or permission works again, unless the operator has restored the accounts.
    RevokedStaysRevoked,
    /// etcd finds the keys, revisions and versions in a snapshot that the cluster has served.
    EtcdAgrees,
    /// After a command that replaces keys, a watch stream either delivers later changes or ends.
    StreamsEnd,
}

impl Promise {
    /// Reports this promise as broken.
    #[must_use]
    pub fn violation(self, text: String) -> Violation {
        Violation { judge: "promises", rule: self.rule(), text }
    }

    /// Its name in a [`Violation`].
    #[must_use]
    pub fn rule(self) -> &'static str {
        match self {
            Self::WritesStay => "writes-stay",
            Self::ModRevisionsRise => "mod-revisions-rise",
            Self::OneLockHolder => "one-lock-holder",
            Self::OneHistory => "one-history",
            Self::RealBackups => "real-backups",
            Self::OneTenantHome => "one-tenant-home",
            Self::HonestCommands => "honest-commands",
            Self::TenantsApart => "tenants-apart",
            Self::OwnedKeysStay => "owned-keys-stay",
            Self::RevokedStaysRevoked => "revoked-stays-revoked",
            Self::EtcdAgrees => "etcd-agrees",
            Self::StreamsEnd => "streams-end",
        }
    }
}

/// The new entry paired with the one before it and with the one after it, each pair in order.
fn neighbors<T: Copy>(map: &BTreeMap<i64, T>, new: (i64, T)) -> Vec<[(i64, T); 2]> {
    let before = map.range(..=new.0).next_back().map(|(at, it)| [(*at, *it), new]);
    let after = map.range(new.0..).next().map(|(at, it)| [new, (*at, *it)]);
    before.into_iter().chain(after).collect()
}
