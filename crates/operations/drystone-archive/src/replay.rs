//! Applies archived entries to a base image.

use crate::batch::{Batch, LoggedEntry, Settings, State};
use crate::chain::{Chain, Link};
use crate::plan::Target;
use crate::{Error, ImageHeader, Invalid};
use drystone_api::drystonepb::tenancy_change::Change;
use drystone_backend::{Backend, Read};
use drystone_machine::command::{ClusterChange, Command, Proposal};
use drystone_machine::{Auditor, EntrySettings, Machine, MachineConfig};
use drystone_mvcc::DigestMark;
use drystone_types::{Entry, LogIndex, Term};
use std::sync::Arc;
use std::time::Duration;

/// Entries that are applied in one batch.
const ENTRIES_MAX: usize = 1_000;
const ENTRIES_BYTES_MAX: usize = 8 << 20;
/// Revisions that one step of a compaction looks at.
const SWEEP_REVISIONS: usize = 10_000;

/// Where a replay is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reached {
    /// The last applied entry.
    pub index: LogIndex,
    /// The newest revision.
    pub revision: i64,
    /// When the last entry was applied, in milliseconds since 1970; 0 if no batch had it.
    pub time_ms: u64,
}

/// Replays batches of entries until a target.
#[derive(Debug)]
pub struct Replay {
    store: Arc<dyn Backend>,
    machine: Machine,
    settings: Settings,
    target: Target,
    time_ms: u64,
    is_done: bool,
    /// The first entry of each term, to compare entries that were archived twice.
    terms: Vec<(LogIndex, Term)>,
    /// At the last applied entry.
    link: Link,
    observer: Option<Arc<dyn ReplayObserver>>,
}

/// Sees the entries of a replay.
pub trait ReplayObserver: Auditor {
    /// The archive's time of an entry that is applied soon.
    fn archived_at(&self, index: LogIndex, time_ms: u64);
}

impl Replay {
    /// Continues from what `store` contains. `settings` are those of the first batch: each change of settings reads
    /// the whole store again.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn new(store: Arc<dyn Backend>, target: Target, settings: Settings) -> Result<Self, Error> {
        let machine = open(&store, settings)?;
        let applied = machine.applied();
        let terms = vec![(applied.index, applied.term)];
        let link = Link::default();
        Ok(Self {
            store,
            machine,
            settings,
            target,
            time_ms: 0,
            is_done: false,
            terms,
            link,
            observer: None,
        })
    }

    /// Requires that the next batch continues the image with this header, which the store contains.
    #[must_use]
    pub fn after_image(self, header: &ImageHeader) -> Self {
        Self { link: header.link, ..self }
    }

    /// Shows the entries to `observer`.
    #[must_use]
    pub fn observed_by(mut self, observer: Arc<dyn ReplayObserver>) -> Self {
        self.machine.audit_with(observer.clone());
        Self { observer: Some(observer), ..self }
    }

    /// True when the target is reached and later batches are not needed.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.is_done
    }

    /// Where the replay is.
    #[must_use]
    pub fn reached(&self) -> Reached {
        let index = self.machine.applied().index;
        Reached { index, revision: self.revision(), time_ms: self.time_ms }
    }

    /// The state.
    #[must_use]
    pub fn machine(&self) -> &Machine {
        &self.machine
    }

    /// Applies a batch, as far as the target allows. `object` is its name for errors.
    ///
    /// # Errors
    /// When the batch is damaged, does not continue the entries before, contradicts them, or gives
    /// another state than it gave in the cluster.
    pub fn apply(&mut self, object: &str, batch: &Batch) -> Result<(), Error> {
        if self.settings != batch.settings {
            // What entries do depends on the settings that the cluster had then.
            self.settings = batch.settings;
            self.machine = open(&self.store, self.settings)?;
            if let Some(observer) = &self.observer {
                self.machine.audit_with(observer.clone());
            }
        }

        let mut waiting: Vec<Entry> = Vec::new();
        let mut waiting_bytes = 0;
        let applied_before = self.machine.applied().index;
        let mark_before = self.mark();
        let mut link = batch.header.map(|header| header.link);
        let is_linked = link.is_some_and(|link| link.chain != Chain::UNKNOWN);
        for applied in batch.entries() {
            let damaged = |Invalid(reason)| Error::damaged(object, reason);
            let LoggedEntry { entry, time_ms } = applied.map_err(damaged)?;
            let next =
                waiting.last().map_or(self.machine.applied().index, |last| last.index).next();
            if let Some(link) = &mut link {
                if entry.index == applied_before.next() && is_linked {
                    self.link.check(*link, entry.index)?;
                }
                link.chain = link.chain.after(&entry);
            }

            // Batches overlap after a change of leader.
            if entry.index < next {
                self.compare(&entry)?;
                self.time_ms = self.time_ms.max(time_ms);
                continue;
            }
            if entry.index > next {
                return Err(Error::Missing { expected: next, found: entry.index });
            }
            if self.is_behind_target(&entry, time_ms, &mut waiting)? {
                self.is_done = true;
                break;
            }

            if self.terms.last().is_none_or(|(_, term)| *term != entry.term) {
                self.terms.push((entry.index, entry.term));
            }
            self.time_ms = time_ms;
            if let Some(observer) = &self.observer {
                observer.archived_at(entry.index, time_ms);
            }
            waiting_bytes += entry.data.len();

            // `is_behind_target` counts one revision for each waiting entry.
            let raises =
                matches!(self.target, Target::Revision(_)) && effect(&entry) == Effect::Jumps;
            waiting.push(entry);
            if raises || waiting.len() == ENTRIES_MAX || waiting_bytes >= ENTRIES_BYTES_MAX {
                self.write(&mut waiting)?;
                waiting_bytes = 0;
            }
        }
        self.write(&mut waiting)?;

        // A batch that was applied to its end must give the state that it gave in the cluster.
        if self.machine.applied().index > applied_before && !self.is_done {
            self.link = link.unwrap_or_default();
            let mark_before = if batch.first == applied_before.next() { mark_before } else { None };
            let state = State::between(mark_before, self.mark());
            if batch.header.is_some_and(|header| header.state.contradicts(state)) {
                return Err(Error::OtherState { object: object.to_owned() });
            }
        }

        while self.machine.is_sweeping() && self.machine.sweep(SWEEP_REVISIONS)? {}
        Ok(())
    }

    /// Checks an entry that was applied already: equal terms mean equal entries.
    fn compare(&self, entry: &Entry) -> Result<(), Error> {
        let after = self.terms.partition_point(|(first, _)| *first <= entry.index);
        match after.checked_sub(1).map(|run| self.terms[run].1) {
            Some(term) if term != entry.term => Err(Error::Disagree { index: entry.index }),
            // Entries before the image are not known.
            _ => Ok(()),
        }
    }

    fn is_behind_target(
        &mut self,
        entry: &Entry,
        time_ms: u64,
        waiting: &mut Vec<Entry>,
    ) -> Result<bool, Error> {
        match self.target {
            Target::Newest => Ok(false),
            Target::Time(target_ms) => Ok(time_ms > target_ms),
            Target::Index(target) => Ok(entry.index > target),
            Target::Revision(target) => {
                // An entry that waits makes at most one revision, so most need no look at the store.
                let most = self.revision().saturating_add(waiting.len() as i64);
                if most < target.min(self.machine.reader().next_reserved()) {
                    return Ok(false);
                }
                self.write(waiting)?;
                Ok(self.revision() >= target && effect(entry) != Effect::None)
            }
        }
    }

    fn write(&mut self, waiting: &mut Vec<Entry>) -> Result<(), Error> {
        if !waiting.is_empty() {
            self.machine.apply(waiting, Duration::ZERO)?;
            waiting.clear();
        }
        Ok(())
    }

    fn mark(&self) -> Option<DigestMark> {
        self.machine.reader().digests_at(&[self.revision()]).pop()
    }

    fn revision(&self) -> i64 {
        self.machine.reader().snapshot().revision()
    }
}

/// Opens the machine, with `settings` for the entries that carry none.
fn open(store: &Arc<dyn Backend>, settings: Settings) -> Result<Machine, Error> {
    let learners_max = usize::try_from(settings.learners_max).unwrap_or(usize::MAX);
    // The image of an open cluster has its own.
    if drystone_machine::Migration::of(&**store)? != drystone_machine::Migration::Open {
        EntrySettings::new(learners_max, settings.lease_ttl_seconds_min).set_fallback(&**store)?;
    }
    Ok(Machine::open(store.clone(), MachineConfig::default())?)
}

/// What an entry can do to keys and their history.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    None,
    /// It can compact, or create one revision.
    Writes,
    /// It can raise the revision by more than one.
    Jumps,
}

#[deny(clippy::wildcard_enum_match_arm)]
fn effect(entry: &Entry) -> Effect {
    // An invalid entry gets its error when it is applied.
    let Ok(proposal) = Proposal::decode(entry) else { return Effect::Writes };
    let of_cluster = |change: &ClusterChange| match change {
        // Mixed mode begins above the revisions that a canceled restore has reserved.
        ClusterChange::ReopenMigration { .. } | ClusterChange::SkipRevisions(_) => Effect::Jumps,
        ClusterChange::FinishMigration { .. }
        | ClusterChange::RaiseLevel { .. }
        | ClusterChange::InitHistory(_)
        | ClusterChange::ReplaceHistory(_)
        | ClusterChange::SetPriority(_) => Effect::None,
    };
    match proposal.command {
        Command::Put(_)
        | Command::Txn(_)
        | Command::DeepTxn { .. }
        | Command::DeleteRange(_)
        | Command::LeaseRevoke(_)
        | Command::Compact(_) => Effect::Writes,
        Command::Publish(_, it) => it.iter().map(of_cluster).max().unwrap_or(Effect::None),
        // Even steps without a revision count, so that a restore does not stop with the tenant offline.
        Command::Transfer(_) | Command::Restore(_) => Effect::Jumps,
        Command::Tenancy(change) => match change {
            Change::AddTenant(_)
            | Change::BeginImport(_)
            | Change::ClearTenant(_)
            | Change::ImportKeys(_)
            | Change::FinishImport(_)
            | Change::PurgeTenant(_)
            | Change::CompactTenant(_) => Effect::Jumps,
            Change::SetQuota(_)
            | Change::RemoveQuota(_)
            | Change::UpdateTenant(_)
            | Change::FreezeTenant(_)
            | Change::RemoveTenant(_)
            | Change::ResumeTenant(_)
            | Change::BeginPurge(_)
            | Change::CancelImport(_) => Effect::None,
        },
        Command::NewLeader
        | Command::Membership(..)
        | Command::Range(_)
        | Command::LeaseGrant(..)
        | Command::LeaseCheckpoint(_)
        | Command::Alarm(_)
        | Command::Auth(_)
        | Command::LoginAttempt
        | Command::ClusterVersion(_)
        | Command::Downgrade(_)
        | Command::DowngradeTest(_) => Effect::None,
    }
}

/// A checksum of everything but the keys, their history, the place in the log, and the remaining times
/// of leases, which images do not have.
///
/// # Errors
/// When the store cannot be read.
pub fn checksum(store: &dyn Read) -> Result<u32, Error> {
    Ok(drystone_machine::checksum_of_tables(store)?)
}
