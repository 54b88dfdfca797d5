//! A member that has lost a part of its data, and what its operator can do.

use crate::bootstrap::error::{Damage, Part, StartError};
use drystone_common::text::{shell_path, shell_word};
use drystone_config::Config;
use drystone_datadir::{Layout, StoredIdentity};
use drystone_member::health::{Findings, Health, Situation, Step};
use drystone_member::start::Loss;
use drystone_types::{ClusterId, LogIndex, MemberId};
use drystone_wal::{Identity, Wal};

/// What is lost, and of which member.
#[derive(Debug)]
pub(crate) struct Lost {
    loss: Loss,
    /// `None` if only a store is left, which does not name its member.
    pub(crate) owner: Option<Identity>,
}

impl Lost {
    /// # Errors
    /// Nothing is lost, but the log is elsewhere; or the log that is left cannot be read.
    pub(super) fn new(
        loss: Loss,
        identity: Option<StoredIdentity>,
        layout: &Layout,
    ) -> anyhow::Result<Self> {
        if loss == Loss::Log {
            layout.refuse_log_elsewhere()?;
        }
        let owner = match identity {
            Some(identity) => Some(identity.owner),
            None if loss == Loss::Identity => log_owner(layout)?,
            None => None,
        };
        Ok(Self { loss, owner })
    }

    /// Whether what is left is removed for a return under a new id, if `--auto-join` allows that. Without
    /// an owner it may be the data of another member.
    pub(super) fn may_rejoin(&self, is_allowed: bool) -> bool {
        let health = Health::of(Findings { loss: Some(self.loss), ..Findings::default() });
        self.owner.is_some_and(|owner| {
            let situation =
                Situation { may_rejoin: is_allowed, ..Situation::new(owner.member, health) };
            situation.next_step() == Step::Rejoin
        })
    }

    /// The error for the operator.
    pub(super) fn into_error(self, config: &Config, layout: &Layout) -> StartError {
        let stores = layout.stores();
        let log = layout.wal().display();
        let stores = stores.display();
        let data_dir = shell_path(&config.data_dir);
        let writer =
            self.owner.map_or("an unknown member".to_owned(), |it| format!("member {}", it.member));
        let what = match self.loss {
            Loss::Identity => format!(
                "found a WAL in {log}, but the member's identity file {} is missing. The WAL was \
                 written by {writer}. If `member list` shows that this is a different member, \
                 correct --wal-dir and do not delete anything. If the data directory was moved, \
                 move it back. If the data directory is lost, delete this WAL before you replace \
                 the member",
                layout.identity_path().display()
            ),
            Loss::Log => format!(
                "found a store in {stores}, but its WAL is missing from {log}. Move the WAL back \
                 to its original location. If no other member has the data, save the store with \
                 `drystone utl export --allow-incomplete --data-dir {data_dir} FILE` and restore \
                 from that file. To discard the data of a single-member cluster and start empty, remove {}",
                layout.member().display()
            ),
            Loss::EndOfLog => format!(
                "the WAL in {log} and the store in {stores} do not match: the WAL is older than \
                 the store. Restore both from the same point in time"
            ),
            Loss::History => format!(
                "this member ran alone, but its ID belongs to a running cluster that has other \
                 members. This member either lost its data or was restored while the other \
                 members kept running. The running cluster does not have the writes that this \
                 member acknowledged while it ran alone. To keep this member's data instead of \
                 the cluster's, permanently stop the other members and remove {}",
                layout.stale_path().display()
            ),
            _ => format!(
                "the store in {stores} is missing or older than the WAL in {log}, and the WAL no \
                 longer has the entries needed to rebuild it. Move the store back to its \
                 original location, or restore a backup"
            ),
        };
        match self.owner {
            Some(owner) => {
                let replace = match self.may_rejoin(true) {
                    true => how_to_replace(owner.member, config),
                    false => {
                        commands(owner.member, config) + ". --auto-join does not remove this data"
                    }
                };
                let advice = format!("If the cluster is still running, {replace}");
                // With damage at the end of its list of files, RocksDB opens an older state. A store that
                // is missing is more likely a disk that is not mounted.
                if self.loss == Loss::Store && layout.has_any_store() {
                    return StartError::Damaged(Damage { part: Part::Store, what, advice });
                }
                anyhow::anyhow!("{what}. {advice}").into()
            }
            None => anyhow::anyhow!(what).into(),
        }
    }
}

/// Adds to the error of a start what the operator can do, if a file is damaged.
pub(super) fn advise_on_damage(error: StartError, config: &Config, layout: &Layout) -> StartError {
    let StartError::Damaged(damage) = error else { return error };
    let owner = match layout.identity() {
        Ok(Some(identity)) => Some(identity.owner),
        _ => log_owner(layout).ok().flatten(),
    };
    let Some(owner) = owner else { return StartError::Damaged(damage) };
    let wal_flag = config.wal_dir.as_ref().map(|dir| format!(" --wal-dir {}", shell_path(dir)));
    let export = format!(
        ", or save the store and the intact WAL entries with \
         `drystone utl export --data-dir {}{} FILE` and restore from that file",
        shell_path(&config.data_dir),
        wal_flag.unwrap_or_default()
    );
    let advice = format!(
        "If the cluster is still running, {}. With --auto-join, you only need to move the \
         corrupted data out of the way. If no other member has the data, restore a backup{}",
        commands(owner.member, config),
        if damage.part == Part::Log { &export } else { "" },
    );
    StartError::Damaged(Damage { advice, ..damage })
}

/// The commands that replace a member, and what `--auto-join` would do.
pub(super) fn how_to_replace(own: MemberId, config: &Config) -> String {
    let automatic = match config.auto_join {
        true => {
            "--auto-join replaces this member only if another member in --initial-cluster \
             responds and confirms that this member has run before"
        }
        false => "If the cluster has quorum, --auto-join can replace the member automatically",
    };
    format!("{}. {automatic}", commands(own, config))
}

/// A membership change needs a quorum, which may have been lost with this member's data.
pub(super) const WITHOUT_QUORUM: &str = "If half or more of the voting members have lost their \
     data, you must restore quorum before you can replace a member: stop every member, then start \
     the one with the newest data once with --force-new-cluster, which removes the others from \
     the cluster";

pub(super) fn commands(own: MemberId, config: &Config) -> String {
    let add = how_to_add(config);
    let wal = if config.wal_dir.is_some() { " and an empty --wal-dir" } else { "" };
    format!(
        "replace the member: run `drystone ctl member replace {}`, and start the member with an \
         empty data directory{wal} and --join set to a running member's client URL. In mixed \
         mode, or with etcd's tools, run `etcdctl member remove {own}`, then {add}. \
         {WITHOUT_QUORUM}",
        shell_word(&config.name)
    )
}

/// The steps that add this member to a running cluster.
pub(super) fn how_to_add(config: &Config) -> String {
    format!(
        "`etcdctl member add {} --peer-urls={}`, and start the member with an empty data \
         directory{}, --initial-cluster-state=existing and the --initial-cluster value that the \
         command prints",
        shell_word(&config.name),
        shell_word(config.initial_advertise_peer_urls.join(",")),
        if config.wal_dir.is_some() { ", an empty --wal-dir" } else { "" },
    )
}

/// The member that the files of the log name.
fn log_owner(layout: &Layout) -> anyhow::Result<Option<Identity>> {
    let nobody = Identity { cluster: ClusterId(0), member: MemberId(0) };
    match Wal::inspect(&*layout.log_disk(), layout.wal(), nobody, LogIndex(u64::MAX)) {
        Err(drystone_wal::Error::Foreign { found, .. }) => Ok(Some(found)),
        read => Ok(read.map(|_| None)?),
    }
}

/// A member publishes its client URLs at its first start.
pub(crate) fn was_started(member: &drystone_peer::MemberInfo) -> bool {
    !member.client_urls.is_empty()
}

/// The error for a member that the cluster knows but that has no log.
pub(crate) fn lost_its_data(own: MemberId, config: &Config) -> String {
    format!(
        "member {own} has already been bootstrapped, but there is no WAL in {}: its data was \
         lost. Restore the original data directory, or {}",
        config.wal_path().display(),
        how_to_replace(own, config)
    )
}
