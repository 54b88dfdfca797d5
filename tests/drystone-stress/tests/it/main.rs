//! Stress runs in small; the full ones are subcommands of `cargo xtask stress`.

mod backups;
mod client;
mod rotation;
mod siege;
mod small;
mod turnover;

use tokio::sync::{Mutex, MutexGuard};

/// One run at a time: each keeps all processors busy.
static RUNNING: Mutex<()> = Mutex::const_new(());

async fn alone() -> MutexGuard<'static, ()> {
    RUNNING.lock().await
}
