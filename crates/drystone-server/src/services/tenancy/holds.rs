//! Ends the hold on a tenant's writes when [`Holds`] finds that the command that placed it has died.

use crate::member::proposer::Proposer;
use drystone_access::Authority;
use drystone_api::transferpb::Step;
use drystone_machine::command::Command;
use drystone_member::tenants::Holds;
use std::sync::Arc;
use tokio::sync::watch;

/// Runs until `stop` is set.
pub(crate) async fn release_abandoned(proposer: Arc<Proposer>, mut stop: watch::Receiver<bool>) {
    let cluster = &proposer.cluster;
    let work = async {
        let mut holds = Holds::default();
        loop {
            let changed = cluster.view_changed.notified();
            let due = holds.turn(cluster.now(), &cluster.auth(), cluster.raft.is_leader());
            for step in due {
                release(&proposer, step).await;
            }

            match holds.pause() {
                Some(pause) => tokio::time::sleep(pause).await,
                None => changed.await,
            }
        }
    };
    tokio::select! {
        () = work => {}
        _ = stop.changed() => {}
    }
}

async fn release(proposer: &Proposer, step: Step) {
    let tenant = step.name.clone();
    let command = Command::Transfer(Box::new(step));
    if proposer.propose(&Authority::of_this_member(), command).await.is_ok() {
        tracing::warn!(tenant, "resumed the tenant's writes because its restore or move timed out");
    }
}
