//! Conversion of raft messages to and from etcd's `raftpb` encoding.

use crate::{Message, MessageKind, SnapshotMeta};
use bytes::{Bytes, BytesMut};
use drystone_api::raftpb;
use drystone_common::field;
use drystone_types::{ConfState, Entry, EntryKind, LogIndex, MemberId, Term};
use prost::Message as _;

/// Entries that a message may have regardless of its length: proposals and reads have neither term
/// nor index, so their entries may have no bytes at all.
const ENTRIES_FREE: usize = 64;
/// Fewest bytes of an entry that is in a log.
const ENTRY_BYTES_MIN: usize = 6;

/// Why bytes could not be decoded as a message.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum MessageError {
    /// The bytes are not valid `raftpb`.
    #[error("not a raftpb message")]
    Undecodable(#[from] prost::DecodeError),
    /// A field of the message is malformed.
    #[error("a raftpb message has a malformed field")]
    BrokenField,
    /// The message claims more entries than its bytes can contain.
    #[error("{0} entries cannot fit in {1} bytes")]
    Entries(usize, usize),
    /// The message type is not allowed at all, or not on this stream.
    #[error("message type {0} is not allowed here")]
    Kind(i32),
    /// An entry type that raftpb does not have.
    #[error("unknown entry type {0}")]
    EntryKind(i32),
    /// A snapshot taken during a joint configuration change. etcd never makes such changes.
    #[error("snapshots with a joint configuration are not supported")]
    Joint,
}

impl Message {
    /// Encodes the message in a format that etcd's raft library can also read. The transport must
    /// add the length prefix.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        to_wire(self).encode_to_vec().into()
    }

    /// The same as [`decode_message`].
    pub fn decode(bytes: impl Into<Bytes>) -> Result<Self, MessageError> {
        decode_message(bytes.into())
    }
}

impl SnapshotMeta {
    /// Encodes the metadata for storage, as a `raftpb.Snapshot`.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        snapshot_to_wire(self).encode_to_vec().into()
    }

    /// Decodes the output of [`SnapshotMeta::encode`].
    pub fn decode(bytes: impl Into<Bytes>) -> Result<Self, MessageError> {
        snapshot_from_wire(raftpb::Snapshot::decode(bytes.into())?)
    }
}

/// Appends the encoding of one message, without its length, and returns the number of bytes.
pub fn encode_message(message: &Message, out: &mut BytesMut) -> usize {
    append(&to_wire(message), out)
}

/// [`encode_message`] for one entry.
pub fn encode_entry(entry: &Entry, out: &mut BytesMut) -> usize {
    append(&entry_to_wire(entry), out)
}

fn append(wire: &impl prost::Message, out: &mut BytesMut) -> usize {
    let length = wire.encoded_len();
    out.reserve(length);
    wire.encode(out).expect("a growing buffer has room");
    length
}

/// Decodes one message that occupies all of `bytes`. Entry data shares memory with `bytes`.
///
/// This does not validate the message; use [`Message::check`] for that.
///
/// # Errors
/// When the bytes are not a peer message.
pub fn decode_message(bytes: Bytes) -> Result<Message, MessageError> {
    check_entry_count(&bytes)?;
    from_wire(raftpb::Message::decode(bytes)?)
}

/// [`decode_message`] for one entry.
pub fn decode_entry(bytes: Bytes) -> Result<Entry, MessageError> {
    entry_from_wire(raftpb::Entry::decode(bytes)?)
}

fn to_wire(message: &Message) -> raftpb::Message {
    raftpb::Message {
        r#type: i32::from(message.kind as u8),
        to: message.to.0,
        from: message.from.0,
        term: message.term.0,
        log_term: message.log_term.0,
        index: message.index.0,
        entries: message.entries.iter().map(entry_to_wire).collect(),
        commit: message.commit.0,
        snapshot: message.snapshot.as_ref().map(snapshot_to_wire),
        reject: message.reject,
        reject_hint: message.reject_hint.0,
        context: message.context.clone(),
    }
}

fn entry_to_wire(entry: &Entry) -> raftpb::Entry {
    raftpb::Entry {
        term: entry.term.0,
        index: entry.index.0,
        r#type: i32::from(entry.kind as u8),
        data: entry.data.clone(),
    }
}

fn snapshot_to_wire(snapshot: &SnapshotMeta) -> raftpb::Snapshot {
    let ids = |ids: &[MemberId]| ids.iter().map(|id| id.0).collect();
    let conf_state = raftpb::ConfState {
        voters: ids(&snapshot.conf_state.voters),
        learners: ids(&snapshot.conf_state.learners),
        ..raftpb::ConfState::default()
    };
    let metadata = raftpb::SnapshotMetadata {
        conf_state: Some(conf_state),
        index: snapshot.index.0,
        term: snapshot.term.0,
    };
    raftpb::Snapshot { data: snapshot.data.clone(), metadata: Some(metadata) }
}

fn from_wire(wire: raftpb::Message) -> Result<Message, MessageError> {
    let number = wire.r#type;
    let kind = u64::try_from(number).ok().and_then(MessageKind::from_number);
    let kind = kind.filter(|kind| !kind.is_local()).ok_or(MessageError::Kind(number))?;
    // Etcd up to 3.5 puts an empty snapshot into every message.
    let snapshot = if kind == MessageKind::Snapshot { wire.snapshot } else { None };
    Ok(Message {
        kind,
        to: MemberId(wire.to),
        from: MemberId(wire.from),
        term: Term(wire.term),
        log_term: Term(wire.log_term),
        index: LogIndex(wire.index),
        entries: wire.entries.into_iter().map(entry_from_wire).collect::<Result<_, _>>()?,
        commit: LogIndex(wire.commit),
        snapshot: snapshot.map(snapshot_from_wire).transpose()?,
        reject: wire.reject,
        reject_hint: LogIndex(wire.reject_hint),
        context: wire.context,
    })
}

fn entry_from_wire(wire: raftpb::Entry) -> Result<Entry, MessageError> {
    let kind = u8::try_from(wire.r#type).ok().and_then(EntryKind::from_number);
    Ok(Entry {
        term: Term(wire.term),
        index: LogIndex(wire.index),
        kind: kind.ok_or(MessageError::EntryKind(wire.r#type))?,
        data: wire.data,
    })
}

fn snapshot_from_wire(wire: raftpb::Snapshot) -> Result<SnapshotMeta, MessageError> {
    let metadata = wire.metadata.unwrap_or_default();
    let conf = metadata.conf_state.unwrap_or_default();
    if conf.auto_leave || !conf.voters_outgoing.is_empty() || !conf.learners_next.is_empty() {
        return Err(MessageError::Joint);
    }
    let ids = |ids: Vec<u64>| {
        let mut ids = ids.into_iter().map(MemberId).collect::<Vec<_>>();
        ids.sort_unstable();
        ids
    };
    Ok(SnapshotMeta {
        conf_state: ConfState { voters: ids(conf.voters), learners: ids(conf.learners) },
        index: LogIndex(metadata.index),
        term: Term(metadata.term),
        data: wire.data,
    })
}

/// An entry in memory is larger than a small one on the wire: counts them first, so that the
/// allocated memory is proportional to the received bytes.
fn check_entry_count(bytes: &[u8]) -> Result<(), MessageError> {
    let mut rest = bytes;
    let mut entries = 0_usize;
    while !rest.is_empty() {
        let (number, _) = field::take(&mut rest).map_err(|_| MessageError::BrokenField)?;
        entries += usize::from(number == 7);
    }
    if entries > ENTRIES_FREE + bytes.len() / ENTRY_BYTES_MIN {
        return Err(MessageError::Entries(entries, bytes.len()));
    }
    Ok(())
}
