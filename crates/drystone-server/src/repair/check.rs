//! Asks the other members whether this one can be repaired.

use crate::member::transport::parse_urls;
use drystone_config::{Config, RepairConfig};
use drystone_datadir::Layout;
use drystone_member::repair::{self, PERIOD, REPAIRS_MAX, Refusal};
use drystone_peer::{Fetch, MemberInfo};
use drystone_types::{ConfState, MemberId};
use drystone_wal::Identity;
use futures::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, UNIX_EPOCH};

pub(super) const ANSWER_MAX: Duration = Duration::from_secs(2);

/// With `--force-new-cluster`, the restart would remove the other members.
pub(super) fn is_allowed(config: &Config, repair: RepairConfig) -> bool {
    repair.is_automatic && !config.force_new_cluster
}

pub(super) fn now_seconds() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

pub(super) fn recent_repairs(layout: &Layout) -> Vec<u64> {
    layout
        .repairs()
        .into_iter()
        .filter(|at| now_seconds().abs_diff(*at) < PERIOD.as_secs())
        .collect()
}

/// Where other members may be.
pub(super) fn other_urls(config: &Config, layout: &Layout) -> BTreeSet<String> {
    let initial = config.initial_cluster.iter().filter(|(name, _)| *name != config.name);
    initial.flat_map(|(_, urls)| urls).cloned().chain(layout.peer_urls()).collect()
}

pub(super) async fn decide(
    fetch: &Fetch,
    config: &Config,
    layout: &Layout,
    own: Identity,
) -> Result<(), Refusal> {
    let (mut urls, mut asked, mut sound) =
        (other_urls(config, layout), BTreeSet::new(), BTreeMap::new());
    // The second round asks the members that were added while this one was away.
    for _ in 0..2 {
        let new = parse_urls(urls.difference(&asked));
        asked.clone_from(&urls);
        let answers = join_all(new.iter().map(|url| fetch.members_and_soundness(url))).await;
        for (info, id) in answers.into_iter().flatten().filter(|(it, _)| it.cluster == own.cluster)
        {
            sound.extend(id.map(|id| (id, conf_state(&info.members))));
            let others = info.members.into_iter().filter(|member| member.id != own.member.0);
            urls.extend(others.flat_map(|member| member.peer_urls));
        }
    }
    repair::decide(own.member, &sound, recent_repairs(layout).len())
}

fn conf_state(members: &[MemberInfo]) -> ConfState {
    let ids = |is_learner| {
        members.iter().filter(|it| it.is_learner == is_learner).map(|it| MemberId(it.id)).collect()
    };
    ConfState { voters: ids(false), learners: ids(true) }
}

pub(super) fn explain(refusal: Refusal, layout: &Layout) -> String {
    match refusal {
        Refusal::Repeated => format!(
            "it was repaired {REPAIRS_MAX} times within a day, so the disk of {} or {} is probably \
             failing, or the memory. Replace that; or remove {} to allow more repairs",
            layout.stores().display(),
            layout.wal().display(),
            layout.repairs_path().display()
        ),
        _ => "a repair needs other members that are a majority of the voters, run this release without \
              damage, and are closed to etcd. Start those that are down. If most members are damaged, stop \
              all, start a sound one with --force-new-cluster, and add the others again"
            .to_owned(),
    }
}
