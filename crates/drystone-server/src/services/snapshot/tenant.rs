//! Sends a tenant the snapshot of its own data, within limits that are separate from root's.

use super::tenant_view::TenantView;
use super::{Item, produce, send_view};
use crate::member::paced::PacedView;
use crate::member::reader::Reader;
use crate::services::slots::{Eviction, Slot, Slots};
use drystone_access::Authority;
use drystone_api::errors::EtcdError;
use drystone_machine::tenancy::Tenancy as _;
use drystone_snapshot::tenant::STORAGE_VERSION;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// Concurrent downloads of all tenants. Each one occupies a blocking thread.
const DOWNLOADS_MAX: usize = 4;

/// Admits one download per tenant, so that no tenant can take all the threads.
#[derive(Debug)]
pub(super) struct Downloads {
    shared: Arc<Slots>,
    by_tenant: Mutex<BTreeMap<i64, Weak<Slots>>>,
}

impl Downloads {
    pub(super) fn new() -> Self {
        let shared = Slots::new("snapshot downloads of tenants", DOWNLOADS_MAX);
        Self { shared, by_tenant: Mutex::default() }
    }

    /// The tenant's own slot, and a shared one.
    pub(super) async fn admit(&self, tenant_id: i64) -> Result<[Slot; 2], Status> {
        let own = self.queue_of(tenant_id).acquire().await?;
        Ok([own, self.shared.acquire().await?])
    }

    fn queue_of(&self, tenant_id: i64) -> Arc<Slots> {
        let mut queues = self.by_tenant.lock();
        if let Some(queue) = queues.get(&tenant_id).and_then(Weak::upgrade) {
            return queue;
        }

        queues.retain(|_, queue| queue.strong_count() > 0);
        let queue = Slots::new("snapshot downloads of this tenant", 1);
        queues.insert(tenant_id, Arc::downgrade(&queue));
        queue
    }
}

/// Starts a download. It always has etcd's format, because a native snapshot is a copy of the whole store.
pub(super) async fn start(
    reader: &Reader,
    authority: &Authority,
    [own, shared]: [Slot; 2],
) -> Result<ReceiverStream<Item>, Status> {
    let tenant = authority.tenant().ok_or(EtcdError::PermissionDenied)?.clone();
    let cluster = reader.cluster.clone();
    let keys = reader.snapshot(authority)?.detach().map_err(crate::range::read_error)?;
    let store = reader.take_from_store(authority, |store| store.view()).await?;
    // An import that began after the permission check may have replaced some of these keys.
    if cluster.auth().tenant(&tenant.name).is_some_and(|now| now.state.import().is_some()) {
        return Err(EtcdError::TenantImporting.into());
    }

    let (name, id) = (tenant.name.clone(), tenant.id);
    let slot = own.clone();
    let mut messages = produce(shared, move |out| {
        let _own = slot;
        let view = TenantView::new(&tenant, cluster.id, &keys, &PacedView::new(&*store, &cluster))?;
        send_view(&cluster, &view, Some(STORAGE_VERSION), out)
    });

    let cluster = reader.cluster.clone();
    let metered = async_stream::try_stream! {
        while let Some(message) = messages.next().await.transpose()? {
            // A new rate or a removal also applies to a running download.
            let current = cluster.auth().tenant(&name).cloned();
            let current = current.filter(|it| it.id == id && !it.lifecycle().is_removed());
            let current = current.ok_or(EtcdError::PermissionDenied)?;
            cluster.wait_to_read(&current, message.blob.len()).await;
            yield message;
        }
    };
    // A download keeps deleted data on disk, so a tenant must keep up even if nobody waits.
    Ok(own.relay(Eviction::Always, metered))
}
