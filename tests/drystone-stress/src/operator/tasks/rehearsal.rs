//! Dry runs, the refusals that a run may cause, and the tight disks behind some of them.

use super::command_line::{CommandLine, KEEP_USERS, RESTORE_USERS};
use super::invocation::Outcome;
use crate::operator::cluster::Operator;
use crate::operator::files;
use crate::operator::node::Node;
use anyhow::ensure;
use std::time::Duration;

/// What a tight disk has free beyond its share of the store: the server's reserve, and room for the clients' writes.
const SLACK_BYTES: u64 = 44 << 20;
/// Far more than a volume has.
const ROOM_PERCENT_MAX: u64 = 1_000_000;
/// Lets the store flush what a command has written.
const FLUSH_TIME: Duration = Duration::from_secs(3);

/// Once these have begun, they must not stop a member for lack of room.
fn checks_room(args: &[&str]) -> bool {
    matches!(args, ["ctl", "cluster", "restore" | "rollback", ..] | ["utl", "recover", ..])
}

/// Whether a command answers for the room on tight disks. A dry run does not: until a command has been accepted, a
/// member's ordinary writes may fill them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Room {
    Checked,
    Unchecked,
}

impl Room {
    pub(super) fn of(args: &[&str]) -> Self {
        if checks_room(args) { Self::Checked } else { Self::Unchecked }
    }
}

/// A refusal for which the run has given a cause, with the words by which it is recognized.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Refusal {
    NoRoom,
    NeedsForce,
    /// The operator must say which accounts are meant.
    NeedsChoice,
    /// The earlier accounts cannot return, because a name or a prefix has a new owner.
    TenantsCollide,
}

impl Refusal {
    fn text(self) -> &'static str {
        match self {
            Refusal::NoRoom => "disk space",
            Refusal::NeedsForce => "--force",
            Refusal::NeedsChoice => "pass --restore-users",
            Refusal::TenantsCollide => "--keep-users to restore only the keys",
        }
    }
}

impl Operator {
    /// Repeats the dry run of a command until it passes, and returns the plan. After a refusal, it changes the
    /// command line or the disks as an operator would.
    pub(super) async fn rehearse(&mut self, line: &mut CommandLine) -> anyhow::Result<String> {
        self.tighten_disks(Room::Unchecked)?;
        loop {
            let refusals = self.possible_refusals(line);
            let refusal = |outcome: &Outcome| {
                let error = outcome.error()?;
                refusals.iter().copied().find(|it| error.contains(it.text()))
            };
            let (args, before) =
                ([line.args(), vec!["--dry-run"]].concat(), self.metadata().await?);
            let is_final = |it: &Outcome| it.status.success() || refusal(it).is_some();
            let plan = self.invoke_until(&args, is_final).await?;
            self.expect_metadata(&before, &args).await?;
            let Some(refusal) = refusal(&plan) else { return Ok(plan.stderr + &plan.stdout) };

            // Free space changes by itself, so the command need not agree with its dry run about that.
            self.note(format!("refused: {plan}"));
            if refusal != Refusal::NoRoom {
                self.expect_refusal(&line.args(), refusal.text()).await?;
            }

            match refusal {
                // A sweep must run the command on tight disks, so it looks for the least room that is accepted.
                Refusal::NoRoom if self.setup.options.is_sweep => {
                    self.room_percent = self.room_percent.map(|it| 2 * it);
                    ensure!(
                        self.room_percent < Some(ROOM_PERCENT_MAX),
                        "no room is enough for {plan}"
                    );
                    self.tighten_disks(Room::Unchecked)?;
                }
                Refusal::NoRoom => {
                    self.end_tightness()?;
                    self.nodes.iter_mut().for_each(|node| node.may_lack_room = false);
                }
                Refusal::NeedsForce => line.extend(["--force"]),
                Refusal::NeedsChoice => line.extend([self.choose(&[KEEP_USERS, RESTORE_USERS])]),
                Refusal::TenantsCollide => {
                    line.remove(RESTORE_USERS);
                    line.extend([KEEP_USERS]);
                }
            }
        }
    }

    /// A demand for `--backup-cluster` is not among them, because tasks come before the mistakes that share an archive.
    fn possible_refusals(&self, line: &CommandLine) -> Vec<Refusal> {
        let is_move = line.args().starts_with(&["ctl", "tenant", "move"]);
        let may_need_choice = match line.args()[..] {
            // After a recovery, earlier backups count as another cluster's.
            ["ctl", "cluster", "restore", ..] => self.history > 0 && self.tenant.is_some(),
            ["ctl", "cluster", "rollback", ..] => self.has_purged_tenant || self.has_restored_users,
            _ => false,
        };

        let causes = [
            (Refusal::NoRoom, self.nodes.iter().any(|node| node.is_full)),
            (Refusal::NeedsForce, is_move && self.has_skipped_revisions && !line.has("--force")),
            (Refusal::NeedsChoice, may_need_choice && !line.chooses_accounts()),
            (Refusal::TenantsCollide, line.has(RESTORE_USERS) && self.has_purged_tenant),
        ];
        causes.into_iter().filter(|(_, has_cause)| *has_cause).map(|(it, _)| it).collect()
    }

    /// Takes the free space away if the task's order says so.
    pub(super) fn tighten_disks(&mut self, room: Room) -> anyhow::Result<()> {
        let Some(percent) = self.room_percent else { return Ok(()) };
        for n in self.started() {
            let node = &mut self.nodes[n];
            let store_bytes = files::store_bytes(&node.data_dir()).max(1 << 20);
            node.drain()?;
            node.may_lack_room = room == Room::Unchecked;
            node.fill_but(SLACK_BYTES + store_bytes * percent / 100)?;
        }
        Ok(())
    }

    /// Gives the free space back, once the members have done all that the command has asked for.
    pub(super) async fn loosen_disks(
        &mut self,
        args: &[&str],
        outcome: &Outcome,
    ) -> anyhow::Result<()> {
        if self.room_percent.is_some() && checks_room(args) {
            if outcome.error().is_some_and(|error| !error.contains(Refusal::NoRoom.text())) {
                // The next run must meet tight disks too.
                return self.nodes.iter_mut().try_for_each(Node::drain);
            }
            if outcome.status.success() {
                self.write_through_all().await?;
                self.wait(FLUSH_TIME).await?;
            }
        }
        self.end_tightness()
    }

    pub(in crate::operator) fn end_tightness(&mut self) -> anyhow::Result<()> {
        self.room_percent = None;
        self.nodes.iter_mut().try_for_each(Node::drain)
    }
}
