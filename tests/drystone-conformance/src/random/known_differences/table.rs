//! The table itself.

use super::{KnownDifference, Treatment};

/// The whole table.
pub const KNOWN_DIFFERENCES: &[KnownDifference] = &[
    CHOICES,
    TIME_LEFT,
    NO_ORDER,
    TIES,
    KEYS_ONLY_LEASE,
    HASH_REVISION,
    SORT_ENUMS,
    NEGATIVE_START,
    CUT_DELETION,
    CUT_HASH,
    RESTARTED_HASH,
    EARLY_PROGRESS,
    OVERTAKEN,
    REVOKED_WATCH,
    FROM_KEY_DELETE,
    NEGATIVE_IN_TXN,
    COMPACT_NOTHING,
    IDLE_TOKENS,
    NESTED_OPEN,
    TXN_PUTS_OPEN,
    LEASES_OPEN,
    LEASE_KEYS_OPEN,
    FROM_KEY_WATCH,
    ANY_STATUS,
    NO_STATUS,
    ODD_GRANTS,
    NAMELESS,
    RECIPES_OF_ROOT,
    ALARMS,
    ROOT_ROLE,
    TURNED_AROUND,
    TWICE_GRANTED,
    ODD_PASSWORDS,
    ONE_REFUSAL,
    RAW_REFUSAL,
    SILENCED,
    UNSWEPT,
    NEGATIVE_HASH,
    GROUPING,
    ERROR_ORDER,
];

pub(in crate::random) const CHOICES: KnownDifference = KnownDifference {
    what: "ids of cluster and member, the term, ids of leases granted with id 0",
    treatment: Treatment::Masked,
    before: None,
    reason: "servers choose them; that they are there, or not, is compared",
};
pub(in crate::random) const TIME_LEFT: KnownDifference = KnownDifference {
    what: "seconds left of a lease",
    treatment: Treatment::Masked,
    before: None,
    reason: "clocks differ; it must be between 0 and the granted time",
};
pub(in crate::random) const NO_ORDER: KnownDifference = KnownDifference {
    what: "the order of leases in a list, of keys of a lease, and of permissions from one key on",
    treatment: Treatment::Masked,
    before: None,
    reason: "leases are listed by time left, keys of a lease in no order, and of permissions only \
             their keys are sorted",
};
pub(in crate::random) const TIES: KnownDifference = KnownDifference {
    what: "the order of pairs with equal sort values, and which of them a limit leaves out",
    treatment: Treatment::Masked,
    before: None,
    reason: "etcd's sort is not stable and changes with its compiler",
};
pub(in crate::random) const KEYS_ONLY_LEASE: KnownDifference = KnownDifference {
    what: "the lease of a pair read with keys_only",
    treatment: Treatment::Masked,
    before: None,
    reason: "etcd 3.7 leaves it out unless sorted by value (its issue 22209); Drystone gives it, as 3.6 \
             does",
};
pub(in crate::random) const HASH_REVISION: KnownDifference = KnownDifference {
    what: "hash_revision of a HashKV",
    treatment: Treatment::Masked,
    before: Some([3, 6, 0]),
    reason: "sent since 3.6; Drystone must give the revision that was hashed",
};
pub(in crate::random) const SORT_ENUMS: KnownDifference = KnownDifference {
    what: "orders and targets of a range that do not exist",
    treatment: Treatment::Alone,
    before: Some([3, 6, 0]),
    reason: "older versions sort in some order, or crash",
};
pub(in crate::random) const NEGATIVE_START: KnownDifference = KnownDifference {
    what: "a watch from a negative revision",
    treatment: Treatment::Alone,
    before: Some([3, 6, 6]),
    reason: "refused since 3.5.24 and 3.6.6",
};
pub(in crate::random) const CUT_DELETION: KnownDifference = KnownDifference {
    what: "a watch from exactly the compacted revision, if that one deleted",
    treatment: Treatment::KeptOut,
    before: Some([3, 6, 0]),
    reason: "the deletion there is sent since 3.4.34 and 3.5.16",
};
pub(in crate::random) const CUT_HASH: KnownDifference = KnownDifference {
    what: "HashKV at exactly a compacted revision, the last one or one before",
    treatment: Treatment::KeptOut,
    before: Some([3, 6, 0]),
    reason: "the hashes of compactions are kept since 3.6 and some versions before",
};
pub(in crate::random) const RESTARTED_HASH: KnownDifference = KnownDifference {
    what: "HashKV at exactly a revision that was compacted before Drystone's last restart",
    treatment: Treatment::KeptOut,
    before: None,
    reason: "both keep the hashes of compactions in memory only, and the stream does not restart \
             etcd",
};
pub(in crate::random) const EARLY_PROGRESS: KnownDifference = KnownDifference {
    what: "a progress request while a watch of the stream is behind or starts in the future",
    treatment: Treatment::KeptOut,
    before: None,
    reason: "whether a watch is behind depends on timing; before 3.5.8 it was not checked",
};
pub(in crate::random) const OVERTAKEN: KnownDifference = KnownDifference {
    what: "a compaction that overtakes a watch which is behind",
    treatment: Treatment::KeptOut,
    before: None,
    reason: "whether a watch is behind depends on timing; those that may be are ended first",
};
pub(in crate::random) const REVOKED_WATCH: KnownDifference = KnownDifference {
    what: "a watch whose owner loses the right to its keys",
    treatment: Treatment::KeptOut,
    before: None,
    reason: "Drystone ends it, etcd keeps sending events; those that this may happen to are ended \
             first",
};
pub(in crate::random) const FROM_KEY_DELETE: KnownDifference = KnownDifference {
    what: "a transaction with a deletion to the end of keys and a put that keeps value or lease",
    treatment: Treatment::KeptOut,
    before: None,
    reason: "every etcd crashes when the deletion removes the key (\"Requests that crash etcd\")",
};
pub(in crate::random) const NEGATIVE_IN_TXN: KnownDifference = KnownDifference {
    what: "a range at revision -1 in a transaction",
    treatment: Treatment::KeptOut,
    before: None,
    reason: "until the first compaction etcd reads the newest revision, and then answers that it \
             is compacted",
};
pub(in crate::random) const IDLE_TOKENS: KnownDifference = KnownDifference {
    what: "tokens sent while authentication is off",
    treatment: Treatment::KeptOut,
    before: Some([3, 6, 0]),
    reason: "old versions refuse unknown ones all the same; a row checks it",
};
/// CVE-2026-33343: nested transactions needed no permissions.
pub(in crate::random) const NESTED_OPEN: KnownDifference = KnownDifference {
    what: "nested transactions, by users without permission for their operations",
    treatment: Treatment::Alone,
    before: Some([3, 6, 9]),
    reason: "permissions are checked since 3.4.42, 3.5.28 and 3.6.9 (CVE-2026-33343)",
};
pub(in crate::random) const TXN_PUTS_OPEN: KnownDifference = KnownDifference {
    what: "puts in transactions, by users who may not read the previous value, or not write the \
           other keys of the lease",
    treatment: Treatment::Alone,
    before: Some([3, 6, 11]),
    reason: "permissions are checked since 3.4.44, 3.5.30 and 3.6.11",
};
/// CVE-2026-33413: calls about leases, and compactions, needed no permissions.
pub(in crate::random) const LEASES_OPEN: KnownDifference = KnownDifference {
    what: "calls about leases, and compactions, by those who may not make them",
    treatment: Treatment::Alone,
    before: Some([3, 6, 9]),
    reason: "permissions are checked since 3.4.42, 3.5.28 and 3.6.9 (CVE-2026-33413)",
};
/// CVE-2023-32082: the keys of a lease were returned to every client.
pub(in crate::random) const LEASE_KEYS_OPEN: KnownDifference = KnownDifference {
    what: "the keys of a lease, for users who may not read them",
    treatment: Treatment::Alone,
    before: Some([3, 6, 0]),
    reason: "refused since 3.4.26 and 3.5.9 (CVE-2023-32082)",
};
/// CVE-2026-73499: a watch to the end of keys needed the permission for its first key only.
pub(in crate::random) const FROM_KEY_WATCH: KnownDifference = KnownDifference {
    what: "a watch from a key on, by users who may read that key but not all above it",
    treatment: Treatment::Alone,
    before: Some([3, 7, 1]),
    reason: "refused since 3.5.33, 3.6.14 and 3.7.1 (CVE-2026-73499)",
};
pub(in crate::random) const ANY_STATUS: KnownDifference = KnownDifference {
    what: "AuthStatus, with authentication on, by others than root",
    treatment: Treatment::Alone,
    before: Some([3, 7, 0]),
    reason: "every client may call it since 3.7; Drystone must answer them as it answers root",
};
pub(in crate::random) const NO_STATUS: KnownDifference = KnownDifference {
    what: "AuthStatus",
    treatment: Treatment::Alone,
    before: Some([3, 5, 0]),
    reason: "old versions do not have the call",
};
pub(in crate::random) const ODD_GRANTS: KnownDifference = KnownDifference {
    what: "permissions that are missing, without a key, or of ranges that end before they begin",
    treatment: Treatment::Alone,
    before: Some([3, 6, 0]),
    reason: "refused since 3.5.8; older versions accept them, or crash",
};
pub(in crate::random) const NAMELESS: KnownDifference = KnownDifference {
    what: "UserGet with an empty name, by a client without a user",
    treatment: Treatment::KeptOut,
    before: None,
    reason: "etcd takes the client for a user without a name, and answers that it does not exist; \
             Drystone refuses the client",
};
pub(in crate::random) const RECIPES_OF_ROOT: KnownDifference = KnownDifference {
    what: "locks and elections with a lease that the server grants, with several waiting clients, \
           or, with authentication on, by others than root",
    treatment: Treatment::KeptOut,
    before: None,
    reason: "the id of the lease is in the key, and a stream in step cannot wait; rows check them",
};
pub(in crate::random) const ALARMS: KnownDifference = KnownDifference {
    what: "alarms",
    treatment: Treatment::KeptOut,
    before: None,
    reason: "while one is raised, etcd checks no permissions (upstream #22386); rows check them",
};
pub(in crate::random) const ROOT_ROLE: KnownDifference = KnownDifference {
    what: "the permissions of the role root",
    treatment: Treatment::Masked,
    before: Some([3, 6, 0]),
    reason: "old versions list what was granted to it; Drystone must list all keys",
};
pub(in crate::random) const TURNED_AROUND: KnownDifference = KnownDifference {
    what: "a range that ends before it begins, with authentication on, by others than root",
    treatment: Treatment::KeptOut,
    before: None,
    reason: "whether etcd permits it depends on the shape of its permission tree; the range is \
             empty",
};
pub(in crate::random) const TWICE_GRANTED: KnownDifference = KnownDifference {
    what: "a permission granted to a role that has it already, and another from the same key on",
    treatment: Treatment::KeptOut,
    before: None,
    reason: "every etcd looks at the first of them only, and may keep it twice",
};
pub(in crate::random) const ODD_PASSWORDS: KnownDifference = KnownDifference {
    what: "passwords of more than 72 bytes, a change to an empty one, and passwords sent as a \
           hash",
    treatment: Treatment::KeptOut,
    before: None,
    reason: "versions differ; rows check them",
};
pub(in crate::random) const ONE_REFUSAL: KnownDifference = KnownDifference {
    what: "the reason and the id in the answer to a watch that is refused for lack of permission",
    treatment: Treatment::Masked,
    before: Some([3, 6, 0]),
    reason: "old versions always answer that permission was denied",
};
pub(in crate::random) const SILENCED: KnownDifference = KnownDifference {
    what: "a watch whose stream was refused another one, for lack of permission, with the same id, \
           or with none if its own is 0",
    treatment: Treatment::KeptOut,
    before: Some([3, 6, 0]),
    reason: "old versions send it no more events; it is ended",
};
pub(in crate::random) const RAW_REFUSAL: KnownDifference = KnownDifference {
    what: "the code of a HashKV that is refused for lack of permission, and the prefix of its \
           message",
    treatment: Treatment::Masked,
    before: Some([3, 6, 0]),
    reason: "before 3.5.9 it is UNKNOWN and begins with \"auth:\"",
};
pub(in crate::random) const UNSWEPT: KnownDifference = KnownDifference {
    what: "HashKV at a revision where no key existed, until a compaction has finished",
    treatment: Treatment::Awaited,
    before: None,
    reason: "until then etcd's hash includes records below the compacted revision that are still \
             stored",
};
pub(in crate::random) const COMPACT_NOTHING: KnownDifference = KnownDifference {
    what: "a compaction at revision 0 before any other",
    treatment: Treatment::KeptOut,
    before: None,
    reason: "it succeeds once, and hashes afterwards differ among versions",
};
pub(in crate::random) const NEGATIVE_HASH: KnownDifference = KnownDifference {
    what: "HashKV at a negative revision",
    treatment: Treatment::KeptOut,
    before: None,
    reason: "etcd returns the hash of no records",
};
pub(in crate::random) const GROUPING: KnownDifference = KnownDifference {
    what: "how many revisions one response of a watch holds, and the revision in its header",
    treatment: Treatment::Masked,
    before: None,
    reason: "a watch that is behind gets many at once; a revision must still come whole, in order, \
             and not after the one in the header",
};

pub(in crate::random) const ERROR_ORDER: KnownDifference = KnownDifference {
    what: "which error a transaction returns whose put and range are both invalid",
    treatment: Treatment::Masked,
    before: Some([3, 6, 0]),
    reason: "operations are checked in order since 3.6; before, all puts were checked before all \
             ranges",
};
