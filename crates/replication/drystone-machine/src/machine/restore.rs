//! Applies the steps of an online restore. [`check_step`] decides their order.

mod recovery;
mod released;
mod rollback;
mod switch;
mod tenants;

use super::{ApplyResult, Machine, MachineError, load_message};
use crate::restore::rules::{Renumbering, Rules};
use crate::restore::{TABLES, check_step, fingerprint, reserved, reserved_for_copy, table_of};
use crate::{Answer, Output};
use drystone_api::adminpb::restore_step::Action;
use drystone_api::adminpb::{Begin, Chunk, Prepared, RestoreStep, Restores, Staged};
use drystone_api::errors::EtcdError;
use drystone_backend::own::{OwnRecord, records, standby_prefix};
use drystone_backend::{Backend, BackendError, Table};
use drystone_mvcc::scope::Revisions;
use drystone_mvcc::{KeyValue, Store};
use drystone_probe::{mark, mutant};
use prost::Message as _;
use rollback::KeptCopy;
use std::mem::take;
use std::ops::Range;
use std::sync::Weak;
use std::time::Duration;

/// The states in the store besides the live one.
#[derive(Debug, Default)]
pub(super) struct Standby {
    state: Restores,
    /// The key index of the staged restore. It grows with each chunk, so the switch has nothing to load.
    staged: Option<Store>,
    copy: Option<KeptCopy>,
    /// The revision at which the live state was last replaced, since the machine was opened.
    replaced_at: Option<i64>,
    /// Revisions that no state owns, and whose records may still exist.
    orphans: Option<Revisions>,
    /// All revisions that no state owned at the last look. Those that are not orphans have been swept.
    unowned: Revisions,
    /// Replaced states that may still have readers, with their revisions.
    retired: Vec<(Weak<dyn Send + Sync>, Revisions)>,
}

impl Standby {
    pub(super) fn load(backend: &dyn Backend, live: &mut Store) -> Result<Self, MachineError> {
        let state: Restores = load_message(backend, OwnRecord::Restores)?;
        let staged =
            state.staged.as_ref().map(|it| live.open_standby(reserved(it).into())).transpose()?;

        let copied = state.prepared.and_then(reserved_for_copy);
        let copy = copied.map(|it| live.open_standby(it.into())).transpose()?.map(KeptCopy::new);

        let mut standby = Self { state, staged, copy, ..Self::default() };
        standby.find_orphans(live)?;
        standby.choose_preload(live)?;
        Ok(standby)
    }

    /// A prepared rollback ends when its state is made live or dropped.
    fn choose_preload(&mut self, live: &Store) -> Result<(), MachineError> {
        let Restores { prepared, kept, .. } = &mut self.state;
        let target =
            prepared.and_then(|it| kept.iter().find(|kept| kept.revision == it.kept_revision));
        if target.is_none() {
            *prepared = None;
        }

        // Only the first step of the copy needs the index.
        let is_copying = prepared.is_some_and(|it| it.first_revision > 0);
        self.copy.take_if(|_| !is_copying);
        let target = target.filter(|_| !is_copying);
        live.set_preload(target.map(|kept| Revisions::decode(&kept.revisions)).transpose()?);
        Ok(())
    }

    /// Whether keys are waiting for a switch with revisions that clients' writes may overtake.
    fn has_numbered_keys(&self) -> bool {
        self.staged.is_some() || self.copy.is_some()
    }

    /// A rollback without a copy makes a replaced state's own records live again. The new store does not know the
    /// readers that the state still has, so it must not remove any record until they are done.
    pub(super) fn has_readers_of(&self, live: &Store) -> bool {
        let mut read = self.retired.iter().filter(|(users, _)| users.strong_count() > 0);
        read.any(|(_, revisions)| revisions.without(&live.revisions()) != *revisions)
            && !mutant!("machine.rollback_sweeps_under_readers")
    }

    pub(super) fn has_orphans(&self) -> bool {
        self.orphans.is_some()
    }

    fn find_orphans(&mut self, live: &mut Store) -> Result<(), MachineError> {
        let mut orphans = live.revisions().complement();
        let mut bytes = 0_u64;
        if let Some(staged) = &self.state.staged {
            orphans = orphans.without(&reserved(staged).into());
            bytes = staged.source.as_ref().map_or(0, |source| source.bytes.min(1 << 60));
        }
        for kept in self.state.kept.iter().filter(|_| !mutant!("machine.kept_state_swept")) {
            orphans = orphans.without(&Revisions::decode(&kept.revisions)?);
            bytes += kept.bytes;

            let prepared = self.state.prepared.filter(|it| it.kept_revision == kept.revision);
            if let Some(copied) = prepared.and_then(reserved_for_copy) {
                orphans = orphans.without(&copied.into());
                bytes += kept.bytes;
            }
        }

        live.set_standby_bytes(bytes);

        // Swept revisions are full of tombstones for a while, and a scan across them would pause writes for seconds.
        let before = std::mem::replace(&mut self.unowned, orphans.clone());
        let swept = self.orphans.iter().fold(before, |all, left| all.without(left));
        let orphans = orphans.without(&swept);
        let has_records = !live.delete_orphans(&mut orphans.clone(), 1)?.is_empty();
        self.orphans = has_records.then_some(orphans);
        Ok(())
    }
}

impl Machine {
    /// The staged restore and the kept states.
    pub fn restores(&self) -> &Restores {
        &self.standby.state
    }

    /// Changes whenever a restore, a rollback or a recovery has replaced the keys. Earlier [`Machine::reader`]s and
    /// [`Machine::auth_reader`]s then stay at the old state.
    pub fn restored_at(&self) -> Option<i64> {
        self.standby.replaced_at
    }

    fn restore_rules(&self) -> Rules {
        Rules::at(self.membership.feature_level())
    }

    /// Takes the action out of a step that has no effect, so that the audit log leaves it out.
    pub(super) fn advance_restore(
        &mut self,
        step: &mut RestoreStep,
        now: Duration,
        output: &mut Output,
    ) -> ApplyResult {
        match check_step(step, &self.standby.state, &self.membership) {
            Ok(true) => {}
            Ok(false) => {
                mark!("machine.restore_step_repeated");
                step.action = None;
                return Ok(Ok(Answer::Empty));
            }
            Err(_) => return Ok(Err(EtcdError::NotCapable)),
        }

        let rules = self.restore_rules();
        let numbers_keys = matches!(step.action, Some(Action::Begin(_) | Action::Copy(_)));
        if numbers_keys && !self.standby.has_numbered_keys() && rules.keeps_mod_revisions {
            self.store.track_deletes(&mut self.batch);
        }

        let state = &mut self.standby.state;
        match step.action.as_mut().expect("it was checked") {
            Action::Begin(begin) => self.begin_restore(step.id, begin)?,
            Action::Write(chunk) => self.stage(take(chunk))?,
            Action::Prepare(revision) => {
                state.prepared =
                    Some(Prepared { id: step.id, kept_revision: *revision, ..Prepared::default() })
            }
            Action::Copy(copy) => self.copy_kept_keys(*copy)?,
            Action::Switch(switch) => {
                if !self.switch(step.id, switch, now, output)? {
                    return Ok(Err(EtcdError::NotCapable));
                }
            }
            Action::Acknowledge(_) => {
                state.last.as_mut().expect("it was checked").is_acknowledged = true
            }
            Action::Cancel(_) => match state.staged.take_if(|it| it.id == step.id) {
                Some(staged) => {
                    self.standby.staged = None;
                    self.delete_standby_records(staged.first_revision)?;
                }
                None => state.prepared = None,
            },
            Action::Drop(revision) => {
                state.kept.retain(|kept| kept.revision != *revision);
                self.delete_standby_records(*revision)?;
            }
        }

        let only_adds_keys = matches!(step.action, Some(Action::Write(_)))
            || matches!(step.action, Some(Action::Copy(copy)) if copy.offset > 0);
        if !only_adds_keys {
            self.standby.find_orphans(&mut self.store)?;
            self.standby.choose_preload(&self.store)?;
        }
        if !self.standby.has_numbered_keys() {
            self.store.forget_deletes(&mut self.batch);
        }
        self.store_restores(output);
        Ok(Ok(Answer::Empty))
    }

    fn store_restores(&mut self, output: &mut Output) {
        self.batch.put(Table::Meta, OwnRecord::Restores.key(), self.standby.state.encode_to_vec());
        output.cluster_changed = true;
    }

    /// Serves `next`, which has gone live.
    fn replace_store(&mut self, mut next: Store) {
        // The replacement itself may have deleted any key.
        self.store.forget_deletes(&mut self.batch);
        next.set_elastic_quotas(true);
        self.leases.lock().follow_all(&self.auth);

        self.standby.replaced_at = Some(next.revision());
        self.standby.retired.retain(|(users, _)| users.strong_count() > 0);
        self.standby.retired.push((self.store.users(), self.store.revisions()));
        self.store = next;
    }

    /// A state that goes live is compacted as a whole.
    fn forget_prefix_compactions(&mut self) -> Result<(), BackendError> {
        self.delete_records(Table::Meta, OwnRecord::PrefixCompaction.key())?;
        self.delete_records(Table::Meta, OwnRecord::CompactionFloor.key())
    }

    fn begin_restore(&mut self, id: u64, begin: &Begin) -> Result<(), MachineError> {
        let source = begin.source.clone().expect("it was checked");
        let min_revision =
            if self.restore_rules().keeps_mod_revisions { begin.min_revision } else { 0 };

        // Keys keep their create revisions, which must be below their new modification revisions.
        let first_revision = self.store.taken_revision().max(source.revision).max(min_revision) + 1;
        let staged = Staged { id, source: Some(source), first_revision, items: 0, fingerprint: 0 };

        self.reserve(reserved(&staged), min_revision);
        self.standby.staged = Some(self.store.open_standby(reserved(&staged).into())?);
        self.standby.state.staged = Some(staged);
        self.standby.state.version += 1;
        Ok(())
    }

    fn reserve(&mut self, range: Range<i64>, min_revision: i64) {
        if self.restore_rules().stages_ahead && min_revision > self.store.revision() {
            self.store.reserve_ahead(&mut self.batch, range);
        } else {
            self.store.reserve(&mut self.batch, range);
        }
    }

    fn stage(&mut self, chunk: Chunk) -> Result<(), MachineError> {
        let staged = self.standby.state.staged.as_mut().expect("it was checked");
        let store = self.standby.staged.as_mut().expect("it was checked");
        staged.items += (chunk.records.len() + chunk.pairs.len()) as u64;
        staged.fingerprint = fingerprint(staged.fingerprint, &chunk);

        for record in chunk.records {
            let prefix =
                standby_prefix(staged.first_revision, table_of(&record).expect("it was checked"));
            self.batch.put(Table::Meta, [&prefix[..], &record.key].concat(), record.value);
        }

        let pairs = chunk.pairs.into_iter().map(|pair| KeyValue {
            key: pair.key,
            create_revision: pair.create_revision,
            mod_revision: pair.mod_revision,
            version: pair.version,
            value: pair.value,
            lease: pair.lease,
        });
        let pairs = Vec::from_iter(pairs);
        store.stage(&mut self.batch, &pairs)?;
        assert!(store.revision() < reserved(staged).end, "staged keys stay within their revisions");
        self.track_lookalikes(&pairs)
    }

    fn track_lookalikes(&mut self, pairs: &[KeyValue]) -> Result<(), MachineError> {
        if self.restore_rules().renumbering != Renumbering::None
            && !mutant!("machine.lookalikes_not_tracked")
        {
            self.store.track_lookalikes(&mut self.batch, pairs)?;
        }
        Ok(())
    }

    fn delete_standby_records(&mut self, id: i64) -> Result<(), BackendError> {
        TABLES
            .into_iter()
            .try_for_each(|(table, _)| self.delete_records(Table::Meta, &standby_prefix(id, table)))
    }

    fn delete_records(&mut self, table: Table, prefix: &[u8]) -> Result<(), BackendError> {
        for (rest, _) in records(&*self.backend, table, prefix)? {
            self.batch.delete(table, [prefix, &rest].concat());
        }
        Ok(())
    }

    /// In mixed mode, a snapshot from etcd would take the record from some members only.
    pub(super) fn forget_restores(&mut self) {
        // etcd would write to the revisions that a canceled restore has reserved.
        self.store.skip_reserved(&mut self.batch);

        if take(&mut self.standby.state) != Restores::default() {
            self.batch.delete(Table::Meta, OwnRecord::Restores.key());
        }
    }

    /// Deletes some records of dropped states. Returns false if it could do nothing.
    pub(super) fn sweep_orphans(&mut self, budget: usize) -> Result<bool, MachineError> {
        let Standby { orphans, retired, .. } = &mut self.standby;
        retired.retain(|(users, _)| users.strong_count() > 0);
        let Some(revisions) = orphans.as_mut().filter(|_| retired.is_empty()) else {
            return Ok(false);
        };

        let deletes = self.store.delete_orphans(revisions, budget)?;
        self.backend.write(&deletes)?;
        if deletes.is_empty() {
            mark!("machine.dropped_state_swept");
            *orphans = None;
            self.store.reclaim_space();
        }
        Ok(true)
    }
}
