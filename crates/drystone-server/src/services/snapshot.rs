//! Maintenance.Snapshot: a snapshot in etcd's format, or an archive in Drystone's own.

mod checkpoint_archive;
mod tenant;
mod tenant_view;

use crate::member::cluster::Cluster;
use crate::member::paced::PacedView;
use crate::member::reader::Reader;
use crate::services::authorizer::Authorizer;
use crate::services::slots::{Eviction, Slot, Slots, WAITING_MAX};
use bytes::Bytes;
use checkpoint_archive::Checkpoint;
use drystone_access::Caller;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{SnapshotRequest, SnapshotResponse};
use drystone_backend::{Backend, Read};
use drystone_snapshot::Export;
use sha2::{Digest, Sha256};
use std::io::{self, Write};
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// Size of one message, as in etcd.
pub(crate) const MESSAGE_BYTES: usize = 32 << 10;
/// Concurrent downloads of the whole store. Each one occupies a blocking thread until its client is done.
const DOWNLOADS_MAX: usize = 8;

/// An item of the stream.
pub(crate) type Item = Result<SnapshotResponse, Status>;

/// The slots for downloads. Tenants have their own, so that they cannot delay a backup of the cluster.
#[derive(Debug)]
pub(crate) struct Downloads {
    whole: Arc<Slots>,
    tenants: tenant::Downloads,
}

impl Default for Downloads {
    fn default() -> Self {
        let whole = Slots::new("snapshot downloads", DOWNLOADS_MAX);
        Self { whole, tenants: tenant::Downloads::new() }
    }
}

impl Downloads {
    pub(crate) fn of_whole_store(&self) -> usize {
        self.whole.in_use()
    }

    /// Starts a download once it has a slot. Several backup tools may start at the same minute.
    pub(crate) async fn start(
        &self,
        reader: &Reader,
        authorizer: &Authorizer,
        caller: &Caller,
    ) -> Result<ReceiverStream<Item>, Status> {
        let authorize = || authorizer.authorize(caller, SnapshotRequest {});
        let (_, authority) = authorize().await?.into_parts();
        caller.memory().inspect(|memory| memory.allow_pauses());
        if let Some(tenant) = authority.tenant() {
            let slots = self.tenants.admit(tenant.id).await?;
            // The tenant may have been moved or removed during the wait.
            let (_, authority) = authorize().await?.into_parts();
            return tenant::start(reader, &authority, slots).await;
        }

        let slot = self.whole.acquire().await?;
        let cluster = reader.cluster.clone();
        let messages = if cluster.config.native_snapshot {
            let make = move |store: &dyn Backend| Ok(Checkpoint::make(&cluster, store));
            let made = reader.take_from_store(&authority, make).await?;
            produce(slot.clone(), move |out| made?.send(out))
        } else {
            let view = reader.take_from_store(&authority, |store| store.view()).await?;
            let version = drystone_datadir::version::storage(&cluster.membership());
            produce(slot.clone(), move |out| send_view(&cluster, &*view, version.as_deref(), out))
        };

        // The data was taken with permission. A caller who has lost it since only has to give way to others.
        let (cluster, own) = (reader.cluster.clone(), slot.clone());
        let messages = messages.map(move |message| {
            if own.is_wanted() && authority.holds(&cluster.auth()).is_err() {
                return Err(EtcdError::PermissionDenied.into());
            }
            message
        });
        Ok(slot.relay(Eviction::WhenOthersWait, messages))
    }
}

/// Runs `send` on a thread, where it blocks on the disk and on the client. Dropping the stream stops it.
fn produce(
    slot: Slot,
    send: impl FnOnce(&mpsc::Sender<Item>) -> anyhow::Result<Outcome> + Send + 'static,
) -> ReceiverStream<Item> {
    let (out, messages) = mpsc::channel(WAITING_MAX);
    tokio::task::spawn_blocking(move || {
        report(send(&out), &out);
        drop(slot);
    });
    ReceiverStream::new(messages)
}

/// Logs how a download ended. A failure ends the stream with an error.
fn report(outcome: anyhow::Result<Outcome>, out: &mpsc::Sender<Item>) {
    match outcome {
        Ok(Outcome::Complete { bytes }) => {
            tracing::info!(bytes, "sent a snapshot to a client");
        }
        Ok(Outcome::ClientGone) => {
            tracing::info!("a client canceled a snapshot download");
        }
        Err(error) => {
            tracing::error!(error = format!("{error:#}"), "failed to send a snapshot to a client");
            let _ = out.blocking_send(Err(Status::internal(format!("{error:#}"))));
        }
    }
}

/// Streams a view as etcd's database.
fn send_view(
    cluster: &Cluster,
    view: &dyn Read,
    version: Option<&str>,
    out: &mpsc::Sender<Item>,
) -> anyhow::Result<Outcome> {
    let view = PacedView::new(view, cluster);
    let export = Export::plan(&view, version)?;
    let mut messages = Messages::new(out, export.database_bytes(), version.unwrap_or_default());
    match export.write_database(&view, &mut messages) {
        Err(_) if messages.is_client_gone() => Ok(Outcome::ClientGone),
        written => Ok(written.map(|()| messages.finish())?),
    }
}

/// How a download ended.
pub(crate) enum Outcome {
    /// The client has everything.
    Complete {
        /// Without the digest.
        bytes: u64,
    },
    /// The client cancelled the call.
    ClientGone,
}

/// Splits a snapshot into messages and computes its digest.
pub(crate) struct Messages<'a> {
    out: &'a mpsc::Sender<Item>,
    version: &'a str,
    buffer: Vec<u8>,
    bytes: u64,
    remaining: u64,
    digest: Sha256,
    client_gone: bool,
}

impl<'a> Messages<'a> {
    /// For a snapshot of `bytes`, without the digest.
    pub(crate) fn new(out: &'a mpsc::Sender<Item>, bytes: u64, version: &'a str) -> Self {
        let buffer = Vec::with_capacity(MESSAGE_BYTES);
        let digest = Sha256::new();
        Self { out, version, buffer, bytes, remaining: bytes, digest, client_gone: false }
    }

    /// True when nobody takes the messages any more.
    pub(crate) fn is_client_gone(&self) -> bool {
        self.client_gone
    }

    pub(crate) fn put(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() && !self.client_gone {
            let (now, later) = bytes.split_at(bytes.len().min(MESSAGE_BYTES - self.buffer.len()));
            self.buffer.extend_from_slice(now);
            bytes = later;
            if self.buffer.len() == MESSAGE_BYTES {
                self.send();
            }
        }
    }

    fn send(&mut self) {
        self.digest.update(&self.buffer);
        self.remaining = self.remaining.saturating_sub(self.buffer.len() as u64);
        let blob = std::mem::replace(&mut self.buffer, Vec::with_capacity(MESSAGE_BYTES));
        self.message(self.remaining, blob.into());
    }

    fn message(&mut self, remaining_bytes: u64, blob: Bytes) {
        let version = self.version.to_owned();
        let message = SnapshotResponse { header: None, remaining_bytes, blob, version };
        self.client_gone |= self.out.blocking_send(Ok(message)).is_err();
    }

    /// Sends what is left, and the digest of everything as the last message.
    pub(crate) fn finish(mut self) -> Outcome {
        if !self.buffer.is_empty() {
            self.send();
        }
        let digest = Bytes::copy_from_slice(&self.digest.clone().finalize());
        self.message(0, digest);
        if self.client_gone { Outcome::ClientGone } else { Outcome::Complete { bytes: self.bytes } }
    }
}

impl Write for Messages<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.put(bytes);
        if self.client_gone { Err(io::ErrorKind::BrokenPipe.into()) } else { Ok(bytes.len()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
