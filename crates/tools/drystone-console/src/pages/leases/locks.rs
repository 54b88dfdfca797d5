//! The locks and elections that the keys of leases form.

use crate::parts::{count, cut, key, table};
use crate::visit::Visit;
use bytes::Bytes;
use drystone_api::etcdserverpb::RangeRequest;
use drystone_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use drystone_api::mvccpb::KeyValue;
use drystone_common::owned::{Owned, owned};
use drystone_inspect::{Error, Result, Secrets};
use drystone_machine::tenancy::Tenant;
use drystone_types::prefix_end;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use maud::{Html, html};
use std::collections::{BTreeMap, BTreeSet};

const LOCKS_MAX: usize = 200;
/// Those that are named for one lock.
const WAITERS_MAX: usize = 5;
/// The oldest keys with the prefix of a lock that are read. Other keys may have that prefix too.
const QUEUE_KEYS_MAX: i64 = 1_000;
const VALUE_BYTES_MAX: usize = 80;
const CALLS_MAX: usize = 8;

/// Recognizes the keys of locks, as restores and reverts do.
pub(super) struct Locks {
    /// The IDs of tenants by their prefixes. A key ends with the lease ID that its client knows, and root sees
    /// another ID for a tenant's lease.
    tenants: BTreeMap<Vec<u8>, i64>,
}

impl Locks {
    pub(super) async fn new(visit: &Visit) -> Result<Self> {
        if visit.session.permissions().is_restricted {
            return Ok(Self { tenants: BTreeMap::new() });
        }

        let tenants = match visit.inspector().cluster()?.tenancy().await {
            // etcd has no tenants.
            Err(Error::Invalid(_)) => Vec::new(),
            tenancy => tenancy?.0.tenants,
        };
        let tenants = tenants.into_iter().map(|it| (it.prefix.into_bytes(), it.id.cast_signed()));
        Ok(Self { tenants: tenants.collect() })
    }

    /// The prefix of the lock that a key with this lease holds or awaits.
    fn name_of<'a>(&self, key: &'a [u8], lease: i64) -> Option<&'a [u8]> {
        let nearest = self.tenants.range(..=key.to_vec()).next_back();
        let tenant = nearest.filter(|(prefix, _)| key.starts_with(prefix));
        let known =
            tenant.map(|(_, id)| Tenant { id: *id, ..Tenant::default() }.translate_lease(lease));

        // Root can take a lock in a tenant's prefix too.
        let name =
            known.into_iter().chain([lease]).find_map(|id| match owned(key, id, |_| false) {
                Some(Owned::Lock { name }) => Some(name),
                _ => None,
            })?;
        // Go writes a negative ID with its sign.
        let name = if name.ends_with(b"/-") { &name[..name.len() - 1] } else { name };
        (!name.is_empty()).then_some(name)
    }

    /// One more than the table shows is enough to know that it is incomplete.
    pub(super) fn names_among(&self, keys: &[Bytes], lease: i64) -> Vec<Bytes> {
        let names = keys.iter().filter_map(|key| self.name_of(key, lease));
        names.take(LOCKS_MAX + 1).map(Bytes::copy_from_slice).collect()
    }

    pub(super) async fn table(&self, visit: &Visit, names: BTreeSet<Bytes>) -> Result<Html> {
        let reads = Vec::from_iter(names.iter().take(LOCKS_MAX).map(|name| self.row(visit, name)));
        let rows: Vec<_> = stream::iter(reads).buffered(CALLS_MAX).try_collect().await?;

        let titles = ["Name", "Held by lease", "Waiting, in order"];
        let empty = "None of these leases holds or is waiting for a lock.";
        Ok(html! {
            (table("Locks and elections", &titles, empty, html! { @for row in rows { (row) } }))
            @if names.len() > LOCKS_MAX {
                p.muted { "Only the first " (LOCKS_MAX) " locks are listed. To see another lock, open its key and follow the link to its lease." }
            }
        })
    }

    /// The oldest key holds the lock. Nothing if the lock has been released meanwhile.
    async fn row(&self, visit: &Visit, name: &Bytes) -> Result<Html> {
        let request = RangeRequest {
            key: name.clone(),
            range_end: prefix_end(name).unwrap_or_default().into(),
            sort_target: SortTarget::Create.into(),
            sort_order: SortOrder::Ascend.into(),
            limit: QUEUE_KEYS_MAX,
            ..Default::default()
        };
        let unknown = |why: &str| html! { tr { td { (key("keys", name, 0)) } td.muted colspan="2" { (why) } } };
        let oldest = match visit.inspector().cluster()?.range(request).await {
            Err(error) if error.is_denied() => {
                return Ok(unknown("You may not read all of its keys."));
            }
            oldest => oldest?,
        };

        let lock_of = |pair: &KeyValue| self.name_of(&pair.key, pair.lease).map(<[u8]>::to_vec);
        let is_queued = |pair: &&KeyValue| lock_of(pair).is_some_and(|lock| *name == lock);
        let queue = Vec::from_iter(oldest.kvs.iter().filter(is_queued));
        let Some(first) = queue.first() else {
            let why = "Too many other keys have this prefix to find its holder.";
            return Ok(if oldest.more { unknown(why) } else { Html::default() });
        };

        // etcd's recipe waits for every older key with the prefix, so also for a lock with a longer name.
        let older = oldest.kvs.iter().take_while(|pair| pair.key != first.key).find_map(lock_of);
        let waiting = if older.is_some() { &queue[..] } else { &queue[1..] };
        let owner = |pair: &KeyValue| {
            let value = drystone_values::decode(&pair.key, &pair.value, Secrets::Hidden).text;
            html! { p { (key("key", &pair.key, name.len())) " " span.key.muted { (cut(&value, VALUE_BYTES_MAX)) } } }
        };
        Ok(html! {
            tr {
                td { (key("keys", name, 0)) }
                td {
                    @if let Some(older) = &older { p.muted { "nobody, until " (key("keys", older, 0)) " is released" } }
                    @else { (owner(first)) }
                }
                td {
                    @for pair in waiting.iter().take(WAITERS_MAX) { (owner(pair)) }
                    @if oldest.more { p.muted { "at least " (count(waiting.len())) " in total" } }
                    @else if waiting.len() > WAITERS_MAX { p.muted { (count(waiting.len())) " in total" } }
                    @else if waiting.is_empty() { p.muted { "nobody" } }
                }
            }
        })
    }
}
