//! Merges messages that wait for a POST.
//!
//! A lane posts one message in each round trip. Without merging, the responses to appends and heartbeats
//! alone would fill its queue on a slow link, and a proposal would wait behind all of them.

use drystone_raft::{Message, MessageKind};
use drystone_types::{Entry, EntryKind};

/// A merged message is no larger than raft makes its own.
pub(super) const MERGED_BYTES_MAX: usize = 256 << 10;

/// Makes `queued` say what `next` says too, if one message can. Both are of one kind and for one peer.
/// Returns `next` otherwise.
pub(super) fn merge(queued: &mut Message, next: Message) -> Option<Message> {
    // In a heartbeat response, `reject` only says that the follower should not become the leader.
    let is_rejection =
        (queued.reject || next.reject) && next.kind != MessageKind::HeartbeatResponse;
    if (queued.from, queued.term) != (next.from, next.term) || is_rejection {
        return Some(next);
    }
    match next.kind {
        // Reads are confirmed in order, so the last context stands for those before it.
        MessageKind::Heartbeat | MessageKind::HeartbeatResponse => *queued = next,
        MessageKind::AppendResponse if queued.index <= next.index => *queued = next,
        MessageKind::Append if queued.index.0 + queued.entries.len() as u64 == next.index.0 => {
            queued.commit = queued.commit.max(next.commit);
            queued.entries.extend(next.entries);
        }
        MessageKind::Propose if are_alike(queued.entries.iter().chain(&next.entries)) => {
            queued.entries.extend(next.entries);
        }
        _ => return Some(next),
    }
    None
}

/// A leader takes all proposals of a message or none. It refuses those that are bound to another term,
/// and a second change of membership.
fn are_alike<'a>(entries: impl Iterator<Item = &'a Entry>) -> bool {
    let mut entries = entries.peekable();
    let term = entries.peek().map(|first| first.term);
    entries.all(|entry| entry.kind == EntryKind::Normal && Some(entry.term) == term)
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_types::{LogIndex, MemberId, Term};

    fn message(kind: MessageKind, index: u64, entries: u64) -> Message {
        let entry = |n| Entry { index: LogIndex(index + n), ..Entry::default() };
        Message {
            index: LogIndex(index),
            commit: LogIndex(index),
            entries: (1..=entries).map(entry).collect(),
            ..Message::new(kind, MemberId(1), MemberId(2), Term(1))
        }
    }

    fn merged(mut queued: Message, next: Message) -> Option<Message> {
        merge(&mut queued, next).is_none().then_some(queued)
    }

    #[test]
    fn messages_are_merged_only_if_one_can_say_what_both_say() {
        use MessageKind::*;
        let response = |index| message(AppendResponse, index, 0);
        assert_eq!(merged(response(3), response(5)), Some(response(5)));
        assert_eq!(merged(response(5), response(3)), None);
        assert_eq!(merged(Message { reject: true, ..response(3) }, response(5)), None);
        assert_eq!(merged(response(3), Message { reject: true, ..response(5) }), None);
        assert_eq!(merged(response(3), Message { term: Term(2), ..response(5) }), None);

        let both = Message { commit: LogIndex(5), ..message(Append, 3, 4) };
        assert_eq!(merged(message(Append, 3, 2), message(Append, 5, 2)), Some(both));
        assert_eq!(merged(message(Append, 3, 2), message(Append, 6, 2)), None);
        assert_eq!(merged(message(Append, 3, 2), message(Append, 3, 2)), None);

        let proposal = |kind, term| Message {
            entries: vec![Entry { kind, term: Term(term), ..Entry::default() }],
            ..message(Propose, 0, 0)
        };
        let put = |term| proposal(EntryKind::Normal, term);
        assert_eq!(merged(put(1), put(1)).unwrap().entries.len(), 2);
        assert_eq!(merged(put(1), put(2)), None);
        assert_eq!(merged(put(1), proposal(EntryKind::ConfChange, 1)), None);
        assert_eq!(merged(message(ReadIndex, 0, 1), message(ReadIndex, 0, 1)), None);
    }
}
