//! Whether two members of one history have committed different entries: a fork.
//!
//! Old copies of the directories of a majority elect a leader, and commit entries at indexes that a current
//! member has committed too, often in the same term. Raft takes such entries for equal. So members tell each
//! other which entries they have committed in each recent term, and the id of the term's first request. That
//! id has the start time of the proposing process in it, so the copies cannot repeat it.
//!
//! There is no false alarm, because each span is a true statement about the committed log by itself, and
//! stays true. A fork is reported only for two statements that no single log can satisfy. So spans may be
//! old, or missing for any reason: that can only hide a fork.

use crate::node::Work;
use drystone_probe::mutant;
use drystone_raft::{ConfChange, Recovered};
use drystone_types::{Applied, Entry, EntryKind, LogIndex, Term};
use prost::Message as _;
use std::cmp::Ordering;
use std::fmt;

/// The most terms that are kept. Each takes about 35 bytes of a header.
const TERMS_MAX: usize = 32;
/// What the text begins with, among the words of a [`History`](super::History).
const WORD: &str = "terms=";

/// What a member knows about the committed entries of its newest terms.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommittedTerms {
    /// By ascending term.
    spans: Vec<Span>,
}

/// The entries from `first` to `last` are committed, and are of `term`. The term may have more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Span {
    term: Term,
    first: LogIndex,
    last: LogIndex,
    request: FirstRequest,
}

/// The first entry of a term that has a request id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FirstRequest {
    /// The member has not seen all entries from the beginning of the term.
    Unknown,
    /// There is none up to the end of the span.
    NotYet,
    At {
        index: LogIndex,
        id: u64,
    },
}

impl Span {
    fn contradicts(&self, other: &Self) -> bool {
        match self.term.cmp(&other.term) {
            // Terms never fall along a log.
            Ordering::Less => self.last >= other.first,
            Ordering::Greater => other.last >= self.first,
            Ordering::Equal if mutant!("member.fork_in_one_term_accepted") => false,
            Ordering::Equal => self.rules_out(other.request) || other.rules_out(self.request),
        }
    }

    fn rules_out(&self, request: FirstRequest) -> bool {
        let FirstRequest::At { index, .. } = request else { return false };
        match self.request {
            FirstRequest::Unknown => false,
            FirstRequest::NotYet => index <= self.last,
            FirstRequest::At { .. } => self.request != request,
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let numbers = text.split(':').map(|number| u64::from_str_radix(number, 16).ok());
        let numbers: Vec<u64> = numbers.collect::<Option<_>>()?;
        let (&[term, first, last], request) = numbers.split_first_chunk()?;
        let request = match *request {
            [] => FirstRequest::Unknown,
            [0] => FirstRequest::NotYet,
            [index, id] => FirstRequest::At { index: LogIndex(index), id },
            _ => return None,
        };
        Some(Self { term: Term(term), first: LogIndex(first), last: LogIndex(last), request })
    }
}

impl CommittedTerms {
    /// The terms of a member that starts with `log`, and has stored these. They reach further back than a
    /// truncated log.
    #[must_use]
    pub fn resume(mut self, log: &Recovered) -> Self {
        let commit = log.hard_state.commit.max(log.applied);
        let committed = &log.entries[..log.entries.partition_point(|entry| entry.index <= commit)];
        let mut of_log = Self::default();
        of_log.add(log.start, None);
        of_log.add_entries(committed);
        // An operator may have put back an older log and store, and left the stored terms.
        self.forget_after(commit);
        if self.contradicts(&of_log) {
            return of_log;
        }
        self.add(log.start, None);
        self.add_entries(committed);
        self
    }

    /// Adds what raft has handed out to be applied.
    pub fn add_work(&mut self, work: &Work) {
        match work {
            Work::Entries(entries) => self.add_entries(entries),
            Work::Install { snapshot, .. } => {
                self.add(Applied { index: snapshot.index, term: snapshot.term }, None);
            }
        }
    }

    fn add_entries(&mut self, entries: &[Entry]) {
        for entry in entries {
            self.add(Applied { index: entry.index, term: entry.term }, Some(entry));
        }
    }

    /// `entry` is `None` if only its index and its term are known.
    fn add(&mut self, Applied { index, term }: Applied, entry: Option<&Entry>) {
        let newest = self.spans.last().copied();
        if index <= newest.map_or(LogIndex(0), |span| span.last) {
            return;
        }
        let mut span = match newest {
            Some(span) if span.term == term => {
                self.spans.pop();
                Span { last: index, ..span }
            }
            _ => Span { term, first: index, last: index, request: FirstRequest::NotYet },
        };
        if span.request == FirstRequest::NotYet {
            // A skipped entry may have been the first request.
            let is_next = newest.is_some_and(|newest| newest.last.next() == index);
            let request = if is_next { entry.map(request_id) } else { None };
            span.request = match request {
                None => FirstRequest::Unknown,
                Some(0) => FirstRequest::NotYet,
                Some(id) => FirstRequest::At { index, id },
            };
        }
        self.spans.push(span);
        if self.spans.len() > TERMS_MAX {
            self.spans.remove(0);
        }
    }

    fn forget_after(&mut self, end: LogIndex) {
        self.spans.retain(|span| span.first <= end);
        if let Some(span) = self.spans.last_mut() {
            span.last = span.last.min(end);
            if matches!(span.request, FirstRequest::At { index, .. } if index > end) {
                span.request = FirstRequest::NotYet;
            }
        }
    }

    /// Whether no log has the entries of both.
    #[must_use]
    pub fn contradicts(&self, other: &Self) -> bool {
        self.spans.iter().any(|own| {
            // Indexes ascend with the terms, so only the nearest terms need to be compared.
            let below = other.spans.partition_point(|span| span.term < own.term);
            let mut nearest = other.spans.iter().skip(below.saturating_sub(1)).take(3);
            nearest.any(|span| own.contradicts(span))
        })
    }

    /// Whether a term has begun since `earlier`, or has got its first request.
    #[must_use]
    pub fn has_news_since(&self, earlier: &Self) -> bool {
        let newest = |terms: &Self| terms.spans.last().map(|span| (span.term, span.request));
        newest(self) != newest(earlier)
    }

    /// Reads what [`Display`](fmt::Display) writes, among other words. Without it nothing is known.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        let list = text.split(' ').find_map(|word| word.strip_prefix(WORD)).unwrap_or_default();
        let spans: Option<_> = list.rsplit(',').take(TERMS_MAX).map(Span::parse).collect();
        let mut spans: Vec<Span> = spans.unwrap_or_default();
        spans.reverse();
        Self { spans }
    }
}

impl fmt::Display for CommittedTerms {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(WORD)?;
        for (at, span) in self.spans.iter().enumerate() {
            let comma = if at == 0 { "" } else { "," };
            write!(f, "{comma}{:x}:{:x}:{:x}", span.term.0, span.first.0, span.last.0)?;
            match span.request {
                FirstRequest::Unknown => {}
                FirstRequest::NotYet => f.write_str(":0")?,
                FirstRequest::At { index, id } => write!(f, ":{:x}:{id:x}", index.0)?,
            }
        }
        Ok(())
    }
}

/// The ids in an `InternalRaftRequest`. Its operation is skipped, so that releases which know different
/// operations find the same id.
#[derive(prost::Message)]
struct RequestIds {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(message, optional, tag = "100")]
    header: Option<HeaderId>,
}

#[derive(prost::Message)]
struct HeaderId {
    #[prost(uint64, tag = "1")]
    id: u64,
}

/// 0 for an entry that nobody waits for, such as a leader's first one or the expiry of a lease. Both sides of
/// a fork may have such an entry.
fn request_id(entry: &Entry) -> u64 {
    if entry.kind != EntryKind::Normal {
        return ConfChange::decode(&entry.data).map_or(0, |change| change.id);
    }
    let ids = RequestIds::decode(entry.data.clone()).unwrap_or_default();
    ids.header.map_or(ids.id, |header| header.id)
}

#[cfg(test)]
mod tests;
