//! What a transfer needs from a cluster or a snapshot. Keys and lease IDs are as the tenant sees them.

#![expect(
    async_fn_in_trait,
    reason = "callers know the concrete types, and so whether the futures are `Send`"
)]

use drystone_api::drystonepb::Tenant;
use drystone_api::mvccpb::KeyValue;
use drystone_api::transferpb::{ChangesResponse, Description, Step, step::Action};
use std::collections::BTreeMap;
use std::time::Duration;

/// A result of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// Why a transfer has stopped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The tenant has changed or was compacted meanwhile. Starting over can succeed.
    #[error("{0}")]
    Changed(String),
    /// Anything else. The text is for the operator.
    #[error("{0}")]
    Failed(String),
}

/// Ascending keys, and whether more follow.
pub type Page = (Vec<KeyValue>, bool);

/// A set of keys that can be read in order.
pub trait Keys {
    /// The first keys from `start` on. A cluster reads each page at its newest revision.
    async fn page(&self, start: &[u8]) -> Result<Page>;
}

/// One tenant in one cluster. Implementations retry while a member is unavailable.
pub trait Site: Keys {
    /// The tenant's name.
    fn name(&self) -> &str;
    /// Its state and leases. With `scan`, also its fingerprint.
    async fn describe(&self, scan: bool) -> Result<Description>;
    /// A page of its history, from a revision on.
    async fn changes(&self, from: i64) -> Result<ChangesResponse>;
    /// Returns the cluster's revision after the step.
    async fn advance(&self, step: Step) -> Result<i64>;

    /// The most bytes of keys in one step.
    fn batch_bytes_max(&self) -> usize;
    /// A random number.
    fn random(&self) -> u64;
    /// The time since any fixed moment.
    fn now(&self) -> Duration;
    /// Reports what the transfer is doing.
    fn progress(&self, step: &'static str, count: u64);
}

/// The state that a restore or an import gives a tenant.
#[derive(Debug)]
pub struct Snapshot<K> {
    /// Each of their leases is in `leases`.
    pub keys: K,
    /// The granted TTLs, by lease ID.
    pub leases: BTreeMap<i64, i64>,
    /// The revision at which it was taken.
    pub revision: i64,
}

/// Sends the steps of one transfer to one cluster.
#[derive(Debug)]
pub struct Transfer<'a, S> {
    /// The cluster.
    pub site: &'a S,
    /// The transfer ID.
    pub id: u64,
}

impl<'a, S: Site> Transfer<'a, S> {
    /// A transfer with a new ID.
    pub fn new(site: &'a S) -> Self {
        Self { site, id: site.random() }
    }

    /// Takes a step that requires the tenant to have this version.
    pub async fn step_from(&self, tenant_version: u64, action: Action) -> Result<i64> {
        let name = self.site.name().to_owned();
        self.site
            .advance(Step { name, transfer_id: self.id, tenant_version, action: Some(action) })
            .await
    }

    /// Takes a step that continues this transfer.
    pub async fn step(&self, action: Action) -> Result<i64> {
        self.step_from(0, action).await
    }

    /// Describes the tenant, unless another transfer has taken it over.
    pub async fn describe(&self, scan: bool) -> Result<Description> {
        let found = self.site.describe(scan).await?;
        if found.transfer_id != self.id {
            let name = self.site.name();
            return Err(Error::Failed(format!(
                "another command has changed tenant {name}: wait for that command to finish, \
                 then try again"
            )));
        }
        Ok(found)
    }
}

/// The tenant's settings and version, if it exists.
#[must_use]
pub fn tenant_of(description: &Description) -> Option<&Tenant> {
    description.account.as_ref()?.tenant.as_ref()
}

/// Reads all keys, one page at a time.
pub(crate) struct Cursor<'a, K> {
    keys: &'a K,
    page: std::vec::IntoIter<KeyValue>,
    next_start: Option<Vec<u8>>,
}

impl<'a, K: Keys> Cursor<'a, K> {
    pub(crate) fn new(keys: &'a K) -> Self {
        Self { keys, page: Vec::new().into_iter(), next_start: Some(vec![0]) }
    }

    pub(crate) async fn next(&mut self) -> Result<Option<KeyValue>> {
        if self.page.len() == 0
            && let Some(start) = self.next_start.take()
        {
            let (pairs, has_more) = self.keys.page(&start).await?;
            if has_more {
                self.next_start = pairs.last().map(|last| [&last.key[..], b"\0"].concat());
            }
            self.page = pairs.into_iter();
        }
        Ok(self.page.next())
    }
}
