//! What must hold for a store with deltas.

use super::OWNERS;
use crate::rule::{Broken, ensure, failed};
use bytes::Bytes;
use drystone_backend::own::records;
use drystone_backend::{Backend as _, Batch, Change, MemBackend, Read, Table};
use drystone_delta::format::{Kind, Record, base_key, client_key, parse_key};
use drystone_delta::{Collection, Config, DeltaStore, Mode, Progress, Report};
use drystone_machine::FeatureLevel;
use drystone_mvcc::Store;
use drystone_types::Revision;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

type Layer = DeltaStore<MemBackend>;

fn all(store: &dyn Read, table: Table) -> Result<Vec<(Bytes, Bytes)>, Broken> {
    records(store, table, b"").map_err(failed)
}

fn bases(engine: &MemBackend) -> Result<Vec<(Revision, Bytes)>, Broken> {
    let base = |(key, value): (Bytes, Bytes)| match parse_key(&key)? {
        (id, Kind::Base) => Some((id, value)),
        _ => None,
    };
    Ok(all(engine, Table::Key)?.into_iter().filter_map(base).collect())
}

/// The model computes its hashes from the values, as etcd does.
pub(super) fn without_summaries(batch: &Batch) -> Batch {
    let mut plain = Batch::new();
    for change in batch.changes().iter().cloned() {
        match change {
            Change::Put { table, key, value } => plain.put(table, key, value),
            Change::Delete { table, key } => plain.delete(table, key),
        }
    }
    plain
}

pub(super) fn reads_alike(store: &dyn Read, model: &MemBackend) -> Result<(), Broken> {
    for table in [Table::Key, Table::Meta] {
        let expected = all(model, table)?;
        ensure(all(store, table)? == expected, "a scan returns what was written", table)?;

        let (keys, values): (Vec<_>, Vec<_>) =
            expected.into_iter().map(|(key, value)| (key, Some(value))).unzip();
        ensure(
            store.get_many(table, &keys).map_err(failed)? == values,
            "a read returns what was written",
            table,
        )?;
    }
    Ok(())
}

pub(super) fn hashes_alike(store: &Store, model: &MemBackend) -> Result<(), Broken> {
    let plain =
        Store::open(Arc::new(model.fork()), drystone_mvcc::Config::default()).map_err(failed)?;
    let hash = |store: &Store| store.reader().snapshot().hash_kv(0).map_err(failed);
    let hashes = (hash(store)?, hash(&plain)?);
    ensure(hashes.0 == hashes.1, "the hash is that of a plain store", hashes)
}

pub(super) fn stored_form(layer: &Layer, config: Config, model: &MemBackend) -> Result<(), Broken> {
    let engine = layer.engine();
    let level = FeatureLevel::of(engine).map_err(failed)?;
    ensure(level == FeatureLevel::DELTAS, "earlier releases refuse the store", level)?;
    ensure(layer.cache_bytes() <= config.cache_bytes, "the cache is bounded", layer.cache_bytes())?;

    let owner = |value: &[u8]| {
        OWNERS
            .into_iter()
            .find(|it| client_key(value).is_some_and(|key| key.starts_with(it.as_bytes())))
    };
    for (key, value) in all(model, Table::Key)? {
        let stored = engine.get(Table::Key, &key).map_err(failed)?.unwrap_or_default();
        let Some(Record::Delta(delta)) = Record::parse(&stored) else { continue };

        // The cache could hide a missing base.
        let base = engine.get(Table::Key, &base_key(delta.base)).map_err(failed)?;
        ensure(base.is_some(), "a live record's base is stored", delta.base)?;
        let owners = (owner(&value), owner(&base.unwrap_or_default()));
        ensure(owners.0 == owners.1, "tenants share no base", owners)?;
    }
    Ok(())
}

/// An erasure reports every record and base whose value was deleted before it began.
pub(super) fn is_erased(
    engine: &MemBackend,
    began_with: &MemBackend,
    report: &Report,
) -> Result<(), Broken> {
    let live = Vec::from_iter(
        all(began_with, Table::Key)?.iter().filter_map(|(key, _)| Some(parse_key(key)?.0)),
    );
    for (key, _) in all(engine, Table::Key)? {
        let (revision, _) = parse_key(&key).expect("the table has only revisions");
        let was_deleted = Some(&revision) < live.last() && !live.contains(&revision);
        let is_reported = report.garbage.contains(&key)
            && report.ranges.iter().any(|it| it.contains(&key.to_vec()));
        ensure(!was_deleted || is_reported, "an erasure leaves no deleted value", parse_key(&key))?;
    }
    Ok(())
}

/// In a store without values, every base is garbage.
pub(super) fn has_no_bases(layer: &Arc<Layer>) -> Result<(), Broken> {
    let mut collection = Collection::begin(layer.clone(), Mode::Reclaim, [].into());
    let report = loop {
        if let Progress::Done(report) = collection.step(usize::MAX).map_err(failed)? {
            break report;
        }
    };
    let kept = bases(layer.engine())?
        .into_iter()
        .map(|(id, _)| id)
        .find(|id| !report.garbage.contains(&base_key(*id)));
    ensure(kept.is_none(), "an unused base is collected", kept)
}

/// A scan outside a view may skip what `interrupt` deletes, but it returns no wrong value and finds no corruption.
pub(super) fn scan_survives(
    layer: &Layer,
    before: &MemBackend,
    interrupt: impl FnOnce() -> Result<(), Broken>,
) -> Result<(), Broken> {
    let mut interrupt = Some(interrupt);
    let mut outcome = Ok(());
    let scanned =
        layer.scan(Table::Key, (Bound::Unbounded, Bound::Unbounded), &mut |key, value| {
            let is_right = before.get(Table::Key, key).is_ok_and(|it| it.as_deref() == Some(value));
            outcome = ensure(is_right, "a scan returns what was written", key)
                .and_then(|()| interrupt.take().map_or(Ok(()), |interrupt| interrupt()));
            if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
    outcome.and(scanned.map_err(failed))
}

/// Changes or removes a base in a copy of the store. Each read is then either right or reported as corruption.
pub(super) fn corruption_is_found(
    engine: &MemBackend,
    config: Config,
    model: &MemBackend,
    random: &mut StdRng,
) -> Result<(), Broken> {
    let Some((id, base)) = bases(engine)?.choose(random).cloned() else { return Ok(()) };
    let mut changed = base.to_vec();
    changed[random.random_range(0..base.len())] ^= 1;
    let mut batch = Batch::new();
    if random.random() {
        batch.put(Table::Key, base_key(id), changed);
    } else {
        batch.delete(Table::Key, base_key(id));
    }

    let copy = engine.fork();
    copy.write(&batch).map_err(failed)?;
    let layer = Layer::open(copy, config).map_err(failed)?;
    all(model, Table::Key)?.into_iter().try_for_each(|(key, value)| {
        let is_safe = layer
            .get(Table::Key, &key)
            .map_or_else(|_| layer.damage().is_some(), |read| read == Some(value));
        ensure(is_safe, "a corrupted base is detected", id)
    })
}
