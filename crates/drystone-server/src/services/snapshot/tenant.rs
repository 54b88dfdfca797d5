//! Sends a tenant the snapshot of its own data, within limits that are separate from root's.

use super::tenant_view::TenantView;
use super::{Item, Outcome, channel, report, send_view};
use crate::member::cluster::Cluster;
use crate::member::paced::PacedView;
use crate::member::reader::Reader;
use drystone_access::Authority;
use drystone_api::errors::EtcdError;
use drystone_auth::Tenant;
use drystone_backend::Read;
use drystone_mvcc::Snapshot;
use drystone_snapshot::tenant::STORAGE_VERSION;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout};
use tonic::Status;

/// Concurrent downloads of all tenants. Each one occupies a blocking thread.
const DOWNLOADS_MAX: usize = 4;
/// A download keeps deleted data on disk and other tenants waiting. So its client has this long per
/// message on average, which is 32 KiB/s.
const MESSAGE_TIME: Duration = Duration::from_secs(1);
/// How far a client may fall behind that rate.
const LAG_MAX: Duration = Duration::from_secs(60);
const TOO_SLOW: &str =
    "the snapshot was canceled because the client read less than 32 KiB per second";

/// The tenant's own permit, and a shared one.
type Permits = [OwnedSemaphorePermit; 2];

/// Admits one download per tenant, so that no tenant can take all the threads.
#[derive(Debug)]
pub(crate) struct Downloads {
    shared: Arc<Semaphore>,
    by_tenant: Mutex<BTreeMap<i64, Weak<Semaphore>>>,
}

impl Downloads {
    pub(crate) fn new() -> Self {
        Self { shared: Arc::new(Semaphore::new(DOWNLOADS_MAX)), by_tenant: Mutex::default() }
    }

    pub(crate) async fn admit(&self, tenant_id: i64) -> Result<Permits, EtcdError> {
        let own = self.queue_of(tenant_id).acquire_owned().await.map_err(|_| EtcdError::Stopped)?;
        let shared = self.shared.clone().acquire_owned().await.map_err(|_| EtcdError::Stopped)?;
        Ok([own, shared])
    }

    fn queue_of(&self, tenant_id: i64) -> Arc<Semaphore> {
        let mut queues = self.by_tenant.lock();
        if let Some(queue) = queues.get(&tenant_id).and_then(Weak::upgrade) {
            return queue;
        }

        queues.retain(|_, queue| queue.strong_count() > 0);
        let queue = Arc::new(Semaphore::new(1));
        queues.insert(tenant_id, Arc::downgrade(&queue));
        queue
    }
}

/// Starts a download. It always has etcd's format, because a native snapshot is a copy of the whole store.
pub(crate) fn start(
    reader: &Reader,
    authority: &Authority,
    permits: Permits,
) -> Result<mpsc::Receiver<Item>, Status> {
    let tenant = authority.tenant().ok_or(EtcdError::PermissionDenied)?.clone();
    let cluster = reader.cluster.clone();
    let keys = reader.snapshot(authority)?.detach().map_err(crate::range::read_error)?;
    let store = cluster.view().backend(authority)?.view();
    let store = store.map_err(|error| Status::internal(error.to_string()))?;
    // An import that began after the permission check may have replaced some of these keys.
    if cluster.auth().tenant(&tenant.name).is_some_and(|now| now.state.import().is_some()) {
        return Err(EtcdError::TenantImporting.into());
    }

    let (unmetered, messages) = channel();
    let (out, stream) = channel();
    tokio::spawn(relay(cluster.clone(), tenant.clone(), messages, out));
    tokio::task::spawn_blocking(move || {
        report(send(&cluster, &tenant, &keys, &*store, &unmetered), &unmetered);
        drop(permits);
    });
    Ok(stream)
}

fn send(
    cluster: &Cluster,
    tenant: &Tenant,
    keys: &Snapshot,
    store: &dyn Read,
    out: &mpsc::Sender<Item>,
) -> anyhow::Result<Outcome> {
    let view = TenantView::new(tenant, cluster.id, keys, &PacedView::new(store, cluster))?;
    send_view(cluster, &view, Some(STORAGE_VERSION), out)
}

/// Passes messages on at the tenant's read rate. Dropping `messages` stops the thread that writes them.
async fn relay(
    cluster: Arc<Cluster>,
    tenant: Arc<Tenant>,
    mut messages: mpsc::Receiver<Item>,
    out: mpsc::Sender<Item>,
) {
    let mut allowance = LAG_MAX;
    let failure = loop {
        let Some(item) = messages.recv().await else { return };
        // A new rate or a removal also applies to a running download.
        let current = cluster.auth().tenant(&tenant.name).cloned();
        let Some(current) = current.filter(|it| it.id == tenant.id && !it.lifecycle().is_removed())
        else {
            break Status::from(EtcdError::PermissionDenied);
        };
        let bytes = item.as_ref().map_or(0, |message| message.blob.len());
        cluster.wait_to_read(&current, bytes).await;

        let began = Instant::now();
        match timeout(allowance, out.send(item)).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) => return,
            Err(_) => break Status::deadline_exceeded(TOO_SLOW),
        }
        allowance = (allowance.saturating_sub(began.elapsed()) + MESSAGE_TIME).min(LAG_MAX);
    };

    drop((messages, cluster));
    let _ = out.send(Err(failure)).await;
}
