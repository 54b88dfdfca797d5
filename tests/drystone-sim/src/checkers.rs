//! The checkers of what happens inside members, each in a file of its own.
//!
//! [`raft`], [`store`], [`bounds`], [`hashes`], [`stall`], [`expiry`] and [`audit`] look into members while
//! they run, by the membership that [`members`] reads from the log. `drystone-judge` checks what
//! clients saw, at the end of a run. Liveness is checked where the end of a run waits for the
//! cluster to recover (`world/settle.rs`).

pub(crate) mod audit;
pub(crate) mod bounds;
pub(crate) mod expiry;
mod extension;
pub(crate) mod hashes;
pub(crate) mod members;
pub(crate) mod raft;
pub(crate) mod replay;
pub(crate) mod stall;
pub(crate) mod store;

use crate::knobs::Knobs;
use crate::random::{Draw, Purpose, stream};
use drystone_judge::liveness::{self, Record};
use drystone_judge::{History, SearchResult, Verdict, Violation};
use drystone_types::MemberId;

/// Runs in a hundred whose history is also searched without the log.
const SEARCHED_PERCENT: u32 = 10;
/// Steps after which a search is given up.
const SEARCH_STEPS_MAX: usize = 20_000;

/// All checkers of a run.
#[derive(Debug)]
pub(crate) struct Checkers {
    pub(crate) verdict: Verdict,
    pub(crate) raft: raft::Raft,
    pub(crate) store: store::Stores,
    /// Takes the place of `store` in a run with a script.
    pub(crate) replay: Option<replay::Replay>,
    pub(crate) hashes: hashes::Hashes,
    pub(crate) bounds: bounds::Bounds,
    pub(crate) stall: stall::Stall,
    pub(crate) expiry: expiry::Expiry,
    pub(crate) audit: audit::Audit,
}

impl Checkers {
    pub(crate) fn new(knobs: &Knobs, seed: u64) -> Self {
        Self {
            verdict: Verdict::default(),
            raft: raft::Raft::new(knobs.learners_max),
            store: store::Stores::new(knobs.ttl_seconds_min),
            replay: None,
            hashes: hashes::Hashes::default(),
            bounds: bounds::Bounds::default(),
            stall: stall::Stall::new(knobs.election_ticks),
            expiry: expiry::Expiry::default(),
            audit: audit::Audit::new(seed),
        }
    }

    /// Adds a machine whose member has applied nothing.
    pub(crate) fn joined(&mut self, id: MemberId) {
        self.raft.joined(id);
        self.store.joined();
        self.stall.joined();
        self.expiry.joined();
        self.audit.joined();
    }

    /// Reports a violation.
    pub(crate) fn add_violation(
        &mut self,
        checker: &'static str,
        rule: &'static str,
        text: String,
    ) {
        self.verdict.add(checker, rule, format_args!("{text}"));
    }

    /// True after the first violation, which stops the run.
    pub(crate) fn is_full(&self) -> bool {
        self.verdicts().iter().any(|verdict| !verdict.is_clean())
    }

    fn verdicts(&self) -> [&Verdict; 8] {
        let Self { verdict, raft, store, hashes, bounds, stall, expiry, audit, replay: _ } = self;
        [
            verdict,
            &raft.verdict,
            &store.verdict,
            &hashes.verdict,
            &bounds.verdict,
            &stall.verdict,
            &expiry.verdict,
            &audit.verdict,
        ]
    }

    /// Checks what clients saw. A sample of histories is also searched without the log, which
    /// must give the same result. Returns true when this one was.
    pub(crate) fn history(&mut self, history: &History, seed: u64) -> bool {
        let verdict = drystone_judge::check(history);
        let witnessed = verdict.violations().iter().all(|violation| violation.judge != "witness");
        self.verdict.extend(verdict);
        if !stream(seed, Purpose::Sampling).percent(SEARCHED_PERCENT) {
            return false;
        }
        let found = drystone_judge::search(history, SEARCH_STEPS_MAX);
        let agrees = match found {
            SearchResult::Undecided => true,
            SearchResult::Linearizable => witnessed,
            SearchResult::NotLinearizable => !witnessed,
        };
        if !agrees {
            let text =
                format!("the search found {found:?}, linearizable by the witness: {witnessed}");
            self.add_violation("search", "the witness and the search agree", text);
        }
        found != SearchResult::Undecided
    }

    /// Checks those of the judge's rules for gray failures that `apply`.
    pub(crate) fn liveness(&mut self, record: &Record, apply: impl Fn(&str) -> bool) {
        for it in liveness::check(record).verdict.violations().iter().filter(|it| apply(it.rule)) {
            self.add_violation(it.judge, it.rule, it.text.clone());
        }
    }

    pub(crate) fn violations(&self) -> Vec<Violation> {
        self.verdicts().into_iter().flat_map(Verdict::violations).cloned().collect()
    }
}
