//! The msgappv2 stream: consecutive appends omit what the previous one contained.
//!
//! The rules are those of etcd's `rafthttp/msgappv2_codec.go`.

use super::frames::encode_frame;
use super::message::append_of;
use super::{CodecError, Item, take_frame};
use bytes::{Buf, BufMut, BytesMut};
use drystone_raft::codec::{decode_entry, decode_message, encode_entry};
use drystone_raft::{Message, MessageKind};
use drystone_types::{Entry, LogIndex, MemberId, Term};

/// The heartbeat of an idle msgapp stream.
pub const MSGAPP_HEARTBEAT: [u8; 1] = [HEARTBEAT];

const HEARTBEAT: u8 = 0;
const SHORT: u8 = 1;
const FULL: u8 = 2;

/// The state that both ends keep: the term and the index of the next short form.
#[derive(Clone, Copy, Debug, Default)]
struct Context {
    term: Term,
    index: LogIndex,
}

impl Context {
    fn after(message: &Message) -> Self {
        let index = message.entries.last().map_or(message.index, |entry| entry.index);
        Self { term: message.term, index }
    }
}

/// Encodes a msgapp stream. Use one encoder per connection.
#[derive(Debug, Default)]
pub struct MsgAppEncoder {
    context: Context,
}

impl MsgAppEncoder {
    /// An encoder at the start of a stream.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Appends `message`, in short form if it continues the last one.
    pub fn encode(&mut self, message: &Message, out: &mut BytesMut) {
        let Context { term, index } = self.context;
        let follows = message.kind == MessageKind::Append
            && term != Term(0)
            && message.index == index
            && message.log_term == term
            && message.term == term
            && message.context.is_empty();
        if !follows {
            out.put_u8(FULL);
            encode_frame(message, out);
            self.context = Context::after(message);
            return;
        }
        out.put_u8(SHORT);
        out.put_u64(message.entries.len() as u64);
        for entry in &message.entries {
            let start = out.len();
            out.put_u64(0);
            let length = encode_entry(entry, out) as u64;
            out[start..start + 8].copy_from_slice(&length.to_be_bytes());
        }
        out.put_u64(message.commit.0);
        self.context.index = Context::after(message).index;
    }
}

#[derive(Debug)]
enum State {
    Kind,
    Full,
    Count,
    Entries { left: u64 },
    Commit,
}

/// Decodes a msgapp stream from one peer. Use one decoder per connection.
#[derive(Debug)]
pub struct MsgAppDecoder {
    from: MemberId,
    to: MemberId,
    item_bytes_max: usize,
    context: Context,
    state: State,
    entries: Vec<Entry>,
    item_bytes: usize,
}

impl MsgAppDecoder {
    /// A decoder at the start of the stream from `from` to `to` that refuses longer items.
    #[must_use]
    pub fn new(from: MemberId, to: MemberId, item_bytes_max: usize) -> Self {
        Self {
            from,
            to,
            item_bytes_max,
            context: Context::default(),
            state: State::Kind,
            entries: Vec::new(),
            item_bytes: 0,
        }
    }

    /// Takes the next item from the front of `buf`; `None` when more bytes are needed. Entries are
    /// stored as they arrive; no memory is allocated according to a received length or count.
    ///
    /// # Errors
    /// When the stream is invalid from here on.
    pub fn decode(&mut self, buf: &mut BytesMut) -> Result<Option<Item>, CodecError> {
        let bytes_max = self.item_bytes_max;
        loop {
            match &mut self.state {
                State::Kind => {
                    if !buf.has_remaining() {
                        return Ok(None);
                    }
                    match buf.get_u8() {
                        HEARTBEAT => return Ok(Some(Item::Heartbeat)),
                        SHORT if self.context.term == Term(0) => return Err(CodecError::NoContext),
                        SHORT => self.state = State::Count,
                        FULL => self.state = State::Full,
                        other => return Err(CodecError::UnknownItem(other)),
                    }
                }
                State::Full => {
                    let Some(frame) = take_frame(buf, bytes_max)? else { return Ok(None) };
                    self.state = State::Kind;
                    let message = decode_message(frame)?;
                    if message.kind != MessageKind::Append {
                        return Err(super::MessageError::Kind(i32::from(message.kind as u8)).into());
                    }
                    self.context = Context::after(&message);
                    return Ok(Some(Item::Message(message)));
                }
                State::Count => {
                    let Ok(left) = buf.try_get_u64() else { return Ok(None) };
                    self.entries.clear();
                    self.item_bytes = 0;
                    self.state = State::Entries { left };
                }
                State::Entries { left: 0 } => self.state = State::Commit,
                State::Entries { left } => {
                    let Some(frame) = take_frame(buf, bytes_max)? else { return Ok(None) };
                    self.item_bytes = self.item_bytes.saturating_add(8 + frame.len());
                    if self.item_bytes > bytes_max {
                        return Err(CodecError::TooLong {
                            bytes: self.item_bytes as u64,
                            bytes_max,
                        });
                    }
                    *left -= 1;
                    self.entries.push(decode_entry(frame)?);
                }
                State::Commit => {
                    let Ok(commit) = buf.try_get_u64() else { return Ok(None) };
                    return self.finish(LogIndex(commit)).map(Some);
                }
            }
        }
    }

    fn finish(&mut self, commit: LogIndex) -> Result<Item, CodecError> {
        self.state = State::Kind;
        let entries = std::mem::take(&mut self.entries);
        let Context { term, index } = self.context;
        let next = index.0.checked_add(entries.len() as u64).ok_or(CodecError::NoContext)?;
        let message = append_of(self.from, self.to, term, index, entries, commit);
        self.context.index = LogIndex(next);
        Ok(Item::Message(message))
    }
}
