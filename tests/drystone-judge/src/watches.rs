//! Checks watch streams by fourteen rules, which are numbered in their names.
//!
//! | rule | what must hold |
//! |---|---|
//! | `watch-1-filter` | every event is in the watch's range and passes its filters |
//! | `watch-2-order` | revisions never decrease; the events of one are in the command's order |
//! | `watch-3-unique` | no event is received twice |
//! | `watch-4-atomic` | all events of a revision are in one response, or in its fragments |
//! | `watch-5-bookmark` | progress is applied, complete and monotonic, and no older event follows |
//! | `watch-6-resume` | the first event is the first matching one from the start revision on |
//! | `watch-7-reliable` | no event in between is missing |
//! | `watch-8-create` | an event is a creation exactly if the key did not exist |
//! | `watch-9-prev` | `prev_kv` is the pair before the revision, unless that is compacted |
//! | `watch-10-compacted` | exactly the watches that need compacted revisions are cancelled |
//! | `watch-11-future` | a watch with a future start receives no earlier event |
//! | `watch-12-frame` | creates are answered in order, and only open watches get responses |
//! | `watch-13-content` | every event happened, with this value, version and lease |
//! | `watch-14-liveness` | a stream that was drained after the run settled has all events |
//!
//! Whether a watch ends when its user loses the permission is tested in `drystone-server`.

mod watcher;

use crate::history::{History, StreamEnd, StreamEvent, StreamMessage, WatchStream};
use crate::replay::Replay;
use crate::verdict::Verdict;
use drystone_api::etcdserverpb::{WatchCreateRequest, WatchResponse};
use drystone_types::KeyRange;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use watcher::Watcher;

const CHECKER: &str = "watches";
const FRAME: &str = "watch-12-frame";

/// Checks all watch streams of a history by its log. Without a log nothing is checked.
#[must_use]
pub fn watches(history: &History) -> Verdict {
    check(history, &Replay::new(history))
}

pub(crate) fn check(history: &History, replay: &Replay<'_>) -> Verdict {
    let mut verdict = Verdict::default();
    if replay.log.is_empty() {
        return verdict;
    }
    for (number, watched) in history.streams.iter().enumerate() {
        let mut stream = Stream {
            number,
            replay,
            asked: VecDeque::new(),
            watchers: BTreeMap::new(),
            ended: BTreeSet::new(),
            cancels: BTreeMap::new(),
            verdict: &mut verdict,
        };
        stream.check(watched, history.settled_at.is_some());
    }
    verdict
}

/// When a response arrived, and the state of the member when it was sent.
#[derive(Clone, Copy, Debug)]
struct Sent {
    at: Duration,
    /// The newest revision that the member can have applied.
    revision_max: i64,
    /// The highest compacted revision that the member can have had.
    compacted_max: i64,
}

/// The state of one stream during the check.
struct Stream<'r, 'v> {
    number: usize,
    replay: &'r Replay<'r>,
    /// Create requests without a response.
    asked: VecDeque<&'r WatchCreateRequest>,
    watchers: BTreeMap<i64, Watcher<'r>>,
    /// Ids of watches that compaction ended; the server may or may not allow using them again.
    ended: BTreeSet<i64>,
    /// Ids that the client requested to cancel, and whether it knew them to be open.
    cancels: BTreeMap<i64, bool>,
    verdict: &'v mut Verdict,
}

impl<'r> Stream<'r, '_> {
    fn check(&mut self, watched: &'r WatchStream, settled: bool) {
        for StreamEvent { at, what } in &watched.events {
            match what {
                StreamMessage::Create(create) => self.asked.push_back(create),
                StreamMessage::Cancel(cancel) => {
                    let open = self.watchers.contains_key(&cancel.watch_id);
                    self.cancels.insert(cancel.watch_id, open);
                }
                StreamMessage::Progress => {}
                StreamMessage::Response { response, applied_revision, compacted_revision } => {
                    let newest = self.replay.point(self.replay.horizon(*at));
                    let sent = Sent {
                        at: *at,
                        revision_max: applied_revision.unwrap_or(newest.revision),
                        compacted_max: compacted_revision.unwrap_or(newest.compacted),
                    };
                    self.response(response, sent);
                }
            }
        }
        if settled && watched.end == StreamEnd::Drained {
            self.drained();
        }
    }

    fn response(&mut self, response: &WatchResponse, sent: Sent) {
        let revision = response.header.map_or(0, |header| header.revision);
        if revision > sent.revision_max {
            let newest = sent.revision_max;
            self.add(FRAME, sent.at, format_args!("a header of {revision}, {newest} is newest"));
        }
        if response.created {
            self.created(response, revision, sent);
        } else if response.canceled {
            self.canceled(response, revision, sent);
        } else if response.events.is_empty() {
            self.progress(response, revision, sent);
        } else {
            let watcher = self.watchers.get_mut(&response.watch_id);
            let Some(watcher) = watcher else {
                let id = response.watch_id;
                self.add(FRAME, sent.at, format_args!("events of watch {id}, which is not open"));
                return;
            };
            watcher.events(self.replay, response, sent, self.verdict);
        }
    }

    /// The response to the oldest pending create request.
    fn created(&mut self, response: &WatchResponse, revision: i64, sent: Sent) {
        let id = response.watch_id;
        let Some(create) = self.asked.pop_front() else {
            self.add(FRAME, sent.at, format_args!("watch {id} was created without a request"));
            return;
        };
        if !response.events.is_empty() {
            self.add(FRAME, sent.at, format_args!("watch {id} was created with events"));
        }
        let in_use = create.watch_id != 0 && self.watchers.contains_key(&create.watch_id);
        let to_refuse = create.start_revision < 0 || range_of(create).is_empty() || in_use;
        // The id of a watch that compaction ended may count as in use, or not.
        let may_refuse = create.watch_id != 0 && self.ended.contains(&create.watch_id);
        if response.canceled {
            if id != -1 || response.cancel_reason.is_empty() {
                self.add(FRAME, sent.at, format_args!("a refusal without its form: {response:?}"));
            }
            if !to_refuse && !may_refuse {
                self.add(
                    FRAME,
                    sent.at,
                    format_args!("{create:?} was refused for nothing: {}", response.cancel_reason),
                );
            }
            return;
        }
        if to_refuse || (create.watch_id != 0 && create.watch_id != id) {
            self.add(FRAME, sent.at, format_args!("{create:?} was accepted as watch {id}"));
        }
        if self.watchers.contains_key(&id) {
            self.add(FRAME, sent.at, format_args!("watch {id} was created and is open"));
        }
        self.ended.remove(&id);
        let watcher = Watcher::new(self.replay, (self.number, id), create, revision);
        self.watchers.insert(id, watcher);
    }

    fn canceled(&mut self, response: &WatchResponse, revision: i64, sent: Sent) {
        let id = response.watch_id;
        if response.compact_revision == 0 {
            let was_open = self.watchers.remove(&id).is_some();
            let asked = self.cancels.remove(&id).is_some();
            // A cancel request can cross the end by compaction, and be answered or not.
            let crossed = self.ended.remove(&id);
            let expected = crossed || (was_open && asked);
            if !expected {
                self.add(
                    FRAME,
                    sent.at,
                    format_args!("watch {id} was cancelled without a request"),
                );
            }
            return;
        }
        let Some(watcher) = self.watchers.remove(&id) else {
            self.add(FRAME, sent.at, format_args!("compaction ended watch {id}, it is not open"));
            return;
        };
        self.ended.insert(id);
        self.cancels.remove(&id);
        if revision != 0 {
            self.add(FRAME, sent.at, format_args!("a cancelled watch has header {revision}"));
        }
        let compacted = response.compact_revision;
        let next = watcher.next_revision();
        let was = (0..=self.replay.end()).any(|p| self.replay.point(p).compacted == compacted);
        if !was || compacted > sent.compacted_max || next >= compacted {
            self.add(
                "watch-10-compacted",
                sent.at,
                format_args!(
                    "watch {id}, which waits for revision {next}, was ended by compaction at \
                 {compacted}; {} is the newest",
                    sent.compacted_max
                ),
            );
        }
    }

    fn progress(&mut self, response: &WatchResponse, revision: i64, sent: Sent) {
        let id = response.watch_id;
        if id == -1 {
            for watcher in self.watchers.values_mut() {
                watcher.progress(revision, sent, self.verdict);
            }
        } else if let Some(watcher) = self.watchers.get_mut(&id) {
            watcher.progress(revision, sent, self.verdict);
        } else {
            self.add(FRAME, sent.at, format_args!("progress of watch {id}, which is not open"));
        }
    }

    /// All responses were received.
    fn drained(&mut self) {
        let Self { number, asked, watchers, cancels, verdict, .. } = self;
        for create in asked.iter() {
            verdict.add(
                CHECKER,
                LIVENESS,
                format_args!("stream {number}: no answer to {create:?}"),
            );
        }
        for (id, watcher) in watchers.iter() {
            if cancels.get(id) == Some(&true) {
                verdict.add(
                    CHECKER,
                    LIVENESS,
                    format_args!("stream {number}: watch {id} was to be cancelled and is open"),
                );
            }
            watcher.drained(verdict);
        }
    }

    fn add(&mut self, rule: &'static str, at: Duration, text: std::fmt::Arguments<'_>) {
        let number = self.number;
        self.verdict.add(CHECKER, rule, format_args!("stream {number} at {at:?}: {text}"));
    }
}

const LIVENESS: &str = "watch-14-liveness";

/// The keys of a create request.
fn range_of(create: &WatchCreateRequest) -> KeyRange {
    let key = if create.key.is_empty() { "\0".into() } else { create.key.clone() };
    KeyRange::from_fields(key, create.range_end.clone())
}
