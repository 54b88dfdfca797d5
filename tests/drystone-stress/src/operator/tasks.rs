//! Performs the tasks that use Drystone's operator commands.

mod guards;
mod invocation;
mod lock;
mod membership;
mod restores;

use super::cluster::Operator;
use super::plan::Task;
use super::property::Property;
use crate::tools;
use drystone_cluster::Program;

/// The feature level for online restores, and for replacing a removed member by name.
const TASK_LEVEL: f64 = 8.0;

/// False for etcd and Drystone 0.2.
pub(super) fn are_supported_by(program: &Program) -> anyhow::Result<bool> {
    let help = tools::output(&[tools::path_arg(program.path())?, "--help"], "")?;
    Ok(String::from_utf8_lossy(&[help.stdout, help.stderr].concat()).contains("--join"))
}

impl Operator {
    pub(super) async fn task(&mut self, task: Task) -> anyhow::Result<()> {
        self.until_feature_level(TASK_LEVEL).await?;
        self.expect_status(0).await?;

        let of_restore = |error: anyhow::Error| Property::RightRestore.broken_by(error);
        match task {
            Task::Join(who, life) => self.join_by_flag(who, life).await,
            Task::Replace(who, condition, kill) => self.replace_member(who, condition, kill).await,
            Task::RollingRestart => self.rolling_restart().await,
            Task::RiskQuorum(who) => self.risk_quorum(who).await,
            Task::LoseQuorum(who, condition) => self.lose_quorum(who, condition).await,
            Task::PassLock => self.pass_lock().await,
            Task::Restore(source, kill) => {
                self.restore_online(source, kill).await.map_err(of_restore)
            }
            Task::AbandonRestore(delay) => self.abandon_restore(delay).await.map_err(of_restore),
            Task::Rollback(kill) => self.roll_back_online(kill).await.map_err(of_restore),
            Task::Drop(dropped, kill) => self.drop_states(dropped, kill).await.map_err(of_restore),
            Task::BadInput(who) => self.give_bad_input(who).await,
        }
    }

    fn name(&self, n: usize) -> String {
        self.nodes[n].process.name().to_owned()
    }

    fn data_dir_flag(&self, n: usize) -> String {
        format!("--data-dir={}", self.nodes[n].data_dir().display())
    }

    /// The members that the operator has not stopped.
    fn started(&self) -> Vec<usize> {
        self.members().into_iter().filter(|n| self.nodes[*n].next_start.is_some()).collect()
    }

    /// The largest minority that includes `n`, and the remaining majority.
    fn split_around(&self, n: usize) -> (Vec<usize>, Vec<usize>) {
        let mut minority = [vec![n], self.others(n)].concat();
        let majority = minority.split_off((minority.len() - 1) / 2);
        (minority, majority)
    }
}
