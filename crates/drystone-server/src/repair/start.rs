//! Repairs before a start. The member holds the locks of both directories meanwhile.

use super::survey::{
    ANSWER_MAX, Survey, explain, explain_exit, is_allowed, now_seconds, other_urls, recent_repairs,
};
use crate::bootstrap::error::StartError;
use crate::member::transport::call_timeout;
use crate::tls;
use anyhow::{Context as _, bail};
use drystone_config::Config;
use drystone_datadir::{Fingerprint, Layout, RecordError, wal_config};
use drystone_member::health::{Findings, Health, Obstacle, Step};
use drystone_member::{Quarantine, TermLimit};
use drystone_peer::Fetch;
use drystone_raft::hard_state_after_loss;
use drystone_types::Term;
use drystone_wal::{Disk as _, FsDisk, Identity};
use std::fs::File;
use std::time::{Duration, Instant};

/// How long a member that cannot start waits for the others: all may be starting.
const WAIT_MAX: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_secs(1);

/// Finishes an interrupted repair, and repairs a member that is quarantined.
pub(crate) async fn before_start(config: &Config) -> anyhow::Result<()> {
    if is_allowed(config) {
        crate::member::restart::allow();
    }
    let Some(member) = Stopped::lock(config) else { return Ok(()) };
    let health = Health::of(Findings {
        is_moving_files: member.layout.is_repairing(),
        is_quarantined: member.is_quarantined(),
        ..Findings::default()
    });
    // A quarantined member does not wait, because the others may need its vote. It asks again once it runs.
    member.repair(health, "the store is quarantined", Duration::ZERO).await?;
    Ok(())
}

/// Returns `error` unless it is about damage, and the member can start again now.
pub(crate) async fn after_failure(config: &Config, error: StartError) -> anyhow::Result<()> {
    let StartError::Damaged(damage) = &error else { return Err(error.into()) };
    let Some(member) = Stopped::lock(config) else { return Err(error.into()) };
    let health = Health::of(Findings { fails_to_start: true, ..Findings::default() });
    match member.repair(health, &damage.what, WAIT_MAX).await? {
        None => Ok(()),
        Some(Obstacle::NotAllowed) => Err(error.into()),
        Some(obstacle) => bail!(
            "{damage}. Automatic repair is not possible: {}",
            explain(obstacle, &member.layout)
        ),
    }
}

/// The data directory of a member that does not run.
struct Stopped<'a> {
    config: &'a Config,
    layout: Layout,
    fingerprint: Fingerprint,
    owner: Identity,
    term_limit: Term,
    _lock: File,
}

impl<'a> Stopped<'a> {
    /// `None` if it is in use, if its term is unknown, or if its log and its store may belong to
    /// different members.
    fn lock(config: &'a Config) -> Option<Self> {
        let layout = Layout::new(&config.data_dir, config.wal_dir.as_deref());
        // Taking the locks would create a directory that is missing.
        TermLimit::read(&FsDisk, layout.wal())?;
        let _lock = layout.lock().ok()??;
        // A member that runs holds only this one.
        drop(FsDisk.lock(layout.wal()).ok()?);
        let fingerprint = layout.fingerprint();
        let (owner, term_limit) = TermLimit::read(&FsDisk, layout.wal())?;
        let is_own = match layout.check_records() {
            Ok(named) => named.is_none_or(|named| named == owner),
            // The record of the history id names the member too, and a repair needs that.
            Err(RecordError::Damaged { .. }) => true,
            Err(RecordError::Io { .. }) => false,
        };
        if !is_own || layout.is_stale() {
            return None;
        }
        Some(Self { config, layout, fingerprint, owner, term_limit, _lock })
    }

    /// False if a record cannot be read: then the start fails, and says why.
    fn is_quarantined(&self) -> bool {
        match (self.layout.current_store_index(), self.layout.quarantine()) {
            (Ok(store), Ok(record)) => Quarantine::recover(store, record).record().is_some(),
            _ => false,
        }
    }

    /// Takes the steps for `health`, and tries so for `wait`. Returns why the member keeps its data, if
    /// that is so.
    async fn repair(
        &self,
        health: Health,
        damage: &str,
        wait: Duration,
    ) -> anyhow::Result<Option<Obstacle>> {
        if health == Health::Sound {
            return Ok(None);
        }

        let layout = &self.layout;
        let mut config = self.config.clone();
        tls::prepare(&mut config)?;
        let fetch = Fetch::new(tls::dialer(&config)?, call_timeout(&config, ANSWER_MAX));
        let survey = Survey { fetch, config: &config, layout, own: self.owner };
        let can_ask = is_allowed(&config) && !other_urls(&config, layout).is_empty();
        if can_ask && health != Health::Repairing {
            tracing::error!(
                damage,
                "this member's data is corrupted; requesting a repair from the other members"
            );
        }

        // Each round collects all proofs again, so a repair never acts on an outdated one.
        let began = Instant::now();
        loop {
            let terms = layout.committed_terms(layout.history(self.owner));
            let obstacle = match survey.next_step(health, terms).await {
                step @ (Step::BeginRepair | Step::FinishRepair) => {
                    return layout.with_pinned(|layout| {
                        layout.refuse_replaced(&self.fingerprint)?;
                        if step == Step::BeginRepair {
                            layout.begin_repair(
                                &[recent_repairs(layout), vec![now_seconds()]].concat(),
                            )?;
                        }
                        self.finish(layout).map(|()| None)
                    });
                }
                Step::Exit => bail!("{damage}: {}", explain_exit(layout)),
                Step::Keep(obstacle) => obstacle,
                // Another process leads under this member's id.
                Step::HandOver => Obstacle::NoCommit,
                step @ (Step::Run | Step::Rejoin) => {
                    unreachable!("{step:?} is no step of a member that is {health:?}")
                }
            };

            // These can go away when other members start or catch up.
            let may_pass = matches!(
                obstacle,
                Obstacle::NoSoundMajority | Obstacle::NoCommit | Obstacle::NoAgreement
            );
            if !can_ask || !may_pass || began.elapsed() >= wait {
                return Ok(Some(obstacle));
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn finish(&self, pinned: &Layout) -> anyhow::Result<()> {
        assert!(pinned.is_repairing(), "files are moved only after that is decided on disk");
        let [store, log] = self.layout.damaged().map(|folder| folder.display().to_string());
        pinned
            .finish_repair(
                self.owner,
                hard_state_after_loss(self.term_limit),
                wal_config(rand::random()),
            )
            .with_context(|| format!("cannot move the corrupted files to {store} and {log}"))?;
        tracing::warn!(
            store,
            log,
            "repairing this member with data from the leader. The corrupted files were moved \
             aside; you can delete them once the member is serving clients again"
        );
        Ok(())
    }
}
