//! Runs a command while the members stay supervised, and kills processes in the middle of it.

use crate::operator::cluster::Operator;
use crate::operator::patience;
use crate::operator::plan::{Kill, Victim};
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
const PANIC_EXIT_CODE: i32 = 101;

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
}

pub(in crate::operator) struct Outcome {
    line: String,
    pub(super) status: ExitStatus,
    pub(super) stdout: String,
    pub(super) stderr: String,
}

impl Outcome {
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

    /// Runs a command once. Members that were killed have been started again when this returns.
    pub(super) async fn invoke(
        &mut self,
        args: &[&str],
        kill: Option<Kill>,
    ) -> anyhow::Result<Outcome> {
        let Some(Kill { victim, delay }) = kill else {
            let running = self.launch(args)?;
            return self.outcome(running).await;
        };
        let mut victims = self.started();
        match victim {
            Victim::Command => victims.clear(),
            Victim::Member(who) | Victim::AbsentMember(who) => {
                let chosen = self.find(who).await;
                victims.retain(|n| *n == chosen);
            }
            Victim::Everything => {}
            Victim::Nobody => return self.invoke_twice(args).await,
        }

        let mut running = self.launch(args)?;
        let until = Instant::now() + patience::current();
        let prints_plan = !args.starts_with(&["ctl", "tenant", "move"]);
        while prints_plan
            && running.stderr.as_file().metadata()?.len() == 0
            && running.is_running()?
        {
            ensure!(Instant::now() < until, "`{}` prints no plan", running.line);
            self.wait(PLAN_POLL).await?;
        }
        self.wait(delay).await?;

        if !running.is_running()? {
            self.note("the command has exited before the kill");
        } else if matches!(victim, Victim::Command | Victim::Everything) {
            running.child.start_kill()?;
        }
        self.kill_at_once(&victims).await?;
        if !matches!(victim, Victim::AbsentMember(_)) {
            victims.iter().try_for_each(|n| self.start(*n))?;
        }

        let outcome = self.outcome(running).await?;
        self.note(format!("with members {victims:?} killed: {outcome}"));
        victims.into_iter().try_for_each(|n| self.start(n))?;
        Ok(outcome)
    }

    /// Returns the better outcome of two simultaneous runs.
    async fn invoke_twice(&mut self, args: &[&str]) -> anyhow::Result<Outcome> {
        let (one, other) = (self.launch(args)?, self.launch_on("other-machine", args)?);
        let (one, other) = (self.outcome(one).await?, self.outcome(other).await?);
        self.note(format!("at the same time: {one}, and {other}"));
        Ok(if one.status.success() { one } else { other })
    }

    /// Reruns a command until its outcome `is_final`. On a busy machine, any run may meet an election.
    pub(super) async fn invoke_until(
        &mut self,
        args: &[&str],
        is_final: impl Fn(&Outcome) -> bool,
    ) -> anyhow::Result<Outcome> {
        let begun = Instant::now();
        loop {
            let outcome = self.invoke(args, None).await?;
            if is_final(&outcome) {
                return Ok(outcome);
            }
            ensure!(begun.elapsed() < patience::current(), "gave up on {outcome}");
            self.wait(RETRY_PAUSE).await?;
        }
    }

    pub(in crate::operator) async fn expect_success(
        &mut self,
        args: &[&str],
    ) -> anyhow::Result<Outcome> {
        self.invoke_until(args, |outcome| outcome.status.success()).await
    }
}
