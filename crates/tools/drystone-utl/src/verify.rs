//! `verify`: reads everything in a data directory.

use crate::offline::Stopped;
use crate::print::{Format, lines, reading};
use anyhow::{Context, bail};
use clap::Args;
use drystone_backend::{Backend, Table, try_for_each_record};
use drystone_mvcc::KeyValue;
use drystone_types::{LogIndex, Revision};
use serde_json::json;

#[derive(Debug, Args)]
pub(crate) struct Verify {
    #[command(flatten)]
    stopped: Stopped,
}

pub(crate) fn run(args: &Verify, format: Format) -> anyhow::Result<()> {
    let dir = args.stopped.open()?;
    let log = dir.log(LogIndex(u64::MAX)).context("the WAL is corrupted")?;
    let workspace = args.stopped.workspace()?;
    let copy = workspace.path("store");
    let original = dir.store_path()?;
    // Errors of the store name files of the copy.
    let named = |error: anyhow::Error| {
        let text = format!("{error:#}");
        let text = text.replace(&copy.display().to_string(), &original.display().to_string());
        anyhow::anyhow!("the store is corrupted: {text}")
    };
    let store = dir.copy_store(&log, &copy).map_err(named)?;
    let records = reading("reading the store", store.size().allocated_bytes, || check(&*store));
    let applied = store.applied().index;
    let records = records.map_err(named)?;
    if log.last.index < applied {
        bail!(
            "the WAL ends at entry {}, but the store has already applied entry {applied}",
            log.last.index
        );
    }
    let first = log.start.index.next();
    let last = log.last.index;
    lines(&match format {
        Format::Json => format!(
            "{}\n",
            json!({
                "firstEntry": first.0,
                "lastEntry": last.0,
                "appliedEntry": applied.0,
                "records": records,
                "interruptedWrite": log.torn.is_some(),
            })
        ),
        _ => {
            let torn = log.torn.map_or("", |_| {
                "the last write to the WAL was interrupted by a crash and was never \
                 acknowledged\n"
            });
            format!(
                "log: entries {first} to {last} are sound\n\
                 {torn}store: {records} records up to entry {applied} are sound\n"
            )
        }
    })?;
    Ok(())
}

/// Reads every record, which compares all checksums. Returns their number.
fn check(store: &dyn Backend) -> anyhow::Result<u64> {
    let mut records = 0;
    for table in Table::ALL {
        try_for_each_record(store, table, |key, value| {
            records += 1;
            if table == Table::Key && !is_record(key, value) {
                bail!("cannot decode record {} in table {}", key.escape_ascii(), table.name());
            }
            Ok(())
        })?;
    }
    Ok(records)
}

fn is_record(key: &[u8], value: &[u8]) -> bool {
    Revision::from_key(key).is_some()
        && KeyValue::decode(&bytes::Bytes::copy_from_slice(value)).is_ok()
}
