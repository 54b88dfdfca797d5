//! What streams and queues need to know about a message beyond its encoding.

use bytes::Bytes;
use drystone_api::raftpb;
use drystone_raft::{Message, MessageKind};
use drystone_types::{Entry, LogIndex, MemberId, Term};
use prost::Message as _;

/// Approximate memory of a message.
#[must_use]
pub fn message_bytes(message: &Message) -> usize {
    let entry_bytes = |entry: &Entry| entry.data.len() + size_of::<Entry>();
    let entries = message.entries.iter().map(entry_bytes).sum::<usize>();
    let snapshot = message.snapshot.as_ref().map_or(0, |snapshot| {
        snapshot.data.len()
            + 8 * (snapshot.conf_state.voters.len() + snapshot.conf_state.learners.len())
    });
    size_of::<Message>() + message.context.len() + entries + snapshot
}

/// Whether a frame is a heartbeat of the stream and not of raft: it has no sender and no recipient.
/// etcd up to 3.6 writes all its fields, later versions only the type.
pub(super) fn is_link_heartbeat(bytes: &Bytes) -> bool {
    // The long form has a few dozen bytes; a raft message has its sender in the first ten.
    const LONG_FORM_BYTES_MAX: usize = 128;
    if bytes.len() > LONG_FORM_BYTES_MAX {
        return false;
    }
    if bytes.as_ref() == [8, 8] {
        return true;
    }
    raftpb::Message::decode(bytes.clone()).is_ok_and(|message| {
        message.r#type == raftpb::MessageType::MsgHeartbeat as i32
            && message.from == 0
            && message.to == 0
    })
}

/// Expands the short form of a msgapp stream to a message.
pub(super) fn append_of(
    from: MemberId,
    to: MemberId,
    term: Term,
    index: LogIndex,
    entries: Vec<Entry>,
    commit: LogIndex,
) -> Message {
    let mut message = Message::new(MessageKind::Append, from, to, term);
    message.log_term = term;
    message.index = index;
    message.entries = entries;
    message.commit = commit;
    message
}
