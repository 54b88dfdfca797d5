//! `hashkv`.

use crate::args::HashKv;
use crate::print::{Format, lines, reading, table};
use crate::snapshot::Snapshot;
use drystone_backend::Backend;
use drystone_mvcc::{Config, Store};
use std::sync::Arc;

pub(crate) fn run(args: &HashKv, format: Format) -> anyhow::Result<()> {
    let [path] = args.files.as_slice() else {
        anyhow::bail!("accepts 1 arg(s), received {}", args.files.len());
    };
    let result = Snapshot::at(path)?.read(&std::env::temp_dir(), |store| hash(store, args.rev))?;
    let hash = result.hash;
    let revision = result.revision;
    let compacted = result.compact_revision;
    lines(&match format {
        Format::Simple => format!("{hash}, {revision}, {compacted}\n"),
        Format::Json => format!(
            "{{\"hash\":{hash},\"hashRevision\":{revision},\"compactRevision\":{compacted}}}\n"
        ),
        Format::Fields => format!(
            "\"Hash\" : {hash}\n\"Hash revision\" : {revision}\n\
             \"Compact revision\" : {compacted}\n"
        ),
        Format::Table => table(
            &["hash", "hash revision", "compact revision"],
            vec![hash.to_string(), revision.to_string(), compacted.to_string()],
        ),
    })?;
    Ok(())
}

/// The hash of a store's keys up to a revision; 0 for the newest.
pub(crate) fn hash(
    store: Arc<dyn Backend>,
    revision: i64,
) -> anyhow::Result<drystone_mvcc::HashKv> {
    // Read once for the key index and once for the hash, neither of which uses the cache.
    reading("hashing", 2 * store.size().allocated_bytes, || {
        let store = Store::open(store, Config::default().with_value_cache_bytes(0))?;
        anyhow::Ok(store.reader().snapshot().hash_kv(revision)?)
    })
}
