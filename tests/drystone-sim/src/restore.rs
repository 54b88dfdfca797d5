//! Runs the real procedures of `cluster restore` and `cluster rollback`, while clients write, watch and take locks.
//! The command can die after any step, and old requests arrive again later. The log is checked afterward.

mod checks;
mod clients;

use crate::checkers::replay::on_wire;
use crate::random::{Draw as _, Purpose, stream};
use crate::rule::{Broken, ensure, equal, failed, judged};
use crate::tenants::checks::offline_restore;
use crate::world::World;
use checks::State;
use drystone_admin::restore::{Restore, Target, prepare_rollback, step, switch};
use drystone_admin::source::Source;
use drystone_api::adminpb::restore_step::Action;
use drystone_api::adminpb::{self as pb, Empty, RestoreStep, Switch};
use drystone_judge::promises::ModRevisions;
use drystone_machine::FeatureLevel;
use drystone_machine::command::{ClusterChange, Command, Proposal};
use futures::FutureExt as _;
use rand::RngExt as _;
use rand::rngs::StdRng;
use std::cell::RefCell;
use std::collections::BTreeMap;

const TASKS: usize = 3;
const DIED: &str = "the command died";

struct Script<'a> {
    cluster: &'a mut World,
    random: StdRng,
    sent: Vec<RestoreStep>,
}

/// `other` only provides snapshots.
pub(crate) fn run(cluster: &mut World, other: &mut World) -> Result<(), Broken> {
    other.begin_script()?;
    cluster.begin_script()?;
    cluster.schedule_steps();

    let random = &mut stream(cluster.seed, Purpose::Restores);
    let mut sources = Vec::new();
    let mut states = BTreeMap::new();
    let script =
        Script { cluster, random: stream(random.random(), Purpose::Restores), sent: Vec::new() };
    let mut site = Site(RefCell::new(script));
    for _ in 0..TASKS {
        let origin = if random.percent(25) { &mut *other } else { &mut *site.0.get_mut().cluster };
        origin.pass(1_000)?;
        (0..12).try_for_each(|_| clients::act(origin, random))?;
        let source = Source::open(origin.copy_store()?, "snapshot", |_| {}).map_err(failed)?;
        states.extend(
            origin.log().last().map(|it| (source.description.fingerprint, State::of(&it.state))),
        );
        sources.push(source);

        let source = &sources[random.random_range(0..sources.len())];
        site.operate(source, random).now_or_never().expect("nothing waits")?;
        offline_restore(site.0.get_mut().cluster)?;
    }

    // A recovery of old data follows the newest rules, so it ends the leases too.
    if site.0.get_mut().cluster.knobs.feature_level.is_some() {
        let script = site.0.get_mut();
        script.recover(Some(FeatureLevel::SUPPORTED))?;
        let level = script.cluster.machine().membership().feature_level();
        ensure(level == FeatureLevel::SUPPORTED, "a recovery raises the feature level", level)?;
    }

    let state = site.state();
    let drops = state.kept.iter().map(|it| (0, Action::Drop(it.revision)));
    for (id, action) in drops.chain(state.staged.map(|it| (it.id, Action::Cancel(Empty {})))) {
        cluster.restore_step(&RestoreStep { id, action: Some(action) }).map_err(failed)?;
    }
    checks::leaves_nothing(cluster.copy_store()?)?;

    let switches = check_log(cluster, &states)?;
    cluster.end_script();
    cluster.history.streams.iter().try_for_each(|stream| checks::watchers(stream, &switches))
}

/// `sources` has what each fingerprint must give. Returns the last revision before each switch or recovery.
fn check_log(cluster: &World, sources: &BTreeMap<u64, State>) -> Result<Vec<i64>, Broken> {
    // Level 8 may lower modification revisions, and must do so again when its entries are replayed.
    let is_level_8 = cluster.knobs.feature_level == Some(8);
    let level = cluster.knobs.feature_level.map_or(FeatureLevel::SUPPORTED, FeatureLevel);
    let is_client_safe = level >= FeatureLevel::CLIENT_SAFE_SWITCH;
    let mut seen = ModRevisions::default();
    seen.may_lag = !is_client_safe;
    let mut replaced = BTreeMap::new();
    for (previous, record) in cluster.log().iter().zip(&cluster.log()[1..]) {
        let revision = previous.state.revision;
        let states = || [previous, record].map(|it| State::of(&it.state));
        let relists = |seen: i64| {
            ensure(record.state.compacted > seen + 1, "every watcher has to list again", seen)
        };
        let switched = record.state.restores.last.as_ref().filter(|last| last.revision > revision);

        match Proposal::decode(&record.entry).map_err(failed)?.command {
            Command::Restore(step) => {
                let [before, after] = states();
                if let (Some(last), Some(Action::Switch(mut request))) =
                    (switched, step.action.clone())
                {
                    let source = last.source.as_ref().map(|it| &sources[&it.fingerprint]);
                    let wanted = source.unwrap_or_else(|| &replaced[&last.rolled_back_to]);
                    request.includes_owned &= !is_level_8;
                    checks::switched(&before, wanted, &after, request, level)?;
                    relists(revision)?;
                    replaced.insert(revision, before);
                } else {
                    equal("only the switch changes what clients see", &step, after, before)?;
                }
            }
            Command::Publish(_, changes) => {
                if let [.., ClusterChange::SkipRevisions(next)] = changes[..] {
                    let [before, after] = states();
                    relists(next - 2)?;
                    // Clients may have seen writes that the recovery has lost.
                    previous
                        .state
                        .keys
                        .keys()
                        .for_each(|key| seen.see_other(revision.max(next - 2), key));
                    checks::recovered(&before, &after)?;
                    replaced.insert(revision, before);
                }
            }
            _ => {}
        }

        for (key, pair) in record.state.keys.iter().filter(|_| !is_level_8) {
            if is_client_safe && !previous.state.keys.contains_key(key) {
                seen.see_other(revision, key);
            }
            seen.see(record.state.revision, &on_wire(pair), |_, _| true).map_err(judged)?;
        }
        if is_client_safe {
            checks::locks_end_with_their_leases(&record.state)?;
        }
    }
    Ok(replaced.into_keys().collect())
}

impl Script<'_> {
    /// What happens between two steps.
    fn live(&mut self) -> Result<(), Broken> {
        clients::act(self.cluster, &mut self.random)?;
        if self.random.percent(1) && self.cluster.knobs.feature_level != Some(8) {
            self.recover(None)?;
        }

        if !self.sent.is_empty() && self.random.percent(8) {
            let mut old = self.sent[self.random.random_range(0..self.sent.len())].clone();
            if matches!(old.action, Some(Action::Write(_))) && self.random.percent(30) {
                // A faulty client does not wait for the last chunk.
                old.action = Some(Action::Switch(Switch::default()));
            }
            self.cluster.commit("root", Command::Restore(Box::new(old)))?;
        }
        Ok(())
    }

    /// `utl recover`, which can come at any step of a restore. If the other members stay, they apply its entry as
    /// those do that join later. Released commands raised no `level`.
    fn recover(&mut self, level: Option<FeatureLevel>) -> Result<(), Broken> {
        if self.random.percent(30) {
            self.cluster.force_new_cluster();
        }
        let skip = ClusterChange::SkipRevisions(
            self.cluster.revision() + self.random.random_range(2..300),
        );
        let history = ClusterChange::ReplaceHistory(self.cluster.machine().membership().history());
        let supported_by = self.cluster.machine().membership().members().map(|it| it.id).collect();
        let raise = level.map(|level| ClusterChange::RaiseLevel { level, supported_by });

        let changes = raise.into_iter().chain([history, skip]).collect();
        self.cluster.commit("root", Command::Publish(Default::default(), changes)).map(drop)
    }
}

struct Site<'a>(RefCell<Script<'a>>);

impl Site<'_> {
    fn state(&self) -> pb::Restores {
        self.0.borrow().cluster.machine().restores().clone()
    }

    /// Clients overtake the staged keys at once, soon or never.
    fn min_revision(&self, random: &mut StdRng) -> i64 {
        self.0.borrow().cluster.revision() + random.pick(&[0, 5, 50, 1_000_000])
    }

    async fn operate(&self, source: &Source, random: &mut StdRng) -> Result<(), Broken> {
        let mut request = Switch {
            keeps_users: random.percent(30),
            includes_owned: random.percent(20),
            ..Switch::default()
        };
        let began = self.0.borrow().cluster.log().len() - 1;

        // The operator reruns the command until it succeeds, or gives up.
        while let Err(error) = self.restore(source, request, random).await {
            let is_interrupted = error == DIED || error.contains("superseded this restore");
            ensure(is_interrupted, "a restore fails only if it is interrupted", error)?;
            if random.percent(15) {
                return Ok(());
            }
        }

        let mut switches = Vec::from_iter(
            self.0.borrow().cluster.log()[began..]
                .iter()
                .map(|it| it.state.restores.last.clone().unwrap_or_default()),
        );
        switches.dedup_by_key(|it| it.revision);
        let own = switches[1..].iter().filter(|it| it.source.as_ref() == Some(&source.description));
        ensure(own.count() <= 1, "a rerun does not restore twice", &switches)?;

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
                        self.min_revision(random),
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
                let chunk_bytes = random.pick(&[1, 80, 4_000]);
                let min_revision = self.min_revision(random);
                let id = restore.stage(self, random.random(), chunk_bytes, min_revision).await?;
                switch(self, id, request).await?.id
            }
        };

        // The operator has seen the result by now.
        let _ = step(self, id, Action::Acknowledge(Empty {})).await;
        Ok(())
    }
}

impl Target for Site<'_> {
    async fn advance(&self, step: RestoreStep) -> Result<pb::Restores, String> {
        let script = &mut *self.0.borrow_mut();
        script.live().map_err(|broken| format!("{broken:?}"))?;
        script.sent.push(step.clone());
        let state = script.cluster.restore_step(&step)?;

        let is_one_of_many = matches!(step.action, Some(Action::Write(_) | Action::Copy(_)));
        let dies = script.random.percent(if is_one_of_many { 4 } else { 20 });
        if dies { Err(DIED.to_owned()) } else { Ok(state) }
    }

    async fn survey(&self) -> Result<pb::ClusterSurvey, String> {
        self.0.borrow_mut().cluster.current_survey()
    }

    async fn pause(&self) {}

    fn progress(&self, _: &'static str, _: u64) {}
}
