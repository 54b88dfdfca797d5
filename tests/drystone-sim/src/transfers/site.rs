//! A simulated cluster as the procedures of `drystone-transfer` see it.

use super::{NAME, Script};
use crate::random::Draw as _;
use crate::rule::{Broken, ensure, equal};
use crate::world::script::Outcome;
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_api::mvccpb::KeyValue;
use drystone_api::transferpb::{ChangesResponse, Description, Phase, Step, step::Action};
use drystone_machine::command::{Command, TenancyChange};
use drystone_machine::tenancy::{changes_of, pairs_to_tenant};
use drystone_member::tenants::{Fullness, room_for_step};
use drystone_mvcc::RangeQuery;
use drystone_transfer::{Error, Keys, Page, Result, Site};
use drystone_types::Quota;
use prost::Message as _;
use rand::RngExt as _;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

const PAGE_KEYS: usize = 3;

pub(super) type Pairs = BTreeMap<Bytes, KeyValue>;

#[derive(Clone, Default)]
pub(super) struct Saved(pub(super) Pairs);

impl Keys for Saved {
    async fn page(&self, start: &[u8]) -> Result<Page> {
        let mut rest = self.0.values().filter(|it| it.key >= start).cloned();
        Ok((rest.by_ref().take(PAGE_KEYS).collect(), rest.next().is_some()))
    }
}

pub(super) struct SimulatedSite<'a, 'b> {
    pub(super) script: &'a RefCell<Script<'b>>,
    pub(super) at: usize,
}

impl SimulatedSite<'_, '_> {
    /// Lets the rest of the script act before a request, unless the command has died.
    pub(super) fn request<T>(
        &self,
        serve: impl FnOnce(&mut Script<'_>) -> std::result::Result<T, Broken>,
    ) -> Result<T> {
        let mut script = self.script.borrow_mut();
        if script.requests_left == Some(0) || script.broken.is_some() {
            return Err(Error::Failed("killed".to_owned()));
        }
        script.requests_left = script.requests_left.map(|left| left - 1);
        let outcome = script.tick().and_then(|()| serve(&mut script));
        outcome.map_err(|broken| Error::Failed(script.broken.insert(broken).1.clone()))
    }
}

fn refused(error: EtcdError) -> Error {
    match error {
        EtcdError::TenancyChanged | EtcdError::Compacted => Error::Changed(error.to_string()),
        _ => Error::Failed(error.to_string()),
    }
}

impl Keys for SimulatedSite<'_, '_> {
    async fn page(&self, start: &[u8]) -> Result<Page> {
        let pairs = self.request(|script| Ok(script.pairs(self.at)))?;
        Saved(pairs).page(start).await
    }
}

impl Site for SimulatedSite<'_, '_> {
    fn name(&self) -> &str {
        NAME
    }

    async fn describe(&self, scan: bool) -> Result<Description> {
        self.request(|script| Ok(script.on(self.at)?.machine().describe(NAME, scan)))
    }

    async fn changes(&self, from: i64) -> Result<ChangesResponse> {
        self.request(|script| {
            let cluster = script.on(self.at)?;
            Ok(changes_of(&cluster.snapshot(), &cluster.tenant(NAME), from).map_err(refused))
        })?
    }

    async fn advance(&self, step: Step) -> Result<i64> {
        self.request(|script| {
            script.sent.push((self.at, step.clone()));
            script.check_order(self.at, &step)?;
            script.make_room(self.at, &step)?;
            let outcome = script.apply_step(self.at, step)?;
            Ok(outcome.map(|_| script.clusters[self.at].revision()).map_err(refused))
        })?
    }

    fn batch_bytes_max(&self) -> usize {
        80
    }

    fn random(&self) -> u64 {
        self.script.borrow_mut().random.random()
    }

    fn now(&self) -> Duration {
        Duration::from_micros(self.script.borrow().clusters[self.at].now)
    }

    fn progress(&self, _: &'static str, _: u64) {}
}

impl Script<'_> {
    /// The tenant's keys in a cluster, as it would see them.
    pub(super) fn pairs(&self, at: usize) -> Pairs {
        let tenant = self.clusters[at].tenant(NAME);
        let found = self.clusters[at].snapshot().range(&RangeQuery::new(tenant.range()));
        let mut pairs = found.expect("a store in memory does not fail").kvs;
        pairs_to_tenant(&mut pairs, &tenant).expect("they have its prefix");
        pairs.into_iter().flat_map(KeyValue::decode).map(|it| (it.key.clone(), it)).collect()
    }

    pub(super) fn phase(&self, at: usize) -> Phase {
        self.clusters[at].machine().describe(NAME, false).phase()
    }

    /// A key that the snapshot lacks must be gone before its space is needed.
    fn check_order(&mut self, at: usize, step: &Step) -> std::result::Result<(), Broken> {
        let (Some(Action::Write(write)), Phase::Restoring | Phase::Importing) =
            (&step.action, self.phase(at))
        else {
            return Ok(());
        };

        let present = self.pairs(at);
        for pair in &write.pairs {
            if pair.version == 0 && !self.saved.0.contains_key(&pair.key) {
                let is_first = self.creating != Some(step.transfer_id);
                ensure(is_first, "a transfer deletes before it writes", &pair.key)?;
            } else if pair.version > 0 && !present.contains_key(&pair.key) {
                self.creating = Some(step.transfer_id);
            }
        }
        Ok(())
    }

    /// Does what the server does before a step. Now and then, the cluster is exactly at its quota.
    fn make_room(&mut self, at: usize, step: &Step) -> std::result::Result<(), Broken> {
        let is_full = self.random.percent(10);
        let cluster = self.on(at)?;
        let revision = cluster.revision();
        let bytes = cluster.machine().live_bytes();
        let quota = Quota { bytes: is_full.then_some(bytes), ..Quota::default() };
        let fullness = Fullness { quota, live_bytes: bytes, has_alarm: false };
        let room = room_for_step(step, cluster.machine().auth(), revision, fullness);

        let rule = "a transfer gives up its tenant's history only in a full cluster";
        let leaves_history = match &step.action {
            Some(Action::Write(write)) => write.pairs.iter().any(|pair| pair.version > 0),
            Some(Action::Finish(_)) => {
                cluster.machine().describe(NAME, false).phase() == Phase::Restoring
            }
            _ => false,
        };
        equal(rule, step, room.is_some(), is_full && leaves_history)?;
        let Some(compaction) = room else { return Ok(()) };
        cluster.change("root", TenancyChange::CompactTenant(compaction)).map(drop)
    }

    pub(super) fn apply_step(
        &mut self,
        at: usize,
        step: Step,
    ) -> std::result::Result<Outcome, Broken> {
        let before = self.phase(at);
        let outcome = self.on(at)?.command("root", Command::Transfer(Box::new(step)))?;
        self.follow_step(at, before)?;
        Ok(outcome)
    }
}
