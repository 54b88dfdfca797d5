//! `utl recover`: which survivor continues alone after a permanent loss of quorum.

use crate::quorum::{has_quorum, majority};
use crate::survey::{
    copy_bytes_max, details, label, labels, require_space, runs_older_release, voters,
};
use drystone_api::adminpb::{ClusterSurvey, Member};

/// The survivor with the most complete log, by Raft's own comparison. The surveyor wins a tie, so it must
/// also collect a [`Promise`] from every survivor.
pub fn best_survivor(survey: &ClusterSurvey) -> Result<&Member, String> {
    if has_quorum(survey) {
        return Err(
            "the cluster has a quorum, so it does not need recovery. To replace a lost member, \
             run `drystone ctl member replace NAME`"
                .to_owned(),
        );
    }

    if !survey.recovery_error.is_empty() {
        return Err(survey.recovery_error.clone());
    }

    // This member may have missed a replacement or an earlier recovery.
    if let Some(other) = survey.members.iter().find(|member| member.runs_apart) {
        return Err(format!(
            "{} may have newer data: {}. Run this command on that member instead, or stop that \
             member if you accept losing its data",
            labels([other]),
            other.error
        ));
    }

    let running = Vec::from_iter(voters(survey).filter(|voter| voter.report.is_some()));
    if running.len() >= majority(voters(survey).count()) {
        return Err(format!(
            "a majority of the voters is running ({}), so the cluster should elect a leader on \
             its own. If it does not, check those members' logs for the reason. To recover anyway, \
             first stop the members that you want to leave out",
            labels(running)
        ));
    }

    if let Some(older) = survey.members.iter().find(|member| runs_older_release(member)) {
        return Err(format!(
            "{} runs an older release, so its data cannot be compared. Upgrade that member, or \
             stop it if you accept losing its data",
            labels([older])
        ));
    }

    let rank = |member: &Member| {
        let details = details(member).filter(|details| !details.lacks_data)?;
        Some((details.last_term, details.last_index, member.id == survey.surveyor))
    };
    let best = survey
        .members
        .iter()
        .filter(|member| rank(member).is_some())
        .max_by_key(|member| rank(member));
    let best = best.ok_or(
        "no surviving member has intact data. Start an empty cluster, then run `drystone ctl \
         cluster restore`",
    )?;

    // Every key is written again, and that cannot be canceled once it is in the log.
    if !survey.is_mixed
        && let Some(it) = details(best)
    {
        let needed_bytes = copy_bytes_max(it.used_bytes);
        require_space("the recovery", needed_bytes, &label(best), it.store_room_bytes).map_err(
            |reason| {
                format!(
                    "{reason}. If you cannot, start that member with --force-new-cluster instead"
                )
            },
        )?;
    }
    Ok(best)
}

/// The survivor that a member has agreed to leave the recovery to.
///
/// A candidate asks the survivors in the order of their IDs, itself included, and gives up at the first refusal. So one
/// of several candidates wins, and the others still know that while the winner restarts and does not respond.
#[derive(Debug, Default)]
pub struct Promise(Option<(u64, u64)>);

impl Promise {
    /// `log_term` is the term of the member's last entry. A new leader proves that a quorum is back, and ends the promise.
    pub fn holder(&self, log_term: u64) -> Option<u64> {
        self.0.filter(|(_, given_in)| log_term <= *given_in).map(|(holder, _)| holder)
    }

    /// Returns the holder, which is `candidate` unless another was first. `term` is the member's Raft term.
    pub fn give(&mut self, candidate: u64, term: u64, log_term: u64) -> u64 {
        self.holder(log_term).unwrap_or_else(|| self.0.insert((candidate, term.max(log_term))).0)
    }
}
