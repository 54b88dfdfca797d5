//! Performs the tasks that use Drystone's operator commands.

mod accounts;
mod command_line;
mod diagnosis;
mod guards;
mod invocation;
mod membership;
mod rehearsal;
mod restores;
mod tenants;
mod upkeep;

pub(super) use tenants::Tenant;

use super::cluster::Operator;
use super::plan::{Order, Security, Task};
use super::property::Property;
use super::security::ROOT;
use crate::tools;
use drystone_cluster::Program;
use rand::SeedableRng as _;
use rand::rngs::SmallRng;

/// The feature level for online restores, and for replacing a removed member by name.
const TASK_LEVEL: f64 = 8.0;
/// The error after a run that failed but has created its user or tenant.
const EXISTS: Option<&str> = Some("already exists");

/// False for etcd.
pub(super) fn are_supported_by(program: &Program) -> anyhow::Result<bool> {
    let help = tools::output(&[tools::path_arg(program.path())?, "--help"], "")?;
    Ok(String::from_utf8_lossy(&[help.stdout, help.stderr].concat()).contains("--join"))
}

impl Operator {
    /// Gives a new cluster the users, members, keys and tenant of its plan, and checks it.
    pub(super) async fn prepare(&mut self) -> anyhow::Result<()> {
        let options = self.setup.options;
        self.until_writes_go_on().await?;
        if options.security >= Security::Auth {
            self.accomplish(&["ctl", "user", "add", ROOT, "--no-password"], EXISTS).await?;
            self.expect_success(&["ctl", "user", "grant-role", ROOT, ROOT]).await?;
            self.expect_success(&["ctl", "auth", "enable"]).await?;
        }

        if options.is_grown {
            self.grow().await?;
        }
        if options.has_ballast {
            self.add_ballast().await?;
        }
        if options.security == Security::Tenants {
            Box::pin(self.add_tenants()).await?;
        }
        if options.has_similar_values {
            self.until_feature_level(TASK_LEVEL).await?;
            self.add_similar_values().await?;
        }
        if options.has_compactor {
            self.until("a Namespace object", async |it| it.clients.add_namespace().await).await?;
        }
        self.take_first_backup().await?;

        let revision = self.clients.newest();
        self.until("the continuous backup", async |it| it.check_archive(revision).await).await?;
        if options.has_compactor {
            self.start_compactor().await?;
        }
        Ok(())
    }

    async fn take_first_backup(&mut self) -> anyhow::Result<()> {
        self.check_all().await?;
        self.first_backup = self.backup;
        std::fs::copy(self.path("snapshot.db"), self.path("first.db"))?;
        Ok(())
    }

    pub(super) async fn task(&mut self, order: Order) -> anyhow::Result<()> {
        self.until_feature_level(TASK_LEVEL).await?;
        self.expect_status(0).await?;
        self.dice = SmallRng::seed_from_u64(order.dice.into());
        self.order = Some(order);
        self.arm(true);

        let of_restore = |error: anyhow::Error| Property::RightRestore.broken_by(error);
        let done = match order.task {
            Task::Join(who, life) => self.join_by_flag(who, life).await,
            Task::Replace(who, condition) => self.replace_member(who, condition).await,
            Task::RollingRestart => self.rolling_restart().await,
            Task::RiskQuorum(who) => self.risk_quorum(who).await,
            Task::LoseQuorum(who, condition, how) => self.lose_quorum(who, condition, how).await,
            Task::MoveTenant(how) => self.move_tenant(how).await,
            Task::RestoreTenant(source) => self.restore_tenant(source).await,
            Task::SuspendTenant(verb) => self.suspend_tenant(verb).await,
            Task::Revert => self.revert().await,
            Task::Defragment => self.defragment().await,
            Task::Restore(source) => self.restore_online(source).await.map_err(of_restore),
            Task::RestoreTo(source, flag) => {
                self.restore_archive(source, flag).await.map_err(of_restore)
            }
            Task::ReplaceTenant => self.replace_tenant().await,
            Task::ChangeAccounts => self.change_accounts().await,
            Task::RestoreFirst => self.restore_first().await.map_err(of_restore),
            Task::AbandonRestore => self.abandon_restore().await.map_err(of_restore),
            Task::Rollback => self.roll_back_online().await.map_err(of_restore),
            Task::Drop(dropped) => self.drop_states(dropped).await.map_err(of_restore),
            Task::BadInput(who) => self.give_bad_input(who).await,
        };

        // A task that was left out or refused has not used them.
        (self.order, self.overlap) = (None, None);
        done.and_then(|()| self.end_tightness())
    }

    /// Lets the next command meet the circumstances of the task, if it `is_main`. In a sweep, all commands do.
    fn arm(&mut self, is_main: bool) {
        let order = self.order.filter(|_| is_main || self.setup.options.is_sweep);
        (self.overlap, self.room_percent) =
            order.map_or((None, None), |it| (it.overlap, it.room_percent));
    }

    pub(super) fn name(&self, n: usize) -> String {
        self.nodes[n].process.name().to_owned()
    }

    pub(super) fn data_dir_flag(&self, n: usize) -> String {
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
