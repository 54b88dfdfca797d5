//! Opens a store from the records of its backend.

use super::{Staged, Store};
use crate::cache::Cache;
use crate::config::Config;
use crate::deleted::DeletedKeys;
use crate::error::Error;
use crate::floors::Floors;
use crate::prefixes::CompactedPrefixes;
use crate::quota::Quotas;
use crate::rebuild::{Rebuild, StoredIndex};
use crate::scope::Scoped;
use crate::state::{Pin, Shared, State};
use crate::store::sweep::Sweeper;
use drystone_backend::{Backend, Read, Table};
use drystone_types::Revision;
use std::sync::Arc;

pub(super) fn open(
    backend: Arc<Scoped<Arc<dyn Backend>>>,
    config: Config,
    preloaded: Option<StoredIndex>,
) -> Result<Store, Error> {
    let finished = compact_mark(&*backend, crate::FINISHED_COMPACT)?.unwrap_or(-1);
    let (prefixes, scheduled) = match CompactedPrefixes::load(&*backend)? {
        (prefixes, Some(scheduled)) => (prefixes, scheduled),
        (none, None) => (none, compact_mark(&*backend, crate::SCHEDULED_COMPACT)?.unwrap_or(-1)),
    };
    let floors = Floors::load(&*backend)?;
    let quotas = Quotas::load(&*backend)?;
    let deleted_keys = DeletedKeys::load(&*backend.whole)?.filter(|_| backend.scope.load().is_live);
    let compacted = finished.max(scheduled);

    let StoredIndex { mut rebuild, mut blocks } = match preloaded {
        Some(index) => index,
        None => StoredIndex::read(&*backend, config, (compacted, finished))?,
    };
    let newest_block = rebuild.add_records(&*backend, &mut blocks, scheduled > finished)?;
    let Rebuild { tree, revision, live_bytes, first_replacing, .. } = rebuild;
    let cache = Cache::new(config.value_cache_bytes);
    // Compaction may have removed the newest record, so the revision is at least the compacted one.
    let revision = revision.max(compacted).max(prefixes.newest()).max(1);
    let next_reserved = backend.scope.load().next_reserved(revision);
    let pin = Arc::new(Pin);
    let state = State {
        tree: tree.clone(),
        revision,
        compacted,
        prefixes: prefixes.clone(),
        floors: floors.clone(),
        pin: pin.clone(),
    };
    let mut store = Store {
        shared: Arc::new(Shared::new(backend, state, cache, quotas, config)),
        tree,
        revision,
        next_reserved,
        compacted,
        prefixes,
        floors,
        has_quotas: false,
        pin,
        staged: Staged::default(),
        sweeper: Sweeper::resume(finished, scheduled, first_replacing.unwrap_or(revision)),
        blocks,
        newest_block,
        live_bytes,
        standby_bytes: 0,
        deleted_keys,
        digest: 0,
        records_written: 0,
        replaced_bytes: 0,
        config,
    };
    store.resume_prefixes();
    Ok(store)
}

/// The main revision of a mark, if it was ever set.
fn compact_mark(backend: &dyn Read, name: &'static str) -> Result<Option<i64>, Error> {
    let Some(bytes) = backend.get(Table::Meta, name.as_bytes())? else { return Ok(None) };
    match Revision::from_key(&bytes) {
        Some((revision, _)) if revision.main >= 0 => Ok(Some(revision.main)),
        _ => Err(Error::corrupt(Table::Meta, name.as_bytes(), "not a valid revision")),
    }
}
