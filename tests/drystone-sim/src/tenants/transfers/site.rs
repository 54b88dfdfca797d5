//! A simulated cluster as the procedures of `drystone-transfer` see it.

use super::{NAME, World};
use crate::tenants::Broken;
use crate::tenants::cluster::Outcome;
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_api::mvccpb::KeyValue;
use drystone_api::transferpb::{ChangesResponse, Description, Phase, Step};
use drystone_machine::command::Command;
use drystone_machine::tenancy::{changes_of, pairs_to_tenant};
use drystone_mvcc::RangeQuery;
use drystone_transfer::{Error, Keys, Page, Result, Site};
use prost::Message as _;
use rand::Rng as _;
use std::cell::{RefCell, RefMut};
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

pub(super) struct SimulatedSite<'a> {
    pub(super) world: &'a RefCell<World>,
    pub(super) at: usize,
}

impl SimulatedSite<'_> {
    /// Lets the rest of the world act before a request, unless the command has died.
    fn arrive(&self) -> Result<RefMut<'_, World>> {
        let mut world = self.world.borrow_mut();
        if world.requests_left == Some(0) || world.broken.is_some() {
            return Err(Error::Failed("killed".to_owned()));
        }
        world.requests_left = world.requests_left.map(|left| left - 1);
        world.broken = world.tick().err();
        Ok(world)
    }
}

fn refused(error: EtcdError) -> Error {
    match error {
        EtcdError::TenancyChanged | EtcdError::Compacted => Error::Changed(error.to_string()),
        _ => Error::Failed(error.to_string()),
    }
}

impl Keys for SimulatedSite<'_> {
    async fn page(&self, start: &[u8]) -> Result<Page> {
        let pairs = self.arrive()?.pairs(self.at);
        Saved(pairs).page(start).await
    }
}

impl Site for SimulatedSite<'_> {
    fn name(&self) -> &str {
        NAME
    }

    async fn describe(&self, scan: bool) -> Result<Description> {
        Ok(self.arrive()?.clusters[self.at].machine().describe(NAME, scan))
    }

    async fn changes(&self, from: i64) -> Result<ChangesResponse> {
        let world = self.arrive()?;
        let cluster = &world.clusters[self.at];
        changes_of(&cluster.snapshot(0), &cluster.tenant(NAME), from).map_err(refused)
    }

    async fn advance(&self, step: Step) -> Result<i64> {
        let mut world = self.arrive()?;
        world.sent.push((self.at, step.clone()));
        match world.apply_step(self.at, step) {
            Ok(outcome) => drop(outcome.map_err(refused)?),
            Err(broken) => world.broken = Some(broken),
        }
        Ok(world.clusters[self.at].revision())
    }

    fn batch_bytes_max(&self) -> usize {
        80
    }

    fn random(&self) -> u64 {
        self.world.borrow_mut().random.random()
    }

    fn now(&self) -> Duration {
        self.world.borrow().now
    }

    fn progress(&self, _: &'static str, _: u64) {}
}

impl World {
    /// The tenant's keys in a cluster, as it would see them.
    pub(super) fn pairs(&self, at: usize) -> Pairs {
        let tenant = self.clusters[at].tenant(NAME);
        let found = self.clusters[at].snapshot(0).range(&RangeQuery::new(tenant.range()));
        let mut pairs = found.expect("a store in memory does not fail").kvs;
        pairs_to_tenant(&mut pairs, &tenant).expect("they have its prefix");
        pairs.into_iter().flat_map(KeyValue::decode).map(|it| (it.key.clone(), it)).collect()
    }

    pub(super) fn phase(&self, at: usize) -> Phase {
        self.clusters[at].machine().describe(NAME, false).phase()
    }

    pub(super) fn apply_step(
        &mut self,
        at: usize,
        step: Step,
    ) -> std::result::Result<Outcome, Broken> {
        let before = self.phase(at);
        let outcome = self.clusters[at].command("root", Command::Transfer(Box::new(step)))?;
        self.follow_step(at, before)?;
        Ok(outcome)
    }
}
