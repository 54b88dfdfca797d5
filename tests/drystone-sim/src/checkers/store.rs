//! Every member's store equals a reference model that applied the same entries.

use super::super::world::response;
use super::extension::Extension;
use crate::checkers::members::MembershipHistory;
use crate::clock::Micros;
use crate::host::Process;
use crate::rule::equal;
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::InternalRaftRequest;
use drystone_api::leasepb::Lease;
use drystone_backend::Table;
use drystone_judge::{Committed, Model, Response, Verdict};
use drystone_machine::{Answer, Auth, Machine, Outcome};
use drystone_mvcc::RangeQuery;
use drystone_types::{Applied, Entry, EntryKind, KeyRange, LeaseId, LogIndex, Term};
use prost::Message as _;
use std::collections::BTreeMap;
use std::time::Duration;

const CHECKER: &str = "store";
/// Entries between two models that are kept to start from.
const KEPT_EVERY: u64 = 64;
/// Batches between two comparisons of everything; between them what a batch touched is compared.
const WHOLE_EVERY: u64 = 16;

/// What was committed, as it was first seen.
#[derive(Debug)]
struct Seen {
    entry: Entry,
    command: Option<InternalRaftRequest>,
}

/// The checker.
#[derive(Debug)]
pub(crate) struct Stores {
    pub(crate) verdict: Verdict,
    /// Entries from the first on.
    log: Vec<Seen>,
    /// Models as of an index, to start from.
    kept: BTreeMap<u64, Model>,
    /// Each member's model, with the index that it stands at.
    members: Vec<(u64, Model)>,
    batches: u64,
    /// Commands that the stores held before the first entry. The history begins with them.
    written_before: u64,
}

impl Stores {
    pub(crate) fn new(ttl_seconds_min: i64) -> Self {
        let empty = Model::new(ttl_seconds_min);
        Self {
            verdict: Verdict::default(),
            log: Vec::new(),
            kept: BTreeMap::from([(0, empty)]),
            members: Vec::new(),
            batches: 0,
            written_before: 0,
        }
    }

    /// The cluster begins with the effect of this command. Call it before there are machines.
    pub(crate) fn written_before(
        &mut self,
        command: InternalRaftRequest,
        log: &mut Vec<Committed>,
    ) {
        if let Some(model) = self.kept.get_mut(&0) {
            let _ = model.apply(&command);
        }
        self.written_before += 1;
        let index = LogIndex(self.written_before);
        let applied_at = Some(Duration::ZERO);
        log.push(Committed { index, term: Term(0), command: Some(command), applied_at });
    }

    /// The first entries, which stores may hold before any member runs.
    pub(crate) fn committed(&mut self, entries: &[Entry], log: &mut Vec<Committed>) {
        entries.iter().for_each(|entry| self.note(0, 0, entry, None, log));
    }

    /// Adds a machine. Whatever way it takes, it must reach what the cluster began with.
    pub(crate) fn joined(&mut self) {
        let empty = self.kept[&0].clone();
        self.members.push((0, empty));
    }

    fn add_violation(&mut self, rule: &'static str, text: std::fmt::Arguments<'_>) {
        self.verdict.add(CHECKER, rule, text);
    }

    /// A member applied entries and gave these answers.
    pub(crate) fn applied(
        &mut self,
        now: Micros,
        m: usize,
        entries: &[Entry],
        outcomes: &[Outcome],
        (process, memberships): (&Process, &MembershipHistory),
        log: &mut Vec<Committed>,
    ) {
        let mut outcomes = outcomes.iter();
        let mut touched: Vec<Bytes> = Vec::new();
        for entry in entries {
            self.note(now, m, entry, memberships.raised_at(), log);
            let (at, model) = &mut self.members[m];
            if entry.index.0 <= *at {
                continue;
            }
            if entry.index.0 != *at + 1 {
                let at = *at;
                return self.add_violation(
                    "entries are applied in order",
                    format_args!("at {now} us m{m} applies {} after {at}", entry.index),
                );
            }
            *at = entry.index.0;
            let seen = &self.log[usize::try_from(entry.index.0 - 1).unwrap_or(usize::MAX)];
            let Some(command) = &seen.command else {
                if entry.kind != EntryKind::Normal {
                    self.change(now, m, entry.index, outcomes.next(), memberships);
                }
                continue;
            };
            let expected = model.apply(command);
            touched.extend(
                model.last_events().iter().filter_map(|e| e.kv.as_ref().map(|kv| kv.key.clone())),
            );
            let Some(outcome) = outcomes.next() else {
                return self.add_violation(
                    "every command is answered",
                    format_args!("at {now} us m{m} gives no answer for entry {}", entry.index),
                );
            };
            if let Some(found) = differs(&expected, &outcome.answer) {
                let text = format!(
                    "at {now} us m{m} entry {}: {command:?} gave {found}, the model {expected:?}",
                    entry.index
                );
                self.add_violation("answers are the model's", format_args!("{text}"));
            }
        }
        self.keep(m);
        self.members_known(now, m, process, memberships);
        self.batches += 1;
        let is_first = entries.first().is_some_and(|entry| entry.index == LogIndex(1));
        if is_first || self.batches.is_multiple_of(WHOLE_EVERY) {
            self.compare(now, m, process);
        } else {
            self.compare_keys(now, m, process, &touched);
        }
    }

    /// A change of membership was applied, with this answer.
    fn change(
        &mut self,
        now: Micros,
        m: usize,
        index: LogIndex,
        outcome: Option<&Outcome>,
        memberships: &MembershipHistory,
    ) {
        let expected = memberships.answer(index.0);
        let found = outcome.map(|outcome| outcome.answer.as_ref().err().copied());
        if found != Some(expected) {
            self.add_violation(
                "changes of membership are answered as the log requires",
                format_args!("at {now} us m{m} at {index}: {found:?}, not {expected:?}"),
            );
        }
    }

    /// The membership of a member is that of the log, at the index that it applied.
    fn members_known(
        &mut self,
        now: Micros,
        m: usize,
        process: &Process,
        memberships: &MembershipHistory,
    ) {
        let machine = process.apply.machine();
        let index = machine.applied().index;
        if let Some(text) = memberships.at(index.0).differs(machine.membership()) {
            self.add_violation(
                "members are those of the log",
                format_args!("at {now} us m{m} at {index}: {text}"),
            );
        }
        let is_open = memberships.is_open_at(index.0);
        if is_open != machine.membership().is_open_to_etcd() {
            self.add_violation(
                "the log decides whether the cluster is open to etcd",
                format_args!("at {now} us m{m} at {index}"),
            );
        }
        if is_open && has_checkpoint(machine) {
            self.add_violation(
                "leases of an open cluster have their whole TTL",
                format_args!("at {now} us m{m} at {index}"),
            );
        }
    }

    /// Records an entry that is new, or compares it with what the first member applied.
    fn note(
        &mut self,
        now: Micros,
        m: usize,
        entry: &Entry,
        raised_at: Option<u64>,
        log: &mut Vec<Committed>,
    ) {
        let place = usize::try_from(entry.index.0).unwrap_or(usize::MAX) - 1;
        if let Some(seen) = self.log.get(place) {
            if seen.entry != *entry {
                let text = format!("at {now} us m{m} applies {entry:?}, not {:?}", seen.entry);
                self.add_violation("members apply the same", format_args!("{text}"));
            }
            return;
        }
        if place != self.log.len() {
            let text = format!("at {now} us m{m} applies {} before what precedes it", entry.index);
            return self.add_violation("entries are applied in order", format_args!("{text}"));
        }
        let is_command = entry.kind == EntryKind::Normal && !entry.data.is_empty();
        let mut command =
            is_command.then(|| InternalRaftRequest::decode(entry.data.clone()).ok()).flatten();
        if let Some(grant) = command.as_mut().and_then(|command| command.lease_grant.as_mut()) {
            grant.ttl = grant.ttl.max(Extension::of(&entry.data).ttl_seconds_min);
        }
        if raised_at == Some(entry.index.0) {
            command = Some(Model::etcd_rules());
        }
        log.push(Committed {
            index: LogIndex(entry.index.0 + self.written_before),
            term: entry.term,
            command: command.clone(),
            applied_at: Some(Duration::from_micros(now)),
        });
        self.log.push(Seen { entry: entry.clone(), command });
    }

    fn keep(&mut self, m: usize) {
        let (at, model) = &self.members[m];
        let newest = self.kept.last_key_value().map_or(0, |(index, _)| *index);
        if *at >= newest + KEPT_EVERY {
            self.kept.insert(*at, model.clone());
        }
    }

    /// The model as of an index.
    fn at(&self, index: u64) -> Option<Model> {
        let (from, model) = self.kept.range(..=index).next_back()?;
        let mut model = model.clone();
        for place in *from..index {
            let seen = self.log.get(usize::try_from(place).ok()?)?;
            if let Some(command) = &seen.command {
                // A refusal changes nothing.
                let _ = model.apply(command);
            }
        }
        Some(model)
    }

    /// A member's store is at another index now: it started, or installed a snapshot.
    fn moved(
        &mut self,
        now: Micros,
        m: usize,
        (process, memberships): (Option<&Process>, &MembershipHistory),
        rule: &'static str,
    ) {
        let Some(process) = process else { return };
        self.members_known(now, m, process, memberships);
        let index = process.applied_index().0;
        match self.at(index) {
            Some(model) => {
                self.members[m] = (index, model);
                // A new member has nothing yet.
                if index > 0 {
                    self.compare(now, m, process);
                }
            }
            None => self.add_violation(rule, format_args!("at {now} us m{m} stands at {index}")),
        }
    }

    pub(crate) fn started(
        &mut self,
        now: Micros,
        m: usize,
        process: (Option<&Process>, &MembershipHistory),
    ) {
        self.moved(now, m, process, "a store holds only what was committed");
    }

    pub(crate) fn installed(
        &mut self,
        now: Micros,
        m: usize,
        process: (Option<&Process>, &MembershipHistory),
        applied: Applied,
    ) {
        if applied.index.0 < self.members[m].0 {
            let at = self.members[m].0;
            self.add_violation(
                "a snapshot never goes back",
                format_args!("at {now} us m{m} from {at} to {}", applied.index),
            );
        }
        self.moved(now, m, process, "a snapshot holds only what was committed");
    }

    /// A member crashed; its store kept everything up to `durable`, and had reported `flushed`.
    pub(crate) fn crashed(&mut self, now: Micros, m: usize, durable: LogIndex, flushed: LogIndex) {
        if durable < flushed {
            self.add_violation(
                "what was flushed is there after a crash",
                format_args!("at {now} us m{m} keeps {durable}, flushed was {flushed}"),
            );
        }
    }

    fn compare(&mut self, now: Micros, m: usize, process: &Process) {
        let machine = process.apply.machine();
        let snapshot = machine.reader().snapshot();
        let (at, model) = &self.members[m];
        let place = format!("at {now} us m{m} at entry {at}");
        let pairs = snapshot.range(&RangeQuery::new(KeyRange::from_fields("\0", "\0")));
        let pairs: Vec<Bytes> = match pairs {
            Ok(found) => found.kvs,
            Err(error) => {
                return self
                    .add_violation("everything can be read", format_args!("{place}: {error}"));
            }
        };

        let revisions = (snapshot.revision(), snapshot.compacted());
        let model_pairs = model.pairs().map(|kv| kv.encode_to_vec().into()).collect();
        let alarms = machine.alarms().list(None).map(|(member, alarm)| (member.0, alarm.number()));
        let mut leases = Vec::from_iter(machine.leases().iter().map(|id| id.0));
        leases.sort_unstable();

        let checks = [
            equal(
                "revision and compaction are the model's",
                &place,
                revisions,
                (model.revision(), model.compacted()),
            ),
            equal("pairs are the model's", &place, pairs, model_pairs),
            equal(
                "alarms are the model's",
                &place,
                Vec::from_iter(alarms),
                model.alarms().collect(),
            ),
            equal(
                "users, roles and permissions are the model's",
                &place,
                &rights(machine.auth()),
                model.auth(),
            ),
            equal(
                "leases are the model's",
                &place,
                leases,
                model.leases().map(|it| it.0).collect(),
            ),
        ];
        for (rule, text) in checks.into_iter().filter_map(Result::err) {
            self.add_violation(rule, format_args!("{text}"));
        }
    }

    fn compare_keys(&mut self, now: Micros, m: usize, process: &Process, keys: &[Bytes]) {
        let snapshot = process.apply.machine().reader().snapshot();
        for key in keys {
            let (at, model) = &self.members[m];
            let query = RangeQuery::new(KeyRange::from_fields(key.clone(), Bytes::new()));
            let found = snapshot.range(&query).ok().and_then(|found| found.kvs.first().cloned());
            let expected =
                model.pairs().find(|kv| kv.key == *key).map(|kv| Bytes::from(kv.encode_to_vec()));
            if found != expected {
                let text = format!("at {now} us m{m} at entry {at}: {found:?}, not {expected:?}");
                return self.add_violation("pairs are the model's", format_args!("{text}"));
            }
        }
    }
}

/// Whether the record of a lease has a remaining time, which etcd would never clear.
fn has_checkpoint(machine: &Machine) -> bool {
    let record = |id: &LeaseId| machine.backend().get(Table::Lease, &id.0.to_be_bytes()).ok()?;
    let is_shortened = |record| Lease::decode(record).is_ok_and(|lease| lease.remaining_ttl != 0);
    machine.leases().iter().filter_map(record).any(is_shortened)
}

/// A member's answer as text, where it is not the model's.
fn differs(
    expected: &Result<Option<Response>, EtcdError>,
    found: &Result<Answer, EtcdError>,
) -> Option<String> {
    match (expected, found) {
        (Err(expected), Err(found)) if expected == found => None,
        // Commands that no client sends have no answer to compare.
        (Ok(None), Ok(_)) => None,
        (Ok(Some(expected)), Ok(found)) => {
            let found = response(found.clone());
            (found.as_ref() != Some(expected)).then(|| format!("{found:?}"))
        }
        (_, found) => Some(format!("{found:?}")),
    }
}

/// What a machine knows of users and roles, in the model's terms.
fn rights(found: &Auth) -> drystone_judge::Auth {
    let mut shown = drystone_judge::Auth {
        enabled: found.is_enabled(),
        revision: found.revision(),
        ..Default::default()
    };
    for name in found.users() {
        let roles = found.user(name).into_iter().flat_map(|user| user.roles().to_vec());
        shown.users.insert(name.to_owned(), roles.collect());
    }
    for name in found.roles() {
        let held = found.role(name).into_iter().flat_map(|role| role.permissions().to_vec());
        let held = held.map(|held| ((held.key, held.range_end), held.kind.number()));
        shown.roles.insert(name.to_owned(), held.collect());
    }
    shown
}
