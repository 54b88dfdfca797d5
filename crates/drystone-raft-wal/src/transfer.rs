//! Sends the state of a [`DiskState`] to a peer, before Raft's snapshot message, which then carries no data.
//!
//! The leader sends one piece at a time, and waits for its acknowledgment. Both are messages of kind `Snapshot` without
//! a snapshot, which Raft itself would refuse:
//!
//! | field | piece | acknowledgment |
//! |---|---|---|
//! | `reject` | false | true |
//! | `term`, `reject_hint` | The leader's term and a serial number, which identify the transfer | The same |
//! | `commit` | The snapshot's index | |
//! | `index` | Its number, from 0 | The number that is wanted next, or [`COMPLETE`] |
//! | `context` | The data; empty at the end | |

use crate::{DiskState, Pieces};
use bytes::Bytes;
use drystone_raft::{Message, MessageKind, PeerState, Replica};
use drystone_types::{LogIndex, MemberId, Term};
use std::collections::BTreeMap;
use std::{fmt, io};

/// The receiver's state includes the snapshot.
const COMPLETE: LogIndex = LogIndex(u64::MAX);
/// After so many election timeouts without progress, the leader frees the export. A receiver may need minutes to open
/// what it has imported, and giving up earlier would start the transfer again each time.
const RESENDS_MAX: usize = 600;
/// Each peer has one message under way, so more than this are repetitions.
const INBOX_MAX: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct Transfers {
    inbox: Vec<Message>,
    serial: LogIndex,
    outgoing: BTreeMap<MemberId, Outgoing>,
    /// The transfer that is being imported, and the number of its next piece.
    incoming: Option<((Term, LogIndex), LogIndex)>,
}

struct Outgoing {
    /// Raft's message, which the peer gets once it has the data.
    snapshot: Message,
    /// The piece that awaits its acknowledgment.
    piece: Message,
    rest: Pieces,
    ticks: usize,
    resends: usize,
}

impl Transfers {
    pub(crate) fn concerns(message: &Message) -> bool {
        message.kind == MessageKind::Snapshot && message.snapshot.is_none()
    }

    pub(crate) fn push(&mut self, message: Message) {
        if self.inbox.len() < INBOX_MAX {
            self.inbox.push(message);
        }
    }

    pub(crate) fn tick(&mut self) {
        self.outgoing.values_mut().for_each(|transfer| transfer.ticks += 1);
    }

    /// Starts a transfer in place of Raft's message, and returns its first piece.
    pub(crate) fn begin(&mut self, snapshot: Message, mut rest: Pieces) -> io::Result<Message> {
        self.serial = self.serial.next();
        let piece = Message {
            reject_hint: self.serial,
            commit: snapshot.snapshot.as_ref().map_or(LogIndex(0), |it| it.index),
            context: next_piece(&mut rest)?,
            ..Message::new(MessageKind::Snapshot, snapshot.from, snapshot.to, snapshot.term)
        };
        let transfer = Outgoing { snapshot, piece: piece.clone(), rest, ticks: 0, resends: 0 };
        self.outgoing.insert(piece.to, transfer);
        Ok(piece)
    }

    /// Ends the transfers that Raft no longer waits for, answers the messages in the inbox, and repeats lost pieces.
    pub(crate) fn advance(
        &mut self,
        replica: &mut Replica,
        state: &mut dyn DiskState,
        election_ticks: usize,
        send: &mut impl FnMut(Message),
    ) -> io::Result<()> {
        self.outgoing.retain(|peer, transfer| {
            let awaited = PeerState::Snapshot { index: transfer.piece.commit };
            transfer.piece.term == replica.term()
                && replica.status().peers.iter().any(|it| it.id == *peer && it.state == awaited)
        });

        for message in std::mem::take(&mut self.inbox) {
            // These messages bypass Raft's checks. A former leader must not disturb the current one's transfer.
            if message.to != replica.id() || message.term < replica.term() {
                continue;
            }
            if !message.reject {
                let wanted = self.import(&message, state)?;
                let Message { kind, from, to, term, reject_hint, .. } = message;
                send(Message {
                    reject: true,
                    reject_hint,
                    index: wanted,
                    ..Message::new(kind, to, from, term)
                });
            } else if let Some(transfer) = self.outgoing.get_mut(&message.from) {
                transfer.acknowledged(&message, send)?;
            }
        }

        self.outgoing.retain(|peer, transfer| {
            if transfer.resends >= RESENDS_MAX {
                replica.report_snapshot(*peer, false);
                return false;
            }
            if transfer.ticks >= election_ticks {
                (transfer.ticks, transfer.resends) = (0, transfer.resends + 1);
                send(transfer.piece.clone());
            }
            true
        });
        Ok(())
    }

    /// Returns the number of the piece that is wanted next.
    fn import(&mut self, piece: &Message, state: &mut dyn DiskState) -> io::Result<LogIndex> {
        // This also keeps an import from taking the state backwards.
        if state.applied().index >= piece.commit {
            return Ok(COMPLETE);
        }

        // A late piece of an earlier transfer must not discard the current one.
        let id = (piece.term, piece.reject_hint);
        if piece.index.0 == 0 && self.incoming.is_none_or(|(current, _)| current < id) {
            state.begin_import()?;
            self.incoming = Some((id, LogIndex(0)));
        }
        let Some((_, next)) = self.incoming.as_mut().filter(|(current, _)| *current == id) else {
            return Ok(LogIndex(0));
        };
        if piece.index != *next {
            return Ok(*next);
        }

        if !piece.context.is_empty() {
            state.import(piece.context.clone())?;
            *next = next.next();
            return Ok(*next);
        }
        state.finish_import()?;
        if state.applied().index < piece.commit {
            return Err(io::Error::other("the imported state lacks the index that was flushed"));
        }
        Ok(COMPLETE)
    }
}

impl Outgoing {
    fn acknowledged(&mut self, ack: &Message, send: &mut impl FnMut(Message)) -> io::Result<()> {
        if (ack.term, ack.reject_hint) != (self.piece.term, self.piece.reject_hint) {
            return Ok(());
        }

        if ack.index == COMPLETE {
            // If this is lost, the piece is repeated and acknowledged again.
            send(self.snapshot.clone());
        } else if ack.index == self.piece.index.next() {
            (self.piece.index, self.piece.context) = (ack.index, next_piece(&mut self.rest)?);
            (self.ticks, self.resends) = (0, 0);
            send(self.piece.clone());
        } else if ack.index.0 == 0 {
            // The peer has restarted, and an export cannot be rewound.
            self.resends = RESENDS_MAX;
        }
        Ok(())
    }
}

fn next_piece(pieces: &mut Pieces) -> io::Result<Bytes> {
    pieces.find(|it| !it.as_ref().is_ok_and(Bytes::is_empty)).unwrap_or(Ok(Bytes::new()))
}

impl fmt::Debug for Outgoing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outgoing").field("piece", &self.piece.index).finish_non_exhaustive()
    }
}
