//! The data that is collected during a call.

use super::frames::{HEAD_BYTES, Seen};
use crate::metrics::Series;
use bytes::Bytes;
use drystone_go::origin::Origin;
use parking_lot::Mutex;
use std::borrow::Cow;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

/// Maximum number of kept bytes of a request.
const KEPT_BYTES_MAX: usize = 1 << 10;
/// Maximum length of a reported user name.
const USER_BYTES_MAX: usize = 128;

/// The record of one call. It is among the request's extensions, so that services can add
/// information.
#[derive(Debug)]
pub struct Record {
    pub(super) series: Arc<Series>,
    pub(super) began: Instant,
    pub origin: Origin,
    kept: Mutex<Bytes>,
    received_bytes: AtomicU64,
    count: AtomicI64,
    user: OnceLock<Box<str>>,
    /// What the store has before the keys of a tenant's call.
    key_prefix: OnceLock<Box<str>>,
    /// When the leadership was confirmed for a read.
    confirmed: OnceLock<Instant>,
    /// When a change was proposed, and when its answer came.
    proposed: OnceLock<(Instant, Instant)>,
}

impl Record {
    /// Starts the record of a new call.
    pub(super) fn new(series: Arc<Series>, origin: Origin) -> Self {
        Self {
            series,
            began: Instant::now(),
            origin,
            kept: Mutex::default(),
            received_bytes: AtomicU64::new(0),
            count: AtomicI64::new(0),
            user: OnceLock::new(),
            key_prefix: OnceLock::new(),
            confirmed: OnceLock::new(),
            proposed: OnceLock::new(),
        }
    }

    /// Records a request that is one message.
    pub(super) fn received_message(&mut self, message: &Bytes) {
        let seen = Seen::message(message);
        self.series.received(seen);
        *self.received_bytes.get_mut() = seen.bytes;
        *self.kept.get_mut() = message.slice(..message.len().min(KEPT_BYTES_MAX));
    }

    /// Records the next message of the request, with its header. Only a copy of the first one's start is kept.
    pub fn received(&self, message: &[u8]) {
        let seen = Seen::message(message);
        self.series.received(seen);
        if self.received_bytes.fetch_add(seen.bytes, Ordering::Relaxed) == 0 {
            *self.kept.lock() =
                Bytes::copy_from_slice(&message[..message.len().min(KEPT_BYTES_MAX)]);
        }
    }

    /// Received bytes of the request's messages.
    pub(super) fn received_bytes(&self) -> u64 {
        self.received_bytes.load(Ordering::Relaxed)
    }

    /// Calls `look` with the kept part of the request's first message.
    pub(super) fn with_message<T>(&self, look: impl FnOnce(&[u8]) -> T) -> T {
        look(self.kept.lock().get(usize::from(HEAD_BYTES)..).unwrap_or_default())
    }

    /// Records how many keys the service found.
    pub fn counted(&self, keys: i64) {
        self.count.store(keys, Ordering::Relaxed);
    }

    /// Records the authenticated user. Only the first one counts.
    pub fn authenticated(&self, user: &str) {
        self.user.get_or_init(|| user.into());
    }

    /// Records that the caller is a tenant with this prefix.
    pub fn confined_to(&self, prefix: &str) {
        self.key_prefix.get_or_init(|| prefix.into());
    }

    /// A key of the call's messages as the store has it.
    pub(super) fn key_in_store<'a>(&self, key: &'a [u8]) -> Cow<'a, [u8]> {
        self.key_prefix.get().map_or(key.into(), |prefix| [prefix.as_bytes(), key].concat().into())
    }

    /// The user if it is known, or else the name in the client's certificate.
    pub(super) fn user(&self) -> Option<&str> {
        let common_name = self.origin.common_name.as_deref().filter(|name| !name.is_empty());
        self.user.get().map(AsRef::as_ref).or(common_name)
    }

    /// The client's address and user. Empty where unknown.
    pub fn client(&self) -> (String, String) {
        let address = self.origin.address.map(|it| it.to_string()).unwrap_or_default();
        (address, truncated_user(self.user().unwrap_or_default()).into_owned())
    }

    /// Records that a linearizable read was confirmed.
    pub fn confirmed(&self) {
        let _ = self.confirmed.set(Instant::now());
    }

    /// Records when a proposal was sent and when its result arrived.
    pub fn proposed(&self, sent: Instant, answered: Instant) {
        let _ = self.proposed.set((sent, answered));
    }

    /// The recorded steps in their order, each with the time when it ended.
    pub(super) fn steps(&self) -> Vec<(Instant, &'static str)> {
        let mut steps = Vec::new();
        if let Some(at) = self.confirmed.get() {
            steps.push((*at, "agreement among raft nodes before linearized reading"));
        }
        if let Some((sent, answered)) = self.proposed.get() {
            steps.push((*sent, "Send raft proposal"));
            steps.push((*answered, "Receive raft result"));
        }
        steps
    }

    /// How many keys the service found, if it is a read.
    pub(super) fn count(&self) -> i64 {
        self.count.load(Ordering::Relaxed)
    }
}

/// The first bytes of a user name.
pub(super) fn truncated_user(user: &str) -> Cow<'_, str> {
    String::from_utf8_lossy(&user.as_bytes()[..user.len().min(USER_BYTES_MAX)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_name_is_cut_also_inside_a_character() {
        assert_eq!(truncated_user("root"), "root");
        let before = "a".repeat(USER_BYTES_MAX - 1);
        let long = format!("{before}é{}", "b".repeat(100_000));
        assert_eq!(truncated_user(&long), format!("{before}\u{fffd}"));
    }
}
