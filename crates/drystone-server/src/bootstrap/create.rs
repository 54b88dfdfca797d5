//! Creates the identity and the log of a new member.

use crate::bootstrap::founding::StartMode;
use crate::bootstrap::recover::{OpenLog, Parts, Store, log_settings, resume};
use crate::config::{Bootstrap, Config};
use crate::member::layout::Layout;
use crate::observability::metrics::Metrics;
use anyhow::Context;
use drystone_member::Founding;
use drystone_member::start::Origin;
use drystone_wal::{Disk, Identity, Recovered, Wal};
use std::sync::Arc;

/// Creates a member. What the directories hold is removed: the rest of an interrupted first start, or
/// of a member that the cluster has replaced.
pub(crate) fn create(
    config: &Config,
    layout: &Layout,
    metrics: &Metrics,
    seed: u64,
    start_mode: &StartMode,
) -> anyhow::Result<Parts> {
    layout.discard_data()?;
    let (disk, wal_config) = log_settings(layout, metrics, seed);
    let log = match start_mode {
        StartMode::Founder => founding_log(config, layout, Origin::Empty, (disk, wal_config))?,
        // The leader sends it entries or a snapshot.
        StartMode::Joiner(joining) => {
            let owner = Identity { cluster: joining.cluster, member: joining.member };
            let identity = layout.set_identity(owner, Origin::Empty)?;
            let wal = Wal::create(disk, layout.wal(), wal_config, owner)?;
            OpenLog { wal, recovered: Recovered::default(), identity }
        }
    };
    resume(config, layout, metrics, seed, log, Store { dir: layout.current_store()?, store: None })
}

/// Creates the identity and the log of a founding member.
pub(super) fn founding_log(
    config: &Config,
    layout: &Layout,
    origin: Origin,
    (disk, wal_config): (Arc<dyn Disk>, drystone_wal::Config),
) -> anyhow::Result<OpenLog> {
    let founding = Founding::new(&config.initial_cluster, &config.initial_cluster_token)?;
    let member = founding.id_of(&config.name).with_context(|| {
        format!("couldn't find local name {:?} in the initial cluster configuration", config.name)
    })?;
    let identity = layout.set_identity(Identity { cluster: founding.cluster, member }, origin)?;
    let founding = match &config.bootstrap {
        // With SRV discovery each member chose its own names for the others.
        Bootstrap::Srv(_) => founding.without_names(),
        Bootstrap::Listed { .. } | Bootstrap::Registry(_) => founding,
    };
    let (entries, hard_state) = founding.log();
    let mut wal = Wal::create(disk, layout.wal(), wal_config, identity.owner)?;
    wal.append_and_sync(&entries, Some(hard_state))?;
    let recovered = Recovered { hard_state, last: wal.last(), entries, ..Recovered::default() };
    Ok(OpenLog { wal, recovered, identity })
}
