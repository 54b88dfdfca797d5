//! `cluster …`, `member replace` and `member can-stop`: what they share. `drystone-admin` makes the decisions.

mod access;
mod admin;
mod members;
mod objections;
mod plan;
mod restore;
mod states;
mod status;
mod tenants;

pub(crate) use members::{can_stop, replace};
pub(crate) use restore::restore;
pub(crate) use states::{drop_state, rollback};
pub(crate) use status::{pick_endpoint, status};

use super::inspect::Waiter;
use crate::context::{Context, Limit, Settings};
use crate::exit::{Exit, Failure};
use crate::print::Format;
use crate::tree::{Approval, SwitchFlags};
use admin::Admin;
use drystone_inspect::Progress;
use serde_json::{Value, json};
use std::time::Duration;

const FORMATS: &[Format] = &[Format::Simple, Format::Table, Format::Json];

/// How often progress is printed without a terminal.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// One run of a command.
struct Task<'a, 'b> {
    context: &'a mut Context<'b>,
    approval: Approval,
    settings: Settings,
    progress: Progress,
    waiter: Waiter,
}

impl<'a, 'b> Task<'a, 'b> {
    fn new(context: &'a mut Context<'b>, approval: Approval) -> Result<Self, Failure> {
        let settings = context.settings(FORMATS, Limit::Command, false)?;
        let progress = Progress::default();
        let waiter = Waiter::new(progress.clone(), context.shows_progress)?;
        Ok(Self { context, approval, settings, progress, waiter })
    }

    async fn connect(&mut self) -> Result<Admin, Failure> {
        let client = self.waiter.wait(self.context.open(&self.settings)).await?.client;
        Ok(Admin { client, progress: self.progress.clone() })
    }

    /// Endpoints of several clusters would leave it to chance which one is changed.
    async fn connect_for_change(&mut self) -> Result<Admin, Failure> {
        let endpoints = self.context.endpoints(&self.settings).await?;
        if endpoints.len() > 1 {
            self.wait(status::Endpoints::new(&self.settings, endpoints).ask_one_cluster()).await?;
        }
        self.connect().await
    }

    /// Shows the progress of `work`, and ends it at a signal.
    async fn wait<T, E: Into<Failure>>(
        &mut self,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, Failure> {
        let print = async {
            loop {
                tokio::time::sleep(PROGRESS_INTERVAL).await;
                if !self.context.shows_progress && !self.progress.text().is_empty() {
                    self.context.err(self.progress.text());
                }
            }
        };
        let outcome = tokio::select! {
            outcome = self.waiter.wait(Box::pin(work)) => outcome,
            never = print => never,
        };

        self.progress.clear();
        self.waiter.line.set_message("");
        outcome
    }

    fn is_json(&self) -> bool {
        self.settings.printer.format == Format::Json
    }

    /// Fails with the objection, unless `--force` turns it into a warning in the plan.
    fn require_force(
        &mut self,
        plan: &mut Vec<String>,
        objection: Option<String>,
        is_forced: bool,
    ) -> Result<(), Failure> {
        let Some(objection) = objection else { return Ok(()) };
        if !is_forced {
            self.context.err(plan.join("\n"));
            return Err(format!("{objection}, or pass --force to proceed anyway").into());
        }
        plan.push(format!("Warning: {objection}."));
        Ok(())
    }

    /// Shows the plan, and asks for confirmation. Returns false after a dry run.
    async fn approve(&mut self, plan: &[String]) -> Result<bool, Failure> {
        if self.approval.dry_run {
            let text = format!("{}\nDry run: nothing was changed.", plan.join("\n"));
            return self.finish(&text, &json!({"dry_run": true, "plan": plan})).map(|_| false);
        }

        self.context.err(plan.join("\n"));
        self.waiter
            .wait(self.context.confirm(self.approval.confirmation, "Continue?"))
            .await
            .map(|()| true)
    }

    fn finish(&mut self, text: &str, json: &Value) -> Result<Exit, Failure> {
        let output = if self.is_json() { format!("{json}\n") } else { format!("{text}\n") };
        self.context.out(output).map(|()| Exit::SUCCESS)
    }
}

/// Whether the operator wants the current accounts to stay. `None` if neither flag is set.
fn keeps_users(flags: SwitchFlags) -> Result<Option<bool>, Failure> {
    match (flags.keep_users, flags.restore_users) {
        (true, true) => {
            Err(Failure::arguments("specify only one of --keep-users and --restore-users"))
        }
        (false, false) => Ok(None),
        (keeps, _) => Ok(Some(keeps)),
    }
}
