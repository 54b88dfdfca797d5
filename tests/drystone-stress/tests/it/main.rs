//! Stress runs in small; the full ones are subcommands of `cargo xtask stress`.

mod backups;
mod client;
mod rotation;
mod small;

use drystone_stress::Report;
use tokio::sync::{Mutex, MutexGuard};

/// One run at a time: each keeps all processors busy.
static RUNNING: Mutex<()> = Mutex::const_new(());

async fn alone() -> MutexGuard<'static, ()> {
    RUNNING.lock().await
}

/// The options of a subcommand, from its command line.
fn options<T: clap::Parser>(line: &str) -> T {
    T::parse_from(line.split_whitespace())
}

#[track_caller]
fn assert_passed(report: &Report) {
    assert!(report.faults.is_empty(), "kept in {:?}\n{:#?}\n{report}", report.kept, report.faults);
}

fn figure(report: &Report, name: &str) -> u64 {
    let (_, value) = report.figures.iter().find(|(it, _)| it == name).expect(name);
    value.parse().expect(name)
}
