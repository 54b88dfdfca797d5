//! Applies committed entries to the store, leases, membership, alarms and auth.

mod auth;
mod compaction;
mod describe;
mod dispatch;
mod etcd_txn;
mod former;
mod operations;
mod restore;
mod rules;
mod tenancy;
mod transfer;

use crate::alarm::Alarms;
use crate::audit::{AppliedEntry, Auditor};
use crate::auth_reader::AuthReader;
use crate::command::{ClusterChange, Command, Proposal};
use crate::convert;
use crate::decode::first_key;
use crate::leases::{LeaseTable, NotPrimary, SharedLeases};
use crate::level::FeatureLevel;
use crate::membership::{ChangeError, Membership};
use crate::outcome::{Answer, Output};
use crate::settings::EntrySettings;
use crate::tenancy::LeaseOwners;
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_api::limits::QUOTA_LEASE_BYTES;
use drystone_auth::Auth;
use drystone_backend::own::{OWN_PREFIX, OwnRecord};
use drystone_backend::{Backend, BackendError, Batch, Change, Table};
use drystone_lease::{Lessor, Renewed, TimeToLive};
use drystone_mvcc::{LeaseChange, OpError, Reader, Store};
use drystone_probe::{mark, mutant};
use drystone_types::{Applied, Entry, LeaseId, LogIndex};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Entries whose keys are looked up together.
const PREFETCH_ENTRIES: usize = 32;

/// The inner error refuses one request. The outer one stops the member.
type ApplyResult = Result<Result<Answer, EtcdError>, MachineError>;

/// Settings of a [`Machine`]. None of them changes what an entry does.
#[derive(Clone, Debug)]
pub struct MachineConfig {
    /// Settings of the key-value store.
    pub store: drystone_mvcc::Config,
    /// Timing of the leases. The machine does not read the minimum TTL: see [`EntrySettings`].
    pub lease: drystone_lease::Config,
    /// The most learners in the cluster. The machine does not read it: see [`EntrySettings`].
    pub learners_max: usize,
}

impl Default for MachineConfig {
    fn default() -> Self {
        Self {
            store: drystone_mvcc::Config::default(),
            lease: drystone_lease::Config::default(),
            learners_max: 1,
        }
    }
}

/// An error after which the member must stop, because applying more entries could make it differ
/// from others.
#[derive(Debug, thiserror::Error)]
pub enum MachineError {
    /// The key-value store failed.
    #[error(transparent)]
    Store(#[from] drystone_mvcc::Error),
    /// The store could not be read or written.
    #[error(transparent)]
    Backend(#[from] BackendError),
    /// A stored lease is damaged.
    #[error("cannot read the leases from the store")]
    Lease(#[source] drystone_lease::Error),
    /// An entry does not follow the last applied one.
    #[error("expected entry {expected}, got {found}")]
    Gap {
        /// The expected index.
        expected: LogIndex,
        /// The actual index.
        found: LogIndex,
    },
    /// An entry cannot be decoded. Skipping it would make this member differ from others that can.
    #[error(
        "entry {index} cannot be decoded: {reason}. If another member runs a newer release, \
         upgrade this member. Otherwise the entry is corrupted: replace this member with `drystone \
         ctl member replace`, or restore the cluster from a backup if all members report this error"
    )]
    Unknown {
        /// The entry.
        index: LogIndex,
        /// What is wrong with it.
        reason: String,
    },
    /// The cluster applies entries by rules that this program does not know.
    #[error(
        "the cluster is at feature level {0}, but this release supports only up to level \
         {supported}; upgrade this member",
        supported = FeatureLevel::SUPPORTED
    )]
    FeatureLevel(FeatureLevel),
}

impl MachineError {
    /// Whether the store's content is damaged. An error of the disk or of an entry is not.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Backend(error) | Self::Store(drystone_mvcc::Error::Backend(error)) => {
                matches!(error, BackendError::Corrupt { .. })
            }
            Self::Store(error) => matches!(error, drystone_mvcc::Error::Corrupt { .. }),
            Self::Lease(_) | Self::Gap { .. } | Self::Unknown { .. } | Self::FeatureLevel(_) => {
                false
            }
        }
    }
}

/// The replicated state machine of one member.
#[derive(Debug)]
pub struct Machine {
    /// For entries that carry no settings.
    fallback: EntrySettings,
    backend: Arc<dyn Backend>,
    store: Store,
    leases: SharedLeases,
    membership: Membership,
    alarms: Alarms,
    auth: Auth,
    auth_reader: AuthReader,
    standby: restore::Standby,
    former_members: drystone_api::adminpb::Members,
    applied: Applied,
    progress: Arc<AtomicU64>,
    batch: Batch,
    auditor: Option<Arc<dyn Auditor>>,
    labels: Vec<&'static str>,
}

impl Machine {
    /// Loads the state in `backend`.
    ///
    /// # Errors
    /// [`MachineError`] when it is damaged or unreadable.
    pub fn open(backend: Arc<dyn Backend>, config: MachineConfig) -> Result<Self, MachineError> {
        let mut membership = Membership::load(backend.as_ref())?;
        refuse_unsupported(membership.feature_level())?;
        let fallback = match membership.feature_level() {
            FeatureLevel::INITIAL if mutant!("machine.local_settings_applied") => {
                Some(EntrySettings::new(config.learners_max, config.lease.ttl_seconds_min))
            }
            FeatureLevel::INITIAL => EntrySettings::fallback_of(backend.as_ref())?,
            _ if membership.is_open_to_etcd() => EntrySettings::fallback_of(backend.as_ref())?,
            _ => None,
        };

        let mut store = Store::open(backend.clone(), config.store)?;
        store.set_elastic_quotas(membership.feature_level() >= FeatureLevel::TENANT_TRANSFERS);
        membership.note_revision(store.revision());

        let mut records = Vec::new();
        backend.scan(Table::Lease, (Bound::Unbounded, Bound::Unbounded), &mut |key, value| {
            mark!("machine.lease_reopened");
            if mutant!("machine.leases_missing_after_reopening") {
                return ControlFlow::Break(());
            }
            records.push((key.to_vec(), value.to_vec()));
            ControlFlow::Continue(())
        })?;
        // Each grant brings its own minimum.
        let timing = drystone_lease::Config { ttl_seconds_min: 1, ..config.lease };
        let mut lessor = Lessor::open(records, timing).map_err(MachineError::Lease)?;
        let unknown = lessor.attach_all(attachments(&store));
        if unknown > 0 {
            tracing::warn!(keys = unknown, "keys are attached to leases that do not exist");
        }

        let auth = match mutant!("machine.rights_missing_after_reopening") {
            true => Auth::default(),
            false => crate::tenancy::open_auth(backend.as_ref())?,
        };
        let mut leases = LeaseTable { lessor, owners: LeaseOwners::load(backend.as_ref())? };
        leases.follow_all(&auth);

        Ok(Self {
            membership,
            alarms: Alarms::load(backend.as_ref())?,
            standby: restore::Standby::load(backend.as_ref(), &mut store)?,
            former_members: load_message(backend.as_ref(), OwnRecord::FormerMembers)?,
            leases: SharedLeases::new(leases),
            auth_reader: AuthReader::new(auth.clone()),
            auth,
            applied: backend.applied(),
            progress: Arc::default(),
            batch: Batch::new(),
            auditor: None,
            labels: Vec::new(),
            fallback: fallback.unwrap_or_default(),
            backend,
            store,
        })
    }

    /// Shows all further entries to `auditor`.
    pub fn audit_with(&mut self, auditor: Arc<dyn Auditor>) {
        auditor.resumed(self.applied.index, self.store.revision());
        self.backend.set_barrier(auditor.clone());
        self.auditor = Some(auditor);
    }

    /// The last applied entry.
    #[must_use]
    pub fn applied(&self) -> Applied {
        self.applied
    }

    /// The backend.
    #[must_use]
    pub fn backend(&self) -> &Arc<dyn Backend> {
        &self.backend
    }

    /// A handle for reading keys, for any thread.
    #[must_use]
    pub fn reader(&self) -> Reader {
        self.store.reader()
    }

    /// The members of the cluster.
    #[must_use]
    pub fn membership(&self) -> &Membership {
        &self.membership
    }

    /// The settings for entries that carry none: those of the store, else etcd's defaults.
    #[must_use]
    pub fn fallback_settings(&self) -> EntrySettings {
        self.fallback
    }

    /// The alarms that are set.
    #[must_use]
    pub fn alarms(&self) -> &Alarms {
        &self.alarms
    }

    /// The bytes that count towards the quota: those of all key-value records
    /// ([`Store::live_bytes`]), and etcd's fixed size for each lease. It falls as soon as compacted
    /// records are removed, independent of when the engine frees the space. The leases of tenants have a
    /// limit of their own, and do not count.
    #[must_use]
    pub fn live_bytes(&self) -> u64 {
        let table = self.leases.lock();
        let leases = table.lessor.len().saturating_sub(table.owners.len());
        self.store.counted_bytes() + leases as u64 * QUOTA_LEASE_BYTES
    }

    /// See [`Store::replaced_bytes`].
    #[must_use]
    pub fn replaced_bytes(&self) -> u64 {
        self.store.replaced_bytes()
    }

    /// Users, roles and permissions. A clone is cheap and does not change.
    #[must_use]
    pub fn auth(&self) -> &Auth {
        &self.auth
    }

    /// A handle for reading users, roles and permissions, for any thread.
    #[must_use]
    pub fn auth_reader(&self) -> AuthReader {
        self.auth_reader.clone()
    }

    /// Applies `entries` in one atomic batch that also carries the mark of the last of them.
    /// Entries that were applied before are skipped. When it returns, readers see all changes.
    ///
    /// # Errors
    /// After a [`MachineError`] the member must stop; the machine must not be used any more.
    pub fn apply(&mut self, entries: &[Entry], now: Duration) -> Result<Output, MachineError> {
        debug_assert!(
            self.backend.applied().index <= self.applied.index,
            "no entry is applied that the store contains already"
        );

        self.labels.clear();
        let mut output = Output::default();
        output.outcomes.reserve(entries.len());
        for (at, entry) in entries.iter().enumerate() {
            if at % PREFETCH_ENTRIES == 0 && at + 1 < entries.len() {
                let group = entries[at..].iter().take(PREFETCH_ENTRIES);
                self.store.prefetch(group.filter_map(|entry| first_key(&entry.data)));
            }
            if entry.index <= self.applied.index {
                continue;
            }
            if entry.index != self.applied.index.next() {
                return Err(MachineError::Gap {
                    expected: self.applied.index.next(),
                    found: entry.index,
                });
            }
            self.apply_entry(entry, now, &mut output)?;
            self.progress.store(entry.index.0, Ordering::Relaxed);
        }
        self.write_and_publish(&mut output)?;
        Ok(output)
    }

    fn write_and_publish(&mut self, output: &mut Output) -> Result<(), MachineError> {
        self.write()?;
        if output.auth_changed {
            // Before the keys: see [`AuthReader`].
            self.auth_reader.publish(&self.auth);
        }
        let published = self.auth_reader.latest();
        debug_assert_eq!(
            (published.is_enabled(), published.revision()),
            (self.auth.is_enabled(), self.auth.revision()),
            "readers see new permissions before new keys"
        );
        if output.events.is_empty() {
            output.events = self.store.publish();
        } else {
            output.events.extend(self.store.publish());
        }
        Ok(())
    }

    fn apply_entry(
        &mut self,
        entry: &Entry,
        now: Duration,
        output: &mut Output,
    ) -> Result<(), MachineError> {
        let mut proposal = Proposal::decode(entry).map_err(|why| unknown(entry.index, &why))?;
        let label = proposal.command.label();

        let revision = self.store.revision();

        // A recovery or a step of a restore gets its own batch. It reads the backend, and its records must not end up
        // in the parts of a large delete, which have to be above all others.
        let is_recovery = |it: &ClusterChange| matches!(it, ClusterChange::SkipRevisions(_));
        let is_restore = matches!(proposal.command, Command::Restore(_))
            || matches!(&proposal.command, Command::Publish(_, it) if it.iter().any(is_recovery));
        if is_restore {
            self.write_and_publish(output)?;
        }

        let outcome = self.apply_proposal(entry, &mut proposal, now, output)?;
        if let Some(auditor) = &self.auditor {
            auditor.applied(&AppliedEntry {
                entry,
                command: &proposal.command,
                answer: outcome.as_ref().and_then(|it| it.answer.as_ref().ok()),
                has_changed_keys: self.store.revision() > revision,
                history: self.membership.history(),
                store: &self.store,
            });
        }

        if let Some(outcome) = outcome {
            self.labels.push(label);
            output.outcomes.push(outcome);
        }
        self.applied = Applied { index: entry.index, term: entry.term };
        if is_restore { self.write_and_publish(output) } else { Ok(()) }
    }

    /// The metric label for each outcome of the last [`Machine::apply`].
    #[must_use]
    pub fn labels(&self) -> &[&'static str] {
        &self.labels
    }

    /// Writes the batch, with the mark of the last entry whose effects it holds.
    fn write(&mut self) -> Result<(), MachineError> {
        let has_fallback = self.membership.feature_level() == FeatureLevel::INITIAL
            || self.membership.is_open_to_etcd();
        debug_assert!(
            has_fallback || self.fallback == EntrySettings::default(),
            "no setting of this member changes what an entry does"
        );
        if mutant!("machine.index_before_data") {
            let mut mark = Batch::new();
            mark.set_applied(self.applied);
            self.backend.write(&mark)?;
        }
        if mutant!("machine.index_after_data") {
            self.backend.write(&self.batch)?;
            self.batch.clear();
        }

        let is_unlisted = |key: &[u8]| key.starts_with(OWN_PREFIX) && OwnRecord::of(key).is_none();
        debug_assert!(
            !self.batch.changes().iter().any(
                |it| matches!(it, Change::Put { table: Table::Meta, key, .. } if is_unlisted(key))
            ),
            "a restore would drop a record that `OwnRecord` does not list"
        );
        self.batch.set_applied(self.applied);
        self.backend.write(&self.batch)?;
        debug_assert_eq!(
            self.backend.applied(),
            self.applied,
            "the store has a batch with its mark"
        );
        self.batch.clear();
        Ok(())
    }

    /// Removes a piece of the compacted records, at most about `revisions_max` revisions. Returns
    /// false when nothing was removed: all is done, or readers still use the rest;
    /// [`Machine::is_sweeping`] distinguishes the two.
    ///
    /// # Errors
    /// After a [`MachineError`] the member must stop.
    pub fn sweep(&mut self, revisions_max: usize) -> Result<bool, MachineError> {
        assert!(self.batch.is_empty(), "a sweep writes between batches, never inside of one");
        if self.standby.has_readers_of(&self.store) {
            return Ok(false);
        }

        match self.store.sweep(revisions_max)? {
            Some(batch) => {
                self.backend.write(&batch)?;
                Ok(true)
            }
            None => self.sweep_orphans(revisions_max),
        }
    }

    /// True when there are compacted records for [`Machine::sweep`] to remove.
    #[must_use]
    pub fn is_sweeping(&self) -> bool {
        self.store.is_sweeping() || self.standby.has_orphans()
    }

    /// What decides how fast [`Machine::sweep`] must go.
    #[must_use]
    pub fn sweep_backlog(&self) -> drystone_mvcc::SweepBacklog {
        self.store.sweep_backlog()
    }

    /// Makes this member the primary lessor: see [`Lessor::promote`].
    pub fn promote(&mut self, now: Duration, extend: Duration) {
        self.leases.lock().lessor.promote(now, extend);
    }

    /// Stops being the primary lessor.
    pub fn demote(&mut self) {
        self.leases.lock().lessor.demote();
    }

    /// Expired leases, at most `max`: see [`Lessor::expired`].
    pub fn expired_leases(&mut self, now: Duration, max: usize) -> Vec<LeaseId> {
        self.leases.lock().lessor.expired(now, max)
    }

    /// Leases whose remaining time is due for a checkpoint: see [`Lessor::due_checkpoints`].
    pub fn due_checkpoints(&mut self, now: Duration, max: usize) -> Vec<(LeaseId, i64)> {
        self.leases.lock().lessor.due_checkpoints(now, max)
    }

    /// Renews a lease, on the leader; `None` when it does not exist, has expired and waits to be
    /// revoked, or belongs to a tenant that another cluster may serve.
    ///
    /// # Errors
    /// [`NotPrimary`] when this member is not the primary lessor.
    pub fn renew(&mut self, id: LeaseId, now: Duration) -> Result<Option<Renewed>, NotPrimary> {
        self.leases.lock().renew(id, now)
    }

    /// See [`Lessor::extend`].
    pub fn extend_lease(&mut self, id: LeaseId, now: Duration) {
        self.leases.lock().lessor.extend(id, now);
    }

    /// A number that changes after each entry, also in the middle of a batch.
    #[must_use]
    pub fn progress(&self) -> &Arc<AtomicU64> {
        &self.progress
    }

    /// A handle for renewing leases, for any thread.
    #[must_use]
    pub fn shared_leases(&self) -> &SharedLeases {
        &self.leases
    }

    /// The remaining time of a lease; `None` when it does not exist.
    #[must_use]
    pub fn time_to_live(&self, id: LeaseId, now: Duration, keys: bool) -> Option<TimeToLive> {
        self.leases.lock().lessor.time_to_live(id, now, keys)
    }

    /// Whether there is a lease.
    #[must_use]
    pub fn has_leases(&self) -> bool {
        !self.leases.lock().lessor.is_empty()
    }

    /// All leases.
    #[must_use]
    pub fn leases(&self) -> Vec<LeaseId> {
        self.leases.lock().lessor.list()
    }
}

/// The keys attached to leases, by the newest version of each.
fn attachments(store: &Store) -> Vec<(LeaseId, Bytes)> {
    let mut attached = Vec::new();
    store.for_each_leased(&mut |id, key| attached.push((id, Bytes::copy_from_slice(key))));
    attached
}

/// Passes changes of attachments to the lessor. Whether the lease exists was checked before the
/// change.
fn update_attachments(leases: &SharedLeases, changes: &[LeaseChange]) {
    for change in changes {
        // Locked for each key, so that renewals get their turn during a large delete.
        if let Err(error) = leases.lock().lessor.attach(&change.key, change.before, change.after) {
            tracing::warn!(%error, "a key was attached to a lease that does not exist");
        }
    }
}

/// Splits the result of an operation into a response, a refusal, and a failure of the store.
fn answer<T>(outcome: Result<T, OpError>, accept: impl FnOnce(T) -> Answer) -> ApplyResult {
    match outcome {
        Ok(outcome) => Ok(Ok(accept(outcome))),
        Err(error) => Ok(Err(convert::refusal(error)?)),
    }
}

/// The error that clients get for a refused change of membership.
#[must_use]
pub fn change_refusal(error: ChangeError) -> EtcdError {
    match error {
        ChangeError::NotFound => EtcdError::MemberNotFound,
        ChangeError::IdExists => EtcdError::MemberExist,
        ChangeError::PeerUrlExists => EtcdError::PeerURLExist,
        ChangeError::NotLearner => EtcdError::MemberNotLearner,
        ChangeError::TooManyLearners => EtcdError::TooManyLearners,
        // The error of etcd's check before the proposal.
        ChangeError::LastVoter => EtcdError::MemberNotEnoughStarted,
        ChangeError::TooManyMembers => EtcdError::Unhealthy,
    }
}

fn refuse_unsupported(level: FeatureLevel) -> Result<(), MachineError> {
    if level > FeatureLevel::SUPPORTED { Err(MachineError::FeatureLevel(level)) } else { Ok(()) }
}

fn unknown(index: LogIndex, reason: &str) -> MachineError {
    MachineError::Unknown { index, reason: reason.to_owned() }
}

/// The protobuf message in an own record; empty if there is none.
fn load_message<M: prost::Message + Default>(
    store: &dyn Backend,
    kind: OwnRecord,
) -> Result<M, BackendError> {
    let record = store.get(Table::Meta, kind.key())?.unwrap_or_default();
    M::decode(record)
        .map_err(|_| crate::corrupt::corrupt(Table::Meta, kind.key(), "not a valid message"))
}
