//! Answers to reads, for serializable reads.
//!
//! A write that passes through the proxy removes what it changes. Other writes are not seen, so an
//! answer is used for a short time only.

use super::identity::Identity;
use bytes::Bytes;
use drystone_api::etcdserverpb::{RangeRequest, RangeResponse};
use parking_lot::Mutex;
use prost::Message as _;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::{Duration, Instant};

/// Limits of the cache.
const ANSWERS_MAX: usize = 2048;
const BYTES_MAX: usize = 64 << 20;
/// Larger answers are not kept.
const ANSWER_BYTES_MAX: usize = 1 << 20;
/// How long an answer is used.
const AGE_MAX: Duration = Duration::from_secs(2);
/// Writes that are remembered, to recognise reads that they overtook.
const WRITES_MAX: usize = 1024;

/// A range of keys, as in requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) key: Bytes,
    pub(crate) end: Bytes,
}

impl Span {
    /// All keys.
    pub(crate) fn all() -> Self {
        Self { key: Bytes::new(), end: Bytes::from_static(&[0]) }
    }

    fn overlaps(&self, other: &Self) -> bool {
        self.begins_before_end_of(other) && other.begins_before_end_of(self)
    }

    fn begins_before_end_of(&self, other: &Self) -> bool {
        match other.end.as_ref() {
            [] => self.key <= other.key,
            [0] => true,
            end => self.key < end,
        }
    }
}

/// A read and who asked. The token is part of it, because another client may have fewer rights.
type Key = (Identity, Bytes);

#[derive(Debug)]
struct CachedRange {
    /// When it was added, as a number.
    order: u64,
    at: Instant,
    span: Span,
    bytes: usize,
    answer: RangeResponse,
}

#[derive(Debug, Default)]
struct State {
    answers: HashMap<Key, CachedRange>,
    /// The oldest first.
    order: BTreeMap<u64, Key>,
    bytes: usize,
    next: u64,
    /// Numbers and ranges of the last writes.
    writes: VecDeque<(u64, Span)>,
    writes_count: u64,
}

/// The cache.
#[derive(Debug, Default)]
pub(crate) struct Cache(Mutex<State>);

/// A read that has begun.
#[derive(Debug)]
pub(crate) struct Reading {
    key: Key,
    span: Span,
    /// How many writes there had been.
    writes: u64,
}

impl Cache {
    /// Notes that a read begins, before it is sent.
    pub(crate) fn begin(&self, identity: &Identity, request: &RangeRequest) -> Reading {
        // An answer serves both kinds of reads.
        let serializable = RangeRequest { serializable: true, ..request.clone() };
        let span = Span { key: request.key.clone(), end: request.range_end.clone() };
        let key = (identity.clone(), serializable.encode_to_vec().into());
        Reading { key, span, writes: self.0.lock().writes_count }
    }

    pub(crate) fn find(&self, reading: &Reading, now: Instant) -> Option<RangeResponse> {
        let state = self.0.lock();
        let kept = state.answers.get(&reading.key)?;
        (now.saturating_duration_since(kept.at) < AGE_MAX).then(|| kept.answer.clone())
    }

    /// Keeps an answer, unless a write has overtaken the read.
    pub(crate) fn keep(&self, reading: Reading, answer: &RangeResponse, now: Instant) {
        let bytes = answer.encoded_len() + reading.key.1.len();
        if bytes > ANSWER_BYTES_MAX {
            return;
        }
        let mut state = self.0.lock();
        let oldest = state.writes_count - state.writes.len() as u64;
        let overtaken = reading.writes < oldest
            || state
                .writes
                .iter()
                .any(|(n, span)| *n >= reading.writes && span.overlaps(&reading.span));
        if overtaken {
            return;
        }
        state.remove(&reading.key);
        let order = state.next;
        state.next += 1;
        state.bytes += bytes;
        state.order.insert(order, reading.key.clone());
        let kept =
            CachedRange { order, at: now, span: reading.span, bytes, answer: answer.clone() };
        state.answers.insert(reading.key, kept);
        while state.answers.len() > ANSWERS_MAX || state.bytes > BYTES_MAX {
            let Some((_, key)) = state.order.pop_first() else { break };
            state.remove(&key);
        }
    }

    /// Removes all answers that a write may have changed.
    pub(crate) fn invalidate(&self, spans: impl IntoIterator<Item = Span>) {
        let mut state = self.0.lock();
        for span in spans {
            let changed = state.answers.iter().filter(|(_, kept)| kept.span.overlaps(&span));
            let changed: Vec<Key> = changed.map(|(key, _)| key.clone()).collect();
            for key in changed {
                state.remove(&key);
            }
            let number = state.writes_count;
            state.writes_count += 1;
            state.writes.push_back((number, span));
            if state.writes.len() > WRITES_MAX {
                state.writes.pop_front();
            }
        }
    }
}

impl State {
    fn remove(&mut self, key: &Key) {
        if let Some(kept) = self.answers.remove(key) {
            self.bytes -= kept.bytes;
            self.order.remove(&kept.order);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic::metadata::MetadataMap;

    fn identity(token: &str) -> Identity {
        let mut metadata = MetadataMap::new();
        metadata.insert("token", token.parse().unwrap());
        Identity::of(&metadata)
    }

    fn span(key: &'static str, end: &'static str) -> Span {
        Span { key: key.into(), end: end.into() }
    }

    fn read(key: &'static str, end: &'static str) -> RangeRequest {
        RangeRequest { key: key.into(), range_end: end.into(), ..RangeRequest::default() }
    }

    #[test]
    fn spans_of_all_kinds() {
        assert!(span("b", "").overlaps(&span("a", "c")));
        assert!(!span("c", "").overlaps(&span("a", "c")));
        assert!(span("c", "").overlaps(&span("a", "\0")));
        assert!(!span("a", "").overlaps(&span("b", "\0")));
        assert!(!span("a", "b").overlaps(&span("b", "c")));
        assert!(span("a", "").overlaps(&span("a", "")));
        assert!(Span::all().overlaps(&span("x", "")));
    }

    #[test]
    fn answers_belong_to_a_token_and_end_with_writes_and_time() {
        let cache = Cache::default();
        let now = Instant::now();
        let begin = |token| cache.begin(&identity(token), &read("a", "c"));
        let has = |token, at| cache.find(&begin(token), at).is_some();
        cache.keep(begin("t"), &RangeResponse::default(), now);
        assert!(has("t", now) && !has("u", now) && !has("t", now + AGE_MAX));
        cache.invalidate([span("d", "")]);
        assert!(has("t", now));
        let overtaken = begin("u");
        let other = cache.begin(&identity("u"), &read("x", ""));
        cache.invalidate([span("b", "")]);
        assert!(!has("t", now));
        cache.keep(overtaken, &RangeResponse::default(), now);
        assert!(!has("u", now));
        cache.keep(other, &RangeResponse::default(), now);
        assert_eq!(cache.0.lock().answers.len(), 1);
    }

    #[test]
    fn count_and_bytes_are_limited() {
        let cache = Cache::default();
        let now = Instant::now();
        for n in 0..ANSWERS_MAX + 10 {
            let request = RangeRequest { limit: i64::try_from(n).unwrap(), ..read("a", "") };
            cache.keep(cache.begin(&identity("t"), &request), &RangeResponse::default(), now);
        }
        let state = cache.0.lock();
        assert_eq!((state.answers.len(), state.order.len()), (ANSWERS_MAX, ANSWERS_MAX));
        assert_eq!(state.bytes, state.answers.values().map(|kept| kept.bytes).sum::<usize>());
    }
}
