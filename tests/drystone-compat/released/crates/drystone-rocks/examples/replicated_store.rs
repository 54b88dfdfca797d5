//! The `store` example of `drystone-raft-wal`, with its data in RocksDB: `replicated_store GROUP ID DIR ADDRESS…`.

#[expect(dead_code, reason = "its `main`")]
#[path = "../../drystone-raft-wal/examples/store/main.rs"]
mod store;

use drystone_rocks::backend::Backend;
use drystone_rocks::types::text::with_sources;
use drystone_rocks::{Config, RocksBackend};
use std::convert::Infallible;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

fn main() -> ExitCode {
    let Err(error) = run(&Vec::from_iter(std::env::args().skip(1)));
    eprintln!("{}", with_sources(&*error));
    ExitCode::FAILURE
}

pub(crate) fn run(args: &[String]) -> store::Result<Infallible> {
    store::run(args, Some(open))
}

fn open(dir: &Path) -> store::Result<Arc<dyn Backend>> {
    // The replica waits for a flush, so the buffers are small.
    let config =
        Config { write_buffer_bytes: 32 << 20, block_cache_bytes: 32 << 20, ..Config::default() };
    Ok(Arc::new(RocksBackend::open(dir, config)?))
}
