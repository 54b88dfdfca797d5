//! Repairs before a start.

use super::check::{
    ANSWER_MAX, decide, explain, is_allowed, now_seconds, other_urls, recent_repairs,
};
use crate::bootstrap::lost::Damaged;
use crate::tls;
use anyhow::{Context as _, bail};
use drystone_config::{Config, RepairConfig};
use drystone_datadir::{Layout, wal_config};
use drystone_member::TermLimit;
use drystone_member::repair::Refusal;
use drystone_peer::Fetch;
use drystone_raft::hard_state_after_loss;
use drystone_types::Term;
use drystone_wal::{Disk as _, FsDisk, Identity};
use std::fs::File;
use std::io;
use std::time::{Duration, Instant};

/// How long a member that cannot start waits for the others: all may be starting.
const WAIT_MAX: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(500);

/// Finishes an interrupted repair, and repairs damage that shows without opening the log or the store.
pub(crate) async fn before_start(config: &Config, repair: RepairConfig) -> anyhow::Result<()> {
    let Some(member) = Stopped::lock(config) else { return Ok(()) };
    if member.layout.is_repairing() {
        return member.finish();
    }
    if !is_allowed(config, repair) {
        return Ok(());
    }
    let (what, wait) = match member.is_quarantined() {
        Ok(true) => ("the store is quarantined".to_owned(), Duration::ZERO),
        Err(error)
            if error
                .downcast_ref()
                .is_none_or(|it: &io::Error| it.kind() == io::ErrorKind::InvalidData) =>
        {
            (format!("{error:#}"), WAIT_MAX)
        }
        _ => return Ok(()),
    };
    match member.repair(&what, wait).await? {
        Err(Refusal::Repeated) => bail!("{what}: {}", explain(Refusal::Repeated, &member.layout)),
        // A quarantined member still votes. With other damage the start fails, and says why.
        _ => Ok(()),
    }
}

/// Returns `error` unless it is about damage, and the member can start again now.
pub(crate) async fn after_failure(
    config: &Config,
    repair: RepairConfig,
    error: anyhow::Error,
) -> anyhow::Result<()> {
    let damaged = error.downcast_ref::<Damaged>().filter(|_| is_allowed(config, repair));
    let (Some(damaged), Some(member)) = (damaged, Stopped::lock(config)) else { return Err(error) };
    match member.repair(&damaged.what, WAIT_MAX).await? {
        Ok(()) => Ok(()),
        Err(refusal) => bail!(
            "{error}. The member does not repair itself: {}",
            explain(refusal, &member.layout)
        ),
    }
}

/// The data directory of a member that does not run.
struct Stopped<'a> {
    config: &'a Config,
    layout: Layout,
    owner: Identity,
    term_limit: Term,
    _lock: File,
}

impl<'a> Stopped<'a> {
    /// `None` if it is in use, or if its term is unknown.
    fn lock(config: &'a Config) -> Option<Self> {
        let layout = Layout::new(&config.data_dir, config.wal_dir.as_deref());
        // Taking the locks would create a directory that is missing.
        TermLimit::read(&FsDisk, layout.wal())?;
        let _lock = layout.lock().ok()??;
        // A member that runs holds only this one.
        drop(FsDisk.lock(layout.wal()).ok()?);
        let (owner, term_limit) = TermLimit::read(&FsDisk, layout.wal())?;
        let is_foreign = layout
            .identity()
            .is_ok_and(|it| it.is_some_and(|it| differing_digits(it.owner, owner) > 1));
        (!layout.is_stale() && !is_foreign).then_some(Self {
            config,
            layout,
            owner,
            term_limit,
            _lock,
        })
    }

    /// Fails if one of the small files is damaged.
    fn is_quarantined(&self) -> anyhow::Result<bool> {
        if self.layout.identity()?.is_some_and(|identity| identity.owner != self.owner) {
            bail!("a digit in {} is wrong", self.layout.identity_path().display());
        }
        let store = self.layout.current_store_index()?;
        Ok(self.layout.quarantine()?.is_some_and(|record| record.store == store))
    }

    async fn repair(&self, what: &str, wait: Duration) -> anyhow::Result<Result<(), Refusal>> {
        let (mut config, layout, began) = (self.config.clone(), &self.layout, Instant::now());
        if other_urls(&config, layout).is_empty() {
            return Ok(Err(Refusal::NoSoundMajority));
        }
        tracing::error!(
            damage = what,
            "this member's data is damaged; asking the others for a repair"
        );
        tls::prepare(&mut config)?;
        let fetch = Fetch::new(tls::dialer(&config)?, ANSWER_MAX);
        while let Err(refusal) = decide(&fetch, &config, layout, self.owner).await {
            if refusal == Refusal::Repeated || began.elapsed() >= wait {
                return Ok(Err(refusal));
            }
            tokio::time::sleep(PAUSE).await;
        }
        layout.begin_repair(&[recent_repairs(layout), vec![now_seconds()]].concat())?;
        self.finish().map(Ok)
    }

    fn finish(&self) -> anyhow::Result<()> {
        let [store, log] = self.layout.damaged().map(|folder| folder.display().to_string());
        self.layout
            .finish_repair(
                self.owner,
                hard_state_after_loss(self.term_limit),
                wal_config(rand::random()),
            )
            .with_context(|| format!("cannot move the damaged files to {store} and {log}"))?;
        tracing::warn!(
            store,
            log,
            "repairing this member: it gets its data from the leader. The damaged files are set aside, \
             and can be removed when it serves again"
        );
        Ok(())
    }
}

/// `identity.json` has no checksum. Ids are hashes, so those of two members differ in more than a digit.
fn differing_digits(a: Identity, b: Identity) -> usize {
    format!("{:x}{:x}", a.cluster.0 ^ b.cluster.0, a.member.0 ^ b.member.0).replace('0', "").len()
}
