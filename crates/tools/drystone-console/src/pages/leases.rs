//! Leases, and the locks and elections that their keys form.

use crate::parts::{count, cut, key, live, table};
use crate::visit::Visit;
use drystone_api::etcdserverpb::lease_client::LeaseClient;
use drystone_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use drystone_api::etcdserverpb::{LeaseLeasesRequest, LeaseTimeToLiveRequest, RangeRequest};
use drystone_api::mvccpb::KeyValue;
use drystone_client::{Client, Code};
use drystone_go::format_duration;
use drystone_inspect::{Result, Secrets};
use drystone_types::prefix_end;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use maud::{Html, html};
use std::collections::BTreeSet;
use std::time::Duration;

const REFRESH_MS: u32 = 3_000;
/// On one page.
const LEASES_MAX: usize = 100;
const LOCKS_MAX: usize = 100;
/// Keys that are named for a lease or a lock.
const KEYS_MAX: usize = 5;
const VALUE_BYTES_MAX: usize = 80;
const CALLS_MAX: usize = 8;
/// The keys of a lease cannot be read in pages. More than this are not shown.
const KEYS_BYTES_MAX: usize = 512 << 10;

pub(crate) async fn page(visit: &Visit) -> Result<Html> {
    let client = visit.client()?;
    let start = visit.number("start")?.unwrap_or(i64::MIN);
    let mut all = client.lease_leases(LeaseLeasesRequest {}).await?.leases;
    let title = format!("Leases: {}", count(all.len()));
    all.retain(|lease| {
        lease.id >= start && (!visit.has("id") || format!("{:x}", lease.id) == visit.text("id"))
    });
    all.sort_unstable_by_key(|lease| lease.id);
    let next = all.get(LEASES_MAX).map(|lease| lease.id.to_string());
    let leases =
        stream::iter(all).take(LEASES_MAX).map(|it| lease(client, it.id)).buffered(CALLS_MAX);
    let (leases, names): (Vec<_>, Vec<_>) = leases.try_collect().await?;
    let names = stream::iter(BTreeSet::from_iter(names.concat())).take(LOCKS_MAX);
    let locks: Vec<_> =
        names.map(|name| lock(visit, name)).buffered(CALLS_MAX).try_collect().await?;
    let empty = if visit.has("id") {
        "This lease has expired or been revoked."
    } else {
        "There are no leases."
    };
    let content = html! {
        @if visit.has("id") { .actions { span { "Filtered by lease " strong.key { (visit.text("id")) } } a.button href="./leases" { "Show all" } } }
        (table("Locks and elections", &["Name", "Held by lease", "Waiting, in order"], "None of the leases on this page holds or is waiting for a lock.", html! { @for row in locks { (row) } }))
        (table(&title, &["ID", "#Time left", "#Granted TTL", "Keys"], empty, html! { @for row in leases { (row) } }))
        @if let Some(next) = next { .actions { a.button rel="next" href=(visit.with(&[("start", &next)])) { "More leases" } } }
    };
    Ok(live(visit, REFRESH_MS, content))
}

/// Its row, and the prefixes of its locks. In etcd's recipes a key is the lock's name, a slash and the lease.
async fn lease(client: &Client, id: i64) -> Result<(Html, Vec<Vec<u8>>)> {
    let attempt = |transport, request| async move {
        LeaseClient::new(transport)
            .max_decoding_message_size(KEYS_BYTES_MAX)
            .lease_time_to_live(request)
            .await
    };
    let read =
        |keys| client.read_with("lease_time_to_live", LeaseTimeToLiveRequest { id, keys }, attempt);
    let (mut lease, remark) = match read(true).await {
        Err(error) if error.code() == Code::OutOfRange => (read(false).await?, "too many to list"),
        Err(error) if error.code() == Code::PermissionDenied => {
            (read(false).await?, "permission denied")
        }
        lease => (lease?, "none"),
    };
    lease.keys.sort_unstable();
    let hex = format!("{id:x}");
    let row = html! {
        tr {
            td.short { code { (hex) } }
            @for seconds in [lease.ttl, lease.granted_ttl] {
                td.number { (u64::try_from(seconds).map_or("expired".to_owned(), |it| format_duration(Duration::from_secs(it)))) }
            }
            td.wide {
                @for name in lease.keys.iter().take(KEYS_MAX) { p { (key("key", name, 0)) } }
                @if lease.keys.len() > KEYS_MAX { p.muted { "and " (count(lease.keys.len() - KEYS_MAX)) " more" } }
                @if lease.keys.is_empty() { p.muted { (remark) } }
            }
        }
    };
    let locks = lease
        .keys
        .iter()
        .filter_map(|key| key.strip_suffix(hex.as_bytes()))
        .filter(|it| it.ends_with(b"/"));
    Ok((row, locks.take(LOCKS_MAX).map(<[u8]>::to_vec).collect()))
}

/// The oldest key with the prefix holds the lock.
async fn lock(visit: &Visit, prefix: Vec<u8>) -> Result<Html> {
    let request = RangeRequest {
        key: prefix.clone().into(),
        range_end: prefix_end(&prefix).unwrap_or_default().into(),
        sort_target: SortTarget::Create.into(),
        sort_order: SortOrder::Ascend.into(),
        limit: 1 + KEYS_MAX as i64,
        ..Default::default()
    };
    let queue = match visit.inspector().cluster()?.range(request).await {
        Err(error) if error.is_denied() => Default::default(),
        queue => queue?,
    };
    let owner = |pair: &KeyValue| {
        let value = drystone_values::decode(&pair.key, &pair.value, Secrets::Hidden).text;
        html! { p { (key("key", &pair.key, prefix.len())) " " span.key.muted { (cut(&value, VALUE_BYTES_MAX)) } } }
    };
    Ok(html! {
        @if let [holder, waiting @ ..] = &queue.kvs[..] {
            tr {
                td { (key("keys", &prefix, 0)) }
                td { (owner(holder)) }
                td {
                    @for pair in waiting { (owner(pair)) }
                    @if queue.more { p.muted { (count(queue.count - 1)) " in total" } } @else if waiting.is_empty() { p.muted { "nobody" } }
                }
            }
        }
    })
}
