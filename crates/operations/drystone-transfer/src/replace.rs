//! Gives a tenant the keys of a snapshot.
//!
//! The tenant is offline from the first change until a whole pass has found nothing left to change. A restore serves
//! the same clients as before, so their leases keep exactly the keys that they have. An import serves the clients of
//! the snapshot, so a lease that it would take a key from is revoked, and its holder notices.

use crate::difference::Forecast;
use crate::rules::{Importing, Restoring};
use crate::site::{Cursor, Error, Keys, Result, Site, Snapshot, Transfer, tenant_of};
use crate::writer::Writer;
use drystone_api::mvccpb::KeyValue;
use drystone_api::transferpb::{Empty, step::Action};
use drystone_probe::mutant;
use std::collections::BTreeSet;

/// Up to two passes write, and one verifies. The others absorb leases that were already expiring.
const PASSES_MAX: usize = 6;

/// The result of a restore or an import.
#[derive(Clone, Copy, Debug, Default)]
pub struct Replaced {
    /// The number of keys that the tenant has now.
    pub keys: u64,
    /// Keys that differ from the snapshot, because they belong to live leases or to locks.
    pub spared_keys: u64,
    /// Leases that had keys, and were revoked.
    pub revoked_leases: usize,
}

/// What [`restore`] would do. It changes nothing.
///
/// # Errors
/// If the cluster or the snapshot cannot be read.
pub async fn forecast_restore(
    site: &impl Site,
    snapshot: &Snapshot<impl Keys>,
) -> Result<Forecast> {
    let before = site.describe(false).await?;
    let prefix = tenant_of(&before).map_or("", |it| &it.prefix);
    let mut rule = Restoring::new(site, snapshot, &before, 0);
    let forecast = Forecast::of(&snapshot.keys, site, prefix, &mut rule).await?;
    Ok(Forecast { lease_objects: rule.lease_objects, ..forecast })
}

/// What [`import`] would do. It changes nothing.
///
/// # Errors
/// As [`forecast_restore`].
pub async fn forecast_import(site: &impl Site, snapshot: &Snapshot<impl Keys>) -> Result<Forecast> {
    let before = site.describe(false).await?;
    let prefix = tenant_of(&before).map_or("", |it| &it.prefix);
    Forecast::of(&snapshot.keys, site, prefix, &mut Importing(&snapshot.leases)).await
}

/// Returns a tenant with this version to its own past, above `min_revision`.
///
/// # Errors
/// The tenant may then be offline until a restore or an import succeeds.
pub async fn restore<S: Site>(
    site: &S,
    version: u64,
    snapshot: &Snapshot<impl Keys>,
    min_revision: i64,
) -> Result<Replaced> {
    let transfer = Transfer::new(site);
    transfer.step_from(version, Action::BeginRestore(Empty {})).await?;
    let before = transfer.describe(false).await?;
    let mut writer = Writer::new(&transfer, &before);
    writer.raise(min_revision).await?;

    let mut rule = Restoring::new(site, snapshot, &before, transfer.id);
    for _ in 0..PASSES_MAX {
        let pass = writer.merge(&snapshot.keys, &mut rule).await?;
        if pass.changed == 0 {
            let keys = finish(&transfer).await?;
            return Ok(Replaced { keys, spared_keys: pass.spared, revoked_leases: 0 });
        }
    }
    Err(unsettled(site))
}

/// Gives a tenant with this version the keys and leases of another store, above `min_revision`.
///
/// # Errors
/// As [`restore`].
pub async fn import<S: Site>(
    site: &S,
    version: u64,
    snapshot: &Snapshot<impl Keys>,
    min_revision: i64,
) -> Result<Replaced> {
    let transfer = Transfer::new(site);
    transfer.step_from(version, Action::BeginImport(Empty {})).await?;
    let before = transfer.describe(false).await?;
    let mut writer = Writer::new(&transfer, &before);
    writer.raise(min_revision).await?;

    let doomed = if before.leases.is_empty() {
        BTreeSet::new()
    } else {
        doomed_leases(site, snapshot).await?
    };
    let mut leases = before.leases.clone();
    leases.extend(&snapshot.leases);
    leases.retain(|id, _| !doomed.contains(id) || mutant!("transfer.robbed_lease_lives_on"));
    writer.set_leases(&leases).await?;

    for _ in 0..PASSES_MAX {
        let live = transfer.describe(false).await?.leases;
        if writer.merge(&snapshot.keys, &mut Importing(&live)).await?.changed == 0 {
            return Ok(Replaced {
                keys: finish(&transfer).await?,
                spared_keys: 0,
                revoked_leases: doomed.len(),
            });
        }
    }
    Err(unsettled(site))
}

/// The leases with a key that the snapshot knows nothing about. Keys that are merely older than the snapshot are left
/// from an earlier import, and their holders have changed them since.
async fn doomed_leases(site: &impl Site, snapshot: &Snapshot<impl Keys>) -> Result<BTreeSet<i64>> {
    let mut doomed = BTreeSet::new();
    let mut present = Cursor::new(site);
    let mut saved = Cursor::new(&snapshot.keys);
    let mut twin = saved.next().await?;
    while let Some(pair) = present.next().await? {
        if pair.lease == 0 {
            continue;
        }
        while twin.as_ref().is_some_and(|it| it.key < pair.key) {
            twin = saved.next().await?;
        }

        let is_older = |it: &KeyValue| {
            it.key == pair.key
                && (it.create_revision, it.version) < (pair.create_revision, pair.version)
        };
        let is_newer =
            pair.create_revision > snapshot.revision || twin.as_ref().is_some_and(is_older);
        if is_newer || !snapshot.leases.contains_key(&pair.lease) {
            doomed.insert(pair.lease);
        }
    }
    Ok(doomed)
}

/// Returns the number of keys, counted while the tenant cannot change it yet.
async fn finish<S: Site>(transfer: &Transfer<'_, S>) -> Result<u64> {
    let keys = transfer.describe(true).await?.keys;
    transfer.step(Action::Finish(0)).await?;
    Ok(keys)
}

fn unsettled(site: &impl Site) -> Error {
    Error::Failed(format!(
        "the keys of tenant {} keep changing: stop any other client that writes to the tenant's \
         prefix",
        site.name()
    ))
}
