//! Keeps in small files what a repair must know, and cannot read from a damaged store.

use crate::member::cluster::Cluster;
use drystone_machine::HistoryId;
use std::convert::Infallible;
use std::sync::Arc;

/// Brings the files up to date after each change of the cluster.
pub(super) async fn keep(cluster: &Arc<Cluster>) -> Infallible {
    let mut ready = cluster.lifecycle.ready.subscribe();
    loop {
        let changed = cluster.view_changed.notified();
        let is_ready = *ready.borrow_and_update();
        let member = cluster.clone();
        if let Some(Err(error)) =
            cluster.writers.run_blocking(move || store(&member, is_ready)).await
        {
            tracing::warn!(
                error = format!("{error:#}"),
                "failed to save the records needed for automatic repair"
            );
        }
        tokio::select! {
            () = changed => {}
            _ = ready.changed() => {}
        }
    }
}

fn store(cluster: &Cluster, is_ready: bool) -> anyhow::Result<()> {
    let layout = &cluster.layout;
    let id = cluster.history().id();
    if id != HistoryId::NONE && id != layout.history(cluster.identity()) {
        layout.set_history(cluster.identity(), id)?;
    }
    // Until then it may know only the first members.
    if !is_ready {
        return Ok(());
    }
    layout.set_complete()?;
    layout.upgrade_identity()?;
    let others = cluster.members().into_iter().filter(|it| it.member_id() != cluster.member);
    let urls: Vec<String> = others.flat_map(|member| member.peer_urls).collect();
    if layout.peer_urls() != urls {
        layout.set_peer_urls(&urls)?;
    }
    Ok(())
}
