//! `member replace` and `--join`, decided by the real code. The command may die after any step, and is run again.

use super::members::url;
use super::{Event, World};
use crate::clock::{MILLISECOND, Micros};
use crate::network::HOSTS_MAX;
use crate::random::Draw as _;
use crate::rule::{Broken, ensure};
use drystone_admin::join;
use drystone_admin::replace::{Step, next_step, resolve, will_vote};
use drystone_api::adminpb::{self as pb, ClusterSurvey};
use drystone_machine::{Change, FeatureLevel, Member};
use drystone_types::MemberId;

const PAUSE: Micros = 300 * MILLISECOND;
/// The steps that a replacement may take after the faults have ended.
const LATE_STEPS_MAX: u32 = 50;

/// An operator's task.
#[derive(Debug, Default)]
pub(crate) struct Replacement {
    name: String,
    peer_urls: Vec<String>,
    /// The member that the running command has resolved the name to.
    old: Option<pb::Member>,
    /// The new member, once the command has finished.
    new: Option<u64>,
    /// Below level 8, a cluster does not remember removed members, so a rerun could only advise `--join`.
    cannot_rerun: bool,
    late_steps: u32,
}

impl World {
    pub(super) fn begin_replacement(&mut self, m: usize, address: Option<u16>) {
        let name = format!("m{}", self.hosts[m].address);
        let peer_urls = Vec::from_iter(address.map(url));
        self.replace(Replacement { name, peer_urls, ..Replacement::default() });
    }

    pub(super) fn replace(&mut self, mut task: Replacement) {
        if self.settle.is_quiet()
            || self.hosts.len() + 4 > HOSTS_MAX
            || task.late_steps == LATE_STEPS_MAX
        {
            return;
        }

        if let Some((leader, survey)) = self.leader().and_then(|m| Some((m, self.survey(m)?))) {
            task.late_steps += u32::from(self.settle.has_begun());
            let change = match task.new {
                Some(id) => Ok(self.promotion(leader, &survey, id)),
                None => self.replacement_step(&mut task, &survey),
            };
            match change {
                Ok(Some(change)) => self.propose_change(leader, change),
                Ok(None) => {}
                Err((rule, text)) => self.checkers.add_violation("replace", rule, text),
            }
        }
        self.after(PAUSE, Event::Replace(Box::new(task)));
    }

    fn promotion(&self, leader: usize, survey: &ClusterSurvey, id: u64) -> Option<Change> {
        let new = survey.members.iter().find(|it| it.id == id && it.is_learner && will_vote(it))?;
        self.hosts[leader].process.as_ref()?.consensus.node().check_learner(MemberId(id)).ok()?;
        new.client_urls.first()?;
        drystone_probe::mark!("sim.member_replaced");
        Some(Change::Promote(MemberId(id)))
    }

    fn replacement_step(
        &mut self,
        task: &mut Replacement,
        survey: &ClusterSurvey,
    ) -> Result<Option<Change>, Broken> {
        task.cannot_rerun |= FeatureLevel(survey.feature_level) < FeatureLevel::ONLINE_RESTORE;
        if task.old.is_none() || !task.cannot_rerun && self.timing.percent(30) {
            task.old = resolve(survey, &task.name).ok().cloned();
        }
        let Some(old) = &task.old else { return Ok(None) };

        // The operator may wipe the machine and start it with `--join` at any time.
        if let Ok(join::Step::Start { id, .. }) =
            join::next_step(&survey.members, &old.name, &old.peer_urls)
        {
            let has_run = survey.members.iter().any(|it| it.id == id && !it.client_urls.is_empty());
            ensure(!has_run, "no member starts empty under an ID that has run", id)?;
        }

        let step = next_step(survey, old, &task.peer_urls);
        let (learners, voters): (Vec<_>, Vec<_>) =
            survey.members.iter().filter(|it| it.id != old.id).partition(|it| it.is_learner);
        let learner = |pb::Member { id, name, peer_urls, .. }| Member {
            id,
            name,
            peer_urls,
            is_learner: true,
            ..Member::default()
        };
        if task.late_steps == LATE_STEPS_MAX
            && learners.is_empty()
            && !survey.is_mixed
            && self.can_recover()
        {
            let has_other_causes = self.knobs.changes + self.knobs.incidents > 0;
            let is_whole = survey.members.len() >= self.knobs.members.into();
            ensure(
                is_whole || has_other_causes,
                "reruns bring every member back",
                (&step, survey),
            )?;
        }

        Ok(match step {
            Ok(Step::Remove) if !self.settle.has_begun() => {
                let running = voters.iter().filter(|it| it.report.is_some()).count();
                ensure(
                    old.is_learner || 2 * running > voters.len(),
                    "a replacement keeps the quorum",
                    survey,
                )?;
                ensure(
                    (learners.len() as u64) < survey.max_learners,
                    "a removal leaves room for the addition",
                    survey,
                )?;
                Some(Change::Remove(MemberId(old.id)))
            }
            Ok(Step::AddLearner(new)) => Some(Change::Add(learner(new))),
            Ok(Step::Update(new)) => Some(Change::Update(learner(new))),
            Ok(Step::Done(id)) => {
                task.new = Some(id);
                None
            }
            Ok(Step::Remove) | Err(_) => None,
        })
    }
}
