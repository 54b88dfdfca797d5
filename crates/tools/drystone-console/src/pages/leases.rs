//! Leases and their keys.

mod locks;

use crate::parts::{count, key, key_name, live_through_outage, notice, table};
use crate::visit::Visit;
use bytes::Bytes;
use drystone_api::etcdserverpb::lease_client::LeaseClient;
use drystone_api::etcdserverpb::{LeaseLeasesRequest, LeaseTimeToLiveRequest};
use drystone_client::{Client, Code, EtcdError};
use drystone_go::format_duration;
use drystone_inspect::{Error, Result};
use drystone_types::KeyRange;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use locks::Locks;
use maud::{Html, html};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

const REFRESH_MS: u32 = 3_000;
/// With more leases than one page lists, because each takes a request.
const SLOW_REFRESH_MS: u32 = 15_000;
/// On one page.
const LEASES_MAX: usize = 100;
/// The leases whose locks one page shows.
const SEARCHED_LEASES_MAX: usize = 2_000;
/// Keys that are named for a lease.
const KEYS_MAX: usize = 5;
const CALLS_MAX: usize = 8;
/// The keys of a lease cannot be read in pages. More than this are not shown.
const KEYS_BYTES_MAX: usize = 512 << 10;
/// The limits of a scan for the leases of a user's keys.
const SCAN_MAX: Duration = Duration::from_secs(2);
const SCANNED_LEASED_KEYS_MAX: usize = 20_000;
const FIRST_PAGE_KEYS: usize = 100;

/// The leases that a user can find.
#[derive(Default)]
struct Found {
    /// By ID. The keys are known only after a scan.
    leases: BTreeMap<i64, BTreeSet<Bytes>>,
    /// The user may not list leases, so these are the leases of its keys.
    is_scanned: bool,
    /// Where the scan has given up.
    unscanned_from: Option<Bytes>,
}

/// What is kept of a lease that exists.
struct Lease {
    id: i64,
    row: Html,
    /// `None` if it has too many keys to read.
    lock_names: Option<Vec<Bytes>>,
}

pub(crate) async fn page(visit: &Visit) -> Result<Html> {
    let found = find(visit).await;
    let is_large =
        found.as_ref().is_ok_and(|it| it.leases.len() > LEASES_MAX || it.unscanned_from.is_some());
    let content = async { content(visit, &found?).await }.await;
    live_through_outage(visit, if is_large { SLOW_REFRESH_MS } else { REFRESH_MS }, content)
}

async fn find(visit: &Visit) -> Result<Found> {
    let mut found = match visit.client()?.lease_leases(LeaseLeasesRequest {}).await {
        // The list requires permission for the keys of every lease.
        Err(error) if error.is(EtcdError::PermissionDenied) => {
            let ranges = visit.session.permissions().ranges;
            if ranges.is_empty() {
                return Err(error.into());
            }
            scan(visit, ranges).await?
        }
        list => {
            let leases = list?.leases.into_iter().map(|lease| (lease.id, BTreeSet::new()));
            Found { leases: leases.collect(), ..Found::default() }
        }
    };

    if visit.has("id") {
        let id = u64::from_str_radix(visit.text("id"), 16)
            .map_err(|_| Error::Invalid("the lease ID must be a hexadecimal number".into()))?
            .cast_signed();
        let keys = found.leases.remove(&id).unwrap_or_default();
        found.leases = BTreeMap::from([(id, keys)]);
    }
    Ok(found)
}

async fn scan(visit: &Visit, ranges: Vec<KeyRange>) -> Result<Found> {
    let view = visit.inspector().now(&ranges[0].start).await?;
    let mut found = Found { is_scanned: true, ..Found::default() };
    let mut leased_keys = 0;
    let began = Instant::now();
    for range in ranges {
        let mut next = Some(range.start.clone());
        let mut limit = FIRST_PAGE_KEYS;
        while let Some(start) = next {
            if began.elapsed() > SCAN_MAX || leased_keys > SCANNED_LEASED_KEYS_MAX {
                return Ok(Found { unscanned_from: Some(start), ..found });
            }

            let page = view.page(KeyRange { start, ..range.clone() }, limit, false).await?;
            for pair in page.pairs.iter().filter(|pair| pair.lease != 0) {
                // A copy does not hold on to the page with its values.
                let key = Bytes::copy_from_slice(&pair.key);
                found.leases.entry(pair.lease).or_default().insert(key);
                leased_keys += 1;
            }
            limit = page.next_limit();
            next = page.next;
        }
    }
    Ok(found)
}

async fn content(visit: &Visit, found: &Found) -> Result<Html> {
    let client = visit.client()?;
    let locks = Locks::new(visit).await?;
    let ids = Vec::from_iter(found.leases.keys().copied());
    let start = visit.number("start")?.unwrap_or(i64::MIN);
    let first = ids.partition_point(|id| *id < start);
    let listed = &ids[first..ids.len().min(first + LEASES_MAX)];

    // Each page shows the locks of all leases, or else of those around it.
    let first_searched = first - first % SEARCHED_LEASES_MAX;
    let end = (first_searched + SEARCHED_LEASES_MAX).max(first + LEASES_MAX).min(ids.len());
    let reads =
        ids[first_searched..end].iter().map(|id| read(client, &locks, *id, &found.leases[id]));
    let leases: Vec<_> =
        stream::iter(Vec::from_iter(reads)).buffered(CALLS_MAX).try_collect().await?;
    let leases = Vec::from_iter(leases.into_iter().flatten());

    let names =
        leases.iter().flat_map(|lease| lease.lock_names.iter().flatten()).cloned().collect();
    let locks = locks.table(visit, names).await?;
    let unread = leases.iter().filter(|lease| lease.lock_names.is_none()).count();
    let rows =
        html! { @for lease in leases.iter().filter(|it| listed.contains(&it.id)) { (lease.row) } };
    let (title, empty) = if visit.has("id") {
        ("Lease".to_owned(), "This lease has expired or been revoked.")
    } else if found.is_scanned {
        (format!("Leases of your keys: {}", count(ids.len())), "No leases were found.")
    } else {
        (format!("Leases: {}", count(ids.len())), "There are no leases.")
    };

    Ok(html! {
        @if visit.has("id") { .actions { span { "Filtered by lease " strong.key { (visit.text("id")) } } a.button href="./leases" { "Show all" } } }
        @else if let Some(name) = &found.unscanned_from {
            (notice("warn", "Some leases and locks may be missing", &format!("You have too many keys to search them all. The search ended at {}. To see the lease of a later key, open that key.", key_name(name, 0))))
        }
        (locks)
        @if end - first_searched < ids.len() {
            p.muted { "These are the locks of leases " (count(first_searched + 1)) " to " (count(end)) " of " (count(ids.len())) ". The other pages show the rest." }
        }
        @if unread > 0 { p.muted { "Leases with too many keys to search for locks: " (count(unread)) "." } }
        (table(&title, &["ID", "#Time left", "#Granted TTL", "Keys"], empty, rows))
        @if let Some(next) = ids.get(first + LEASES_MAX) {
            .actions { a.button rel="next" href=(visit.with(&[("start", &next.to_string())])) { "More leases" } }
        }
    })
}

/// `None` if the lease has ended. `readable` has those of its keys that a scan has found.
async fn read(
    client: &Client,
    locks: &Locks,
    id: i64,
    readable: &BTreeSet<Bytes>,
) -> Result<Option<Lease>> {
    let attempt = |transport, request| async move {
        LeaseClient::new(transport)
            .max_decoding_message_size(KEYS_BYTES_MAX)
            .lease_time_to_live(request)
            .await
    };
    let read =
        |keys| client.read_with("lease_time_to_live", LeaseTimeToLiveRequest { id, keys }, attempt);
    let whole = read(true).await;
    let is_too_large = whole.as_ref().is_err_and(|error| error.code() == Code::OutOfRange);
    let is_denied = whole.as_ref().is_err_and(|error| error.is(EtcdError::PermissionDenied));
    let mut lease = if is_too_large || is_denied { read(false).await? } else { whole? };
    if lease.granted_ttl == 0 {
        return Ok(None);
    }
    if is_denied {
        lease.keys = readable.iter().cloned().collect();
    }
    lease.keys.sort_unstable();

    let row = html! {
        tr {
            td.short { code { (format!("{id:x}")) } }
            @for seconds in [lease.ttl, lease.granted_ttl] {
                td.number { (u64::try_from(seconds).map_or("expired".to_owned(), |it| format_duration(Duration::from_secs(it)))) }
            }
            td.wide {
                @for name in lease.keys.iter().take(KEYS_MAX) { p { (key("key", name, 0)) } }
                @if lease.keys.len() > KEYS_MAX { p.muted { "and " (count(lease.keys.len() - KEYS_MAX)) " more" } }
                @if is_too_large { p.muted { "too many to list" } }
                @else if is_denied { p.muted { "It has keys that you may not read." } }
                @else if lease.keys.is_empty() { p.muted { "none" } }
            }
        }
    };
    let lock_names = (!is_too_large).then(|| locks.names_among(&lease.keys, id));
    Ok(Some(Lease { id, row, lock_names }))
}
