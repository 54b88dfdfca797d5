//! The results of applying entries.

use drystone_api::errors::EtcdError;
use drystone_api::{authpb, etcdserverpb, raw};
use drystone_types::{LogIndex, RevisionEvents, Term};
use std::fmt;

/// The response to one proposal. Headers contain the revision only.
#[derive(Clone, Debug, PartialEq)]
pub enum Answer {
    /// To a range, which only old logs contain.
    Range(raw::RangeResponse),
    /// To a put.
    Put(raw::PutResponse),
    /// To a delete.
    DeleteRange(raw::DeleteRangeResponse),
    /// To a transaction.
    Txn(raw::TxnResponse),
    /// To a compaction.
    Compaction(etcdserverpb::CompactionResponse),
    /// To the grant of a lease.
    LeaseGrant(etcdserverpb::LeaseGrantResponse),
    /// To the revocation of a lease.
    LeaseRevoke(etcdserverpb::LeaseRevokeResponse),
    /// To a checkpoint of leases.
    LeaseCheckpoint(etcdserverpb::LeaseCheckpointResponse),
    /// To a query or a change of alarms.
    Alarm(etcdserverpb::AlarmResponse),
    /// To a login, or a query or a change of users and roles.
    Auth {
        /// The header, which every response of the Auth service has.
        header: Option<etcdserverpb::ResponseHeader>,
        /// The other fields.
        reply: AuthReply,
    },
    /// To a proposal without a response of its own: a member's attributes, the cluster's version.
    Empty,
}

/// The fields of the Auth service's responses besides the header.
#[derive(Clone, PartialEq)]
pub enum AuthReply {
    /// None: a change was made, or there was nothing to change.
    Done,
    /// Whether auth is enabled.
    Status {
        /// True when it is.
        enabled: bool,
        /// The auth revision.
        revision: u64,
    },
    /// The simple token of a login. Unused with self-contained tokens (JWT), which the member that
    /// received the login creates.
    Token(String),
    /// Names in ascending order: of all users, of all roles, or of one user's roles.
    Names(Vec<String>),
    /// The permissions of a role.
    Permissions(Vec<authpb::Permission>),
}

/// Shows everything but the token, which is as good as a password.
impl fmt::Debug for AuthReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done => f.write_str("Done"),
            Self::Status { enabled, revision } => f
                .debug_struct("Status")
                .field("enabled", enabled)
                .field("revision", revision)
                .finish(),
            Self::Token(_) => f.debug_tuple("Token").finish_non_exhaustive(),
            Self::Names(names) => f.debug_tuple("Names").field(names).finish(),
            Self::Permissions(all) => f.debug_tuple("Permissions").field(all).finish(),
        }
    }
}

/// A change of the valid simple tokens. Equal on all members.
#[derive(Clone, PartialEq, Eq)]
pub enum TokenChange {
    /// A token is valid for a user from now on.
    Issued {
        /// The user.
        user: String,
        /// The token.
        token: String,
    },
    /// The tokens of a user are invalid, because it was removed or its password changed.
    UserDropped(String),
    /// All tokens are invalid, because auth was disabled.
    AllDropped,
}

/// Shows everything but the token.
impl fmt::Debug for TokenChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Issued { user, token: _ } => {
                f.debug_struct("Issued").field("user", user).finish_non_exhaustive()
            }
            Self::UserDropped(user) => f.debug_tuple("UserDropped").field(user).finish(),
            Self::AllDropped => f.write_str("AllDropped"),
        }
    }
}

/// One proposal that was applied, and its answer.
#[derive(Clone, Debug, PartialEq)]
pub struct Outcome {
    /// The request's id, with which the proposing member finds the waiting caller; 0 for none.
    pub request: u64,
    /// The answer.
    pub answer: Result<Answer, EtcdError>,
}

/// The result of applying a batch of entries.
#[derive(Debug, Default)]
pub struct Output {
    /// The answers, in the order of the entries.
    pub outcomes: Vec<Outcome>,
    /// The changes of keys, by revision.
    pub events: Vec<RevisionEvents>,
    /// Entries that change the membership, in order, and whether the change was valid.
    pub membership: Vec<(LogIndex, bool)>,
    /// Membership, the cluster's version or alarms changed.
    pub cluster_changed: bool,
    /// True when users, roles, permissions, or whether auth is enabled changed: readers need the
    /// new [`crate::Machine::auth`].
    pub auth_changed: bool,
    /// Changes of simple tokens, in order. They take effect when the new state is visible to
    /// readers.
    pub tokens: Vec<TokenChange>,
    /// The term of the newest leader whose first entry was among them.
    pub leader_entry: Option<Term>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_token_is_shown() {
        let token = "hsuEZDJyIutCAcuV.44".to_owned();
        let reply = AuthReply::Token(token.clone());
        let answer = Answer::Auth { header: None, reply };
        let issued = TokenChange::Issued { user: "ada".to_owned(), token };
        let shown = format!("{answer:?} {issued:?}");
        assert_eq!(shown, "Auth { header: None, reply: Token(..) } Issued { user: \"ada\", .. }");
    }
}
