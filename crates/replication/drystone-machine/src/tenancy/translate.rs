//! Between what a tenant sees and what the store has: the prefix of keys, and the ids of leases.

use crate::tenancy::Tenant;
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::compare::{CompareResult, TargetUnion};
use drystone_api::etcdserverpb::{self as pb, request_op::Request};
use drystone_api::raw::{self, response_op::Response};
use drystone_mvcc::KeyValue;
use drystone_probe::mutant;
use drystone_types::prefix_end;
use prost::Message as _;

/// The `range_end` of all keys from one on, and the first key that there can be.
const ZERO: &[u8] = b"\0";

/// A valid request of a tenant.
pub trait ToStore {
    /// Gives it the keys and leases that it means in the store.
    ///
    /// # Errors
    /// For a request that has no meaning there.
    fn to_store(&mut self, tenant: &Tenant) -> Result<(), EtcdError>;
}

/// An answer to a tenant.
pub trait ToTenant {
    /// Gives it the keys and leases that the tenant knows.
    ///
    /// # Errors
    /// [`EtcdError::PermissionDenied`] if it has a key that is not the tenant's.
    fn to_tenant(&mut self, tenant: &Tenant) -> Result<(), EtcdError>;
}

fn key_to_store(key: &mut Bytes, tenant: &Tenant) {
    // To a watch the empty key is the first one. The prefix alone is no key of the tenant.
    let own = if key.is_empty() { ZERO } else { &key[..] };
    *key = [tenant.prefix.as_bytes(), own].concat().into();
}

fn range_to_store(key: &mut Bytes, end: &mut Bytes, tenant: &Tenant) {
    key_to_store(key, tenant);
    if end == ZERO {
        *end = prefix_end(tenant.prefix.as_bytes()).expect("a prefix ends with a slash").into();
    } else if !end.is_empty() && !mutant!("machine.range_end_without_prefix") {
        key_to_store(end, tenant);
    }
}

macro_rules! with_a_range {
    ($($message:ident),*) => {$(
        impl ToStore for pb::$message {
            fn to_store(&mut self, tenant: &Tenant) -> Result<(), EtcdError> {
                range_to_store(&mut self.key, &mut self.range_end, tenant);
                Ok(())
            }
        }
    )*};
}
with_a_range!(DeleteRangeRequest, WatchCreateRequest);

impl ToStore for pb::RangeRequest {
    fn to_store(&mut self, tenant: &Tenant) -> Result<(), EtcdError> {
        if tenant.end_of_gap(self.revision).is_some() {
            return Err(EtcdError::Compacted);
        }
        range_to_store(&mut self.key, &mut self.range_end, tenant);
        Ok(())
    }
}

macro_rules! with_a_lease {
    ($($message:ident),*) => {$(
        impl ToStore for pb::$message {
            fn to_store(&mut self, tenant: &Tenant) -> Result<(), EtcdError> {
                self.id = tenant.translate_lease(self.id);
                Ok(())
            }
        }
    )*};
}
with_a_lease!(LeaseGrantRequest, LeaseRevokeRequest, LeaseKeepAliveRequest, LeaseTimeToLiveRequest);

impl ToStore for pb::PutRequest {
    fn to_store(&mut self, tenant: &Tenant) -> Result<(), EtcdError> {
        key_to_store(&mut self.key, tenant);
        self.lease = tenant.translate_lease(self.lease);
        Ok(())
    }
}

impl ToStore for pb::Compare {
    fn to_store(&mut self, tenant: &Tenant) -> Result<(), EtcdError> {
        range_to_store(&mut self.key, &mut self.range_end, tenant);
        let is_order = matches!(self.result(), CompareResult::Greater | CompareResult::Less);
        match &mut self.target_union {
            // Ids keep their signs in the store, but not their order.
            Some(TargetUnion::Lease(id)) if is_order && *id != 0 => {
                return Err(EtcdError::TenantLeaseOrder);
            }
            Some(TargetUnion::Lease(id)) => *id = tenant.translate_lease(*id),
            _ => {}
        }
        Ok(())
    }
}

impl ToStore for pb::TxnRequest {
    /// Recurses as deep as the request is nested, which the decoder limits.
    fn to_store(&mut self, tenant: &Tenant) -> Result<(), EtcdError> {
        self.compare.iter_mut().try_for_each(|compare| compare.to_store(tenant))?;
        let ops = self.success.iter_mut().chain(&mut self.failure);
        ops.filter_map(|op| op.request.as_mut()).try_for_each(|op| match op {
            Request::RequestRange(range) => range.to_store(tenant),
            Request::RequestPut(put) => put.to_store(tenant),
            Request::RequestDeleteRange(delete) => delete.to_store(tenant),
            Request::RequestTxn(txn) => txn.to_store(tenant),
        })
    }
}

fn key_to_tenant(key: &mut Bytes, tenant: &Tenant) -> Result<(), EtcdError> {
    let own = key.strip_prefix(tenant.prefix.as_bytes()).ok_or(EtcdError::PermissionDenied)?;
    *key = key.slice_ref(own);
    Ok(())
}

/// [`ToTenant`] for encoded pairs.
///
/// # Errors
/// As [`ToTenant::to_tenant`].
pub fn pairs_to_tenant<'a>(
    pairs: impl IntoIterator<Item = &'a mut Bytes>,
    tenant: &Tenant,
) -> Result<(), EtcdError> {
    for encoded in pairs {
        let mut pair = KeyValue::decode(encoded).map_err(|_| EtcdError::Corrupt)?;
        key_to_tenant(&mut pair.key, tenant)?;
        pair.lease = tenant.translate_lease(pair.lease);
        *encoded = pair.encode();
    }
    Ok(())
}

fn event_to_tenant(encoded: &mut Bytes, tenant: &Tenant) -> Result<(), EtcdError> {
    let mut event = raw::Event::decode(encoded.clone()).map_err(|_| EtcdError::Corrupt)?;
    pairs_to_tenant(event.kv.iter_mut().chain(&mut event.prev_kv), tenant)?;
    *encoded = event.encode_to_vec().into();
    Ok(())
}

impl ToTenant for raw::RangeResponse {
    fn to_tenant(&mut self, tenant: &Tenant) -> Result<(), EtcdError> {
        pairs_to_tenant(&mut self.kvs, tenant)
    }
}

impl ToTenant for raw::PutResponse {
    fn to_tenant(&mut self, tenant: &Tenant) -> Result<(), EtcdError> {
        pairs_to_tenant(&mut self.prev_kv, tenant)
    }
}

impl ToTenant for raw::DeleteRangeResponse {
    fn to_tenant(&mut self, tenant: &Tenant) -> Result<(), EtcdError> {
        pairs_to_tenant(&mut self.prev_kvs, tenant)
    }
}

impl ToTenant for raw::TxnResponse {
    fn to_tenant(&mut self, tenant: &Tenant) -> Result<(), EtcdError> {
        let mut responses = self.responses.iter_mut().filter_map(|op| op.response.as_mut());
        responses.try_for_each(|response| match response {
            Response::ResponseRange(range) => range.to_tenant(tenant),
            Response::ResponsePut(put) => put.to_tenant(tenant),
            Response::ResponseDeleteRange(delete) => delete.to_tenant(tenant),
            Response::ResponseTxn(txn) => txn.to_tenant(tenant),
        })
    }
}

impl ToTenant for raw::WatchResponse {
    fn to_tenant(&mut self, tenant: &Tenant) -> Result<(), EtcdError> {
        self.events.iter_mut().try_for_each(|event| event_to_tenant(event, tenant))
    }
}

impl ToTenant for pb::LeaseGrantResponse {
    fn to_tenant(&mut self, tenant: &Tenant) -> Result<(), EtcdError> {
        self.id = tenant.translate_lease(self.id);
        Ok(())
    }
}

impl ToTenant for pb::LeaseTimeToLiveResponse {
    fn to_tenant(&mut self, tenant: &Tenant) -> Result<(), EtcdError> {
        self.id = tenant.translate_lease(self.id);
        self.keys.iter_mut().try_for_each(|key| key_to_tenant(key, tenant))
    }
}
