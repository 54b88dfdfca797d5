//! The interface between the transport and its member.

use crate::headers::PeerHistory;
use crate::{
    ApiVersion, CommitProof, DigestMark, HashKv, MemberInfo, Position, Replacement, VersionInfo,
};
use bytes::Bytes;
use drystone_api::etcdserverpb::{
    LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use drystone_go::origin::Origin;
use drystone_raft::Message;
use drystone_types::{Entry, MemberId};
use futures::future::BoxFuture;
use std::any::Any;
use std::fmt;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Input for the member. No method may block: they are called on network tasks, and some of them
/// from inside [`Transport::send`](crate::Transport::send), on the caller's own thread.
pub trait Inbox: Send + Sync + 'static {
    /// Passes a message from a peer to raft. It is decoded, addressed to this member and not from a
    /// removed one; nothing else was checked.
    ///
    /// # Errors
    /// When the message is dropped, which raft tolerates.
    fn step(&self, message: Message) -> Result<(), StepRefused>;

    /// Messages to `id` were lost. May be called often; one call may stand for several losses.
    fn report_unreachable(&self, id: MemberId);

    /// Both streams from `id` have ended, and a new one could not be opened. Called once for each such
    /// loss, after the last [`Inbox::step`] of those streams.
    fn report_disconnected(&self, _id: MemberId) {}

    /// Whether `id` installed the snapshot that was sent to it. Called once for each MsgSnap that
    /// was sent.
    fn report_snapshot(&self, id: MemberId, delivered: bool);

    /// Whether an entry differs from what its proposer has encoded.
    #[doc(hidden)]
    fn is_damaged(&self, _entry: &Entry) -> bool {
        false
    }

    /// Whether `id` is a removed member.
    fn is_removed(&self, id: MemberId) -> bool;

    /// A peer reports that this member was removed from the cluster: it should stop. Called once.
    fn removed_from_cluster(&self);

    /// Called for every such report, with the peer that made it.
    #[doc(hidden)]
    fn removal_reported_by(&self, _peer: MemberId) {}

    /// Why no raft messages are taken from an etcd of this version; `None` if they are.
    fn refuses_etcd(&self, _version: ApiVersion) -> Option<String> {
        None
    }
}

/// Why a message was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StepRefused {
    /// The inbox is full.
    #[error("the member's inbox is full")]
    Full,
    /// The member is stopping.
    #[error("the member is stopping")]
    Stopped,
    /// The sender is not in the raft configuration (any more).
    #[error("the sender is not part of the raft group")]
    UnknownSender,
}

/// Snapshots as directories of files. The methods may block; they run on blocking threads.
pub trait Snapshots: Send + Sync + 'static {
    /// The directory for incoming snapshots. It must exist, and be on the file system to which the
    /// member moves them.
    fn snapshot_dir(&self) -> PathBuf;

    /// The available space for an incoming snapshot in bytes; `None` when it is unknown.
    ///
    /// # Errors
    /// When the file system cannot report it.
    fn snapshot_room(&self) -> io::Result<Option<u64>> {
        Ok(None)
    }

    /// Opens the state that belongs to `message`, a MsgSnap.
    ///
    /// # Errors
    /// When the state is gone or cannot be read: the snapshot counts as not delivered.
    fn open_snapshot(&self, message: &Message) -> io::Result<SnapshotSource>;

    /// A snapshot was received: `dir` contains its files, all of them synced and verified, and
    /// belongs to the member from now on. The member steps `message` once it has recorded `dir`.
    /// The member also deletes the files of snapshots that raft then ignores.
    ///
    /// # Errors
    /// When the snapshot is not wanted; the transport deletes `dir`.
    fn snapshot_received(&self, message: Message, dir: PathBuf) -> Result<(), StepRefused>;

    /// A transfer began or ended: for metrics. Must not block.
    fn transferred(&self, _transfer: &Transfer) {}

    /// The conversion for peers that are etcd. Without one they exchange no snapshots with this member.
    /// Must not block.
    fn for_etcd(&self) -> Option<Box<dyn EtcdSnapshots>> {
        None
    }
}

/// Converts one snapshot from or to etcd's database. The methods run on blocking threads.
pub trait EtcdSnapshots: Send {
    /// Prepares the state that belongs to `message`, a MsgSnap, and returns the message's data.
    ///
    /// # Errors
    /// Why etcd must not get it.
    fn plan(&mut self, message: &Message) -> io::Result<Bytes>;

    /// Writes the planned database without long pauses: etcd gives up after 5 s of silence. Returns its
    /// length.
    ///
    /// # Errors
    /// Those of the state and of `out`.
    fn write(&mut self, out: &mut dyn Write) -> io::Result<u64>;

    /// Reads the database that came with `message` to its end, and creates the directory `to` with the
    /// synced files for [`Snapshots::snapshot_received`]. Other files beside it are deleted afterwards.
    ///
    /// # Errors
    /// Why it cannot be used. etcd sends no checksum.
    fn read(&mut self, message: &Message, database: &mut dyn io::Read, to: &Path)
    -> io::Result<()>;
}

/// A snapshot transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// The peer; `None` while the message with the sender has not been received.
    pub peer: Option<MemberId>,
    /// True for an incoming transfer.
    pub incoming: bool,
    /// Its current phase.
    pub phase: Phase,
}

/// The phase of a snapshot transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// It began. Reported for incoming transfers once their sender is known.
    Begun,
    /// It was completed, after this time.
    Done(Duration),
    /// It was interrupted or refused.
    Failed,
}

/// One file of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotFile {
    /// Its path inside the snapshot: components of letters, digits, `.`, `-` and `_`, separated by
    /// `/`.
    pub name: String,
    /// Its current path.
    pub path: PathBuf,
    /// Its length. If the file turns out to be longer or shorter, the transfer fails.
    pub bytes: u64,
}

/// A state that does not change while it is sent.
pub struct SnapshotSource {
    /// The files, in the order in which they are sent.
    pub files: Vec<SnapshotFile>,
    /// Keeps the files alive; dropped, on a blocking thread, after the last byte was read.
    pub guard: Box<dyn Any + Send>,
}

impl fmt::Debug for SnapshotSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SnapshotSource").field("files", &self.files).finish_non_exhaustive()
    }
}

/// Answers the requests of peers that are not raft messages.
pub trait Answers: Send + Sync + 'static {
    /// All members, in any order.
    fn members(&self) -> Vec<MemberInfo>;

    /// The versions for `/version`.
    fn version(&self) -> VersionInfo;

    /// Whether a damaged member may count on this one for its repair, for `/members`.
    fn is_sound(&self) -> bool {
        false
    }

    /// The highest feature level that this member supports, for `/version`.
    fn feature_level(&self) -> u32 {
        0
    }

    /// Whether this member's cluster is open to etcd. Then etcd gets no hashes: for one that differs it
    /// would stop the writes of the whole cluster.
    fn is_open_to_etcd(&self) -> bool {
        false
    }

    /// A hash of the data that this member's cluster was restored from, if it is known. Peers with
    /// another one are refused. It is asked for once.
    fn restored_state(&self) -> Option<u64> {
        None
    }

    /// Where this member's data comes from, in visible ASCII. It is sent with every raft request.
    #[doc(hidden)]
    fn history(&self) -> Option<String> {
        None
    }

    /// A peer has named its history.
    #[doc(hidden)]
    fn set_peer_history(&self, _peer: MemberId, _history: PeerHistory<'_>) {}

    /// Why the messages and requests of a peer are refused, by the history that it has named last.
    #[doc(hidden)]
    fn refuses_history(&self, _peer: MemberId) -> Option<&'static str> {
        None
    }

    /// The last applied entry and the revision after it, for `/drystone/digest`.
    #[doc(hidden)]
    fn position(&self) -> Option<Position> {
        None
    }

    /// This member's state, as an encoded `adminpb.Report`.
    #[doc(hidden)]
    fn report(&self) -> BoxFuture<'static, Option<Vec<u8>>> {
        Box::pin(std::future::ready(None))
    }

    /// Agrees that `candidate` recovers the cluster, unless another survivor has asked first. Returns the first.
    #[doc(hidden)]
    fn promise_recovery(&self, _candidate: MemberId) -> Option<MemberId> {
        None
    }

    /// Proposes an entry and waits until this member has synced and applied it, for a member that is
    /// about to give up its data. The error says why this member cannot be counted on.
    #[doc(hidden)]
    fn prove_commit(&self) -> BoxFuture<'static, Result<CommitProof, String>> {
        Box::pin(std::future::ready(Err("not supported".to_owned())))
    }

    /// Renews a lease on this member, which the caller assumes to be the leader. Waits until this
    /// member has applied everything that was committed on arrival.
    fn lease_keep_alive(
        &self,
        request: LeaseKeepAliveRequest,
    ) -> BoxFuture<'static, Result<LeaseKeepAliveResponse, LeaseRefused>>;

    /// Renews up to [`RENEWALS_MAX`](crate::RENEWALS_MAX) leases at once. Returns the TTL of each, or
    /// 0 if it does not exist. With `None` the peer renews them one by one.
    fn renew_leases(
        &self,
        _ids: Vec<i64>,
    ) -> Option<BoxFuture<'static, Result<Vec<i64>, LeaseRefused>>> {
        None
    }

    /// Reads a lease on this member, which the caller assumes to be the leader.
    fn lease_time_to_live(
        &self,
        request: LeaseTimeToLiveRequest,
    ) -> BoxFuture<'static, Result<LeaseTimeToLiveResponse, LeaseRefused>>;

    /// Hashes the key space at a revision; 0 is the newest.
    fn hash_kv(&self, revision: i64) -> BoxFuture<'static, Result<HashKv, HashKvRefused>>;

    /// The marks of the rolling digest for those of `revisions` that it still has; empty on members
    /// that keep no digest.
    fn digests(&self, _revisions: &[i64]) -> Vec<DigestMark> {
        Vec::new()
    }

    /// Promotes a learner, if this member leads and `caller` has the permission.
    fn promote_member(
        &self,
        id: MemberId,
        caller: ForwardedClient,
    ) -> BoxFuture<'static, Result<Vec<MemberInfo>, PromoteRefused>>;

    /// [`Answers::promote_member`] with the client that the audit log names.
    #[doc(hidden)]
    fn promote_member_for(
        &self,
        id: MemberId,
        caller: ForwardedClient,
        _: Option<Origin>,
    ) -> BoxFuture<'static, Result<Vec<MemberInfo>, PromoteRefused>> {
        self.promote_member(id, caller)
    }

    /// Replaces a member that lost its data by a new learner, if this member leads. Idempotent.
    fn replace_member(
        &self,
        replacement: Replacement,
    ) -> BoxFuture<'static, Result<Vec<MemberInfo>, ReplaceRefused>>;

    /// Promotes the learner that replaced a member, if this member leads and the learner has caught
    /// up.
    fn promote_replacement(
        &self,
        id: MemberId,
    ) -> BoxFuture<'static, Result<Vec<MemberInfo>, ReplaceRefused>>;

    /// Whether a downgrade is in progress, after a linearizable check. The error is that of the
    /// check.
    fn downgrade_enabled(&self) -> BoxFuture<'static, Result<bool, String>>;
}

/// Why a lease was not renewed or read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LeaseRefused {
    /// The lease does not exist.
    #[error("lease not found")]
    NotFound,
    /// The member did not apply its log in time.
    #[error("waiting for node to catch up its applied index has timed out")]
    ApplyTimeout,
    /// Another error, for example `not a primary lessor`.
    #[error("{0}")]
    Other(String),
}

/// Why there is no hash.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HashKvRefused {
    /// The revision is compacted.
    #[error("mvcc: required revision has been compacted")]
    Compacted,
    /// The revision is in the future.
    #[error("mvcc: required revision is a future revision")]
    Future,
    /// Another error.
    #[error("{0}")]
    Other(String),
}

/// The credentials of a client whose request another member forwards. The receiver checks its
/// permissions again.
///
/// A token can be verified: the receiver knows its secret or its signature. A common name cannot:
/// the sender claims to have verified a certificate with that name. It is accepted only from a
/// sender that has shown a certificate signed by the peer port's authorities. Such a sender is a
/// member, and members may write any entry to the log, so the name gives it no additional rights.
/// From any other sender the name is ignored, although the peer port also accepts raft messages
/// from anyone when it uses no TLS or no `--peer-client-cert-auth`: a user's permissions must not
/// depend on that. etcd forwards the token only.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ForwardedClient {
    /// The client's `Authorization` or `token` header.
    pub token: Option<String>,
    /// The common name in the client's certificate, which the sender verified.
    pub common_name: Option<String>,
}

/// Shows whether there is a token, but not its value.
impl fmt::Debug for ForwardedClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ForwardedClient")
            .field("has_token", &self.token.is_some())
            .field("common_name", &self.common_name)
            .finish()
    }
}

/// Why a learner was not promoted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PromoteRefused {
    /// The member does not exist.
    #[error("membership: ID not found")]
    NotFound,
    /// The member is a voter already.
    #[error("membership: can only promote a learner member")]
    NotLearner,
    /// The learner has not caught up.
    #[error("etcdserver: can only promote a learner member which is in sync with leader")]
    NotReady,
    /// Another error; peers get an internal error.
    #[error("{0}")]
    Other(String),
}

/// Why a member that lost its data was not replaced, or its successor not promoted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReplaceRefused {
    /// Another member is the leader.
    #[error("this member is not the leader")]
    NotLeader,
    /// Not possible now; retry later.
    #[error("{0}")]
    Later(String),
    /// Retrying does not help.
    #[error("{0}")]
    Never(String),
}

/// Everything that a [`Transport`](crate::Transport) needs from its member. Implemented
/// automatically for types that implement the parts.
pub trait Handler: Inbox + Snapshots + Answers {}

impl<T: Inbox + Snapshots + Answers> Handler for T {}
