//! Runs the real restore procedure against three members. Between any two steps, clients write and take locks, members
//! crash or get snapshots, and the command can die. Old requests arrive again later.

mod checks;
mod clients;

use crate::random::{Draw as _, Purpose, stream};
use crate::tenants::cluster::{Cluster, MEMBERS, failed};
use crate::tenants::{Broken, equal};
use checks::{SeenKeys, State};
use drystone_admin::restore::{Restore, Target, prepare_rollback, step, switch};
use drystone_admin::source::Source;
use drystone_api::adminpb::restore_step::Action;
use drystone_api::adminpb::{self as pb, Empty, RestoreStep, Switch};
use drystone_machine::command::{ClusterChange, Command};
use drystone_machine::restore::check_step;
use futures::FutureExt as _;
use rand::Rng as _;
use rand::rngs::StdRng;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

const TASKS: usize = 5;
const DIED: &str = "the command died";

struct World {
    cluster: Cluster,
    random: StdRng,
    /// What each source and each kept state must give, by fingerprint and by revision.
    sources: BTreeMap<u64, State>,
    kept: BTreeMap<i64, State>,
    seen: SeenKeys,
    sent: Vec<RestoreStep>,
    /// The restores that have switched, by the fingerprints of their sources.
    switches: Vec<u64>,
    broken: Option<Broken>,
}

pub(super) fn run(seed: u64, trace: &mut impl FnMut(fmt::Arguments<'_>)) -> Result<(), Broken> {
    let mut random = stream(seed, Purpose::Restores);
    let mut other = Cluster::found(&mut random)?;
    let cluster = Cluster::found(&mut random)?;
    let world = World {
        cluster,
        random: stream(random.random(), Purpose::Restores),
        sources: BTreeMap::new(),
        kept: BTreeMap::new(),
        seen: SeenKeys::default(),
        sent: Vec::new(),
        switches: Vec::new(),
        broken: None,
    };
    let site = Site(RefCell::new(world));

    let mut sources = Vec::new();
    for _ in 0..TASKS {
        sources.push(site.0.borrow_mut().take_snapshot(random.percent(25).then_some(&mut other))?);
        let source = &sources[random.random_range(0..sources.len())];
        let outcome = site.operate(source, &mut random).now_or_never().expect("nothing waits");

        let mut world = site.0.borrow_mut();
        trace(format_args!(
            "restore: {outcome:?} after {:?}, with {:?}",
            world.sent.last(),
            world.cluster.machine().restores()
        ));
        world.broken.take().map_or(outcome, Err)?;
        world.cluster.check_restore()?;
    }
    site.0.into_inner().finish()
}

impl World {
    fn take_snapshot(&mut self, other: Option<&mut Cluster>) -> Result<Source, Broken> {
        let cluster = other.unwrap_or(&mut self.cluster);
        (0..12).try_for_each(|_| clients::act(cluster, &mut self.random))?;

        let source = Source::open(Arc::new(cluster.backend(0).fork()), "snapshot", |_| {})
            .map_err(failed)?;
        self.sources.insert(source.description.fingerprint, State::of(cluster)?);
        Ok(source)
    }

    /// What happens between two steps.
    fn live(&mut self) -> Result<(), Broken> {
        clients::act(&mut self.cluster, &mut self.random)?;
        self.seen.read(&self.cluster)?;
        if self.random.percent(1) {
            self.recover()?;
        }

        let before = State::of(&self.cluster)?;
        let member = self.random.random_range(0..MEMBERS);
        match self.random.random_range(0..16) {
            0 => self.cluster.crash(member, &mut self.random)?,
            1 => self.cluster.install_snapshot(member)?,
            2..6 => self.cluster.catch_up(member)?,
            6..12 => self.cluster.sweep(member, &mut self.random)?,
            _ => {}
        }
        equal("a restart or a sweep changes nothing", &member, State::of(&self.cluster)?, before)?;

        if !self.sent.is_empty() && self.random.percent(8) {
            let mut old = self.sent[self.random.random_range(0..self.sent.len())].clone();
            if matches!(old.action, Some(Action::Write(_))) && self.random.percent(30) {
                // A faulty client does not wait for the last chunk.
                old.action = Some(Action::Switch(Switch::default()));
            }
            self.apply(&old)?;
        }
        Ok(())
    }

    /// The last entry of `utl recover`, which can come at any step of a restore.
    fn recover(&mut self) -> Result<(), Broken> {
        let before = State::of(&self.cluster)?;
        let seen_by_clients = self.cluster.revision() + self.random.random_range(0..50);
        let skip = ClusterChange::SkipRevisions(seen_by_clients + 2);
        self.cluster
            .command("root", Command::Publish(Default::default(), vec![skip]))?
            .map_err(failed)?;

        let relists = self.cluster.snapshot(0).compacted() > seen_by_clients + 1;
        equal("every watcher lists again after a recovery", &seen_by_clients, relists, true)?;

        self.seen.assume_lost_writes(&before, seen_by_clients);
        self.seen.read(&self.cluster)?;
        checks::recovered(&before, &State::of(&self.cluster)?)
    }

    /// Returns whether the cluster has accepted the step.
    fn apply(&mut self, step: &RestoreStep) -> Result<bool, Broken> {
        let before = State::of(&self.cluster)?;
        let revision = self.cluster.revision();
        let outcome = self.cluster.command("root", Command::Restore(Box::new(step.clone())))?;
        let after = State::of(&self.cluster)?;
        self.seen.read(&self.cluster)?;

        let last =
            self.cluster.machine().restores().last.as_ref().filter(|last| last.revision > revision);
        let Some(last) = last else {
            return equal("only the switch changes what clients see", step, after, before)
                .map(|()| outcome.is_ok());
        };

        let fingerprint = last.source.as_ref().map(|source| source.fingerprint);
        let wanted =
            fingerprint.map_or_else(|| &self.kept[&last.rolled_back_to], |it| &self.sources[&it]);
        let Some(Action::Switch(request)) = step.action else {
            return Err(failed("only a switch replaces the state"));
        };
        checks::switched(&before, wanted, &after, request)?;
        equal(
            "every watcher has to list again",
            &revision,
            self.cluster.snapshot(0).compacted() > revision + 1,
            true,
        )?;

        self.switches.extend(fingerprint);
        self.kept.insert(last.kept_revision, before);
        Ok(true)
    }

    fn finish(mut self) -> Result<(), Broken> {
        self.cluster.check_batches(self.random.pick(&[3, 20, 10_000]))?;

        let state = self.cluster.machine().restores().clone();
        let cancel = state
            .staged
            .map(|it| RestoreStep { id: it.id, action: Some(Action::Cancel(Empty {})) });
        for step in state
            .kept
            .iter()
            .map(|it| RestoreStep { id: 0, action: Some(Action::Drop(it.revision)) })
            .chain(cancel)
        {
            self.apply(&step)?;
        }

        (0..MEMBERS).try_for_each(|member| {
            self.cluster.catch_up(member)?;
            checks::leaves_nothing(self.cluster.backend(member).fork())
        })
    }
}

struct Site(RefCell<World>);

impl Site {
    fn state(&self) -> pb::Restores {
        self.0.borrow().cluster.machine().restores().clone()
    }

    async fn operate(&self, source: &Source, random: &mut StdRng) -> Result<(), Broken> {
        let mut request = Switch {
            keeps_users: random.percent(30),
            includes_owned: random.percent(20),
            ..Switch::default()
        };
        let switches = self.0.borrow().switches.len();

        // The operator reruns the command until it succeeds, or gives up.
        while let Err(error) = self.restore(source, request, random).await {
            if self.0.borrow().broken.is_some() || random.percent(15) {
                return Ok(());
            }
            equal(
                "a restore fails only if it is interrupted",
                &error,
                error == DIED || error.contains("superseded this restore"),
                true,
            )?;
        }
        let done = self.0.borrow().switches[switches..]
            .iter()
            .filter(|it| **it == source.description.fingerprint)
            .count();
        equal("a rerun does not restore twice", &done, done <= 1, true)?;

        while random.percent(60) && !self.state().kept.is_empty() {
            let kept = self.state().kept;
            let id = random.random();
            // An operator may interrupt one rollback, and then choose another state.
            for is_chosen in [false, true] {
                request.kept_revision = kept[random.random_range(0..kept.len())].revision;
                if is_chosen == random.percent(70) {
                    let _ = prepare_rollback(
                        self,
                        id,
                        request.kept_revision,
                        random.pick(&[1, 3, 100]),
                    )
                    .await;
                }
            }

            let action = if random.percent(70) {
                Action::Switch(request)
            } else if random.percent(30) {
                Action::Cancel(Empty {})
            } else {
                Action::Drop(request.kept_revision)
            };
            let _ = step(self, id, action).await;
        }
        Ok(())
    }

    async fn restore(
        &self,
        source: &Source,
        request: Switch,
        random: &mut StdRng,
    ) -> Result<(), String> {
        let restore = Restore { source, state: &self.state() };
        let id = match restore.already_switched() {
            Some(done) => done.id,
            None => {
                switch(
                    self,
                    restore.stage(self, random.random(), random.pick(&[1, 80, 4_000]), 0).await?,
                    request,
                )
                .await?
                .id
            }
        };

        // The operator has seen the result by now.
        let _ = step(self, id, Action::Acknowledge(Empty {})).await;
        Ok(())
    }

    fn checked<T>(&self, work: impl FnOnce(&mut World) -> Result<T, Broken>) -> Result<T, String> {
        let world = &mut *self.0.borrow_mut();
        let outcome = world.broken.clone().map_or_else(|| work(world), Err);
        outcome.map_err(|broken| world.broken.get_or_insert(broken).1.clone())
    }
}

impl Target for Site {
    async fn advance(&self, step: RestoreStep) -> Result<pb::Restores, String> {
        self.checked(|world| {
            world.live()?;
            let is_accepted = world.apply(&step)?;
            let dies = world.random.percent(
                if matches!(step.action, Some(Action::Write(_) | Action::Copy(_))) {
                    4
                } else {
                    20
                },
            );
            let machine = world.cluster.machine();
            let refusal = check_step(&step, machine.restores(), machine.membership()).err();
            world.sent.push(step);

            Ok(match (is_accepted, dies) {
                (false, _) => {
                    Err(refusal.map_or("a record is invalid".to_owned(), |it| it.to_string()))
                }
                (true, true) => Err(DIED.to_owned()),
                (true, false) => Ok(world.cluster.machine().restores().clone()),
            })
        })?
    }

    async fn survey(&self) -> Result<pb::ClusterSurvey, String> {
        let state = self.state();
        let staged = state.staged.clone().unwrap_or_default();
        let is_intact = self.checked(|world| {
            let member = world.random.random_range(0..MEMBERS);
            world.cluster.catch_up(member)?;
            // The other members roll back without a preloaded index, and must get the same result.
            world.cluster.reader(member).preload().map_err(failed)?;
            drystone_machine::restore::verify(world.cluster.backend(member), &staged)
                .map_err(failed)
        })?;

        let verify_error = if is_intact { "" } else { "it differs" }.to_owned();
        let details = Some(pb::Details {
            verified_restore: staged.id,
            verify_error,
            prepared_rollback: state.prepared.unwrap_or_default().id,
            ..Default::default()
        });
        let report = Some(pb::Report { is_current: true, details, ..Default::default() });
        Ok(pb::ClusterSurvey {
            members: vec![pb::Member { report, ..Default::default() }],
            restores: Some(state),
            feature_level: drystone_machine::FeatureLevel::SUPPORTED.0,
            ..Default::default()
        })
    }

    async fn pause(&self) {}

    fn progress(&self, _: &'static str, _: u64) {}
}
