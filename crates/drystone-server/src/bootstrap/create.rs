//! Creates the identity and the log of a new member.

use crate::bootstrap::error::StartError;
use crate::bootstrap::founding::StartMode;
use crate::bootstrap::recover::{Parts, log_settings, resume};
use anyhow::Context as _;
use drystone_backend::Batch;
use drystone_config::Config;
use drystone_datadir::{Layout, OpenLog, founding_log, make_room, move_folder};
use drystone_machine::{Auth, Migration};
use drystone_member::start::Origin;
use drystone_observability::metrics::Metrics;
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
    layout.with_pinned(|pinned| pinned.discard_data().and_then(|()| pinned.refuse_moved()))?;
    let wal = layout.wal();
    layout
        .log_disk()
        .create_dir_all(wal)
        .with_context(|| format!("cannot create {}", wal.display()))?;

    let pinned = layout.pin()?;
    create_pinned(config, &pinned, metrics, seed, start_mode)
        .map_err(|error| error.with_real_paths().into())
}

fn create_pinned(
    config: &Config,
    layout: &Layout,
    metrics: &Metrics,
    seed: u64,
    start_mode: &StartMode,
) -> Result<Parts, StartError> {
    let (disk, wal_config) = log_settings(layout, metrics, seed);
    let log = match start_mode {
        StartMode::Founder => founding_log(config, layout, Origin::Empty, (disk, wal_config))?,
        // The leader sends it entries or a snapshot.
        StartMode::Joiner(joining) => {
            let owner = Identity { cluster: joining.cluster, member: joining.member };
            let origin = if joining.is_open_to_etcd { Origin::Unknown } else { Origin::Empty };
            let identity = layout.set_identity(owner, origin)?;
            let wal = Wal::create(disk, layout.wal(), wal_config, owner)?;
            if joining.is_open_to_etcd {
                create_open_store(layout)?;
            }
            OpenLog { wal, recovered: Recovered::default(), identity }
        }
    };
    resume(config, layout, metrics, seed, log)
}

/// Creates an empty store that is open to etcd. It gets its name last, so that no crash leaves a closed one.
fn create_open_store(layout: &Layout) -> anyhow::Result<()> {
    let [scratch, copy] = ["first", "first-copy"].map(|name| layout.snapshots().join(name));
    make_room(&scratch).and_then(|()| make_room(&copy))?;
    let store = layout.open_other_store(&scratch)?;
    let mut batch = Batch::new();
    Migration::begin(&mut batch);
    Auth::default().store_revision(&mut batch);
    store.write(&batch)?;
    store.checkpoint(&copy)?;
    Ok(move_folder(&copy, &layout.current_store()?)?)
}
