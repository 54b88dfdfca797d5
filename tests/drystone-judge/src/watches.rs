//! Checks watch streams by fourteen rules, which are numbered in their names. The crate's README lists them.
//!
//! Whether a watch ends when its user loses the permission is tested in `drystone-server`.

mod watcher;

use crate::history::{History, StreamEnd, StreamEvent, StreamMessage, WatchStream};
use crate::replay::Replay;
use crate::verdict::Verdict;
use drystone_api::etcdserverpb::{WatchCreateRequest, WatchResponse};
use drystone_types::KeyRange;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Display;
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
        };
        stream.check(watched, history.settled_at.is_some(), &mut verdict);
    }
    verdict
}

/// When a response arrived, the state of the member when it was sent, and where its violations go.
struct Sent<'v> {
    stream: usize,
    /// The watch whose events are being checked.
    watch: i64,
    at: Duration,
    /// The newest revision that the member can have applied.
    revision_max: i64,
    /// The highest compacted revision that the member can have had.
    compacted_max: i64,
    verdict: &'v mut Verdict,
}

impl Sent<'_> {
    fn add(&mut self, rule: &'static str, text: impl Display) {
        let Sent { stream, watch, at, .. } = *self;
        let text = format_args!("stream {stream} at {at:?}: watch {watch}: {text}");
        self.verdict.add(CHECKER, rule, text);
    }
}

/// The state of one stream during the check.
struct Stream<'r> {
    number: usize,
    replay: &'r Replay<'r>,
    /// Create requests without a response.
    asked: VecDeque<&'r WatchCreateRequest>,
    watchers: BTreeMap<i64, Watcher<'r>>,
    /// Ids of watches that compaction ended; the server may or may not allow using them again.
    ended: BTreeSet<i64>,
    /// Ids that the client requested to cancel, and whether it knew them to be open.
    cancels: BTreeMap<i64, bool>,
}

impl<'r> Stream<'r> {
    fn check(&mut self, watched: &'r WatchStream, settled: bool, verdict: &mut Verdict) {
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
                    let mut sent = Sent {
                        stream: self.number,
                        watch: response.watch_id,
                        verdict,
                        at: *at,
                        revision_max: applied_revision.unwrap_or(newest.revision),
                        compacted_max: compacted_revision.unwrap_or(newest.compacted),
                    };
                    self.response(response, &mut sent);
                }
            }
        }
        if settled && watched.end == StreamEnd::Drained {
            self.drained(verdict);
        }
    }

    fn response(&mut self, response: &WatchResponse, sent: &mut Sent<'_>) {
        let revision = response.header.map_or(0, |header| header.revision);
        if revision > sent.revision_max {
            let newest = sent.revision_max;
            sent.add(FRAME, format!("a header of {revision}, {newest} is newest"));
        }
        if response.created {
            self.created(response, revision, sent);
        } else if response.canceled {
            self.canceled(response, revision, sent);
        } else if response.events.is_empty() {
            self.progress(response, revision, sent);
        } else {
            match self.watchers.get_mut(&response.watch_id) {
                Some(watcher) => watcher.events(self.replay, response, sent),
                None => sent.add(FRAME, "it has events, but is not open"),
            }
        }
    }

    /// The response to the oldest pending create request.
    fn created(&mut self, response: &WatchResponse, revision: i64, sent: &mut Sent<'_>) {
        let id = response.watch_id;
        let Some(create) = self.asked.pop_front() else {
            sent.add(FRAME, format!("watch {id} was created without a request"));
            return;
        };
        if !response.events.is_empty() {
            sent.add(FRAME, format!("watch {id} was created with events"));
        }
        let in_use = create.watch_id != 0 && self.watchers.contains_key(&create.watch_id);
        let to_refuse = create.start_revision < 0 || range_of(create).is_empty() || in_use;
        // The id of a watch that compaction ended may count as in use, or not.
        let may_refuse = create.watch_id != 0 && self.ended.contains(&create.watch_id);
        if response.canceled {
            if id != -1 || response.cancel_reason.is_empty() {
                sent.add(FRAME, format!("a refusal without its form: {response:?}"));
            }
            if !to_refuse && !may_refuse {
                let text =
                    format!("{create:?} was refused for nothing: {}", response.cancel_reason);
                sent.add(FRAME, text);
            }
            return;
        }
        if to_refuse || (create.watch_id != 0 && create.watch_id != id) {
            sent.add(FRAME, format!("{create:?} was accepted as watch {id}"));
        }
        if self.watchers.contains_key(&id) {
            sent.add(FRAME, format!("watch {id} was created and is open"));
        }
        self.ended.remove(&id);
        let watcher = Watcher::new(self.replay, create, revision);
        self.watchers.insert(id, watcher);
    }

    fn canceled(&mut self, response: &WatchResponse, revision: i64, sent: &mut Sent<'_>) {
        let id = response.watch_id;
        if response.compact_revision == 0 {
            let was_open = self.watchers.remove(&id).is_some();
            let asked = self.cancels.remove(&id).is_some();
            // A cancel request can cross the end by compaction, and be answered or not.
            let crossed = self.ended.remove(&id);
            let expected = crossed || (was_open && asked);
            if !expected {
                sent.add(FRAME, format!("watch {id} was cancelled without a request"));
            }
            return;
        }
        let Some(watcher) = self.watchers.remove(&id) else {
            sent.add(FRAME, format!("compaction ended watch {id}, it is not open"));
            return;
        };
        self.ended.insert(id);
        self.cancels.remove(&id);
        if revision != 0 {
            sent.add(FRAME, format!("a cancelled watch has header {revision}"));
        }
        let compacted = response.compact_revision;
        let next = watcher.next_revision();
        let was = (0..=self.replay.end()).any(|p| self.replay.point(p).compacted == compacted);
        if !was || compacted > sent.compacted_max || next >= compacted {
            let text = format!(
                "watch {id}, which waits for revision {next}, was ended by compaction at \
                 {compacted}; {} is the newest",
                sent.compacted_max
            );
            sent.add("watch-10-compacted", text);
        }
    }

    fn progress(&mut self, response: &WatchResponse, revision: i64, sent: &mut Sent<'_>) {
        let id = response.watch_id;
        if id == -1 {
            for (id, watcher) in &mut self.watchers {
                sent.watch = *id;
                watcher.progress(revision, sent);
            }
        } else if let Some(watcher) = self.watchers.get_mut(&id) {
            watcher.progress(revision, sent);
        } else {
            sent.add(FRAME, format!("progress of watch {id}, which is not open"));
        }
    }

    /// All responses were received.
    fn drained(&self, verdict: &mut Verdict) {
        let mut add = |text: String| {
            verdict.add(CHECKER, LIVENESS, format_args!("stream {}: {text}", self.number));
        };
        self.asked.iter().for_each(|create| add(format!("no answer to {create:?}")));
        for (id, watcher) in &self.watchers {
            if self.cancels.get(id) == Some(&true) {
                add(format!("watch {id} was to be cancelled and is open"));
            }
            if let Some(missing) = watcher.missing() {
                add(format!("watch {id} did not receive {missing}"));
            }
        }
    }
}

const LIVENESS: &str = "watch-14-liveness";

/// The keys of a create request.
fn range_of(create: &WatchCreateRequest) -> KeyRange {
    let key = if create.key.is_empty() { "\0".into() } else { create.key.clone() };
    KeyRange::from_fields(key, create.range_end.clone())
}
