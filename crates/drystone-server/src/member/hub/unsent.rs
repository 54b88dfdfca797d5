//! Counts, per tenant, the bytes that have left the hub and that its streams have not sent yet.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The accounts by tenant ID.
#[derive(Debug, Default)]
pub(super) struct Accounts(HashMap<i64, Account>);

impl Accounts {
    pub(super) fn open(&mut self, tenant: i64) -> Account {
        // Accounts without streams or charges are dropped before the map grows.
        if self.0.len() == self.0.capacity() && !self.0.contains_key(&tenant) {
            self.0.retain(|_, account| Arc::strong_count(&account.0) > 1);
        }
        self.0.entry(tenant).or_default().clone()
    }

    pub(super) fn bytes_of(&self, tenant: i64) -> usize {
        self.0.get(&tenant).map_or(0, Account::bytes)
    }
}

/// The unsent bytes of one tenant.
#[derive(Clone, Debug, Default)]
pub(super) struct Account(Arc<AtomicUsize>);

impl Account {
    pub(super) fn bytes(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn charge(&self, bytes: usize) -> Charge {
        self.0.fetch_add(bytes, Ordering::Relaxed);
        Charge { account: self.clone(), bytes }
    }
}

/// Bytes that count towards an account until this is dropped.
#[derive(Debug)]
pub(crate) struct Charge {
    account: Account,
    bytes: usize,
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.account.0.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
