//! A member that has lost a part of its data, and what its operator can do.

use drystone_backend::BackendError;
use drystone_config::Config;
use drystone_datadir::{Layout, StoredIdentity};
use drystone_machine::MachineError;
use drystone_member::start::{Loss, ResumeError};
use drystone_types::{ClusterId, LogIndex, MemberId};
use drystone_wal::{Identity, Wal};
use std::error::Error;

/// The error of a start that has found damage, with what an operator can do.
#[derive(Debug, thiserror::Error)]
#[error("{what}. {advice}")]
pub(crate) struct Damaged {
    pub(crate) what: String,
    advice: String,
}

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

    /// Whether `--auto-join` may remove what is left. Not without an owner, and not data that the
    /// running cluster has never had.
    pub(super) fn may_be_discarded(&self) -> bool {
        self.owner.is_some() && self.loss != Loss::History
    }

    /// The error for the operator.
    pub(super) fn into_error(self, config: &Config, layout: &Layout) -> anyhow::Error {
        let (stores, log) = (layout.stores(), layout.wal().display());
        let (stores, data_dir) = (stores.display(), config.data_dir.display());
        let what = match self.loss {
            Loss::Identity => format!(
                "{log} holds a log, but the data directory does not identify its member: {} is \
                 missing. Put the data directory back to where it was. A member that starts again \
                 without its data needs that log removed too",
                layout.identity_path().display()
            ),
            Loss::Log => format!(
                "{stores} holds a store, but there is no log for it in {log}. Put the log back to \
                 where it was. If no other member has the data, save what the store holds with \
                 `drystone utl export --data-dir {data_dir} FILE`, and restore that"
            ),
            Loss::EndOfLog => format!(
                "the log in {log} and the store in {stores} do not match: the log ends before the \
                 store. Restore both from the same time"
            ),
            Loss::History => format!(
                "this member ran alone, but its id belongs to a cluster that has other members and is \
                 running. It had lost its data, or was restored while they ran on; what it \
                 acknowledged alone is not in that cluster. To keep this data instead, stop those \
                 members for good and remove {}",
                layout.stale_path().display()
            ),
            _ => format!(
                "the store in {stores} is missing or older than the log in {log}, and the log cannot \
                 rebuild it; the entries between are lost. Put the store back to where it was, or \
                 restore a backup"
            ),
        };
        match self.owner {
            Some(owner) => {
                let replace = match self.may_be_discarded() {
                    true => how_to_replace(owner.member, config),
                    false => {
                        commands(owner.member, config) + ". --auto-join does not remove this data"
                    }
                };
                let advice = format!("If the cluster runs on, {replace}");
                // With damage at the end of its list of files, RocksDB opens an older state. A store that
                // is missing is more likely a disk that is not mounted.
                if self.loss == Loss::Store && layout.has_any_store() {
                    return Damaged { what, advice }.into();
                }
                anyhow::anyhow!("{what}. {advice}")
            }
            None => anyhow::anyhow!(what),
        }
    }
}

/// Adds to the error of a start what the operator can do, if a file is damaged.
pub(super) fn advise_on_damage(
    error: anyhow::Error,
    config: &Config,
    layout: &Layout,
) -> anyhow::Error {
    let (in_log, in_store) = (error.chain().any(is_in_log), error.chain().any(is_in_store));
    let identity = layout.identity().ok().flatten();
    let Some(identity) = identity.filter(|_| in_log || in_store) else { return error };
    let (log, data_dir) = (layout.wal().display(), config.data_dir.display());
    let export = format!(
        ", or move {log} away and save what the store holds with `drystone utl export --data-dir \
         {data_dir} FILE`"
    );
    let advice = format!(
        "If the cluster runs on, {}. With --auto-join it is enough to move the damaged \
         data away. If no other member has the data, restore a backup{}",
        commands(identity.owner.member, config),
        if in_log { &export } else { "" },
    );
    Damaged { what: format!("{error:#}"), advice }.into()
}

fn is_in_log(error: &(dyn Error + 'static)) -> bool {
    let error = match error.downcast_ref() {
        Some(ResumeError::Log(error)) => Some(error),
        _ => error.downcast_ref(),
    };
    matches!(error, Some(drystone_wal::Error::Corrupt { .. }))
}

pub(crate) fn is_in_store(error: &(dyn Error + 'static)) -> bool {
    // These errors are transparent, so the chain does not have what they wrap.
    let of_machine = match error.downcast_ref() {
        Some(ResumeError::Machine(error)) => Some(error),
        _ => error.downcast_ref(),
    };
    let error = match of_machine {
        Some(MachineError::Store(drystone_mvcc::Error::Corrupt { .. })) => return true,
        Some(
            MachineError::Backend(error)
            | MachineError::Store(drystone_mvcc::Error::Backend(error)),
        ) => Some(error),
        _ => error.downcast_ref(),
    };
    matches!(error, Some(BackendError::Corrupt { .. }))
}

/// The commands that replace a member, and what `--auto-join` would do.
pub(super) fn how_to_replace(own: MemberId, config: &Config) -> String {
    let automatic = match config.auto_join {
        true => {
            "--auto-join does this only if another member of --initial-cluster responds and knows \
             that this one has run"
        }
        false => "With --auto-join this happens automatically",
    };
    format!("{}. {automatic}", commands(own, config))
}

pub(super) fn commands(own: MemberId, config: &Config) -> String {
    format!(
        "replace the member: etcdctl member remove {own}, then etcdctl member add {} \
         --peer-urls={}, and start it with an empty data directory{} and \
         --initial-cluster-state=existing",
        config.name,
        config.initial_advertise_peer_urls.join(","),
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
        "member {own} has already been bootstrapped, but {} holds no log: its data was lost. \
         Restore the data directory as it was; or {}",
        config.wal_path().display(),
        how_to_replace(own, config)
    )
}
