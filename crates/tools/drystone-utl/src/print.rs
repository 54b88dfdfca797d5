//! Output formats and progress bars.

use crate::failure::Failure;
use drystone_backend::Backend;
use drystone_snapshot::Progress;
use indicatif::{ProgressBar, ProgressStyle};
use std::io::{self, Write};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

const REDRAW_INTERVAL: Duration = Duration::from_millis(200);
const REDRAW_BYTES: u64 = 4 << 20;

/// How a result is printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumString)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Format {
    Simple,
    Json,
    Fields,
    Table,
}

impl Format {
    pub(crate) fn parse(name: &str) -> anyhow::Result<Self> {
        match name {
            "protobuf" => Err(Failure::format("protobuf not supported as output format")),
            _ => name.parse().map_err(|_| Failure::format("unsupported output format")),
        }
    }
}

/// Writes a line of etcdutl's log to standard error. Scripts wait for these messages.
pub(crate) fn log(message: &str, fields: &serde_json::Value) {
    let now = humantime::format_rfc3339_seconds(std::time::SystemTime::now());
    eprintln!("{now}\tinfo\t{message}\t{fields}");
}

/// Writes to standard output. A reader that has seen enough is no error.
pub(crate) fn lines(text: &str) -> io::Result<()> {
    match io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error),
        _ => Ok(()),
    }
}

/// A progress bar on the terminal; `what` is what happens.
pub(crate) fn progress(what: &str, units: u64) -> anyhow::Result<ProgressBar> {
    let bar = ProgressBar::new(units);
    let template = format!("{what} {{bar:40}} {{percent}}% {{eta}} left");
    bar.set_style(ProgressStyle::with_template(&template)?);
    Ok(bar)
}

/// Shows a progress bar while `work` reads about `bytes` from files.
///
/// The kernel's count for this process is used, because RocksDB reports no progress.
pub(crate) fn reading<T, E: Into<anyhow::Error>>(
    what: &str,
    bytes: u64,
    work: impl FnOnce() -> Result<T, E>,
) -> anyhow::Result<T> {
    let bar = &progress(what, bytes)?;
    let before = bytes_read();
    let result = std::thread::scope(|scope| {
        let (_working, ended) = mpsc::channel::<()>();
        scope.spawn(move || {
            while ended.recv_timeout(REDRAW_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                bar.set_position(bytes_read().saturating_sub(before));
            }
        });
        work()
    });
    bar.finish_and_clear();
    result.map_err(Into::into)
}

fn bytes_read() -> u64 {
    let counts = std::fs::read_to_string("/proc/self/io").unwrap_or_default();
    counts.lines().find_map(|line| line.strip_prefix("rchar: ")?.parse().ok()).unwrap_or(0)
}

/// Shows a progress bar while `copy` copies `source` and compares the result with it.
pub(crate) fn copying(
    what: &str,
    source: &dyn Backend,
    copy: impl FnOnce(&mut dyn FnMut(Progress)) -> Result<(), drystone_snapshot::Error>,
) -> anyhow::Result<()> {
    let bytes = source.size().allocated_bytes;
    let bar = progress(what, 2 * bytes)?;
    let before = bytes_read();
    let mut due_bytes = 0;
    let result = copy(&mut |done| {
        if done.compared_bytes > 0 {
            let permille = done.compared_bytes * 1000 / done.written_bytes.max(1);
            bar.set_position(bytes + bytes / 1000 * permille);
        } else if done.written_bytes >= due_bytes {
            // Records do not show how far the source is read: it may be compressed or have gaps.
            bar.set_position(bytes_read().saturating_sub(before).min(bytes));
            due_bytes = done.written_bytes + REDRAW_BYTES;
        }
    });
    bar.finish_and_clear();
    Ok(result?)
}

/// One row in a table.
pub(crate) fn table(titles: &[&str], cells: Vec<String>) -> String {
    let titles: Vec<String> = titles.iter().map(|title| title.to_uppercase()).collect();
    drystone_ctl::format::table(&titles, &[cells])
}
