//! Recognizes the transactions of a deletion that was too large for one. Nothing here does I/O.
//!
//! Nothing in the history links them. But a client fills each transaction up to etcd's limits before
//! it starts the next, as a revert does, and sends them all on one connection.
//!
//! In doubt, transactions stay apart. A second row needs a second restore, whereas a row with two
//! deletions would bring back keys that were meant to be gone.

use crate::authors::client_of;
use crate::text::folder;
use bytes::Bytes;
use drystone_api::activitypb::Authorship;

/// Within etcd's default limits for one transaction.
pub(crate) const BATCH_KEYS_MAX: usize = 128;
pub(crate) const BATCH_BYTES_MAX: usize = 1 << 20;
/// How long a full batch waits for the next one, which may be retried through an election.
const WAIT_MS_MAX: u64 = 60_000;
/// The same if the authors are unknown, and if the times are too.
const ANONYMOUS_WAIT_MS_MAX: u64 = 5_000;
const WAIT_REVISIONS_MAX: i64 = 100;
/// After a batch that is not full, the next one must follow sooner than a person's next click.
const PAUSE_MS_MAX: u64 = 200;

/// What a batch's size counts for a key with values of so many bytes: the guard has the key too.
pub(crate) fn batch_bytes(key: &[u8], value_bytes: usize) -> usize {
    2 * key.len() + value_bytes
}

/// The longest folder that contains two folders.
pub(super) fn common_folder(a: &Bytes, b: &Bytes) -> Bytes {
    folder(&a.slice(..a.iter().zip(b.iter()).take_while(|(a, b)| a == b).count()))
}

/// The deletions of one revision.
#[derive(Debug)]
pub(super) struct Batch {
    author: Authorship,
    keys: usize,
    bytes: usize,
    first_bytes: usize,
}

impl Batch {
    pub(super) fn new(author: &Authorship, bytes: usize) -> Self {
        Self { author: author.clone(), keys: 1, bytes, first_bytes: bytes }
    }

    pub(super) fn add(&mut self, bytes: usize) {
        self.keys += 1;
        self.bytes += bytes;
    }

    /// Whether more batches are likely to follow.
    pub(super) fn may_be_full(&self) -> bool {
        self.has_no_room_for(self.bytes / self.keys)
    }

    fn has_no_room_for(&self, bytes: usize) -> bool {
        // One large value is more likely an ordinary deletion.
        let is_batch = self.keys > 1 || self.author.operation == "txn";
        is_batch
            && self.may_be_transaction()
            && (self.keys == BATCH_KEYS_MAX || self.bytes + bytes > BATCH_BYTES_MAX)
    }

    /// A range deletion needs no batches, whatever its size.
    fn may_be_transaction(&self) -> bool {
        let fits = self.keys == 1 || (self.keys <= BATCH_KEYS_MAX && self.bytes <= BATCH_BYTES_MAX);
        fits && matches!(&*self.author.operation, "" | "txn")
    }

    /// Whether `next` continues the deletion below `prefix`, which it would widen to `widened`.
    pub(super) fn is_followed_by(&self, next: &Self, prefix: &[u8], widened: &[u8]) -> bool {
        if !next.may_be_transaction() || client_of(&self.author) != client_of(&next.author) {
            return false;
        }

        let is_same_connection =
            !self.author.address.is_empty() && self.author.address == next.author.address;
        let is_inside = widened.len() == prefix.len();
        // Otherwise a single key is more likely another client's.
        let is_batch = next.keys > 1 || is_same_connection;
        if self.has_no_room_for(next.first_bytes) {
            let is_related = is_inside || widened.len() > 1;

            // A hung leader can hold up the next batch for longer than a command's timeout.
            let pause_ms = self.author.time_ms.abs_diff(next.author.time_ms);
            let is_retry = is_batch && is_inside && (1..=WAIT_MS_MAX).contains(&pause_ms);
            return is_retry
                || follows_soon(&self.author, &next.author) && (is_batch || is_related);
        }

        // A revert splits a batch in which a key has changed. Only the connection links those parts.
        let follows_at_once = self.keys > 1
            && self.may_be_transaction()
            && is_same_connection
            && self.author.time_ms.abs_diff(next.author.time_ms) <= PAUSE_MS_MAX;
        follows_at_once && (is_inside || next.keys > 1)
    }
}

fn follows_soon(full: &Authorship, next: &Authorship) -> bool {
    if full.time_ms == 0 || next.time_ms == 0 {
        return next.revision - full.revision <= WAIT_REVISIONS_MAX;
    }
    let wait_ms_max = if full.operation.is_empty() { ANONYMOUS_WAIT_MS_MAX } else { WAIT_MS_MAX };
    full.time_ms.abs_diff(next.time_ms) <= wait_ms_max
}
