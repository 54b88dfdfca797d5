//! The server's Admin service, as operator commands use it.

use super::World;
use crate::random::Draw as _;
use drystone_admin::restore::Target;
use drystone_api::adminpb::{self as pb, ClusterSurvey, RestoreStep, Restores};
use drystone_machine::command::Command;
use drystone_machine::restore::{check_step, verify};
use drystone_types::MemberId;
use std::cell::RefCell;

impl World {
    /// What the member `m` finds out about the cluster.
    pub(super) fn survey(&self, m: usize) -> Option<ClusterSurvey> {
        let machine = self.hosts[m].process.as_ref()?.apply.machine();
        let membership = machine.membership();
        let report = |id: MemberId| {
            let other = *self.numbers.get(&id).filter(|_| self.reaches(m, id))?;
            let process = self.hosts[other].process.as_ref()?;
            let own = process.apply.machine();
            let staged = own.restores().staged.as_ref();
            let is_intact = staged.is_none_or(|it| verify(&**own.backend(), it).unwrap_or(false));
            let reached = self.numbers.keys().filter(|id| self.reaches(other, **id));

            let details = Some(pb::Details {
                reachable: reached.map(|id| id.0).collect(),
                verified_restore: staged.map_or(0, |it| it.id),
                verify_error: if is_intact { "" } else { "it differs" }.to_owned(),
                prepared_rollback: own.restores().prepared.unwrap_or_default().id,
                ..Default::default()
            });
            let is_current = process.serves() && own.applied() == machine.applied();
            Some(pb::Report {
                is_current,
                leader: process.leadership.leader.0,
                details,
                ..Default::default()
            })
        };

        let members = membership
            .members()
            .map(|it| pb::Member { report: report(it.member_id()), ..it.into() });
        Some(ClusterSurvey {
            surveyor: self.hosts[m].id.0,
            members: members.collect(),
            former_members: machine.former_members().to_vec(),
            max_learners: self.hosts[m].process.as_ref()?.settings?.learners_max as u64,
            is_mixed: membership.is_open_to_etcd(),
            feature_level: membership.feature_level().0,
            restores: Some(machine.restores().clone()),
            ..Default::default()
        })
    }

    /// Commits a step. Switches are few, so a fault is more likely to strike one.
    pub(crate) fn restore_step(&mut self, step: &RestoreStep) -> Result<Restores, String> {
        let is_switch = matches!(step.action, Some(pb::restore_step::Action::Switch(_)));
        if self.timing.percent(if is_switch { 30 } else { 3 }) {
            self.disturb();
        }

        let outcome = self.command("root", Command::Restore(Box::new(step.clone())));
        let machine = self.machine();
        if outcome.map_err(|broken| format!("{broken:?}"))?.is_err() {
            check_step(step, machine.restores(), machine.membership())
                .map_err(|it| it.to_string())?;
            return Err("a record is invalid".to_owned());
        }
        Ok(machine.restores().clone())
    }

    /// A survey by a member that has applied the whole log.
    pub(crate) fn current_survey(&mut self) -> Result<ClusterSurvey, String> {
        loop {
            let m =
                self.pass(20).and_then(|()| self.any_server()).map_err(|it| format!("{it:?}"))?;
            let machine = self.hosts[m].process.as_ref().expect("it serves").apply.machine();
            if machine.applied() == self.machine().applied() {
                // The other members roll back without a preloaded index, and must get the same result.
                machine.reader().preload().map_err(|it| it.to_string())?;
                return Ok(self.survey(m).expect("it serves"));
            }
        }
    }
}

/// A cluster as `cluster restore` and `cluster rollback` see it.
pub(crate) struct Admin<'a>(pub(crate) RefCell<&'a mut World>);

impl Target for Admin<'_> {
    async fn advance(&self, step: RestoreStep) -> Result<Restores, String> {
        self.0.borrow_mut().restore_step(&step)
    }

    async fn survey(&self) -> Result<ClusterSurvey, String> {
        self.0.borrow_mut().current_survey()
    }

    async fn pause(&self) {}

    fn progress(&self, _: &'static str, _: u64) {}
}
