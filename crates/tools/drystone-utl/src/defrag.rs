//! `defrag`.

use crate::offline::open_within;
use crate::owner::as_owner_of;
use crate::print::{log, reading};
use crate::space::{bytes_below, check_space};
use anyhow::anyhow;
use clap::Args;
use drystone_backend::BackendError;
use drystone_machine::Membership;
use drystone_rocks::{Config, RocksBackend};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// For how long a server that stops may hold its store after it has closed its log.
const CLOSE_MAX: Duration = Duration::from_secs(30);
const CLOSE_POLL: Duration = Duration::from_millis(50);

#[derive(Debug, Args)]
pub(crate) struct Defrag {
    /// The data directory of a stopped member.
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// The member's --wal-dir, if it has one.
    #[arg(long, value_name = "DIR")]
    wal_dir: Option<PathBuf>,
}

/// Rewrites the store without what compactions have removed. A running server does that by itself,
/// little by little.
pub(crate) fn run(args: &Defrag, timeout: Option<Duration>) -> anyhow::Result<()> {
    let failed = |error: anyhow::Error| {
        anyhow!("Failed to defragment etcd data[{}] ({error:#})", args.data_dir.display())
    };
    let defragment = || {
        let dir = open_within(timeout, &args.data_dir, args.wal_dir.as_deref())?;
        let path = dir.store_path()?;
        let store = dir.pin_store()?;
        let bytes = bytes_below(&path);
        // The old files are removed only when the new ones are complete.
        check_space(&path, bytes)?;
        let shown = path.to_string_lossy();
        log("defragmenting", &json!({"path": shown, "current-db-size-bytes": bytes}));
        // RocksDB rewrites this file at every start, so its owner is the member's user.
        let rewrite = || {
            let opened = open_store(store.path())?;
            opened.rewrite()?;
            Ok(Membership::load(&opened)?)
        };
        let membership = reading("rewriting the store", bytes, || {
            as_owner_of(&store.path().join("CURRENT"), rewrite)
        })
        .map_err(|error| store.explain(error))?;
        store.refuse_moved()?;

        if let Some(warning) = dir.remove_etcd_files(&membership)? {
            eprintln!("warning: {warning}");
        }

        // Only a running member knows whether the others and the backup still need its log.
        let fields = json!({
            "path": shown,
            "current-db-size-bytes": bytes_below(&path),
            "note": "compacted values can remain in the WAL; to erase them, start the member and run `drystone ctl defrag`",
        });
        log("finished defragmenting directory", &fields);
        anyhow::Ok(())
    };
    defragment().map_err(failed)
}

fn open_store(path: &Path) -> Result<RocksBackend, BackendError> {
    let began = Instant::now();
    loop {
        match RocksBackend::open(path, Config::default()) {
            Err(BackendError::InUse { .. }) if began.elapsed() < CLOSE_MAX => {
                std::thread::sleep(CLOSE_POLL);
            }
            opened => return opened,
        }
    }
}
