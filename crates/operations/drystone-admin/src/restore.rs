//! `cluster restore`: checks the members, stages the source, and switches. `drystone_machine::restore` has the
//! cluster's side.
#![expect(
    async_fn_in_trait,
    reason = "callers know the concrete types, and so whether the futures are `Send`"
)]

use crate::source::Source;
use crate::survey::{
    WAITING_FOR_DISK, argument, copy_bytes_max, details, label, problem, require_space,
    with_compactions,
};
use drystone_api::adminpb::restore_step::Action;
use drystone_api::adminpb::{
    Begin, ClusterSurvey, CopyKeys, Details, Empty, Kept, Member, RestoreStep, Restores,
    RestoresDescription, Staged, Switch, Switched,
};
use drystone_machine::restore::accounts::Origin;
use drystone_machine::restore::plan::{Cost, Earlier, Keys};
use drystone_machine::restore::{KEPT_MAX, Refusal, is_copied};

pub use drystone_machine::restore::{is_unused, plan, tenants, unfinished_rollback};

/// Every client write waits behind at most one chunk.
const CHUNK_BYTES_MAX: u64 = 256 << 10;
/// What an entry adds to its chunk.
const ENTRY_OVERHEAD_BYTES: u64 = 128;

/// A cluster. Implementations retry while it is unavailable.
pub trait Target {
    /// Returns the state after the step.
    async fn advance(&self, step: RestoreStep) -> Result<Restores, String>;

    /// Asks all members for their reports.
    async fn survey(&self) -> Result<ClusterSurvey, String>;

    /// Waits a moment before the next survey.
    async fn pause(&self);

    /// Shows the current step, and how much it has counted.
    fn progress(&self, step: &'static str, count: u64);
}

/// One run of the command.
#[derive(Debug)]
pub struct Restore<'a> {
    /// The snapshot to restore.
    pub source: &'a Source,
    /// What the operator's plan was based on.
    pub state: &'a Restores,
}

impl Restore<'_> {
    /// Whether `other` describes the same data as this source.
    pub fn is_same(&self, other: Option<&drystone_api::adminpb::Source>) -> bool {
        let own = &self.source.description;
        other.is_some_and(|it| {
            (it.fingerprint, it.revision, it.keys) == (own.fingerprint, own.revision, own.keys)
        })
    }

    /// What an earlier run with this source has staged.
    pub fn resumed(&self) -> Option<&Staged> {
        self.state.staged.as_ref().filter(|staged| self.is_same(staged.source.as_ref()))
    }

    /// The result of an earlier run that died right after its switch. Switching again would undo the writes since.
    pub fn already_switched(&self) -> Option<&Switched> {
        let last = self
            .state
            .last
            .as_ref()
            .filter(|_| !drystone_probe::mutant!("admin.rerun_restores_twice"));
        last.filter(|last| !last.is_acknowledged && self.is_same(last.source.as_ref()))
    }

    /// The source, as the plan for `cluster` sees it.
    pub fn as_earlier(&self, cluster: &RestoresDescription) -> Earlier<'_> {
        let source = self.source;
        let is_foreign = source.history.0 != cluster.history_id
            || source.description.revision > cluster.revision;
        Earlier {
            origin: if is_foreign { Origin::AnotherCluster } else { Origin::ThisCluster },
            has_begun: self.resumed().is_some(),
            records: &source.records,
            keys: Keys::All(&source.keys),
            key_count: source.description.keys,
            bytes: source.description.bytes,
            leased_bytes: source.leased_bytes,
        }
    }

    /// The part of `bytes` that goes with the items that are not staged yet.
    fn left_of(&self, bytes: u64) -> u64 {
        let source = &self.source.description;
        let items = (source.records + source.keys).max(1);
        bytes.div_ceil(items) * (items - self.resumed().map_or(0, |it| it.items))
    }

    /// What staging still adds to the store's disk, if that has the log too.
    pub fn bytes_to_write(&self) -> u64 {
        self.left_of(2 * self.source.description.bytes + self.source.store_overhead_bytes)
    }

    /// Finds what would stop the restore, before anything changes. Returns the size of its chunks.
    pub fn check(&self, survey: &ClusterSurvey, cost: Cost) -> Result<usize, String> {
        if self.state.kept.len() >= KEPT_MAX {
            return Err(Refusal::TooManyKept.to_string());
        }

        // The data is written to the log and to the store. Summaries and compactions use only the store's disk.
        let any_disk_bytes = 2 * self.left_of(self.source.description.bytes);
        let store_disk_bytes = with_compactions(self.bytes_to_write());
        let request_bytes = self.source.item_bytes_max as u64 + ENTRY_OVERHEAD_BYTES;

        let mut chunk_bytes = CHUNK_BYTES_MAX;
        for (name, member) in measured_members(survey) {
            // The larger amount comes first, so that the operator enlarges the disk only once.
            check_switch("the restore", cost, store_disk_bytes, (&name, member))?;
            require_space("the restore", any_disk_bytes, &name, member.free_bytes)?;
            if member.max_request_bytes + drystone_machine::restore::REQUEST_SLACK_BYTES
                < request_bytes
            {
                return Err(format!(
                    "the source has a value that is too large for {name}. Raise --max-request-bytes to {request_bytes} on all members"
                ));
            }
            chunk_bytes = chunk_bytes.min(member.max_request_bytes);
        }
        Ok(usize::try_from(chunk_bytes).expect("it is small"))
    }

    /// The operator has not approved overwriting the result of another restore.
    fn require_no_switch(&self, now: &Restores) -> Result<(), String> {
        let [before, now] = [self.state, now].map(|state| state.last.as_ref().map(|last| last.id));
        if before == now { Ok(()) } else { Err(Refusal::Overtaken.to_string()) }
    }

    /// Copies what is still missing, and waits until the members have verified it. Clients notice nothing. Returns
    /// the ID of the restore, which is `new_id` unless it is resumed. The keys get revisions above `min_revision`.
    pub async fn stage(
        &self,
        target: &impl Target,
        new_id: u64,
        chunk_bytes: usize,
        min_revision: i64,
    ) -> Result<u64, String> {
        if let (Some(other), None) = (&self.state.staged, self.resumed()) {
            self.require_no_switch(&step(target, other.id, Action::Cancel(Empty {})).await?)?;
        }

        let id = self.resumed().map_or(new_id, |staged| staged.id);
        let description = &self.source.description;
        let mut next = Some(Action::Begin(Begin {
            version: self.state.version,
            source: Some(description.clone()),
            min_revision,
        }));
        while let Some(action) = next {
            let state = step(target, id, action).await?;
            self.require_no_switch(&state)?;
            let staged = state
                .staged
                .filter(|staged| staged.id == id)
                .ok_or_else(|| Refusal::Overtaken.to_string())?;
            target.progress("keys staged", staged.items.saturating_sub(description.records));
            next = self.source.chunk(staged.items, chunk_bytes)?.map(Action::Write);
        }

        let is_staged = |state: &Restores| state.staged.as_ref().is_some_and(|it| it.id == id);
        let is_verified = |member: &Member, details: &Details| match details.verify_error.as_str() {
            _ if details.verified_restore != id => Ok(false),
            "" => Ok(true),
            error => Err(format!(
                "the staged copy on {} is invalid: {error}. Check the source and that member's disk, run \
                 `drystone ctl cluster drop staged`, and restore again",
                label(member)
            )),
        };
        let waiting = "waiting for the members to verify their copies";
        await_members(target, waiting, is_staged, is_verified).await?;
        Ok(id)
    }
}

/// The members whose free space is known. One whose file system hangs reports none, and the plan names it instead.
fn measured_members(survey: &ClusterSurvey) -> impl Iterator<Item = (String, &Details)> {
    survey.members.iter().filter_map(|member| {
        let facts = details(member)?;
        let is_unknown = facts.free_bytes == 0 && problem(member) == Some(WAITING_FOR_DISK);
        (!is_unknown).then(|| (label(member), facts))
    })
}

/// What a rollback still has to write to copy its state.
pub fn bytes_to_copy(survey: &ClusterSurvey, kept: &Kept) -> u64 {
    let prepared = survey.restores.as_ref().and_then(unfinished_rollback);
    let copied =
        prepared.filter(|it| it.kept_revision == kept.revision).map_or(0, |it| it.copied_keys);
    let percent_left = 100 - (100 * copied / kept.keys.max(1)).min(100);
    copy_bytes_max(kept.bytes) * percent_left / 100
}

/// Fails if a member has no room for the copy that a rollback makes.
pub fn check_rollback(survey: &ClusterSurvey, kept: &Kept, cost: Cost) -> Result<(), String> {
    let needed_bytes = bytes_to_copy(survey, kept);
    measured_members(survey).try_for_each(|(name, member)| {
        check_switch("the rollback", cost, needed_bytes, (&name, member))
    })
}

/// Fails if [`check_rollback`] may refuse to undo this plan, once `written_bytes` and the switch have taken their room.
pub fn check_way_back(
    survey: &ClusterSurvey,
    plan: &plan::Plan,
    written_bytes: u64,
) -> Result<(), String> {
    let taken_bytes = written_bytes + 2 * plan.cost.copied_bytes;
    let needed_bytes = taken_bytes + copy_bytes_max(plan.replaced_bytes);
    measured_members(survey).try_for_each(|(name, member)| {
        check_switch("switching there and back", plan.way_back, needed_bytes, (&name, member))
    })
}

/// Fails if the result exceeds a member's quota, or its disk has no room for `earlier_bytes` and the copies of the switch.
/// A member that runs out of space in the switch cannot restart, because the entry is in its log.
fn check_switch(
    task: &str,
    cost: Cost,
    earlier_bytes: u64,
    (name, member): (&str, &Details),
) -> Result<(), String> {
    if (1..cost.live_bytes).contains(&member.quota_bytes) {
        return Err(format!(
            "after {task}, the keys would take {} bytes, which exceeds the quota of {name} ({} \
             bytes). Raise --quota-backend-bytes on all members",
            cost.live_bytes, member.quota_bytes
        ));
    }

    let needed_bytes = earlier_bytes + copy_bytes_max(cost.copied_bytes);
    require_space(task, needed_bytes, name, member.store_room_bytes)
}

/// Has the members load a kept state and copy it to new revisions, at most `keys_max` keys per step, so that writes do
/// not wait for that in the rollback `id`. The copies get revisions above `min_revision`.
pub async fn prepare_rollback(
    target: &impl Target,
    id: u64,
    kept_revision: i64,
    keys_max: u32,
    min_revision: i64,
) -> Result<(), String> {
    step(target, id, Action::Prepare(kept_revision)).await?;

    let is_announced = |state: &Restores| state.prepared.is_some_and(|it| it.id == id);
    let is_loaded = |member: &Member, details: &Details| match details.prepare_error.as_str() {
        _ if details.prepared_rollback != id => Ok(false),
        "" => Ok(true),
        error => Err(format!(
            "{} cannot read the previous state: {error}. Nothing was changed. Run \
             `drystone ctl member replace {}`, and roll back again",
            label(member),
            argument(member)
        )),
    };
    let waiting = "waiting for the members to load the previous state";
    await_members(target, waiting, is_announced, is_loaded).await?;

    let mut next = Some(0);
    while let Some(offset) = next {
        target.progress("keys copied", offset);
        let state =
            step(target, id, Action::Copy(CopyKeys { offset, keys_max, min_revision })).await?;
        let own = state.prepared.filter(|it| (it.id, it.kept_revision) == (id, kept_revision));
        let prepared = own.ok_or_else(|| Refusal::Overtaken.to_string())?;
        next = (!is_copied(&prepared)).then_some(prepared.copied_keys);
    }
    Ok(())
}

/// Waits until `is_ready` holds for every member that is up to date. A member that is down or behind gets
/// the same entries later, so it holds up nothing.
async fn await_members(
    target: &impl Target,
    progress: &'static str,
    is_pending: impl Fn(&Restores) -> bool,
    is_ready: impl Fn(&Member, &Details) -> Result<bool, String>,
) -> Result<(), String> {
    loop {
        let survey = target.survey().await?;
        let is_current = |it: &&Member| it.report.as_ref().is_some_and(|it| it.is_current);

        let mut verdicts = Vec::new();
        for member in survey.members.iter().filter(is_current) {
            if member.id == survey.surveyor && !survey.restores.as_ref().is_some_and(&is_pending) {
                return Err(Refusal::Overtaken.to_string());
            }
            verdicts.push(details(member).map_or(Ok(false), |it| is_ready(member, it))?);
        }
        if !verdicts.is_empty() && !verdicts.contains(&false) {
            return Ok(());
        }

        target.progress(progress, 0);
        target.pause().await;
    }
}

/// Switches to the staged restore `id`, or rolls back under a new `id`.
pub async fn switch(target: &impl Target, id: u64, switch: Switch) -> Result<Switched, String> {
    target.progress("switching", 0);
    let state = step(target, id, Action::Switch(switch)).await?;
    state.last.filter(|last| last.id == id).ok_or_else(|| Refusal::Overtaken.to_string())
}

/// Sends one step of the restore `id`, and returns the state after it.
pub async fn step(target: &impl Target, id: u64, action: Action) -> Result<Restores, String> {
    target.advance(RestoreStep { id, action: Some(action) }).await
}
