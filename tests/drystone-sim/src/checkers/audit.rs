//! An audit trail has each revision once, with the keys that watchers get, or names it in a gap.
//!
//! The members of some runs write trails. A disk refuses lines now and then, and a crash takes any lines of
//! entries that the store has lost too.

use crate::random::{Draw as _, Purpose, mix, stream};
use drystone_api::adminpb::restore_step::Action;
use drystone_audit::{Position, Sink, Trail, TrailId};
use drystone_backend::Barrier;
use drystone_common::text::escape;
use drystone_judge::Verdict;
use drystone_machine::command::Command;
use drystone_machine::{AppliedEntry, Auditor};
use drystone_types::{LogIndex, RevisionEvents};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

const CHECKER: &str = "audit";
const AUDITED_PERCENT: u32 = 25;
const REFUSED_PERCENT: u32 = 1;

/// The checker.
#[derive(Debug)]
pub(crate) struct Audit {
    pub(crate) verdict: Verdict,
    /// `None` if this run has no trails.
    seed: Option<u64>,
    members: Vec<Arc<SimTrail>>,
}

#[derive(Debug)]
struct SimTrail(Mutex<(Trail, File)>);

#[derive(Debug)]
struct File {
    lines: Vec<Value>,
    /// So many of them were checked.
    checked: usize,
    /// After each entry: its index, the number of lines, and the trail's position.
    steps: Vec<(LogIndex, usize, Position)>,
    /// The store's revision, and those that restores and transfers have skipped, which no client can see.
    revision: i64,
    skipped: Vec<Range<i64>>,
    random: StdRng,
}

impl Audit {
    pub(crate) fn new(seed: u64) -> Self {
        let is_audited = stream(seed, Purpose::Audit).percent(AUDITED_PERCENT);
        Self { verdict: Verdict::default(), seed: is_audited.then_some(seed), members: Vec::new() }
    }

    /// Adds a machine.
    pub(crate) fn joined(&mut self) {
        let Some(seed) = self.seed else { return };
        let random = StdRng::seed_from_u64(mix(seed) ^ self.members.len() as u64);
        let file = File {
            lines: Vec::new(),
            checked: 0,
            steps: Vec::new(),
            revision: 0,
            skipped: Vec::new(),
            random,
        };
        self.members.push(Arc::new(SimTrail(Mutex::new((
            Trail::new(TrailId::default(), Position::default()),
            file,
        )))));
    }

    /// A member starts with a store that has the entries up to `stored`.
    pub(crate) fn started(&self, m: usize, stored: LogIndex) -> Option<Arc<dyn Auditor>> {
        let member = self.members.get(m)?;
        let (trail, file) = &mut *member.0.lock();
        let synced =
            file.steps.iter().rposition(|(index, ..)| *index <= stored).map_or(0, |at| at + 1);
        file.steps.truncate(file.random.random_range(synced..=file.steps.len()));
        let (_, lines, position) = file.steps.last().copied().unwrap_or_default();
        file.lines.truncate(lines);
        file.checked = file.checked.min(lines);
        *trail = Trail::new(TrailId::default(), position);
        Some(member.clone())
    }

    /// A member has applied a batch, whose events its watchers get.
    pub(crate) fn published(&mut self, m: usize, published: &[RevisionEvents]) {
        let Some(member) = self.members.get(m) else { return };
        let (_, file) = &mut *member.0.lock();
        for at in std::mem::replace(&mut file.checked, file.lines.len())..file.lines.len() {
            let line = &file.lines[at];
            if let Some(before) = at
                .checked_sub(1)
                .map(|at| &file.lines[at])
                .filter(|before| !follows(line, before, &file.skipped))
            {
                self.verdict.add(
                    CHECKER,
                    "each revision is in the trail once, or in a gap",
                    format_args!("m{m}: {line} follows {before}"),
                );
            }
            let Some(RevisionEvents { events, .. }) =
                published.iter().find(|it| line["revision"] == it.revision)
            else {
                continue;
            };
            let named =
                ["put", "deleted"].into_iter().filter_map(|name| line[name].as_array()).flatten();
            let named = BTreeSet::from_iter(named.filter_map(|key| Some(key.as_str()?.to_owned())));
            if line["part"].is_null()
                && named != BTreeSet::from_iter(events.iter().map(|event| escape(&event.key)))
            {
                self.verdict.add(
                    CHECKER,
                    "a line has the keys that watchers get",
                    format_args!("m{m}: {line}, but {events:?}"),
                );
            }
        }
    }
}

fn follows(line: &Value, before: &Value, skipped: &[Range<i64>]) -> bool {
    let number = |line: &Value, name: &str| line[name].as_i64();
    // An entry whose last line is missing does not count as written.
    let unfinished = i64::from(before["more"] == true);
    let revision =
        number(before, "revision").or(number(before, "after_revision")).unwrap_or(0) - unfinished;
    let is_later = number(line, "index") > number(before, "index").map(|index| index - unfinished);
    let first = number(line, "first_revision").or(number(line, "revision"));
    let first = first.unwrap_or(number(line, "after_revision").unwrap_or(0) + 1);
    let is_skipped = |between| skipped.iter().any(|it| it.contains(&between));
    is_later && revision < first && (revision + 1..first).all(is_skipped)
}

impl SimTrail {
    fn step(&self, index: LogIndex, write: impl FnOnce(&mut Trail, &mut File)) {
        let (trail, file) = &mut *self.0.lock();
        write(trail, file);
        file.steps.push((index, file.lines.len(), trail.position()));
    }
}

impl Auditor for SimTrail {
    fn resumed(&self, index: LogIndex, revision: i64) {
        self.0.lock().1.revision = revision;
        self.step(index, |trail, file| _ = trail.resume(index, revision, file));
    }

    fn applied(&self, applied: &AppliedEntry<'_>) {
        self.step(applied.entry.index, |trail, file| {
            // The copy for a rollback only reserves revisions, so it has no line.
let is_copy = matches!(applied.command, Command::Restore(it) if matches!(it.action, Some(Action::Copy(_))));
let skipped = file.revision + 1..applied.revision() + i64::from(is_copy);
file.skipped.extend((!skipped.is_empty()).then_some(skipped));
file.revision = applied.revision();

trail.record(applied, file);
            // The disk may work again before the next entry.
            if file.random.percent(50) {
                trail.catch_up(file);
            }
        });
    }
}

/// [`Audit::started`] keeps what the store would have waited for.
impl Barrier for SimTrail {
    fn wait(&self) {}
}

impl Sink for File {
    fn add(&mut self, line: &[u8]) -> bool {
        let is_taken = !self.random.percent(REFUSED_PERCENT);
        if is_taken && !line.is_empty() {
            self.lines.push(serde_json::from_slice(line).expect("a line is JSON"));
        }
        is_taken
    }

    fn now_ms(&mut self) -> u64 {
        0
    }

    fn gap(&mut self, _: Position, _: Position) {}
}
