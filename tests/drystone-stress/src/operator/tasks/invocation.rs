//! Runs a command while the members stay supervised, and injects a fault in the middle of it.

use super::rehearsal::Room;
use crate::operator::cluster::Operator;
use crate::operator::patience;
use crate::operator::plan::{Fault, HOLD, Overlap, Who};
use anyhow::{Context as _, ensure};
use std::fmt;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tempfile::NamedTempFile;
use tokio::process::Child;
use tokio::time::Instant;

const POLL: Duration = Duration::from_millis(50);
/// Short, because some commands finish within milliseconds of printing their plans.
const PLAN_POLL: Duration = Duration::from_millis(2);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// In an outage, the partition begins so long before the power cut.
const PARTITION_LEAD: Duration = Duration::from_millis(300);
const PANIC_EXIT_CODE: i32 = 101;
const BAD_ARGUMENTS_EXIT_CODE: i32 = 128;
/// These print a plan even with `--yes`. The others print nothing before their first change.
const PLANNING_COMMANDS: [&[&str]; 4] =
    [&["ctl", "cluster"], &["ctl", "member"], &["ctl", "revert"], &["utl", "recover"]];

/// A command that has been started. Dropping it kills it.
pub(super) struct Invocation {
    line: String,
    child: Child,
    stdout: NamedTempFile,
    stderr: NamedTempFile,
}

impl Invocation {
    pub(super) fn is_running(&mut self) -> anyhow::Result<bool> {
        Ok(self.child.try_wait()?.is_none())
    }

    /// Kills it. Returns whether it was still running.
    fn abort(&mut self) -> anyhow::Result<bool> {
        let is_running = self.is_running()?;
        if is_running {
            self.child.start_kill()?;
        }
        Ok(is_running)
    }

    fn is_silent(&self) -> anyhow::Result<bool> {
        Ok(self.stdout.as_file().metadata()?.len() + self.stderr.as_file().metadata()?.len() == 0)
    }
}

pub(in crate::operator) struct Outcome {
    line: String,
    pub(super) status: ExitStatus,
    pub(super) stdout: String,
    pub(super) stderr: String,
}

impl Outcome {
    /// Why the command has failed, without the plan that may precede that.
    pub(super) fn error(&self) -> Option<&str> {
        let error = self.stderr.rsplit_once("Error:").map_or(&*self.stderr, |(_, error)| error);
        (!self.status.success()).then_some(error)
    }

    /// Whether it has succeeded, or its error shows that an earlier run `has_done` the work.
    pub(super) fn is_done(&self, has_done: Option<&str>) -> bool {
        self.status.success() || has_done.is_some_and(|text| self.stderr.contains(text))
    }

    pub(super) fn json(&self) -> anyhow::Result<serde_json::Value> {
        serde_json::from_str(&self.stdout).with_context(|| format!("invalid JSON from {self}"))
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let output = format!("{}{}", self.stderr, self.stdout);
        write!(f, "`{}` ({}): {}", self.line, self.status, output.trim().replace('\n', "; "))
    }
}

impl Operator {
    pub(super) fn launch(&self, args: &[&str]) -> anyhow::Result<Invocation> {
        self.launch_on("machine", args)
    }

    /// Machines share neither their working directory nor their temporary files.
    fn launch_on(&self, machine: &str, args: &[&str]) -> anyhow::Result<Invocation> {
        let dir = self.dir.join(machine);
        std::fs::create_dir_all(&dir)?;
        let mut command = self.command_line(args)?;

        let stdout = NamedTempFile::new_in(&self.dir)?;
        let stderr = NamedTempFile::new_in(&self.dir)?;
        command.stdin(Stdio::null()).stdout(stdout.reopen()?).stderr(stderr.reopen()?);
        // A command that is killed leaves its temporary files behind.
        command.current_dir(&dir).env("TMPDIR", &dir).kill_on_drop(true);

        let line = args.join(" ");
        let child = command.spawn().with_context(|| format!("cannot start `{line}`"))?;
        Ok(Invocation { line, child, stdout, stderr })
    }

    pub(super) async fn outcome(&mut self, mut running: Invocation) -> anyhow::Result<Outcome> {
        let begun = Instant::now();
        while running.is_running()? && begun.elapsed() < patience::current() {
            self.wait(POLL).await?;
        }

        let status = running.child.try_wait()?;
        let stdout = std::fs::read_to_string(running.stdout.path())?;
        let stderr = std::fs::read_to_string(running.stderr.path())?;
        let line = running.line;
        let status = status.with_context(|| format!("`{line}` does not exit: {stderr}"))?;
        let outcome = Outcome { line, status, stdout, stderr };
        ensure!(status.code() != Some(PANIC_EXIT_CODE), "a command panicked: {outcome}");
        Ok(outcome)
    }

    pub(super) async fn invoke(&mut self, args: &[&str]) -> anyhow::Result<Outcome> {
        let running = self.launch(args)?;
        self.outcome(running).await
    }

    /// Runs the main command of a task once. The first run meets the task's overlap, which has ended when this returns.
    pub(super) async fn execute(&mut self, args: &[&str]) -> anyhow::Result<Outcome> {
        self.tighten_disks(Room::of(args))?;
        let features = self.setup.options.features().into_iter().filter(|(_, is_on)| *is_on);
        let mut met = Vec::from_iter(features.map(|(name, _)| name));
        met.extend(self.nodes.iter().any(|node| node.is_full).then_some(Overlap::TIGHT_DISKS));

        let outcome = match self.overlap.take() {
            None => self.invoke(args).await?,
            Some(Overlap::Twice) => {
                met.push("second runs");
                self.invoke_twice(args).await?
            }
            Some(Overlap::Abort { delay }) => {
                let mut running = self.launch_until(args, delay).await?;
                met.extend(running.abort()?.then_some("aborts"));
                self.outcome(running).await?
            }
            Some(Overlap::Fault { delay: None, who, fault, lasts, .. }) => {
                let victims = self.victims(who, fault).await;
                self.inject(&victims, fault).await?;
                // A command that starts after a kill or a power cut only finds some members down.
                let is_over = lasts.is_zero()
                    || matches!(fault, Fault::Stop(_) | Fault::PowerCut | Fault::FailedSync);
                met.extend((!is_over && !victims.is_empty()).then_some(fault.name()));
                self.outcome_after(self.launch(args)?, lasts, &victims).await?
            }
            Some(Overlap::Fault { delay: Some(delay), who, fault, lasts, aborts }) => {
                let victims = self.victims(who, fault).await;
                let mut running = self.launch_until(args, delay).await?;
                met.extend((aborts && running.abort()?).then_some("aborts"));
                met.extend(self.hit(&mut running, &victims, fault).await?.filter(|_| !aborts));
                self.outcome_after(running, lasts, &victims).await?
            }
            Some(Overlap::Outage { delay, cut: (who, cut), unplugged, lasts }) => {
                let cut_off = self.victims(who, Fault::Cut(cut)).await;
                let unplugged = self.victims(unplugged, Fault::PowerCut).await;
                self.started().into_iter().try_for_each(|n| self.set_sync_delay(n, HOLD))?;
                let mut running = self.launch_until(args, delay).await?;
                met.extend(self.hit(&mut running, &cut_off, Fault::Cut(cut)).await?);
                self.wait(PARTITION_LEAD).await?;
                met.extend(self.hit(&mut running, &unplugged, Fault::PowerCut).await?);

                self.members()
                    .into_iter()
                    .try_for_each(|n| self.set_sync_delay(n, Duration::ZERO))?;
                unplugged.into_iter().try_for_each(|n| self.start(n))?;
                self.outcome_after(running, lasts, &cut_off).await?
            }
        };

        // Faults and tight disks hit this cluster, but a tenant's command may go to the other one alone.
        let own = self.endpoints(&self.members()).join(",");
        let is_aimed_here = !args.contains(&"--endpoints") || args.contains(&own.as_str());
        self.setup.coverage.record(args, if is_aimed_here { &met } else { &[] });
        met.retain(|it| Overlap::REQUIRED.contains(it) && is_aimed_here);
        self.note(format!("{met:?} {outcome}"));
        self.loosen_disks(args, &outcome).await.map(|()| outcome)
    }

    /// The members that a fault hits. If the plan's are all down, it hits another one.
    async fn victims(&self, who: Who, fault: Fault) -> Vec<usize> {
        let mut victims = self.find_all(who).await;
        victims.retain(|n| self.nodes[*n].next_start.is_some());
        if victims.is_empty() {
            victims.extend(self.started().first());
        }

        // One member has nobody to be cut off from.
        let running = self.nodes.iter().filter(|node| node.process.is_running()).count();
        victims.retain(|_| running > 1 || !matches!(fault, Fault::Cut(_)));
        victims
    }

    /// Injects a fault, and returns its name unless the command may have finished first.
    async fn hit(
        &mut self,
        running: &mut Invocation,
        victims: &[usize],
        fault: Fault,
    ) -> anyhow::Result<Option<&'static str>> {
        let was_running = running.is_running()?;
        self.inject(victims, fault).await?;

        let has_succeeded = running.child.try_wait()?.is_some_and(|status| status.success());
        Ok((was_running && !has_succeeded && !victims.is_empty()).then_some(fault.name()))
    }

    /// Ends the faults of the `victims` when the command exits, or else after that `time`.
    async fn outcome_after(
        &mut self,
        mut running: Invocation,
        time: Duration,
        victims: &[usize],
    ) -> anyhow::Result<Outcome> {
        self.note(format!("the fault has hit members {victims:?}"));
        let until = Instant::now() + time;
        while running.is_running()? && Instant::now() < until {
            self.wait(POLL).await?;
        }

        for n in victims {
            self.resume(*n).await?;
        }
        self.outcome(running).await
    }

    /// The same, but reruns the command until it [is done](Outcome::is_done).
    pub(super) async fn accomplish(
        &mut self,
        args: &[&str],
        has_done: Option<&str>,
    ) -> anyhow::Result<()> {
        let begun = Instant::now();
        loop {
            let outcome = self.execute(args).await?;
            if outcome.is_done(has_done) {
                return self.end_tightness();
            }
            self.pause_after(&outcome, begun).await?;
        }
    }

    /// Starts a command, and returns `delay` after it has printed its plan.
    async fn launch_until(&mut self, args: &[&str], delay: Duration) -> anyhow::Result<Invocation> {
        let mut running = self.launch(args)?;
        let until = Instant::now() + patience::current();
        let prints_plan = PLANNING_COMMANDS.iter().any(|it| args.starts_with(it));
        while prints_plan && running.is_silent()? && running.is_running()? {
            ensure!(Instant::now() < until, "`{}` prints no plan", running.line);
            self.wait(PLAN_POLL).await?;
        }
        self.wait(delay).await.map(|()| running)
    }

    /// Returns the better outcome of two simultaneous runs.
    async fn invoke_twice(&mut self, args: &[&str]) -> anyhow::Result<Outcome> {
        let (one, other) = (self.launch(args)?, self.launch_on("other-machine", args)?);
        let (one, other) = (self.outcome(one).await?, self.outcome(other).await?);
        let (better, worse) = if one.status.success() { (one, other) } else { (other, one) };
        self.note(format!("at the same time: {worse}"));
        Ok(better)
    }

    /// Reruns a command until its outcome `is_final`. On a busy machine, any run may meet an election.
    pub(super) async fn invoke_until(
        &mut self,
        args: &[&str],
        is_final: impl Fn(&Outcome) -> bool,
    ) -> anyhow::Result<Outcome> {
        let begun = Instant::now();
        loop {
            let outcome = self.invoke(args).await?;
            if is_final(&outcome) {
                return Ok(outcome);
            }
            self.pause_after(&outcome, begun).await?;
        }
    }

    /// Fails if trying again is hopeless.
    pub(super) async fn pause_after(
        &mut self,
        outcome: &Outcome,
        begun: Instant,
    ) -> anyhow::Result<()> {
        let is_valid = outcome.status.code() != Some(BAD_ARGUMENTS_EXIT_CODE);
        ensure!(is_valid && begun.elapsed() < patience::current(), "gave up on {outcome}");
        self.note(format!("trying again after: {}", outcome.error().unwrap_or_default().trim()));
        self.wait(RETRY_PAUSE).await
    }

    pub(in crate::operator) async fn expect_success(
        &mut self,
        args: &[&str],
    ) -> anyhow::Result<Outcome> {
        self.invoke_until(args, |outcome| outcome.status.success()).await
    }
}
