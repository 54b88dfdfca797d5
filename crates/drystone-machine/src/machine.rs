//! Applies committed entries to the store, leases, membership, alarms and auth.

mod auth;
mod etcd_txn;
mod rules;
mod tenancy;

use crate::alarm::{Alarm, Alarms, RaisedBy};
use crate::audit::{AppliedEntry, Auditor};
use crate::auth_reader::AuthReader;
use crate::call::{Call, identity};
use crate::convert;
use crate::decode::{decode_request, first_key, txn_depth};
use crate::extension::Extension;
use crate::level::FeatureLevel;
use crate::membership::{Change, ChangeError, Membership};
use crate::outcome::{Answer, Outcome, Output};
use crate::quota;
use crate::settings::EntrySettings;
use crate::tenancy::{LeaseOwners, OwnLeases, change_in, tenant_of};
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{
    self, AlarmMember, AlarmResponse, CompactionResponse, InternalRaftRequest,
    LeaseCheckpointResponse, LeaseGrantResponse, LeaseRevokeResponse, alarm_request::AlarmAction,
};
use drystone_api::limits::{QUOTA_LEASE_BYTES, TXN_DEPTH_MAX};
use drystone_api::raw;
use drystone_auth::{Auth, Identity};
use drystone_backend::{Backend, BackendError, Batch, Table};
use drystone_lease::{Lessor, Renewed, TimeToLive};
use drystone_mvcc::{LeaseChange, OpError, Reader, Store};
use drystone_probe::{mark, mutant};
use drystone_types::{Applied, Entry, EntryKind, LeaseId, LogIndex, MemberId};
use prost::Message;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use std::time::Duration;

/// Entries whose keys are looked up together.
const PREFETCH_ENTRIES: usize = 32;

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
#[non_exhaustive]
pub enum MachineError {
    /// The key-value store failed.
    #[error(transparent)]
    Store(#[from] drystone_mvcc::Error),
    /// The store could not be read or written.
    #[error(transparent)]
    Backend(#[from] BackendError),
    /// A stored lease is damaged.
    #[error("the store's leases cannot be read")]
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
    #[error("entry {index} cannot be decoded: {reason}; upgrade this member")]
    Unknown {
        /// The entry.
        index: LogIndex,
        /// What is wrong with it.
        reason: String,
    },
    /// The cluster applies entries by rules that this program does not know.
    #[error(
        "the cluster is at feature level {0}, and this program supports up to {supported}; upgrade \
         this member",
        supported = FeatureLevel::SUPPORTED
    )]
    FeatureLevel(FeatureLevel),
}

impl MachineError {
    /// Whether the store's content is damaged. An error of the disk or of an entry is not.
    #[doc(hidden)]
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

/// This member is not the primary lessor: it does not lead, or its first entry is not applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a primary lessor")]
pub struct NotPrimary;

/// The replicated state machine of one member.
#[derive(Debug)]
pub struct Machine {
    /// For entries that carry no settings.
    fallback: EntrySettings,
    backend: Arc<dyn Backend>,
    store: Store,
    lessor: Lessor,
    lease_owners: LeaseOwners,
    membership: Membership,
    alarms: Alarms,
    auth: Auth,
    auth_reader: AuthReader,
    applied: Applied,
    batch: Batch,
    auditor: Option<Arc<dyn Auditor>>,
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
        let store = Store::open(backend.clone(), config.store)?;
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
            false => Auth::open(backend.as_ref())?,
        };
        Ok(Self {
            membership,
            alarms: Alarms::load(backend.as_ref())?,
            lease_owners: LeaseOwners::load(backend.as_ref())?,
            auth_reader: AuthReader::new(auth.clone()),
            auth,
            applied: backend.applied(),
            batch: Batch::new(),
            auditor: None,
            fallback: fallback.unwrap_or_default(),
            backend,
            store,
            lessor,
        })
    }

    /// Shows all further entries to `auditor`.
    #[doc(hidden)]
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
        let leases = self.lessor.len().saturating_sub(self.lease_owners.len());
        self.store.counted_bytes() + leases as u64 * QUOTA_LEASE_BYTES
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
        assert!(
            self.backend.applied().index <= self.applied.index,
            "no entry is applied that the store contains already"
        );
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
            let revision = self.store.revision();
            let outcomes = output.outcomes.len();
            self.apply_entry(entry, now, &mut output)?;
            if let Some(auditor) = &self.auditor {
                auditor.applied(&AppliedEntry {
                    entry,
                    answer: output.outcomes.get(outcomes).and_then(|it| it.answer.as_ref().ok()),
                    has_changed_keys: self.store.revision() > revision,
                    store: &self.store,
                });
            }
            self.applied = Applied { index: entry.index, term: entry.term };
        }
        self.write()?;
        if output.auth_changed {
            // Before the keys: see [`AuthReader`].
            self.auth_reader.publish(&self.auth);
        }
        let published = self.auth_reader.latest();
        assert_eq!(
            (published.is_enabled(), published.revision()),
            (self.auth.is_enabled(), self.auth.revision()),
            "readers see new permissions before new keys"
        );
        output.events = self.store.publish();
        Ok(output)
    }

    /// Writes the batch, with the mark of the last entry whose effects it holds.
    fn write(&mut self) -> Result<(), MachineError> {
        let has_fallback = self.membership.feature_level() == FeatureLevel::INITIAL
            || self.membership.is_open_to_etcd();
        assert!(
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
        self.batch.set_applied(self.applied);
        self.backend.write(&self.batch)?;
        assert_eq!(self.backend.applied(), self.applied, "the store has a batch with its mark");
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
        match self.store.sweep(revisions_max)? {
            Some(batch) => {
                self.backend.write(&batch)?;
                Ok(true)
            }
            None => Ok(false),
        }
    }

    /// True when there are compacted records for [`Machine::sweep`] to remove.
    #[must_use]
    pub fn is_sweeping(&self) -> bool {
        self.store.is_sweeping()
    }

    /// What decides how fast [`Machine::sweep`] must go.
    #[doc(hidden)]
    #[must_use]
    pub fn sweep_backlog(&self) -> drystone_mvcc::SweepBacklog {
        self.store.sweep_backlog()
    }

    /// Makes this member the primary lessor: see [`Lessor::promote`].
    pub fn promote(&mut self, now: Duration, extend: Duration) {
        self.lessor.promote(now, extend);
    }

    /// Stops being the primary lessor.
    pub fn demote(&mut self) {
        self.lessor.demote();
    }

    /// Expired leases, at most `max`: see [`Lessor::expired`].
    pub fn expired_leases(&mut self, now: Duration, max: usize) -> Vec<LeaseId> {
        self.lessor.expired(now, max)
    }

    /// Leases whose remaining time is due for a checkpoint: see [`Lessor::due_checkpoints`].
    pub fn due_checkpoints(&mut self, now: Duration, max: usize) -> Vec<(LeaseId, i64)> {
        self.lessor.due_checkpoints(now, max)
    }

    /// Renews a lease, on the leader; `None` when it does not exist, or has expired and waits to be
    /// revoked.
    ///
    /// # Errors
    /// [`NotPrimary`] when this member is not the primary lessor.
    pub fn renew(&mut self, id: LeaseId, now: Duration) -> Result<Option<Renewed>, NotPrimary> {
        match self.lessor.renew(id, now) {
            Ok(renewed) => Ok(Some(renewed)),
            Err(drystone_lease::Error::NotFound(_) | drystone_lease::Error::Expired(_)) => Ok(None),
            Err(_) => Err(NotPrimary),
        }
    }

    /// The remaining time of a lease; `None` when it does not exist.
    #[must_use]
    pub fn time_to_live(&self, id: LeaseId, now: Duration, keys: bool) -> Option<TimeToLive> {
        self.lessor.time_to_live(id, now, keys)
    }

    /// Whether there is a lease.
    #[must_use]
    pub fn has_leases(&self) -> bool {
        !self.lessor.is_empty()
    }

    /// All leases.
    #[must_use]
    pub fn leases(&self) -> Vec<LeaseId> {
        self.lessor.list()
    }

    fn apply_entry(
        &mut self,
        entry: &Entry,
        now: Duration,
        output: &mut Output,
    ) -> Result<(), MachineError> {
        match entry.kind {
            // The first entry of a new leader is empty.
            EntryKind::Normal if entry.data.is_empty() => {
                output.leader_entry = Some(entry.term);
                Ok(())
            }
            EntryKind::Normal => match &mut decode_request(&entry.data) {
                Ok(request) => self.apply_normal(entry, request, now, output),
                Err(reason) => match txn_depth(&entry.data) {
                    ..=TXN_DEPTH_MAX => Err(unknown(entry.index, reason)),
                    depth => self.apply_deep_txn(entry, depth, now, output),
                },
            },
            EntryKind::ConfChange => self.apply_conf_change(entry, output),
            EntryKind::ConfChangeV2 => {
                Err(unknown(entry.index, "it changes several members at once"))
            }
        }
    }

    fn apply_normal(
        &mut self,
        entry: &Entry,
        request: &mut InternalRaftRequest,
        now: Duration,
        output: &mut Output,
    ) -> Result<(), MachineError> {
        if let Some(grant) = &mut request.lease_grant {
            let carried = extension(entry)?.ttl_seconds_min;
            grant.ttl = grant.ttl.max(carried.unwrap_or(self.fallback.ttl_seconds_min));
        }
        if request.cluster_member_attr_set.is_some() {
            self.membership.note_first_request(&entry.data, &mut self.batch);
            self.change_rules(&extension(entry)?, output)?;
        }
        let id = request_id(request);
        output.cluster_changed |= request.alarm.is_some()
            || request.cluster_version_set.is_some()
            || request.downgrade_info_set.is_some()
            || request.cluster_member_attr_set.is_some();
        let is_txn = request.txn.is_some();
        // By the first rules, a checkpoint is refused at the first lease that is gone.
        let may_stop_midway = request.lease_checkpoint.is_some() && !self.has_etcd_rules();
        let before = self.changes();
        let mut answer = match self.refused_by_clock(request, now) {
            Some(refused) => Err(refused),
            None => self.apply_permitted(entry, request, now, output)?,
        };
        assert!(
            answer.is_ok() || may_stop_midway || self.changes() == before,
            "a refused request changes only the applied mark"
        );
        if answer.is_err()
            && is_txn
            && self.skips_failing_reads()
            && self.writes_without_reads(entry, now)?
        {
            // There is no response without the reads, and a refusal would deny the writes.
            answer = Err(EtcdError::Timeout);
        }
        if answer.is_err() {
            mark!("machine.request_refused");
        }
        output.outcomes.push(Outcome { request: id, answer });
        Ok(())
    }

    /// Counters of which every change raises one.
    fn changes(&self) -> (usize, i64, u64) {
        (self.batch.changes().len(), self.store.revision(), self.auth.revision())
    }

    /// Checks permissions first, then alarms, then applies.
    fn apply_permitted(
        &mut self,
        entry: &Entry,
        request: &mut InternalRaftRequest,
        now: Duration,
        output: &mut Output,
    ) -> Result<Result<Answer, EtcdError>, MachineError> {
        let index = entry.index;
        let call = Call::of(request).ok_or_else(|| {
            unknown(index, "it contains a request that this version does not support")
        })?;
        let caller = identity(request.header.as_ref());
        if request.auth_status.is_some()
            && let Some(change) = change_in(&entry.data).map_err(|why| unknown(index, &why))?
        {
            return self.change_tenancy(caller.as_ref(), change, now, output);
        }
        if let Err(denied) = self.permit_entry(caller.as_ref(), &call) {
            mark!("machine.permission_denied");
            return Ok(Err(denied));
        }
        if let Some(refused) = self.refused_by_alarm(request) {
            return Ok(Err(refused));
        }
        if let Some(answer) = self.apply_auth(&call, output) {
            return Ok(answer);
        }
        let tenant = tenant_of(&self.auth, caller.as_ref());
        if request.lease_grant.is_some()
            && tenant.is_some_and(|it| self.lease_owners.count_of(it.id) >= it.leases_max as usize)
        {
            return Ok(Err(EtcdError::TenantLeaseLimit));
        }
        self.apply_request(index, request, tenant.map(|tenant| tenant.id), now)
    }

    /// `tenant` is the id of the caller's tenant.
    fn apply_request(
        &mut self,
        index: LogIndex,
        request: &mut InternalRaftRequest,
        tenant: Option<i64>,
        now: Duration,
    ) -> Result<Result<Answer, EtcdError>, MachineError> {
        // etcd neither records who raised an alarm nor asks who clears it.
        let is_own = request_id(request) == 0 && !self.membership.is_open_to_etcd();
        let by = if is_own { RaisedBy::Itself } else { RaisedBy::Operator };
        if let Some(put) = request.put.take() {
            self.put(put, tenant)
        } else if let Some(txn) = request.txn.take() {
            self.txn(txn, tenant)
        } else if let Some(delete) = request.delete_range.take() {
            self.delete_range(delete)
        } else if let Some(range) = request.range.take() {
            answer(self.store.reader().snapshot().range(&convert::range(range)), |result| {
                Answer::Range(convert::range_response(result))
            })
        } else if let Some(compaction) = request.compaction.take() {
            let compacted = self.store.compact(&mut self.batch, compaction.revision);
            let revision = self.store.revision();
            answer(compacted, |()| {
                Answer::Compaction(CompactionResponse { header: convert::header(revision) })
            })
        } else if let Some(grant) = request.lease_grant.take() {
            Ok(self.grant(&grant, tenant, now))
        } else if let Some(revoke) = request.lease_revoke.take() {
            self.revoke(LeaseId(revoke.id), tenant)
        } else if let Some(checkpoint) = request.lease_checkpoint.take() {
            Ok(self.checkpoint(&checkpoint, identity(request.header.as_ref())))
        } else if let Some(alarm) = request.alarm.take() {
            Ok(self.alarm(&alarm, by))
        } else if let Some(set) = request.cluster_version_set.take() {
            self.membership.set_version(set.ver, &mut self.batch);
            Ok(Ok(Answer::Empty))
        } else if let Some(set) = request.cluster_member_attr_set.take() {
            let attributes = set.member_attributes.unwrap_or_default();
            self.membership.set_attributes(
                MemberId(set.member_id),
                attributes.name,
                attributes.client_urls,
                &mut self.batch,
            );
            Ok(Ok(Answer::Empty))
        } else if let Some(set) = request.downgrade_info_set.take() {
            self.membership.set_downgrade(set.enabled.then_some(set.ver), &mut self.batch);
            Ok(Ok(Answer::Empty))
        } else if request.downgrade_version_test.is_some() {
            Ok(Ok(Answer::Empty))
        } else {
            Err(unknown(index, "it contains a request that this version does not support"))
        }
    }

    /// The writes that etcd refuses while an alarm is set: all writes on a corrupt cluster, and
    /// writes that add data on a full one.
    fn refused_by_alarm(&self, request: &InternalRaftRequest) -> Option<EtcdError> {
        let writes = request.put.is_some()
            || request.range.is_some()
            || request.delete_range.is_some()
            || request.txn.is_some()
            || request.compaction.is_some()
            || request.lease_grant.is_some()
            || request.lease_revoke.is_some();
        if writes && self.alarms.is_set(Alarm::Corrupt) {
            mark!("machine.refused_as_corrupt");
            return Some(EtcdError::Corrupt);
        }
        let adds = quota::cost(request) > 0;
        if adds && self.alarms.is_set(Alarm::NoSpace) {
            mark!("machine.refused_for_space");
            return Some(EtcdError::NoSpace);
        }
        None
    }

    /// For the simulator: a fault in which the primary lessor refuses a put because its lease has
    /// expired by the local clock.
    fn refused_by_clock(&self, request: &InternalRaftRequest, now: Duration) -> Option<EtcdError> {
        if !mutant!("machine.lease_judged_by_clock") || !self.lessor.is_primary() {
            return None;
        }
        let lease = LeaseId(request.put.as_ref()?.lease);
        let left = self.lessor.time_to_live(lease, now, false)?;
        (left.remaining_seconds == 0).then_some(EtcdError::LeaseNotFound)
    }

    fn put(
        &mut self,
        request: etcdserverpb::PutRequest,
        tenant: Option<i64>,
    ) -> Result<Result<Answer, EtcdError>, MachineError> {
        let put = convert::put(request);
        let leases = OwnLeases { lessor: &self.lessor, owners: &self.lease_owners, tenant };
        let outcome = self.store.put(&mut self.batch, &put, &leases);
        answer(outcome, |outcome| {
            update_attachments(&mut self.lessor, &outcome.lease_changes);
            Answer::Put(raw::PutResponse {
                header: convert::header(outcome.revision),
                prev_kv: outcome.prev,
            })
        })
    }

    fn delete_range(
        &mut self,
        request: etcdserverpb::DeleteRangeRequest,
    ) -> Result<Result<Answer, EtcdError>, MachineError> {
        let delete = convert::delete_range(request);
        let outcome = self.store.delete_range(&mut self.batch, &delete);
        answer(outcome, |outcome| {
            update_attachments(&mut self.lessor, &outcome.lease_changes);
            Answer::DeleteRange(raw::DeleteRangeResponse {
                header: convert::header(outcome.revision),
                deleted: outcome.deleted,
                prev_kvs: outcome.prevs,
            })
        })
    }

    fn txn(
        &mut self,
        request: etcdserverpb::TxnRequest,
        tenant: Option<i64>,
    ) -> Result<Result<Answer, EtcdError>, MachineError> {
        let txn = convert::txn(request);
        let run = if self.has_etcd_rules() { Store::txn_as_etcd } else { Store::txn };
        let leases = OwnLeases { lessor: &self.lessor, owners: &self.lease_owners, tenant };
        let outcome = run(&mut self.store, &mut self.batch, &txn, &leases);
        answer(outcome, |outcome| {
            update_attachments(&mut self.lessor, &outcome.lease_changes);
            Answer::Txn(convert::txn_response(outcome))
        })
    }

    fn grant(
        &mut self,
        request: &etcdserverpb::LeaseGrantRequest,
        tenant: Option<i64>,
        now: Duration,
    ) -> Result<Answer, EtcdError> {
        let id = LeaseId(request.id);
        let granted = self
            .lessor
            .grant(&mut self.batch, id, request.ttl, now)
            .map_err(|e| lease_refusal(&e))?;
        if let Some(tenant) = tenant {
            self.lease_owners.add(&mut self.batch, id, tenant);
        }
        Ok(Answer::LeaseGrant(LeaseGrantResponse {
            header: convert::header(self.store.revision()),
            id: granted.id.0,
            ttl: granted.ttl_seconds,
            error: String::new(),
        }))
    }

    fn revoke(
        &mut self,
        id: LeaseId,
        tenant: Option<i64>,
    ) -> Result<Result<Answer, EtcdError>, MachineError> {
        if tenant.is_some_and(|tenant| !self.lease_owners.owns(tenant, id)) {
            return Ok(Err(EtcdError::LeaseNotFound));
        }
        let keys = match self.lessor.revoke(&mut self.batch, id) {
            Ok(keys) => keys,
            Err(error) => return Ok(Err(lease_refusal(&error))),
        };
        self.lease_owners.remove(&mut self.batch, id);
        if mutant!("machine.revoke_in_many_revisions") {
            for key in keys.iter().skip(1) {
                self.store.delete_keys(&mut self.batch, std::slice::from_ref(key));
            }
        }
        let outcome = self.store.delete_keys(&mut self.batch, &keys);
        let header = convert::header(outcome.revision);
        Ok(Ok(Answer::LeaseRevoke(LeaseRevokeResponse { header })))
    }

    fn checkpoint(
        &mut self,
        request: &etcdserverpb::LeaseCheckpointRequest,
        caller: Option<Identity>,
    ) -> Result<Answer, EtcdError> {
        // A leader may have decided on it just before the cluster was opened. No leader of etcd would
        // clear it at a renewal.
        let is_late = self.membership.is_open_to_etcd() && caller == Some(Identity::server());
        let checkpoints: Vec<(LeaseId, i64)> = request
            .checkpoints
            .iter()
            .map(|checkpoint| (LeaseId(checkpoint.id), checkpoint.remaining_ttl))
            .filter(|(id, _)| !self.has_etcd_rules() || self.lessor.exists(*id))
            .filter(|(_, remaining_seconds)| !is_late || *remaining_seconds == 0)
            .collect();
        self.lessor.checkpoint(&mut self.batch, &checkpoints).map_err(|e| lease_refusal(&e))?;
        Ok(Answer::LeaseCheckpoint(LeaseCheckpointResponse {
            header: convert::header(self.store.revision()),
        }))
    }

    fn alarm(
        &mut self,
        request: &etcdserverpb::AlarmRequest,
        by: RaisedBy,
    ) -> Result<Answer, EtcdError> {
        let member = MemberId(request.member_id);
        let alarm = Alarm::from_number(request.alarm);
        let alarms: Vec<(MemberId, Alarm)> = match AlarmAction::try_from(request.action) {
            // 0 requests all kinds.
            Ok(AlarmAction::Get) if alarm.is_none() && request.alarm != 0 => Vec::new(),
            Ok(AlarmAction::Get) => self.alarms.list(alarm).collect(),
            Ok(AlarmAction::Activate) => match alarm {
                Some(alarm) => {
                    self.alarms.activate(member, alarm, by, &mut self.batch);
                    vec![(member, alarm)]
                }
                None => Vec::new(),
            },
            Ok(AlarmAction::Deactivate) => match alarm {
                Some(alarm) if self.alarms.deactivate(member, alarm, by, &mut self.batch) => {
                    vec![(member, alarm)]
                }
                _ => Vec::new(),
            },
            // Refused before it is proposed; members of etcd would panic on such an entry.
            Err(_) => Vec::new(),
        };
        let mut alarms: Vec<_> = alarms
            .into_iter()
            .map(|(member, alarm)| AlarmMember { member_id: member.0, alarm: alarm.number() })
            .collect();
        if self.has_etcd_rules() {
            alarms.extend(self.alarms.apply_unknown(request, &mut self.batch));
        }
        Ok(Answer::Alarm(AlarmResponse { header: convert::header(self.store.revision()), alarms }))
    }

    fn apply_conf_change(
        &mut self,
        entry: &Entry,
        output: &mut Output,
    ) -> Result<(), MachineError> {
        let (id, change, carried) = Change::decode_with_limit(&entry.data)
            .map_err(|reason| unknown(entry.index, &reason))?;
        let carried = if mutant!("machine.local_settings_applied") { None } else { carried };
        let learners_max = carried.unwrap_or(self.fallback.learners_max);
        let answer = match self.membership.check(&change, learners_max) {
            Ok(()) => {
                if let Change::Remove(gone) = &change {
                    // A removed member can no longer clear its alarm.
                    let alarm = Alarm::NoSpace;
                    self.alarms.deactivate(*gone, alarm, RaisedBy::Itself, &mut self.batch);
                }
                self.membership.apply(change, &mut self.batch);
                output.cluster_changed = true;
                output.membership.push((entry.index, true));
                Ok(Answer::Empty)
            }
            Err(refused) => {
                mark!("machine.change_refused");
                output.membership.push((entry.index, false));
                Err(change_refusal(refused))
            }
        };
        output.outcomes.push(Outcome { request: id, answer });
        Ok(())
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
fn update_attachments(lessor: &mut Lessor, changes: &[LeaseChange]) {
    for change in changes {
        if let Err(error) = lessor.attach(&change.key, change.before, change.after) {
            tracing::warn!(%error, "a key was attached to a lease that does not exist");
        }
    }
}

/// Splits the result of an operation into a response, a refusal, and a failure of the store.
fn answer<T>(
    outcome: Result<T, OpError>,
    accept: impl FnOnce(T) -> Answer,
) -> Result<Result<Answer, EtcdError>, MachineError> {
    match outcome {
        Ok(outcome) => Ok(Ok(accept(outcome))),
        Err(error) => Ok(Err(convert::refusal(error)?)),
    }
}

fn lease_refusal(error: &drystone_lease::Error) -> EtcdError {
    match error {
        drystone_lease::Error::Exists(_) => EtcdError::LeaseExist,
        drystone_lease::Error::TtlTooLarge { .. } => EtcdError::LeaseTTLTooLarge,
        _ => EtcdError::LeaseNotFound,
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

/// The id with which the waiting caller is found; 0 when there is none.
fn request_id(request: &InternalRaftRequest) -> u64 {
    match &request.header {
        Some(header) if header.id != 0 => header.id,
        _ => request.id,
    }
}

fn refuse_unsupported(level: FeatureLevel) -> Result<(), MachineError> {
    if level > FeatureLevel::SUPPORTED { Err(MachineError::FeatureLevel(level)) } else { Ok(()) }
}

fn extension(entry: &Entry) -> Result<Extension, MachineError> {
    Extension::decode(entry.data.clone()).map_err(|error| unknown(entry.index, &error.to_string()))
}

fn unknown(index: LogIndex, reason: &str) -> MachineError {
    MachineError::Unknown { index, reason: reason.to_owned() }
}
