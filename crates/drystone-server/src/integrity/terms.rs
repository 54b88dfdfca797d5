//! Stores the committed terms, so that a fork is also found after the log is truncated or damaged.

use crate::member::cluster::Cluster;
use crate::periodic::sleep_unless_stopped;
use drystone_machine::HistoryId;
use drystone_member::health::CommittedTerms;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

const INTERVAL: Duration = Duration::from_secs(1);
/// How often they are stored while only the newest term grows. A start reads its end from the log.
const GROWTH_INTERVAL: Duration = Duration::from_secs(60);

/// Runs until `stop` is set.
pub(crate) async fn save_periodically(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    // The file would not share the fate of a log that the program provides.
    let mut is_running = cluster.layout.storage.is_none();
    let mut saved = (HistoryId::NONE, CommittedTerms::default());
    let mut saved_at = Instant::now();
    while is_running {
        is_running = sleep_unless_stopped(INTERVAL, &mut stop).await;
        let history = cluster.membership().history();
        let terms = cluster.histories.terms.read().clone();
        let has_news = history != saved.0 || terms.has_news_since(&saved.1);
        let is_due = !is_running || saved_at.elapsed() >= GROWTH_INTERVAL;
        if history == HistoryId::NONE || !(has_news || is_due && terms != saved.1) {
            continue;
        }
        saved = (history, terms.clone());
        saved_at = Instant::now();
        let layout = cluster.layout.clone();
        let save = move || {
            if layout.accepts_new_files() {
                layout.set_committed_terms(history, &terms)
            } else {
                Ok(())
            }
        };
        if let Some(Err(error)) = cluster.writers.run_blocking(save).await {
            tracing::warn!(
                error = format!("{error:#}"),
                "failed to save the raft terms of committed entries, which are used to detect \
                 diverged members"
            );
        }
    }
}
