//! How a member starts from what is on its disks: [`OnDisk::decide`], then [`resume`].

mod learners;

use crate::applier::{Applier, ApplierConfig, lacks_fallback};
use crate::{ForceError, Forced, ForcedFrom, force_alone};
use drystone_api::etcdserverpb::InternalRaftRequest;
use drystone_api::membershippb::{Attributes, ClusterMemberAttrSetRequest};
use drystone_backend::Backend;
use drystone_machine::command::{ClusterChange, Command};
use drystone_machine::{EntrySettings, Machine, MachineConfig, MachineError, Membership};
use drystone_probe::{mark, mutant};
use drystone_types::{Applied, Entry, EntryKind, HardState, LogIndex, MemberId};
use drystone_wal::{Recovered, Wal};
use prost::Message as _;
use std::sync::Arc;
use std::time::Duration;

/// What a member's store held before the first entry of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Nothing: the member founded a cluster or joined one.
    Empty,
    /// It may have held data: it was restored or imported, or an earlier release made it.
    Unknown,
}

/// What a member finds on its disks.
#[derive(Clone, Copy, Debug)]
pub struct OnDisk<'a> {
    /// From its identity; `None` without one.
    pub origin: Option<Origin>,
    /// Whether a leader has shown that the cluster is not the one of this data.
    pub is_stale: bool,
    /// The log.
    pub log: Option<&'a Recovered>,
    /// The newest entry in the current store.
    pub store: Option<LogIndex>,
    /// The newest entry in a received snapshot at the start of the log.
    pub snapshot: Option<LogIndex>,
}

/// How a member starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// It has never taken part in a cluster with these disks.
    New,
    /// With its log and its current store, which is created if there is none.
    Resume,
    /// With its log and the received snapshot: a crash interrupted the installation.
    ResumeFromSnapshot,
    /// Not under its id. It may be replaced ([`rejoin`](crate::rejoin)).
    Lost(Loss),
}

/// What a member has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// Its identity; the log is there.
    Identity,
    /// Its log, and with it its votes; the store is there.
    Log,
    /// The end of its log: the store has later entries.
    EndOfLog,
    /// Its store, or the end of it: the log cannot rebuild it.
    Store,
    /// Everything, earlier; then it founded its cluster again.
    History,
}

impl OnDisk<'_> {
    /// Decides how the member starts.
    #[must_use]
    pub fn decide(&self) -> Start {
        let Some(log) = self.log else {
            // A store is created after its log.
            return if self.store.is_some() { Start::Lost(Loss::Log) } else { Start::New };
        };
        let Some(origin) = self.origin else { return Start::Lost(Loss::Identity) };
        if self.is_stale {
            return Start::Lost(Loss::History);
        }
        let start = log.start.index;
        let applied = self.store.unwrap_or_default();
        if applied > log.last.index {
            return Start::Lost(Loss::EndOfLog);
        }
        if applied < start {
            let is_received = self.snapshot.is_some_and(|snapshot| snapshot >= start);
            return if is_received { Start::ResumeFromSnapshot } else { Start::Lost(Loss::Store) };
        }
        match (self.store, origin) {
            (Some(_), _) => Start::Resume,
            // The first start ended before the log was complete. Nothing was sent by then.
            (None, _) if log.hard_state == HardState::default() => Start::New,
            (None, Origin::Empty) => {
                mark!("member.store_rebuilt_from_log");
                Start::Resume
            }
            (None, Origin::Unknown) => Start::Lost(Loss::Store),
        }
    }
}

/// Why a member cannot resume.
#[derive(Debug, thiserror::Error)]
pub enum ResumeError {
    /// The store failed.
    #[error(transparent)]
    Machine(#[from] MachineError),
    /// The log failed.
    #[error(transparent)]
    Log(#[from] drystone_wal::Error),
    /// It cannot be made a cluster of its own.
    #[error(transparent)]
    Force(#[from] ForceError),
}

/// Opens the machine of a member that resumes. `log` is what opening `wal` returned, with all
/// entries that the store lacks; it is kept equal to `wal`.
///
/// # Errors
/// [`ResumeError`]; the member must not start.
pub fn resume<R>(
    origin: Origin,
    store: Arc<dyn Backend>,
    (wal, log): (&mut Wal, &mut Recovered),
    config: ApplierConfig,
) -> Result<Applier<R>, ResumeError> {
    let mut applier = load(store, log, config)?;
    prepare_log(origin, &mut applier, (wal, log))?;
    Ok(applier)
}

/// The first half of [`resume`], which does not need the log to be open for writing. It writes to the
/// store only what a new one, or one of an earlier release, lacks.
///
/// # Errors
/// [`ResumeError`]; the member must not start.
pub fn load<R>(
    store: Arc<dyn Backend>,
    log: &Recovered,
    config: ApplierConfig,
) -> Result<Applier<R>, ResumeError> {
    let machine = &config.machine;
    let configured = EntrySettings::new(machine.learners_max, machine.lease.ttl_seconds_min);
    ensure_fallback(&*store, log, configured)?;
    Ok(Applier::open(store, config)?)
}

/// The second half of [`resume`].
///
/// # Errors
/// [`ResumeError`]; the member must not start.
pub fn prepare_log<R>(
    origin: Origin,
    applier: &mut Applier<R>,
    (wal, log): (&mut Wal, &mut Recovered),
) -> Result<(), ResumeError> {
    if origin == Origin::Unknown && !mutant!("member.restored_log_begins_at_one") {
        drop_first_entry(applier, wal, log)?;
    }
    assert!(
        origin == Origin::Empty
            || log.start.index.0 > 0
            || applier.machine().applied().index.0 == 0,
        "a log that begins at entry 1 follows an empty store"
    );
    Ok(())
}

/// Makes member `own` the only one of its cluster (`--force-new-cluster`), after [`resume`],
/// with `changes` in the last entry. They must replace the id of the history. Returns what was appended to the log.
///
/// # Errors
/// [`ResumeError`]; the member must not start.
pub fn force(
    own: MemberId,
    peer_urls: &[String],
    changes: Vec<ClusterChange>,
    (wal, log): (&mut Wal, &mut Recovered),
    machine: &Machine,
) -> Result<Forced, ResumeError> {
    let from = ForcedFrom {
        membership: machine.membership(),
        applied: machine.applied().index,
        hard_state: log.hard_state,
        entries: &log.entries,
        last: log.last.index,
        learners_max: machine.fallback_settings().learners_max,
    };
    let mut forced = force_alone(own, peer_urls, from)?;
    // The field needs a request that every release knows. The member publishes itself when it starts.
    let member = machine.membership().member(own).cloned().unwrap_or_default();
    let attributes = Attributes { name: member.name, client_urls: member.client_urls };
    let set = ClusterMemberAttrSetRequest { member_id: own.0, member_attributes: Some(attributes) };
    // etcd panics on an entry without a header.
    let header = Some(drystone_machine::header(0, None));
    let mut request = InternalRaftRequest { header, ..Default::default() };
    let extension = Command::Publish(set, changes).put_into(&mut request);
    let data = [request.encode_to_vec(), extension].concat().into();
    let HardState { term, commit, .. } = &mut forced.hard_state;
    *commit = commit.next();
    forced.entries.push(Entry { term: *term, index: *commit, kind: EntryKind::Normal, data });
    wal.append_and_sync(&forced.entries, Some(forced.hard_state))?;
    log.entries.extend(forced.entries.iter().cloned());
    (log.hard_state, log.last) = (forced.hard_state, wal.last());
    Ok(forced)
}

/// Opens the machine on a copy of a stopped member's store, whose flags are not known. `log` has the
/// entries that the store lacks.
///
/// # Errors
/// [`MachineError`] when the store cannot be read.
pub fn open_machine(store: Arc<dyn Backend>, log: &Recovered) -> Result<Machine, MachineError> {
    ensure_fallback(&*store, log, EntrySettings::default())?;
    Machine::open(store, MachineConfig::default())
}

/// Gives a store of an earlier release the settings under which its log was applied, as far as they
/// are known.
fn ensure_fallback(
    store: &dyn Backend,
    log: &Recovered,
    mut settings: EntrySettings,
) -> Result<(), MachineError> {
    if lacks_fallback(store)? {
        let applied = store.applied().index;
        let unapplied = &log.entries[log.entries.partition_point(|it| it.index <= applied)..];
        let membership = Membership::load(store)?;
        settings.learners_max =
            learners::earlier_limit(&membership, unapplied, settings.learners_max);
        settings.set_fallback(store)?;
    }
    Ok(())
}

/// Makes the log begin after entry 1. A new member that is sent the log from entry 1 on applies it
/// to an empty store, and never gets what this store held before. Now it needs a snapshot.
fn drop_first_entry<R>(
    applier: &mut Applier<R>,
    wal: &mut Wal,
    log: &mut Recovered,
) -> Result<(), ResumeError> {
    const FIRST: LogIndex = LogIndex(1);
    let applied = applier.machine().applied().index;
    if log.start.index >= FIRST || log.hard_state.commit.max(applied) < FIRST {
        return Ok(());
    }
    mark!("member.first_entry_dropped");
    if let Some(first) = log.entries.first().filter(|entry| entry.index == FIRST).cloned() {
        log.before = Applied { index: first.index, term: first.term };
        log.entries.remove(0);
        // Raft starts with the membership of the store, so it need not hear of this entry.
        applier.apply(&[first], Duration::ZERO)?;
    }
    let flushed = applier.machine().backend().flush().map_err(MachineError::from)?;
    wal.compact(FIRST)?;
    assert!(flushed.index >= FIRST, "the log keeps all that the store has not flushed");
    wal.sync()?;
    log.start = wal.start();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_types::Term;

    fn log(start: u64, last: u64) -> Recovered {
        let at = |index| Applied { index: LogIndex(index), term: Term(1) };
        let hard_state = HardState { term: Term(last.min(1)), ..HardState::default() };
        Recovered { start: at(start), last: at(last), hard_state, ..Recovered::default() }
    }

    #[test]
    fn a_member_starts_only_from_a_snapshot_and_the_whole_log_after_it() {
        use {Origin::*, Start::*};
        let blank = log(0, 0);
        let whole = log(0, 9);
        let cut = log(5, 9);
        for (origin, log, store, snapshot, expected) in [
            (None, None, None, None, New),
            (Some(Empty), None, None, None, New),
            (Some(Unknown), Some(&blank), None, None, New),
            (Some(Empty), Some(&blank), Some(0), None, Resume),
            (Some(Empty), Some(&whole), None, None, Resume),
            (Some(Unknown), Some(&whole), Some(0), None, Resume),
            (Some(Unknown), Some(&cut), Some(5), Some(5), Resume),
            (Some(Empty), Some(&cut), Some(4), Some(5), ResumeFromSnapshot),
            (Some(Unknown), Some(&whole), None, None, Lost(Loss::Store)),
            (Some(Empty), Some(&cut), None, None, Lost(Loss::Store)),
            (Some(Empty), Some(&cut), Some(4), Some(0), Lost(Loss::Store)),
            (Some(Empty), Some(&cut), Some(10), None, Lost(Loss::EndOfLog)),
            (Some(Empty), None, Some(0), None, Lost(Loss::Log)),
            (None, Some(&whole), None, None, Lost(Loss::Identity)),
        ] {
            let store = store.map(LogIndex);
            let snapshot = snapshot.map(LogIndex);
            let found = OnDisk { origin, is_stale: false, log, store, snapshot };
            assert_eq!(found.decide(), expected, "{found:?}");
        }
    }
}
