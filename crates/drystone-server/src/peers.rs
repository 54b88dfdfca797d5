//! Handles the raft messages and snapshots of other members.

mod requests;

use crate::member::inbox::INBOX_MAX;
use crate::member::inputs::Input;
use crate::member::snapshots::{outgoing, remove_outgoing, room};
use crate::migration::programs::refusal;
use crate::migration::snapshots::Converter;
use crate::repair::proof::Prover;
use crate::services::Services;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::alarm_request::AlarmAction;
use drystone_datadir::{Layout, move_folder};
use drystone_machine::Alarm;
use drystone_member::reconfigure::can_confirm_removal;
use drystone_peer::requests::Parts;
use drystone_peer::{
    ApiVersion, EtcdSnapshots, Inbox, SnapshotFile, SnapshotSource, Snapshots, StepRefused,
    Transfer,
};
use drystone_raft::Message;
use drystone_types::{Entry, LogIndex, MemberId};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

/// The handler of the transport. The reference is weak, because the transport is reachable from the
/// services.
pub(crate) struct PeerHandler {
    pub(crate) services: Weak<Services>,
    pub(crate) layout: Layout,
    pub(crate) prover: Prover,
}

impl PeerHandler {
    pub(crate) fn into_parts(self) -> Parts {
        let all = Arc::new(self);
        Parts {
            inbox: all.clone(),
            snapshots: all.clone(),
            view: all.clone(),
            lineage: all.clone(),
            leases: all.clone(),
            hashes: all.clone(),
            changes: all.clone(),
            recovery: all,
        }
    }

    fn services(&self) -> Result<Arc<Services>, StepRefused> {
        self.services.upgrade().ok_or(StepRefused::Stopped)
    }

    fn send(&self, input: Input) -> Result<(), StepRefused> {
        self.services()?.proposer.consensus.offer(input, INBOX_MAX).map_err(step_refused)
    }
}

fn step_refused(error: EtcdError) -> StepRefused {
    if error == EtcdError::Stopped { StepRefused::Stopped } else { StepRefused::Full }
}

impl Inbox for PeerHandler {
    fn step(&self, message: Message) -> Result<(), StepRefused> {
        self.services()?
            .proposer
            .consensus
            .submit(Input::Peer(message), INBOX_MAX)
            .map_err(step_refused)
    }

    fn report_unreachable(&self, id: MemberId) {
        // This is only a hint and may be lost.
        let _ = self.send(Input::Unreachable(id));
    }

    fn report_disconnected(&self, id: MemberId) {
        // If this is lost, an election timeout passes.
        let _ = self.send(Input::disconnected(id));
    }

    fn report_snapshot(&self, id: MemberId, delivered: bool) {
        // This must not be lost: raft sends nothing else to that member before.
        let Ok(services) = self.services() else { return };
        remove_outgoing(&services.cluster.layout, id);
        services.proposer.consensus.send(Input::SnapshotSent(id, delivered));

        // etcd does not advance its applied index for a snapshot. Until the next entry it believes that it is far
        // behind and refuses all proposals, including the one that it needs to start serving.
        if delivered && services.cluster.is_open_to_etcd() {
            let _ = services.proposer.propose_own_alarm(AlarmAction::Get, Alarm::NoSpace);
        }
    }

    fn is_damaged(&self, entry: &Entry) -> bool {
        drystone_machine::seal::is_broken(&entry.data)
    }

    fn is_removed(&self, id: MemberId) -> bool {
        self.services().is_ok_and(|services| services.cluster.view().membership.is_removed(id))
    }

    fn refuses_etcd(&self, version: ApiVersion) -> Option<String> {
        match self.services() {
            Ok(services) => refusal(&services.cluster.membership(), version),
            Err(stopped) => Some(stopped.to_string()),
        }
    }

    fn removed_from_cluster(&self, peer: MemberId) {
        let Ok(services) = self.services() else { return };
        let lifecycle = &services.cluster.lifecycle;
        if can_confirm_removal(&services.cluster.membership(), peer) {
            lifecycle.removal_confirmed.send_replace(true);
        }

        // Lineages cannot be compared in mixed mode, or before a new cluster's log is replayed.
        let is_first_report = !*lifecycle.left.borrow();
        if is_first_report && (!lifecycle.is_ready() || services.cluster.is_open_to_etcd()) {
            tracing::warn!(
                "if this member was removed by --force-new-cluster, keep a copy of its data \
                 directory: it may have writes that the cluster lacks"
            );
        }
        lifecycle.leave();
    }
}

impl Snapshots for PeerHandler {
    fn transferred(&self, transfer: &Transfer) {
        if let Ok(services) = self.services() {
            services.cluster.metrics.transferred(transfer);
        }
    }

    fn snapshot_dir(&self) -> PathBuf {
        self.layout.snapshots()
    }

    fn snapshot_room(&self) -> io::Result<Option<u64>> {
        room(&self.layout).map(Some)
    }

    fn for_etcd(&self) -> Option<Box<dyn EtcdSnapshots>> {
        let cluster = self.services().ok()?.cluster.clone();
        cluster.is_open_to_etcd().then(|| Box::new(Converter::new(cluster)) as _)
    }

    fn open_snapshot(&self, message: &Message) -> io::Result<SnapshotSource> {
        let index = message
            .snapshot
            .as_ref()
            .ok_or_else(|| io::Error::other("the message has no snapshot"))?
            .index;
        let dir = outgoing(&self.layout, index, message.to);
        let mut files = Vec::new();
        for entry in std::fs::read_dir(&dir)? {
            let entry = entry?;
            let name = entry
                .file_name()
                .into_string()
                .map_err(|name| io::Error::other(format!("{name:?} is not a valid file name")))?;
            files.push(SnapshotFile { name, path: entry.path(), bytes: entry.metadata()?.len() });
        }
        files.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(SnapshotSource { files, guard: Box::new(()) })
    }

    fn snapshot_received(&self, message: Message, dir: PathBuf) -> Result<(), StepRefused> {
        let services = self.services()?;
        let index = message.snapshot.as_ref().map_or(LogIndex(0), |snapshot| snapshot.index);
        if index.0 <= services.cluster.applied.index() {
            return Err(StepRefused::Full);
        }
        let store = self.layout.store_at(index);
        if services.received.lock().contains_key(&index) {
            return Err(StepRefused::Full);
        }

        self.layout.own_stores().map_err(|_| StepRefused::Stopped)?;
        move_folder(&dir, &store).map_err(|error| {
            tracing::error!(%error, "failed to store a received snapshot");
            StepRefused::Stopped
        })?;
        services.received.lock().insert(index, store);
        self.send(Input::Peer(message))
    }
}
