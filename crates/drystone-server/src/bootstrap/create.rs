//! Creates the identity and the log of a new member.

use crate::bootstrap::founding::StartMode;
use crate::bootstrap::recover::{Parts, Store, log_settings, resume};
use crate::observability::metrics::Metrics;
use drystone_config::Config;
use drystone_datadir::{Layout, OpenLog, founding_log};
use drystone_member::start::Origin;
use drystone_wal::{Identity, Recovered, Wal};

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
