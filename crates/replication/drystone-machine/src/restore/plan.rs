//! What a switch would do, and why it must not be proposed.
//!
//! The command prints this plan, and the member checks it again before it proposes the switch. The switch itself
//! decides with the same [`fates`].

use super::accounts::{Origin, are_kept_by_default, check_places};
use super::incoming::{Incoming, tables};
use super::tenants::{Fate, Untouched, fates};
use super::{Refusal, TABLES, is_unused, owned, standby_records, unfinished_rollback};
use crate::tenancy::Tenant;
use crate::{Auth, FeatureLevel};
use bytes::Bytes;
use drystone_api::adminpb::{
    Contents, DescribeRestoresRequest, Kept, Outline, Record, Restores, RestoresDescription, Size,
};
use drystone_backend::own::{OwnRecord, records};
use drystone_backend::{BackendError, Read, Table};
use drystone_common::lease_rule::is_compactor_key;
use drystone_mvcc::scope::staged_bytes;
use drystone_mvcc::{KeyValue, RangeQuery, Snapshot};
use drystone_types::KeyRange;
use std::collections::BTreeMap;
use std::convert::Infallible;

/// Clients may write this many revisions between the last check and the switch.
const MARGIN_REVISIONS: i64 = 10_000;

/// What is known about the keys of an [`Earlier`] state.
#[derive(Clone, Copy, Debug)]
pub enum Keys<'a> {
    /// The keys themselves.
    All(&'a Snapshot),
    /// What was recorded about them when the state was kept.
    Recorded(&'a Contents),
    /// The state was kept below feature level 11.
    Unknown,
}

/// The state that a switch would make live.
#[derive(Debug)]
pub struct Earlier<'a> {
    /// Where it comes from.
    pub origin: Origin,
    /// It is staged, or a rollback has begun to copy it.
    pub has_begun: bool,
    /// Its users, roles, tenants and quotas.
    pub records: &'a [Record],
    /// What is known about its keys.
    pub keys: Keys<'a>,
    /// How many keys it has.
    pub key_count: u64,
    /// The size of its keys.
    pub bytes: u64,
    /// The size of its keys that have leases. The switch copies them again if their leases have ended.
    pub leased_bytes: u64,
}

impl<'a> Earlier<'a> {
    /// The standby state that `cluster` was asked about. `kept` has its sizes.
    pub fn standby(cluster: &'a RestoresDescription, kept: &'a Kept) -> Self {
        let outline = cluster.outline.as_ref();
        let has_leases = outline.is_some_and(|it| it.has_leases);
        // Below feature level 11, a switch recorded neither field, and replaced the accounts by default.
        let is_unrecorded = kept.contents.is_none() && !is_unused(kept.revision);
        let accounts_were_replaced = kept.accounts_were_replaced || is_unrecorded;
        Self {
            origin: Origin::Kept { accounts_were_replaced },
            has_begun: outline.is_some_and(|it| it.has_begun),
            records: outline.map_or(&[][..], |it| &it.standby_records),
            keys: kept.contents.as_ref().map_or(Keys::Unknown, Keys::Recorded),
            key_count: kept.keys,
            bytes: kept.bytes,
            leased_bytes: kept.leased_bytes.unwrap_or(if has_leases { kept.bytes } else { 0 }),
        }
    }
}

/// What a switch asks of each member.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cost {
    /// About how much counts toward the quota afterward.
    pub live_bytes: u64,
    /// About how much the switch copies while writes wait.
    pub copied_bytes: u64,
}

/// What a switch would do.
#[derive(Debug, Default)]
pub struct Plan {
    /// The accounts of the live state.
    pub present: Auth,
    /// The accounts of the state that becomes live.
    pub source: Auth,
    /// Whether the present users, roles, tenants and quotas stay.
    pub keeps_users: bool,
    /// What becomes of each tenant.
    pub tenants: Vec<(Tenant, Fate)>,
    /// The prefixes whose keys stay as they are.
    pub untouched: Untouched,
    /// How many of Kubernetes' Lease objects stay as they are.
    pub lease_objects: u64,
    /// What the switch costs.
    pub cost: Cost,
    /// The size of the state that the switch replaces.
    pub replaced_bytes: u64,
    /// What switching back costs.
    pub way_back: Cost,
}

/// `keeps_users` is the operator's choice, if there is one.
pub fn plan(
    cluster: &RestoresDescription,
    earlier: &Earlier<'_>,
    keeps_users: Option<bool>,
) -> Result<Plan, Refusal> {
    let outline = cluster.outline.as_ref().ok_or(Refusal::Invalid("description"))?;
    let level = FeatureLevel(outline.feature_level);
    require_level(outline, earlier.has_begun && level >= FeatureLevel::CLIENT_SAFE_SWITCH)?;

    let parse = |records: &[Record]| {
        Incoming::parse(&tables(records)).ok_or(Refusal::Invalid("user, role, tenant or lease"))
    };
    let present = parse(&outline.records)?;
    let source = parse(earlier.records)?;
    let state = cluster.restores.clone().unwrap_or_default();
    let is_unused = is_unused(cluster.revision);
    let keeps_users = match keeps_users {
        Some(chosen) => chosen,
        None => are_kept_by_default(&present, &source, earlier.origin, is_unused)?,
    };

    let tenants = fates(&present.auth, &source.auth, &state, keeps_users, is_unused);
    if !keeps_users && !is_unused {
        let has_keys = |prefix: &str| size_below(outline, prefix.as_bytes()).keys > 0;
        check_places(&present.auth, &present.records, has_keys, &source, &tenants)?;
    }

    // Level 10 would neither spare these keys nor leave the source's out.
    let untouched = Untouched::of(&tenants);
    require_level(outline, untouched.prefixes().count() == 0 && outline.lease_objects == 0)?;

    let left_out = match earlier.keys {
        Keys::All(keys) => {
            let mut size = Size::default();
            for_each_key(keys, |key, bytes| {
                if untouched.contains(key) {
                    add(&mut size, Size { keys: 1, bytes });
                }
            });
            size
        }
        Keys::Recorded(contents) => {
            let sizes = contents.size_by_prefix.iter();
            sum(sizes.filter(|it| untouched.contains(it.0.as_bytes())).map(|it| *it.1))
        }
        // The best guess for a tenant of both states is its present size.
        Keys::Unknown => {
            let shared = tenants.iter().filter(|it| it.1 == Fate::Untouched && source.has(&it.0));
            sum(shared.map(|(tenant, _)| size_below(outline, tenant.prefix.as_bytes())))
        }
    };

    let (cost, way_back) = costs(cluster.keys, outline, earlier, &untouched, left_out);
    Ok(Plan {
        present: present.auth,
        source: source.auth,
        keeps_users,
        tenants,
        untouched,
        lease_objects: outline.lease_objects,
        cost,
        replaced_bytes: outline.bytes,
        way_back,
    })
}

/// What has begun at a lower level can be finished there, as long as the rules of that level give the planned result.
fn require_level(outline: &Outline, is_exempt: bool) -> Result<(), Refusal> {
    if is_exempt || outline.level_error.is_empty() {
        return Ok(());
    }
    Err(Refusal::Level(outline.level_error.clone()))
}

/// The cost of the switch, and that of the way back to the present state, which has `keys`. `left_out` is what
/// the earlier state has below the `untouched` prefixes.
fn costs(
    keys: u64,
    outline: &Outline,
    earlier: &Earlier<'_>,
    untouched: &Untouched,
    left_out: Size,
) -> (Cost, Cost) {
    let spared = sum(untouched.prefixes().map(|prefix| size_below(outline, prefix)));
    let staying_bytes = spared.bytes + outline.lease_object_bytes + outline.leased_or_newer_bytes;
    let restored_keys = earlier.key_count.saturating_sub(left_out.keys);
    let restored_bytes = earlier.bytes.saturating_sub(left_out.bytes);

    let of_earlier =
        if outline.is_overtaken { earlier.bytes } else { earlier.leased_bytes.min(earlier.bytes) };
    let cost = Cost {
        live_bytes: staged_bytes(restored_keys + spared.keys, restored_bytes + spared.bytes),
        // The switch also reads each key that it leaves out.
        copied_bytes: staying_bytes + left_out.bytes + of_earlier,
    };

    let way_back = Cost {
        live_bytes: staged_bytes(keys, outline.bytes),
        copied_bytes: staying_bytes + outline.leased_or_newer_bytes,
    };
    (cost, way_back)
}

/// What the present state has below the prefix of a tenant.
fn size_below(outline: &Outline, prefix: &[u8]) -> Size {
    outline.size_by_prefix.get(&*String::from_utf8_lossy(prefix)).copied().unwrap_or_default()
}

fn add(total: &mut Size, size: Size) {
    total.keys += size.keys;
    total.bytes += size.bytes;
}

fn sum(sizes: impl Iterator<Item = Size>) -> Size {
    let mut total = Size::default();
    sizes.for_each(|size| add(&mut total, size));
    total
}

/// What [`plan`] needs from a member, except for the feature level. It visits all keys.
pub fn outline(
    store: &dyn Read,
    keys: &Snapshot,
    state: &Restores,
    request: &DescribeRestoresRequest,
) -> Result<Outline, BackendError> {
    let id = request.kept_revision;
    let mut outline = Outline::default();
    for record in standby_records(store, id)? {
        if record.table == Table::Lease.name() {
            outline.has_leases = true;
        } else if is_account(&record) {
            outline.standby_records.push(record);
        }
    }
    for (table, prefix) in TABLES.into_iter().filter(|(table, _)| *table != Table::Lease) {
        let found = records(store, table, prefix)?.into_iter().map(|(rest, value)| Record {
            table: table.name().to_owned(),
            key: [prefix, &rest].concat().into(),
            value,
        });
        outline.records.extend(found.filter(is_account));
    }

    let tenants = outline.records.iter().chain(&outline.standby_records).filter_map(as_tenant);
    let prefixes = tenants.map(|it| it.prefix).chain(request.prefixes.iter().cloned());
    outline.size_by_prefix = prefixes.map(|prefix| (prefix, Size::default())).collect();

    let kept = state.kept.iter().find(|it| it.revision == id).and_then(|it| it.contents.as_ref());
    let earlier_roots = kept.map_or(&request.kubernetes_roots, |it| &it.kubernetes_roots);
    measure(keys, earlier_roots, &mut outline);

    // The switch also copies what has changed since the keys got their revisions.
    let staged = state.staged.as_ref().map(|it| it.first_revision).filter(|first| *first == id);
    let copy = unfinished_rollback(state).filter(|it| it.kept_revision == id);
    let numbered_at = staged.or(copy.map(|it| it.first_revision));
    outline.has_begun = numbered_at.is_some();
    outline.is_overtaken =
        numbered_at.is_some_and(|first| first <= keys.revision() + MARGIN_REVISIONS);

    keys.for_each_leased_or_newer(numbered_at.unwrap_or(i64::MAX), |_, _, bytes| {
        outline.leased_or_newer_bytes += bytes;
    });
    Ok(outline)
}

fn is_account(record: &Record) -> bool {
    record.table != Table::Meta.name() || !record.key.starts_with(OwnRecord::LeaseOwner.key())
}

fn as_tenant(record: &Record) -> Option<Tenant> {
    if record.table != Table::Meta.name() || !record.key.starts_with(OwnRecord::Tenant.key()) {
        return None;
    }
    serde_json::from_slice(&record.value).ok()
}

/// Adds up the sizes of all keys, of those below each prefix of the outline, and of the Lease objects.
fn measure(keys: &Snapshot, earlier_roots: &[Bytes], outline: &mut Outline) {
    let mut candidates = BTreeMap::new();
    for_each_key(keys, |key, bytes| {
        outline.bytes += bytes;
        if owned::is_candidate(key) && !is_compactor_key(key) {
            candidates.insert(Bytes::copy_from_slice(key), bytes);
        }

        // The prefix of a tenant is text, and ends with a slash.
        let text = key.utf8_chunks().next().map_or("", |chunk| chunk.valid());
        for (slash, _) in text.match_indices('/') {
            if let Some(total) = outline.size_by_prefix.get_mut(&text[..=slash]) {
                add(total, Size { keys: 1, bytes });
            }
        }
    });

    let is_kubernetes = |root: &[u8]| {
        let Ok(has_namespaces) =
            owned::has_namespaces(root, |range| Ok::<_, Infallible>(first_pair(keys, range)));
        Ok::<_, Infallible>(has_namespaces || earlier_roots.iter().any(|it| it[..] == *root))
    };
    let Ok(objects) = owned::confirm(candidates.keys().cloned().collect(), is_kubernetes);
    outline.lease_objects = objects.len() as u64;
    outline.lease_object_bytes = objects.iter().map(|key| candidates[key]).sum();
}

/// What [`outline`] needs to know about the keys of a source: the roots that have Kubernetes' Namespace objects.
pub fn kubernetes_roots(keys: &Snapshot) -> Vec<Bytes> {
    let mut namespaces = Vec::new();
    for_each_key(keys, |key, _| {
        namespaces.extend(owned::is_namespace_candidate(key).then(|| Bytes::copy_from_slice(key)));
    });

    let Ok(roots) =
        owned::kubernetes_roots(&namespaces, |range| Ok::<_, Infallible>(first_pair(keys, range)));
    roots
}

fn first_pair(keys: &Snapshot, range: &KeyRange) -> Option<KeyValue> {
    let found = keys.range(&RangeQuery { limit: 1, ..RangeQuery::new(range.clone()) }).ok()?;
    KeyValue::decode(found.kvs.first()?).ok()
}

fn for_each_key(keys: &Snapshot, mut visit: impl FnMut(&[u8], u64)) {
    keys.for_each_leased_or_newer(0, |key, _, bytes| visit(key, bytes));
}

#[cfg(test)]
mod tests {
    use super::*;

    const LARGE: u64 = 1 << 30;

    #[test]
    fn below_the_newest_level_only_what_has_begun_and_has_the_same_result_can_be_finished() {
        for (feature_level, has_begun, lease_objects, is_allowed) in
            [(10, true, 0, true), (10, false, 0, false), (10, true, 1, false), (9, true, 0, false)]
        {
            let level_error = "m2 is old".to_owned();
            let outline = Outline {
                feature_level,
                level_error,
                has_begun,
                lease_objects,
                ..Outline::default()
            };
            let cluster = RestoresDescription { outline: Some(outline), ..Default::default() };
            let found = plan(&cluster, &Earlier::standby(&cluster, &Kept::default()), Some(true));
            let expected = (!is_allowed).then(|| "m2 is old".to_owned());
            assert_eq!(found.err().map(|it| it.to_string()), expected);
        }
    }

    #[test]
    fn a_switch_below_level_11_may_have_replaced_the_accounts() {
        for (revision, is_recorded, accounts_were_replaced) in
            [(5, false, true), (1, false, false), (5, true, false)]
        {
            let contents = is_recorded.then(Default::default);
            let kept = Kept { revision, contents, ..Kept::default() };
            let origin = Earlier::standby(&RestoresDescription::default(), &kept).origin;
            assert_eq!(origin, Origin::Kept { accounts_were_replaced });
        }
    }

    #[test]
    fn a_rollback_counts_the_leased_keys_of_its_state_as_copies() {
        for (leased_bytes, has_leases, expected) in [
            (Some(1_000), true, 1_000),
            // Release 0.4 did not record the size.
            (None, true, LARGE),
            (None, false, 0),
        ] {
            let outline = Some(Outline { has_leases, ..Outline::default() });
            let cluster = RestoresDescription { outline, ..RestoresDescription::default() };
            let kept = Kept { bytes: LARGE, leased_bytes, ..Kept::default() };
            let found = plan(&cluster, &Earlier::standby(&cluster, &kept), None).unwrap().cost;
            assert_eq!((found.copied_bytes, found.live_bytes), (expected, staged_bytes(0, LARGE)));
        }
    }
}
