//! The expected events of one watch, and its position in them.

use super::{FRAME, Sent, range_of};
use crate::answer::revision_of;
use crate::replay::Replay;
use drystone_api::etcdserverpb::{WatchCreateRequest, WatchResponse, watch_create_request};
use drystone_api::mvccpb::{Event, KeyValue, event::EventType};
use drystone_types::KeyRange;

/// An expected event of a watch.
struct Due<'r> {
    event: &'r Event,
    received: bool,
    /// A later change in the same revision replaced the pair.
    replaced: bool,
}

impl Due<'_> {
    /// Compaction at a revision keeps only the last put per key in that revision: the others may be
    /// missing when `compacted` is reached.
    fn may_be_gone(&self, compacted: i64) -> bool {
        self.replaced && revision_of(self.event) <= compacted
    }
}

/// A watch that was created.
pub(super) struct Watcher<'r> {
    create: &'r WatchCreateRequest,
    range: KeyRange,
    /// The first revision it must receive.
    start: i64,
    /// All expected events.
    due: Vec<Due<'r>>,
    /// The index in `due` of the next expected event.
    next: usize,
    /// The revision of the last event; 0 before the first.
    last: i64,
    /// The revision of the last progress; 0 before the first.
    progress: i64,
    /// The previous response was a fragment that this one must continue.
    in_fragments: bool,
}

fn key_of(event: &Event) -> &[u8] {
    event.kv.as_ref().map_or(b"", |kv| &kv.key)
}

fn is_due(create: &WatchCreateRequest, range: &KeyRange, event: &Event) -> bool {
    use watch_create_request::FilterType;
    let filter = if event.r#type == EventType::Put as i32 {
        FilterType::Noput
    } else {
        FilterType::Nodelete
    };
    range.contains(key_of(event)) && !create.filters.contains(&(filter as i32))
}

/// True when the pair shows that its key was just created.
fn is_born(kv: &KeyValue) -> bool {
    kv.create_revision == kv.mod_revision
}

impl<'r> Watcher<'r> {
    /// A watch whose created response had a header with `revision`.
    pub(super) fn new(
        replay: &'r Replay<'r>,
        create: &'r WatchCreateRequest,
        revision: i64,
    ) -> Self {
        let range = range_of(create);
        let start = if create.start_revision == 0 { revision + 1 } else { create.start_revision };
        let events = replay.events(start);
        let due = events.iter().enumerate().filter(|(_, event)| is_due(create, &range, event));
        let due = due.map(|(place, event)| Due {
            event,
            received: false,
            replaced: event.r#type == EventType::Put as i32
                && events[place + 1..]
                    .iter()
                    .take_while(|later| revision_of(later) == revision_of(event))
                    .any(|later| key_of(later) == key_of(event)),
        });
        Self {
            due: due.collect(),
            create,
            range,
            start,
            next: 0,
            last: 0,
            progress: 0,
            in_fragments: false,
        }
    }

    /// The first revision of which events may still be missing.
    pub(super) fn next_revision(&self) -> i64 {
        self.start.max(self.last + 1).max(self.progress + 1)
    }

    /// A response with events.
    pub(super) fn events(
        &mut self,
        replay: &Replay<'_>,
        response: &WatchResponse,
        sent: &mut Sent<'_>,
    ) {
        let header = response.header.map_or(0, |header| header.revision);
        let first = response.events.first().map_or(0, revision_of);
        if first == self.last && !self.in_fragments {
            sent.add("watch-4-atomic", format!("revision {first} goes on in another response"));
        }
        if response.fragment && !self.create.fragment {
            sent.add(FRAME, "a fragment without a request for fragments");
        }
        for event in &response.events {
            if revision_of(event) > header {
                sent.add(FRAME, format!("a header of {header} with {event:?}"));
            }
            self.event(replay, event, sent);
        }
        self.in_fragments = response.fragment;
        let next = self.due.get(self.next).filter(|due| !due.may_be_gone(sent.compacted_max));
        if !response.fragment && next.is_some_and(|due| revision_of(due.event) == self.last) {
            sent.add("watch-4-atomic", format!("revision {} is not whole", self.last));
        }
    }

    fn event(&mut self, replay: &Replay<'_>, event: &Event, sent: &mut Sent<'_>) {
        let revision = revision_of(event);
        let before = self.last;
        self.last = before.max(revision);
        if !is_due(self.create, &self.range, event) {
            sent.add("watch-1-filter", format!("received {event:?}"));
            return;
        }
        if revision < self.start {
            let future = self.start > sent.revision_max;
            let rule = if future { "watch-11-future" } else { "watch-6-resume" };
            sent.add(rule, format!("starts at {} and received {event:?}", self.start));
            return;
        }
        if revision <= self.progress {
            let text = format!("after progress {} received {event:?}", self.progress);
            sent.add("watch-5-bookmark", text);
        }
        if revision < before {
            sent.add("watch-2-order", format!("after revision {before} received {event:?}"));
        }
        let is_other =
            |due: &Due<'_>| (due.event.r#type, &due.event.kv) != (event.r#type, &event.kv);
        while let Some(due) = self.due.get(self.next)
            && due.may_be_gone(sent.compacted_max)
            && is_other(due)
        {
            self.next += 1;
        }
        let same = |due: &Due<'_>| {
            revision_of(due.event) == revision && key_of(due.event) == key_of(event)
        };
        if let Some(ahead) = self.due[self.next..].iter().position(same) {
            if ahead > 0 {
                self.skipped(replay, ahead, event, sent);
            }
            self.next += ahead + 1;
            self.due[self.next - 1].received = true;
            let due = self.due[self.next - 1].event;
            self.content(due, event, sent);
        } else if let Some(late) = self.due[..self.next].iter().position(same) {
            // A skipped event may arrive late; otherwise it is a duplicate.
            let again =
                self.due[..self.next].iter().filter(|due| same(due)).all(|due| due.received);
            let rule = if again { "watch-3-unique" } else { "watch-2-order" };
            self.due[late].received = true;
            sent.add(rule, format!("received out of order {event:?}"));
        } else {
            sent.add("watch-13-content", format!("never was: {event:?}"));
        }
    }

    /// Handles an event that arrived before expected ones.
    fn skipped(&self, replay: &Replay<'_>, ahead: usize, event: &Event, sent: &mut Sent<'_>) {
        let first = self.due[self.next].event;
        let compacted = replay.point(replay.horizon(sent.at)).compacted;
        let rule = if self.next > 0 {
            "watch-7-reliable"
        } else if revision_of(first) < compacted {
            "watch-10-compacted"
        } else {
            "watch-6-resume"
        };
        sent.add(rule, format!("{ahead} left out before {event:?}, the first {first:?}"));
    }

    /// Compares the content of an event with the expected one.
    fn content(&self, due: &Event, event: &Event, sent: &mut Sent<'_>) {
        let born = |event: &Event| event.kv.as_ref().is_some_and(is_born);
        if revision_of(event) > sent.revision_max {
            let text =
                format!("the newest revision is {}, but received {event:?}", sent.revision_max);
            sent.add("watch-13-content", text);
        }
        if due.r#type == event.r#type && born(due) != born(event) {
            sent.add("watch-8-create", format!("{event:?}, not {due:?}"));
        } else if (due.r#type, &due.kv) != (event.r#type, &event.kv) {
            sent.add("watch-13-content", format!("{event:?}, not {due:?}"));
        }
        let prev = due.prev_kv.as_ref().filter(|_| self.create.prev_kv);
        let gone = revision_of(due) - 1 < sent.compacted_max;
        if event.prev_kv.as_ref() != prev && !(event.prev_kv.is_none() && gone) {
            sent.add("watch-9-prev", format!("{event:?}, not {due:?}"));
        }
    }

    /// Handles a response which guarantees that all events up to `revision` have been sent.
    pub(super) fn progress(&mut self, revision: i64, sent: &mut Sent<'_>) {
        if self.create.start_revision != 0 && revision < self.start {
            let text = format!("starts at {} and received progress {revision}", self.start);
            sent.add("watch-11-future", text);
        }
        let behind = self.due[self.next..]
            .iter()
            .find(|due| !due.may_be_gone(sent.compacted_max))
            .filter(|due| revision_of(due.event) <= revision);
        if let Some(Due { event: missing, .. }) = behind {
            sent.add("watch-5-bookmark", format!("progress {revision} without {missing:?}"));
        }
        let least = self.last.max(self.progress);
        if revision < least || revision > sent.revision_max {
            let text =
                format!("progress {revision} after {least}, with {} the newest", sent.revision_max);
            sent.add("watch-5-bookmark", text);
        }
        self.progress = self.progress.max(revision);
    }

    /// What it lacks if no more responses arrive.
    pub(super) fn missing(&self) -> Option<String> {
        let rest = &self.due[self.next..];
        let first = rest.iter().find(|due| !due.replaced);
        let events = first.map(|it| format!("{} events, the first is {:?}", rest.len(), it.event));
        events.or_else(|| self.in_fragments.then(|| "the last fragment".to_owned()))
    }
}
