//! Raft's safety properties, held on what is durable and on what leaves a member (Raft thesis,
//! figure 3.2).
//!
//! The checker keeps for each member the log that is known to be durable, and what was handed to
//! the log and is not yet. A crash may keep any prefix of the latter. The voters are
//! those of the log ([`MembershipHistory`]), not those that members know of.

use crate::checkers::members::MembershipHistory;
use crate::clock::Micros;
use crate::host::Promise;
use drystone_judge::Verdict;
use drystone_member::Leadership;
use drystone_raft::{Message, MessageKind};
use drystone_types::{ConfState, Entry, HardState, LogIndex, MemberId, Term};
use std::collections::{BTreeMap, VecDeque};

const CHECKER: &str = "raft";

/// What one member holds.
#[derive(Clone, Debug, Default)]
struct Image {
    /// Everything up to here was replaced by a snapshot, or cut.
    start: u64,
    entries: BTreeMap<u64, Term>,
    hard_state: HardState,
    /// Handed to the log, not known to be durable.
    pending: VecDeque<Promise>,
    commit: u64,
    /// Its disk has just gone back in time.
    is_put_back: bool,
    /// Entries that were durable and went with the disk. While they are missing the member has no
    /// vote, and they count as held: it cannot help to elect a member that lacks them.
    lost: BTreeMap<u64, Term>,
}

impl Image {
    /// What a log holds that was opened.
    fn of(found: &drystone_wal::Recovered) -> Self {
        let entries: BTreeMap<u64, Term> =
            found.entries.iter().map(|entry| (entry.index.0, entry.term)).collect();
        let mut hard_state = found.hard_state;
        // The hard state of a new term may be torn off from its entries: no vote was given then.
        let newest = entries.last_key_value().map_or(found.before.term, |(_, term)| *term);
        if newest > hard_state.term {
            hard_state = HardState { term: newest, vote: MemberId(0), ..hard_state };
        }
        Self { start: found.before.index.0, entries, hard_state, ..Self::default() }
    }

    fn last(&self) -> u64 {
        self.entries.last_key_value().map_or(self.start, |(index, _)| *index)
    }

    fn take(&mut self, promise: &Promise) {
        if let Some((index, _)) = promise.snapshot {
            self.start = index.0;
            self.entries = BTreeMap::new();
        }
        if let Some((first, _)) = promise.entries.first() {
            let _ = self.entries.split_off(&first.0);
            self.entries.extend(promise.entries.iter().map(|(index, term)| (index.0, *term)));
        }
        if let Some(state) = promise.hard_state.filter(|_| promise.must_sync) {
            self.hard_state = state;
        }
    }

    fn holds(&self, index: u64, term: Term) -> bool {
        index <= self.start || self.entries.get(&index) == Some(&term)
    }

    fn counts(&self, index: u64, term: Term) -> bool {
        self.holds(index, term) || self.lost.get(&index) == Some(&term)
    }
}

/// The checker.
#[derive(Debug)]
pub(crate) struct Raft {
    pub(crate) verdict: Verdict,
    members: Vec<Image>,
    /// The id of each.
    ids: Vec<MemberId>,
    /// The members of the cluster at each index.
    pub(crate) memberships: MembershipHistory,
    /// The leader of each term.
    leaders: BTreeMap<Term, usize>,
    /// The candidate that got a member's vote in a term.
    votes: BTreeMap<(usize, Term), MemberId>,
    /// Entries that were handed to some member's store.
    chosen: BTreeMap<u64, Term>,
    /// Entries up to here were committed by `--force-new-cluster`.
    forced_upto: u64,
    /// Entries up to here were checked when they were first applied. A restore of volume snapshots has
    /// since taken some of them from a majority.
    restored_upto: u64,
}

impl Raft {
    pub(crate) fn new(learners_max: usize) -> Self {
        Self {
            verdict: Verdict::default(),
            members: Vec::new(),
            ids: Vec::new(),
            memberships: MembershipHistory::new(learners_max),
            leaders: BTreeMap::new(),
            votes: BTreeMap::new(),
            chosen: BTreeMap::new(),
            forced_upto: 0,
            restored_upto: 0,
        }
    }

    fn add_violation(&mut self, rule: &'static str, text: std::fmt::Arguments<'_>) {
        self.verdict.add(CHECKER, rule, text);
    }

    /// Adds a machine.
    pub(crate) fn joined(&mut self, id: MemberId) {
        self.ids.push(id);
        self.members.push(Image::default());
    }

    pub(crate) fn founded(&mut self, m: usize, entries: &[Entry], hard_state: HardState) {
        let image = &mut self.members[m];
        image.entries = entries.iter().map(|entry| (entry.index.0, entry.term)).collect();
        image.hard_state = hard_state;
    }

    /// Whether a member durably holds every entry that was applied anywhere.
    pub(crate) fn holds_all_committed(&self, m: usize) -> bool {
        let image = &self.members[m];
        image.pending.iter().all(|promise| promise.snapshot.is_none())
            && image.lost.is_empty()
            && self.chosen.iter().all(|(index, term)| image.holds(*index, *term))
    }

    /// A member took its whole log for committed, and appended the removal of all others.
    pub(crate) fn forced(&mut self, m: usize, entries: &[Entry], hard_state: HardState) {
        let image = &mut self.members[m];
        image.entries.extend(entries.iter().map(|entry| (entry.index.0, entry.term)));
        image.hard_state = hard_state;
        self.forced_upto = hard_state.commit.0;
        // Later terms were those of the members that are gone.
        self.leaders.retain(|term, _| *term <= hard_state.term);
    }

    /// Something was handed to a member's log.
    pub(crate) fn promised(&mut self, m: usize, promise: Promise) {
        self.members[m].pending.push_back(promise);
    }

    /// The log reported that everything up to `number` is durable.
    pub(crate) fn durable(&mut self, m: usize, number: u64) {
        let image = &mut self.members[m];
        while image.pending.front().is_some_and(|promise| promise.number <= number) {
            if let Some(promise) = image.pending.pop_front() {
                image.take(&promise);
            }
        }
    }

    /// A message leaves a member.
    pub(crate) fn sent(&mut self, now: Micros, m: usize, message: &Message) {
        match message.kind {
            MessageKind::VoteResponse if !message.reject => {
                if !self.members[m].lost.is_empty() {
                    self.add_violation(
                        "a member that lost acknowledged entries does not vote",
                        format_args!("at {now} us m{m} votes in term {}", message.term),
                    );
                }
                let vote = *self.votes.entry((m, message.term)).or_insert(message.to);
                if vote != message.to {
                    self.add_violation(
                        "one vote a term",
                        format_args!(
                            "at {now} us m{m} votes for {} in term {}, after {vote}",
                            message.to, message.term
                        ),
                    );
                }
                let state = self.members[m].hard_state;
                // A vote of a term that is over was durable when that term began to end.
                let over = state.term > message.term;
                if !over && (state.term, state.vote) != (message.term, message.to) {
                    self.add_violation(
                        "a vote is durable before it is sent",
                        format_args!(
                            "at {now} us m{m} votes for {} in term {}; durable is {state:?}",
                            message.to, message.term
                        ),
                    );
                }
            }
            MessageKind::AppendResponse if !message.reject => {
                let image = &self.members[m];
                // Once a later term is durable, its leader may have overruled in the same sync
                // what is acknowledged here. Such an acknowledgement is like one that was
                // delayed: a member that held the entry in the old term did not elect a leader
                // without it.
                let over = image.hard_state.term > message.term;
                let short = message.index.0 > image.last();
                if !over && (short || message.term > image.hard_state.term) {
                    let last = image.last();
                    let state = image.hard_state;
                    self.add_violation(
                        "entries are durable before they are acknowledged",
                        format_args!(
                            "at {now} us m{m} acknowledges {} in term {}; durable is {last}, \
                             {state:?}",
                            message.index, message.term
                        ),
                    );
                }
            }
            _ => {}
        }
    }

    /// A member learned of a new leader or term.
    pub(crate) fn leadership(&mut self, now: Micros, m: usize, leadership: Leadership) {
        if !leadership.is_leader {
            return;
        }
        let leader = *self.leaders.entry(leadership.term).or_insert(m);
        if leader != m {
            self.add_violation(
                "one leader a term",
                format_args!(
                    "at {now} us m{m} leads in term {}, as m{leader} did",
                    leadership.term
                ),
            );
        }
        let mut memory = self.members[m].clone();
        for promise in std::mem::take(&mut memory.pending) {
            memory.take(&promise);
        }
        self.elected(now, m, leadership.term);
        let missing = self
            .chosen
            .iter()
            .filter(|(_, term)| **term < leadership.term)
            .find(|(index, term)| !memory.holds(**index, **term));
        if let Some((index, term)) = missing {
            let text = format!(
                "at {now} us m{m} leads in term {} without entry {index} of term {term}",
                leadership.term
            );
            self.add_violation("leader completeness", format_args!("{text}"));
        }
    }

    /// A member that leads was elected by a majority of those who vote, as of what it knows to be
    /// committed: it does not stand for election before it has applied what changed that.
    fn elected(&mut self, now: Micros, m: usize, term: Term) {
        let id = self.ids[m];
        let commit = self.members[m].commit;
        let members = self.memberships.at(commit);
        let voted = |voter: MemberId| {
            let number = self.ids.iter().position(|id| *id == voter);
            voter == id || number.is_some_and(|n| self.votes.get(&(n, term)) == Some(&id))
        };
        let may_lead = members.voters().any(|v| v == id);
        let has_votes = members.majority(voted);
        let voters: Vec<_> = members.voters().filter(|voter| voted(*voter)).collect();
        if !may_lead {
            let text =
                format!("at {now} us m{m} ({id}) leads in term {term} at {commit}: {members:?}");
            self.add_violation("only a voter leads", format_args!("{text}"));
        } else if !has_votes {
            let text = format!("at {now} us m{m} leads in term {term} at {commit} by {voters:?}");
            self.add_violation("a majority of the voters elects", format_args!("{text}"));
        }
    }

    /// Raft carried out the change of membership at an index, and counts these from now on.
    pub(crate) fn changed(&mut self, now: Micros, m: usize, index: LogIndex, counts: &ConfState) {
        let members = self.memberships.at(index.0);
        let sorted = |ids: &[MemberId]| {
            let mut sorted = ids.to_vec();
            sorted.sort_unstable();
            sorted
        };
        let found = (sorted(&counts.voters), sorted(&counts.learners));
        let expected: (Vec<_>, Vec<_>) = (members.voters().collect(), members.learners().collect());
        if found != expected {
            self.add_violation(
                "raft counts those who belong to the cluster",
                format_args!("at {now} us m{m} at {index}: {found:?}, not {expected:?}"),
            );
        }
    }

    /// A member knows that everything up to `index` is committed.
    pub(crate) fn committed(&mut self, now: Micros, m: usize, index: LogIndex) {
        let commit = std::mem::replace(&mut self.members[m].commit, index.0);
        if commit > index.0 {
            self.add_violation(
                "commit never falls",
                format_args!("at {now} us m{m} from {commit} to {index}"),
            );
        }
    }

    /// A member hands entries to its store.
    pub(crate) fn handed_out(&mut self, now: Micros, m: usize, entries: &[Entry]) {
        for entry in entries {
            let index = entry.index.0;
            let term = entry.term;
            self.memberships.learn(entry);
            let chosen = *self.chosen.entry(index).or_insert(term);
            if chosen != term {
                self.add_violation(
                    "one entry an index",
                    format_args!("at {now} us m{m} applies {index} of term {term}, not {chosen}"),
                );
            }
            let holds = |id: MemberId| {
                let number = self.ids.iter().position(|other| *other == id);
                number.is_some_and(|n| self.members[n].counts(index, term))
            };
            let by = self.memberships.before(index);
            // The founding entries are committed from the start.
            let founding = by[0].voters().next().is_none();
            if !founding
                && index > self.forced_upto.max(self.restored_upto)
                && !by.iter().any(|members| members.majority(holds))
            {
                let holders: Vec<_> = self.ids.iter().filter(|id| holds(**id)).collect();
                let text =
                    format!("at {now} us m{m} applies {index} of term {term}: {holders:?} hold it");
                self.add_violation(
                    "a majority holds durably what is applied",
                    format_args!("{text}"),
                );
            }
        }
    }

    /// A member's log is compacted up to `upto`; its store holds `flushed` durably.
    pub(crate) fn log_cut(&mut self, now: Micros, m: usize, upto: LogIndex, flushed: LogIndex) {
        if upto > flushed {
            self.add_violation(
                "the log is kept until the store holds it",
                format_args!("at {now} us m{m} cuts up to {upto}, flushed is {flushed}"),
            );
        }
    }

    /// A member's disk was replaced by an older one; it starts next.
    pub(crate) fn put_back(&mut self, m: usize) {
        self.members[m].is_put_back = true;
    }

    /// The same while no leader runs. Nobody can tell the member what it has lost, so it may vote.
    pub(crate) fn put_back_unnoticed(&mut self, m: usize) {
        self.members[m] = Image::default();
        self.restored_upto = self.chosen.last_key_value().map_or(0, |(index, _)| *index);
    }

    /// A member has set its files aside, and will start above the term `limit`. `others` have disks.
    pub(crate) fn discarded(
        &mut self,
        now: Micros,
        m: usize,
        limit: Term,
        mut others: impl Iterator<Item = usize>,
    ) {
        let last = self.chosen.last_key_value();
        if last.is_some_and(|(index, term)| !others.any(|n| self.members[n].holds(*index, *term))) {
            self.add_violation(
                "the last copy is kept",
                format_args!("at {now} us m{m} discards it"),
            );
        }
        let term = self.members[m].hard_state.term;
        if term > limit {
            self.add_violation(
                "a term never falls",
                format_args!("at {now} us m{m}: {term} to {limit}"),
            );
        }
        self.put_back(m);
    }

    /// Whether a member lacks entries that it once held durably.
    pub(crate) fn lacks_entries(&self, m: usize) -> bool {
        !self.members[m].lost.is_empty()
    }

    /// A member answers requests for votes: so it must hold what was committed with its help.
    pub(crate) fn votes(&mut self, now: Micros, m: usize) {
        let lost = std::mem::take(&mut self.members[m].lost);
        let image = &self.members[m];
        let missing = lost.into_iter().find(|(index, term)| {
            self.chosen.get(index) == Some(term) && !image.holds(*index, *term)
        });
        if let Some((index, term)) = missing {
            self.add_violation(
                "a member that lost acknowledged entries does not vote",
                format_args!("at {now} us m{m} would vote without entry {index} of term {term}"),
            );
        }
    }

    /// What a member found in its log when it started.
    pub(crate) fn recovered(&mut self, now: Micros, m: usize, found: &drystone_wal::Recovered) {
        let image = std::mem::take(&mut self.members[m]);
        let mut fresh = Image::of(found);
        if image.is_put_back {
            let replaced = self.chosen.range(..=image.start);
            fresh.lost = replaced.chain(&image.entries).map(|(at, term)| (*at, *term)).collect();
        } else {
            self.compare(now, m, &image, &fresh);
        }
        fresh.lost.extend(image.lost);
        let Image { start, entries, lost, .. } = &mut fresh;
        lost.retain(|index, term| *index > *start && entries.get(index) != Some(term));
        self.members[m] = fresh;
    }

    /// Holds what a member found in its log against what had been durable.
    fn compare(&mut self, now: Micros, m: usize, image: &Image, found: &Image) {
        // From here on something was on its way to the disk that replaces what was there.
        let loose = image
            .pending
            .iter()
            .flat_map(|promise| {
                let snapshot = promise.snapshot.map(|_| 0);
                snapshot.into_iter().chain(promise.entries.first().map(|(index, _)| index.0))
            })
            .min()
            .unwrap_or(u64::MAX);
        let before = found.start;
        let terms = &found.entries;
        let lost = image
            .entries
            .iter()
            .filter(|(index, _)| **index < loose && **index > before)
            .find(|(index, term)| terms.get(index) != Some(term));
        if let Some((index, term)) = lost {
            self.add_violation(
                "what was durable is there after a crash",
                format_args!(
                    "at {now} us m{m} finds {:?} where entry {index} of term {term} was",
                    terms.get(index)
                ),
            );
        }
        let was = image.hard_state;
        let is = found.hard_state;
        if is.term < was.term || (is.term == was.term && !was.vote.is_none() && is.vote != was.vote)
        {
            self.add_violation(
                "a durable vote is there after a crash",
                format_args!("at {now} us m{m} finds {is:?}, not {was:?}"),
            );
        }
    }

    /// A member took over a snapshot, or started with a store that holds so much: it is committed.
    pub(crate) fn installed(&mut self, m: usize, index: LogIndex) {
        let image = &mut self.members[m];
        image.commit = image.commit.max(index.0);
    }
}
