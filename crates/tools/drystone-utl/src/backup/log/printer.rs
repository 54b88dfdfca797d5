//! Prints the entries of a replay: as the lines of an audit trail, or with their values for `drystone ctl`.

use drystone_api::activitypb::{Authorship, LoggedChange};
use drystone_archive::ReplayObserver;
use drystone_audit::{Position, Sink, Trail, TrailId, author_of_keys};
use drystone_backend::Barrier;
use drystone_machine::{AppliedEntry, Auditor};
use drystone_types::{ClusterId, LogIndex};
use parking_lot::Mutex;
use prost::Message as _;
use std::collections::VecDeque;
use std::io::{self, BufWriter, Stdout, Write as _};

/// Which entries are printed.
#[derive(Debug)]
pub(super) struct Filter {
    pub(super) from_revision: i64,
    pub(super) from_ms: u64,
    pub(super) prefix: Option<Vec<u8>>,
}

#[derive(Debug)]
pub(super) struct Printer {
    filter: Filter,
    has_values: bool,
    /// Whether the replay begins at the oldest base image.
    is_from_oldest: bool,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    trail: Trail,
    /// The last entry that was seen.
    reached: Option<LogIndex>,
    revision: i64,
    /// Of the entries that are applied next.
    times: VecDeque<(LogIndex, u64)>,
    output: Output,
}

#[derive(Debug)]
struct Output {
    stdout: BufWriter<Stdout>,
    /// Of the current entry.
    time_ms: u64,
    is_wanted: bool,
    /// The ranges of entries that the archive lacks, as text.
    gaps: Vec<String>,
    error: Option<anyhow::Error>,
}

impl Printer {
    pub(super) fn new(
        cluster: ClusterId,
        filter: Filter,
        has_values: bool,
        is_from_oldest: bool,
    ) -> Self {
        let trail = Trail::new(TrailId { cluster, trail: 0 }, Position::default());
        let output = Output {
            stdout: BufWriter::new(io::stdout()),
            time_ms: 0,
            is_wanted: false,
            gaps: Vec::new(),
            error: None,
        };
        Self {
            filter,
            has_values,
            is_from_oldest,
            state: Mutex::new(State {
                trail,
                reached: None,
                revision: 0,
                times: VecDeque::new(),
                output,
            }),
        }
    }

    pub(super) fn reached(&self) -> Option<LogIndex> {
        self.state.lock().reached
    }

    pub(super) fn finish(&self) -> anyhow::Result<()> {
        let State { output, revision, .. } = &mut *self.state.lock();
        if self.has_values {
            output.print_mark("end", *revision);
        }
        let flushed = output.stdout.flush();
        output.note(flushed);

        // A reader such as `head` has enough.
        let is_broken_pipe = |error: &io::Error| error.kind() == io::ErrorKind::BrokenPipe;
        match output.error.take() {
            Some(error) if !error.downcast_ref().is_some_and(is_broken_pipe) => Err(error),
            _ if output.gaps.is_empty() => Ok(()),
            _ => anyhow::bail!(
                "the output is incomplete, because entries {} are missing from the archive. A \
                 member's audit log may have them: search it with `drystone ctl audit`",
                output.gaps.join(", ")
            ),
        }
    }

    fn is_wanted(&self, applied: &AppliedEntry<'_>, time_ms: u64) -> bool {
        let Filter { from_revision, from_ms, prefix } = &self.filter;
        let mut has_prefix = prefix.is_none();
        if let Some(prefix) = prefix {
            applied.for_each_key(&mut |key, _| has_prefix |= key.starts_with(prefix));
        }
        has_prefix && applied.revision() >= *from_revision && time_ms >= *from_ms
    }

    fn print_values(&self, applied: &AppliedEntry<'_>, output: &mut Output) {
        let prefix = self.filter.prefix.as_deref().unwrap_or_default();
        let mut author = None;
        applied.for_each_key(&mut |key, _| {
            if !key.starts_with(prefix) {
                return;
            }
            let author = author.get_or_insert_with(|| author_of_keys(applied, output.time_ms));
            match applied.pairs(key) {
                Ok(pairs) => {
                    let [before, after] = pairs.map(Option::unwrap_or_default);
                    output.print(&LoggedChange {
                        author: Some(author.clone()),
                        key: key.to_vec().into(),
                        before,
                        after,
                    });
                }
                Err(error) => output.note(Err(error)),
            }
        });
    }
}

impl Output {
    fn note(&mut self, result: Result<(), impl Into<anyhow::Error>>) {
        if let Err(error) = result {
            self.error.get_or_insert(error.into());
        }
    }

    fn print_mark(&mut self, name: &str, revision: i64) {
        let author =
            Some(Authorship { revision, operation: name.to_owned(), ..Authorship::default() });
        self.print(&LoggedChange { author, ..LoggedChange::default() });
    }

    fn print(&mut self, change: &LoggedChange) {
        let written = self.stdout.write_all(&change.encode_length_delimited_to_vec());
        self.note(written);
    }
}

impl Sink for Output {
    fn add(&mut self, line: &[u8]) -> bool {
        if self.is_wanted {
            let written = self.stdout.write_all(line);
            self.note(written);
        }
        true
    }

    fn now_ms(&mut self) -> u64 {
        self.time_ms
    }

    fn gap(&mut self, from: Position, to: Position) {
        self.gaps.push(format!("{} to {}", from.index.next(), to.index));
    }
}

impl ReplayObserver for Printer {
    fn archived_at(&self, index: LogIndex, time_ms: u64) {
        self.state.lock().times.push_back((index, time_ms));
    }
}

impl Auditor for Printer {
    fn resumed(&self, index: LogIndex, revision: i64) {
        let state = &mut *self.state.lock();
        if state.reached >= Some(index) {
            return;
        }
        let is_gap = state.reached.replace(index).is_some();
        state.revision = revision;
        if self.has_values {
            let first = if self.is_from_oldest { "oldest" } else { "start" };
            return state.output.print_mark(if is_gap { "gap" } else { first }, revision);
        }
        if !is_gap && self.is_from_oldest && revision >= self.filter.from_revision.max(2) {
            eprintln!(
                "note: the oldest base image is at revision {revision}, so only later \
                 changes are shown"
            );
        }
        state.output.is_wanted = is_gap;
        state.trail.resume(index, revision, &mut state.output);
    }

    fn applied(&self, applied: &AppliedEntry<'_>) {
        let state = &mut *self.state.lock();
        let index = applied.entry.index;
        while let Some(&(archived, time_ms)) = state.times.front()
            && archived <= index
        {
            state.output.time_ms = time_ms;
            state.times.pop_front();
        }
        if state.reached >= Some(index) {
            return;
        }
        (state.reached, state.revision) = (Some(index), applied.revision());
        if self.has_values {
            self.print_values(applied, &mut state.output);
        } else {
            state.output.is_wanted = self.is_wanted(applied, state.output.time_ms);
            state.trail.record(applied, &mut state.output);
        }
    }
}

/// Nothing here must outlast a crash.
impl Barrier for Printer {
    fn wait(&self) {}
}
