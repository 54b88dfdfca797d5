//! A member that finds damage while it runs.

use super::check::{ANSWER_MAX, decide, explain, is_allowed};
use super::scan;
use crate::bootstrap::lost::is_in_store;
use crate::member::cluster::Cluster;
use crate::member::threads::BEFORE_EXIT;
use drystone_config::RepairConfig;
use drystone_member::TermLimit;
use drystone_member::repair::Refusal;
use drystone_wal::{FsDisk, Identity};
use std::convert::Infallible;
use std::error::Error;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_secs(1);
/// How often a damaged member logs why it is not repaired.
const LOG_PAUSE: Duration = Duration::from_secs(60);

/// Looks for damage. Returns when the member is to stop, and to [`restart`] for its repair.
pub(crate) async fn until_wanted(cluster: &Arc<Cluster>, repair: RepairConfig) {
    let is_allowed = is_allowed(&cluster.config, repair);
    if is_allowed {
        let cluster = Arc::downgrade(cluster);
        BEFORE_EXIT.get_or_init(|| {
            Box::new(move |error| {
                drop(cluster.upgrade().inspect(|it| restart_if_damaged(it, error)))
            })
        });
    }
    tokio::select! {
        () = until_repairable(cluster), if is_allowed => {}
        never = scan::periodically(cluster, repair.scan_interval), if !repair.scan_interval.is_zero() => match never {},
        never = keep_records(cluster) => match never {},
    }
}

async fn until_repairable(cluster: &Cluster) {
    let (own, layout) = (Identity { cluster: cluster.id, member: cluster.member }, &cluster.layout);
    let (fetch, mut next_log) = (cluster.fetch.with_timeout(ANSWER_MAX), Instant::now());
    loop {
        tokio::time::sleep(INTERVAL).await;
        if !cluster.is_damaged() {
            continue;
        }
        let reason = match decide(&fetch, &cluster.config, layout, own).await {
            Err(refusal @ Refusal::NoSoundMajority) => explain(refusal, layout),
            // The next start would not know of the damage, or of the term.
            _ if layout.quarantine().ok() != Some(cluster.quarantine.get()) => {
                "it cannot store its quarantine".to_owned()
            }
            _ if cluster.status.is_log_damaged()
                && TermLimit::read(&FsDisk, layout.wal()).is_none() =>
            {
                "the file TERM is damaged too".to_owned()
            }
            _ => return,
        };
        if Instant::now() >= next_log {
            next_log = Instant::now() + LOG_PAUSE;
            tracing::error!(reason, "this member is damaged and cannot repair itself now");
        }
    }
}

/// A store that cannot be written any more ends the process before a quarantine could.
fn restart_if_damaged(cluster: &Cluster, error: &(dyn Error + 'static)) {
    let is_alone = cluster.membership().conf_state().voters == [cluster.member];
    if is_alone || !std::iter::successors(Some(error), |it| (*it).source()).any(is_in_store) {
        return;
    }
    tracing::error!(%error, "the store is damaged");
    cluster.quarantine.begin(cluster.quarantine.store(), cluster.revision());
    // A member that could not be repaired at its start would come here again and again.
    if !cluster.quarantine.was_set_at_start
        && cluster.layout.quarantine().is_ok_and(|it| it.is_some())
    {
        restart();
    }
}

/// Runs this program again in this process, with the same arguments. Returns only if that fails.
pub(crate) fn restart() {
    tracing::warn!("restarting to repair this member");
    drystone_logging::flush();
    // An upgrade may have replaced the file.
    let program = std::env::current_exe().ok().filter(|path| path.exists());
    let (mut command, mut args) =
        (Command::new(program.unwrap_or("/proc/self/exe".into())), std::env::args_os());
    let error = command.arg0(args.next().unwrap_or_default()).args(args).exec();
    tracing::error!(%error, "cannot restart; the member repairs itself at its next start");
    drystone_logging::flush();
}

/// Once the member serves, ends its last repair, and stores what the next one needs.
async fn keep_records(cluster: &Cluster) -> Infallible {
    // Until then it may know only the first members.
    let _ = cluster.ready.subscribe().wait_for(|ready| *ready).await;
    if let Err(error) = cluster.layout.set_complete() {
        tracing::warn!(error = format!("{error:#}"), "cannot note the end of the repair");
    }
    loop {
        let (changed, layout) = (cluster.view_changed.notified(), cluster.layout.clone());
        let others = cluster.members().into_iter().filter(|it| it.member_id() != cluster.member);
        let urls: Vec<String> = others.flat_map(|member| member.peer_urls).collect();
        let store =
            move || if layout.peer_urls() == urls { Ok(()) } else { layout.set_peer_urls(&urls) };
        if let Ok(Err(error)) = tokio::task::spawn_blocking(store).await {
            tracing::warn!(
                error = format!("{error:#}"),
                "cannot store the URLs of the other members"
            );
        }
        changed.await;
    }
}
