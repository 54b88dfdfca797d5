//! Moves a tenant to another cluster while it serves.
//!
//! One entry in the source's log decides the move. Before it, the source serves the tenant and can end the hold by
//! itself, while the target serves nothing. That entry applies only if the target's sealed copy is equal. After it,
//! the source serves nothing, and all that remains is to open the target. So any run can finish what another began.

use crate::difference::Forecast;
use crate::rules::Moving;
use crate::site::{Error, Result, Site, Transfer, tenant_of};
use crate::writer::Writer;
use drystone_api::mvccpb::KeyValue;
use drystone_api::transferpb::{Description, Empty, Phase, step::Action};
use drystone_probe::mark;
use std::collections::BTreeMap;
use std::time::Duration;

/// The source resumes the tenant's writes after this time, if the command has died.
const HOLD_SECONDS: u32 = 10;
/// The same for a hold during which all keys are compared.
const LONG_HOLD_SECONDS: u32 = 300;
/// A tenant at its quota may compact its changes before they are read. The last attempts do not need them.
const ATTEMPTS_WITH_HISTORY: usize = 3;
const ATTEMPTS_MAX: usize = 5;
/// The hold begins when a round of catching up had no more changes than this, or after so many rounds.
const FEW_CHANGES: usize = 50;
const ROUNDS_MAX: usize = 20;

/// No cluster can be raised beyond 2^53, and the source keeps advancing during the move.
const REVISION_MAX: i64 = (1 << 53) - (1 << 30);

/// What a move has left to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plan {
    /// The source still serves the tenant.
    Copy,
    /// The source has given up the tenant, and the target is not open yet.
    Open,
    /// The target serves the tenant.
    Nothing,
}

/// The result of a move.
#[derive(Clone, Copy, Debug, Default)]
pub struct Moved {
    /// The number of keys on the target.
    pub keys: u64,
    /// The number of leases on the target.
    pub leases: usize,
    /// How long neither cluster accepted writes. `None` if an earlier run began that time.
    pub held: Option<Duration>,
}

/// The two ends of a move.
#[derive(Debug)]
pub struct Move<'a, S> {
    /// The cluster that gives up the tenant.
    pub source: &'a S,
    /// The cluster that takes it.
    pub target: &'a S,
}

impl<S: Site> Move<'_, S> {
    /// Returns what is left to do, and the tenant in the source and in the target. It changes nothing.
    ///
    /// # Errors
    /// Why the tenant cannot be moved.
    pub async fn plan(&self) -> Result<(Plan, Description, Description)> {
        // In this order, a sealed copy is never seen without the hold or the commit that belongs to it.
        let target = self.target.describe(true).await?;
        let source = self.source.describe(true).await?;

        let name = self.source.name();
        let refuse = |why| Error::Failed(format!("cannot move tenant {name}: {why}"));
        Ok((decide(name, &source, &target).map_err(refuse)?, source, target))
    }

    /// What copying the described tenant would do to the target. It changes nothing.
    ///
    /// # Errors
    /// If a cluster cannot be read.
    pub async fn forecast(&self, source: &Description) -> Result<Forecast> {
        let prefix = tenant_of(source).map_or("", |it| &it.prefix);
        Forecast::of(self.source, self.target, prefix, &mut Moving(&source.leases)).await
    }

    /// Moves the tenant, or finishes an interrupted move.
    ///
    /// # Errors
    /// Those of [`Self::plan`] and of the clusters.
    pub async fn run(&self) -> Result<Moved> {
        let mut attempt = 1;
        loop {
            let (plan, source, target) = self.plan().await?;
            if plan == Plan::Open {
                mark!("transfer.decided_move_finished");
                let arrival = Transfer { site: self.target, id: source.transfer_id };
                arrival.step(Action::Finish(source.revision)).await?;
            }
            if plan != Plan::Copy {
                return Ok(Moved { keys: target.keys, leases: target.leases.len(), held: None });
            }

            match self.attempt(source, &target, attempt <= ATTEMPTS_WITH_HISTORY).await {
                Err(Error::Changed(_)) if attempt < ATTEMPTS_MAX => attempt += 1,
                outcome => return outcome,
            }
        }
    }

    async fn attempt(
        &self,
        mut source: Description,
        target: &Description,
        uses_history: bool,
    ) -> Result<Moved> {
        // An earlier run must be unable to commit before its copy is changed.
        if source.phase() == Phase::Held {
            let earlier = Transfer { site: self.source, id: source.transfer_id };
            earlier.step(Action::Release(Empty {})).await?;
            source = earlier.describe(false).await?;
        }

        let departure = Transfer::new(self.source);
        let arrival = Transfer { site: self.target, id: departure.id };
        let account = source.account.clone().unwrap_or_default();
        arrival.step_from(version_of(target), Action::Arrive(account)).await?;
        let mut writer = Writer::new(&arrival, &arrival.describe(false).await?);

        // The pages are of different revisions. Replaying all changes since the first makes the copy consistent.
        self.copy_all(&mut writer, &source).await?;
        let mut next = source.revision + 1;
        for _ in 0..if uses_history { ROUNDS_MAX } else { 0 } {
            let now = self.source.describe(false).await?;
            if self.replay(&mut writer, &mut next, &now).await? <= FEW_CHANGES {
                break;
            }
        }

        self.source.progress("switching over", 0);
        let held_at = self.source.now();
        let decided = async {
            let seconds = if uses_history { HOLD_SECONDS } else { LONG_HOLD_SECONDS };
            departure.step_from(version_of(&source), Action::Hold(seconds)).await?;
            let held = departure.describe(false).await?;
            match uses_history {
                true => drop(self.replay(&mut writer, &mut next, &held).await?),
                false => self.copy_all(&mut writer, &held).await?,
            }
            commit(&departure, &arrival, &held).await
        };
        let (copy, last_revision) = match decided.await {
            Ok(decided) => decided,
            Err(error) => {
                // This fails if the commit went through after all. The next run then opens the target.
                let _ = departure.step(Action::Release(Empty {})).await;
                return Err(error);
            }
        };

        arrival.step(Action::Finish(last_revision)).await?;
        Ok(Moved {
            keys: copy.keys,
            leases: copy.leases.len(),
            held: Some(self.source.now() - held_at),
        })
    }

    async fn copy_all(&self, writer: &mut Writer<'_, S>, source: &Description) -> Result<()> {
        writer.merge(self.source, &mut Moving(&source.leases)).await?;
        writer.set_leases(&source.leases).await
    }

    /// Copies the changes from `next` up to the described state, and returns their number.
    async fn replay(
        &self,
        writer: &mut Writer<'_, S>,
        next: &mut i64,
        until: &Description,
    ) -> Result<usize> {
        let mut count = 0;
        while *next <= until.revision {
            let page = self.source.changes(*next).await?;
            // Later changes may have leases that the description lacks.
            *next = page.next.min(until.revision + 1);
            let pairs = page.pairs.into_iter().filter(|it| it.mod_revision <= until.revision);
            let mut newest = BTreeMap::new();
            newest.extend(pairs.map(|it| (it.key.clone(), it)));

            count += newest.len();
            self.source.progress("catching up", count as u64);

            // Deletions go first, because the target may need their space.
            let is_gone = |it: &KeyValue| {
                it.version == 0 || it.lease != 0 && !until.leases.contains_key(&it.lease)
            };
            let (gone, live): (Vec<_>, Vec<_>) = newest.into_values().partition(is_gone);
            for pair in gone {
                writer.delete(pair).await?;
            }
            writer.flush().await?;

            for pair in live {
                let ttl = until.leases.get(&pair.lease).copied();
                writer.put(pair, ttl).await?;
            }
            writer.flush().await?;
        }

        writer.set_leases(&until.leases).await?;
        Ok(count)
    }
}

/// Decides the move. Returns the sealed copy, and a revision that no client of the source has gone beyond.
async fn commit<S: Site>(
    departure: &Transfer<'_, S>,
    arrival: &Transfer<'_, S>,
    held: &Description,
) -> Result<(Description, i64)> {
    arrival.step(Action::Seal(Empty {})).await?;
    let copy = arrival.describe(true).await?;

    // The fingerprint does not cover the limits, which may have changed right after the hold began.
    let limits = |it| {
        tenant_of(it).map(|it| {
            (it.frozen, it.max_leases, it.max_watches, it.max_write_rate, it.max_read_rate)
        })
    };
    if limits(&copy) != limits(held) {
        return Err(Error::Changed(
            "the tenant's settings changed during the move: try again".to_owned(),
        ));
    }

    let revision = departure.step_from(version_of(held), Action::Commit(copy.fingerprint)).await?;
    Ok((copy, revision))
}

fn version_of(description: &Description) -> u64 {
    tenant_of(description).map_or(0, |it| it.version)
}

fn decide(
    name: &str,
    source: &Description,
    target: &Description,
) -> std::result::Result<Plan, String> {
    let Some(tenant) = tenant_of(source) else {
        return Err(
            "the source cluster has no such tenant. See `drystone ctl tenant list`".to_owned()
        );
    };
    let copy = tenant_of(target);
    let is_same = copy.is_some_and(|it| it.id == tenant.id);
    let is_stale = matches!(target.phase(), Phase::Arriving | Phase::Ready | Phase::Moved);
    let resume = format!("Run `drystone ctl tenant resume {name}`");
    Err(match source.phase() {
        _ if is_same && copy.is_some_and(|it| it.removed) => {
            format!("the tenant is marked as removed on the target cluster. {resume} there first")
        }
        Phase::Moved
            if target.phase() == Phase::Ready && target.transfer_id == source.transfer_id =>
        {
            return Ok(Plan::Open);
        }
        Phase::Moved if is_same && !is_stale => return Ok(Plan::Nothing),
        Phase::Moved | Phase::Arriving | Phase::Ready => {
            "the source cluster does not serve this tenant. Set --endpoints to the cluster that \
             serves it, or finish an interrupted move using that move's original endpoints. If \
             `cluster restore` deleted the tenant on the other cluster, roll that restore back. If no \
             other cluster has the tenant, run `drystone ctl tenant resume --force` to make the \
             source cluster serve its copy again"
                .to_owned()
        }
        Phase::Exported => format!(
            "the tenant was frozen and exported, so it may be running on another cluster. \
             {resume} first"
        ),
        _ if tenant.removed => format!("the tenant is marked as removed. {resume} first"),
        _ if tenant.importing => {
            "a restore or import of this tenant has not finished. Run the restore or import again"
                .to_owned()
        }
        _ if source.revision > REVISION_MAX => format!(
            "the source cluster's revision {} is too high to transfer to another cluster",
            source.revision
        ),
        _ if !source.foreign_key.is_empty() => format!(
            "key {} is attached to another user's lease, which cannot be moved. Delete the key, \
             or write it again without a lease",
            source.foreign_key.escape_ascii()
        ),
        _ if copy.is_none() || is_same && is_stale => return Ok(Plan::Copy),
        _ if is_same => {
            "the target already serves this tenant, so the target is either the source cluster \
             itself or a restored copy of the source cluster. Check --to"
                .to_owned()
        }
        _ => "the target has a different tenant with the same name. A move creates the tenant on \
              the target, so remove and purge the existing tenant there, or choose another \
              cluster"
            .to_owned(),
    })
}
