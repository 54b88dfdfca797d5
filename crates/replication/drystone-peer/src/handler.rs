//! The interface between the transport and its member.

use crate::ApiVersion;
use bytes::Bytes;
use drystone_go::origin::Origin;
use drystone_raft::Message;
use drystone_types::{Entry, MemberId};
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
    fn is_damaged(&self, entry: &Entry) -> bool;

    /// Whether `id` is a removed member.
    fn is_removed(&self, id: MemberId) -> bool;

    /// `peer` reports that this member was removed from the cluster: it should stop. Called for every report.
    fn removed_from_cluster(&self, peer: MemberId);

    /// Why no raft messages are taken from an etcd of this version; `None` if they are.
    fn refuses_etcd(&self, _version: ApiVersion) -> Option<String> {
        None
    }
}

/// Why a message was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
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

/// Why a lease was not renewed or read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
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
    /// The client that the audit log names. It grants no permission.
    pub origin: Option<Origin>,
}

/// Shows whether there is a token, but not its value.
impl fmt::Debug for ForwardedClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ForwardedClient")
            .field("has_token", &self.token.is_some())
            .field("common_name", &self.common_name)
            .field("origin", &self.origin)
            .finish()
    }
}

/// Why a learner was not promoted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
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
