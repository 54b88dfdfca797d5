//! The tenant's clients, and the checks that what they know stays true.

use super::site::Pairs;
use super::{NAME, Script};
use crate::clock::{Micros, SECOND};
use crate::random::Draw;
use crate::rule::{Broken, ensure, equal, judged};
use crate::world::script::identity;
use bytes::Bytes;
use drystone_api::etcdserverpb as pb;
use drystone_api::mvccpb::KeyValue;
use drystone_api::transferpb::Phase;
use drystone_judge::promises::Home;
use drystone_judge::{Outcome, Request, Response};
use drystone_machine::Call;
use drystone_machine::command::Command;
use drystone_machine::tenancy::ToStore as _;
use rand::RngExt as _;
use rand::seq::IteratorRandom as _;
use std::collections::BTreeMap;
use std::time::Duration;

const TTL_SECONDS: u8 = 5;
/// How long a client can rely on a lease, given that a member's clock may be fast.
const PROMISED: Micros = TTL_SECONDS as Micros * SECOND * 9 / 10;
/// The clients elect a leader through this key, as Kubernetes' controllers do.
const LEASE_OBJECT: &str = "registry/leases/n/e";
const OWNS: &str = "a client whose renewals succeed still has its keys";

/// What the clients have been told.
#[derive(Default)]
pub(super) struct Clients {
    /// Keys below `p/` have no lease. Those below `l/` form a lock, and those below `r/` pass from lease to lease.
    pairs: Pairs,
    /// Until when each lease is promised.
    promises: BTreeMap<i64, Micros>,
    last_lease: i64,
    revision: i64,
    pub(super) home: Home,
}

/// The keys of a lease, without their mod revisions, which a transfer changes.
fn of_lease(pairs: &Pairs, lease: i64) -> Vec<KeyValue> {
    pairs
        .values()
        .filter(|it| it.lease == lease)
        .map(|it| KeyValue { mod_revision: 0, ..it.clone() })
        .collect()
}

impl Script<'_> {
    /// The cluster that answers the tenant's reads.
    pub(super) fn serving(&mut self) -> Result<Option<usize>, Broken> {
        let read = pb::RangeRequest { key: "/t/k".into(), ..Default::default() };
        let home = &mut self.clients.home;
        let mut serving = None;
        // Reads take no time here. With the destination first, the judge sees it if both clusters serve.
        for at in [home.destination, 1 - home.destination] {
            if self.clusters[at]
                .machine()
                .permit(Some(&identity(NAME)), &Call::Range(&read))
                .is_ok()
            {
                home.served(at, Duration::ZERO..Duration::ZERO).map_err(judged)?;
                serving = Some(at);
            }
        }
        Ok(serving)
    }

    pub(super) fn act_as_clients(&mut self) -> Result<(), Broken> {
        self.expire_promises();
        for lease in Vec::from_iter(self.clients.promises.keys().copied()) {
            if self.random.percent(20) {
                self.renew(lease)?;
            }
        }

        let Some(at) = self.serving()? else { return Ok(()) };
        self.check(at)?;
        let lease = self.clients.promises.keys().copied().choose(&mut self.random);
        let number = self.random.random_range(0..3);
        match (self.random.random_range(0..11), lease) {
            (10, _) => self.write(at, NAME, LEASE_OBJECT.to_owned(), 0),
            (0..3, _) => self.write(at, NAME, format!("p/{number}"), 0),
            (3, _) | (_, None) => self.grant(at),
            (4..6, Some(lease)) => self.write(at, NAME, format!("r/{number}"), lease),
            (_, Some(lease)) => self.write(at, NAME, format!("l/{lease:x}"), lease),
        }
    }

    /// A restore of the cluster brings back a missing Lease object, which the rollback then leaves alone.
    pub(super) fn adopt_lease_object(&mut self, at: usize) {
        if let Some((key, pair)) = self.pairs(at).remove_entry(LEASE_OBJECT.as_bytes()) {
            self.clients.pairs.entry(key).or_insert(pair);
        }
    }

    /// No hold stops root.
    pub(super) fn write_as_root(&mut self) -> Result<(), Broken> {
        self.serving()?.map_or(Ok(()), |at| self.write(at, "root", "p/0".to_owned(), 0))
    }

    fn check(&mut self, at: usize) -> Result<(), Broken> {
        self.expire_promises();
        let found = self.pairs(at);
        equal(
            "acknowledged keys keep their values and numbers",
            &at,
            of_lease(&found, 0),
            of_lease(&self.clients.pairs, 0),
        )?;
        for lease in self.clients.promises.keys() {
            equal(OWNS, lease, of_lease(&found, *lease), of_lease(&self.clients.pairs, *lease))?;
        }

        let revision = self.clusters[at].revision();
        ensure(revision >= self.clients.revision, "a client's revision never falls", revision)?;
        self.clients.revision = revision;
        Ok(())
    }

    /// Asks both clusters, through members that act as if they had not heard of the tenant's state.
    fn renew(&mut self, lease: i64) -> Result<(), Broken> {
        let id = self.clusters[0].tenant(NAME).translate_lease(lease);
        let asked_at = self.on(0)?.now;
        let mut renewed = [false; 2];
        for (at, is_renewed) in renewed.iter_mut().enumerate() {
            let cluster = self.on(at)?;
            let member = cluster.any_server()?;
            let call =
                cluster.call(member, Request::LeaseKeepAlive(pb::LeaseKeepAliveRequest { id }));
            cluster.wait_for("a call ends", |it| it.outcome(call).is_some())?;
            if let Some(Outcome::Answered(Response::LeaseKeepAlive(it))) = cluster.outcome(call) {
                *is_renewed = it.ttl > 0;
            }
        }
        let Some(at) = renewed.iter().position(|it| *it) else { return Ok(()) };

        let is_twice = renewed == [true, true] || self.phase(at) == Phase::Exported;
        equal("at most one cluster renews a tenant's leases", &lease, is_twice, false)?;
        self.clients.promises.insert(lease, asked_at + PROMISED);
        if self.clusters[at].now < asked_at + PROMISED {
            self.check_owned(at, lease)
        } else {
            Ok(())
        }
    }

    fn check_owned(&self, at: usize, lease: i64) -> Result<(), Broken> {
        let found = of_lease(&self.pairs(at), lease);
        let lost = of_lease(&self.clients.pairs, lease).into_iter().find(|it| !found.contains(it));
        equal(OWNS, &lease, lost, None)
    }

    fn expire_promises(&mut self) {
        let now = self.clusters[0].now.max(self.clusters[1].now);
        self.clients.promises.retain(|_, until| *until > now);
    }

    fn grant(&mut self, at: usize) -> Result<(), Broken> {
        self.clients.last_lease += 1;
        let id = self.clusters[at].tenant(NAME).translate_lease(self.clients.last_lease);
        let grant =
            Command::LeaseGrant(pb::LeaseGrantRequest { id, ttl: TTL_SECONDS.into() }, None);
        let asked_at = self.on(at)?.now;
        if self.on(at)?.command(NAME, grant)?.is_ok() {
            self.clients.promises.insert(self.clients.last_lease, asked_at + PROMISED);
        }
        Ok(())
    }

    /// Puts or deletes a key.
    fn write(&mut self, at: usize, user: &str, key: String, lease: i64) -> Result<(), Broken> {
        let key = Bytes::from(key);
        let value = self.random.random::<u32>().to_string().into();
        let mut put = pb::PutRequest { key: key.clone(), value, lease, ..Default::default() };
        put.to_store(&self.clusters[at].tenant(NAME)).expect("each put has a meaning in the store");
        let command = match self.random.percent(30) {
            true => {
                Command::DeleteRange(pb::DeleteRangeRequest { key: put.key, ..Default::default() })
            }
            false => Command::Put(put),
        };

        if self.on(at)?.command(user, command)?.is_ok() {
            self.clients.pairs.remove(&key);
            self.clients.pairs.extend(self.pairs(at).remove_entry(&key));
        }
        Ok(())
    }

    /// Tells the clients what a step was meant to change.
    pub(super) fn follow_step(&mut self, at: usize, before: Phase) -> Result<(), Broken> {
        if !matches!(before, Phase::Restoring | Phase::Importing) || self.phase(at) != Phase::Done {
            return Ok(());
        }

        if before == Phase::Importing {
            // An import may revoke leases, and bring back keys that a holder has deleted.
            let live = self.clusters[at].machine().describe(NAME, false).leases;
            self.clients.promises.retain(|lease, _| live.contains_key(lease));
            self.clients.promises.keys().try_for_each(|lease| self.check_owned(at, *lease))?;
            self.clients.pairs = self.pairs(at);
        }

        let election = self.clients.pairs.remove_entry(LEASE_OBJECT.as_bytes());
        self.clients.pairs.retain(|_, pair| pair.lease != 0);
        self.clients
            .pairs
            .extend(self.saved.0.clone().into_iter().filter(|(_, pair)| pair.lease == 0));
        if before == Phase::Restoring {
            self.clients.pairs.extend(election);
        }
        self.check(at)
    }
}
