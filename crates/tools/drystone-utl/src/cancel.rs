//! What happens at SIGINT, SIGTERM, SIGHUP and SIGQUIT.

use drystone_go::process::signal;
use futures::future::select_all;
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::signal::unix::SignalKind;

/// Attempts to remove a folder into which another thread still writes.
const ATTEMPTS: usize = 10;

struct Cleanup {
    is_listening: bool,
    temporary: Vec<PathBuf>,
    advice: Option<String>,
}

static CLEANUP: Mutex<Cleanup> =
    Mutex::new(Cleanup { is_listening: false, temporary: Vec::new(), advice: None });

/// Removes this file or folder if the command is cancelled.
pub(crate) fn remove_if_cancelled(path: PathBuf) -> io::Result<()> {
    listening()?.temporary.push(path);
    Ok(())
}

/// Prints this if the command is cancelled.
pub(crate) fn advise_if_cancelled(advice: String) -> io::Result<()> {
    listening()?.advice = Some(advice);
    Ok(())
}

/// Ends the cleanup of a command. Does not return if the command is being cancelled: its errors about
/// removed files are of no use then.
pub(crate) fn finish() {
    let mut cleanup = cleanup();
    (cleanup.temporary, cleanup.advice) = (Vec::new(), None);
}

fn cleanup() -> MutexGuard<'static, Cleanup> {
    CLEANUP.lock().unwrap_or_else(PoisonError::into_inner)
}

fn listening() -> io::Result<MutexGuard<'static, Cleanup>> {
    let mut cleanup = cleanup();
    if !cleanup.is_listening {
        listen()?;
        cleanup.is_listening = true;
    }
    Ok(cleanup)
}

fn listen() -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut kinds = vec![SignalKind::interrupt(), SignalKind::terminate()];
    kinds.extend([SignalKind::hangup(), SignalKind::quit()].into_iter().filter(|it| is_fatal(*it)));
    let mut signals = {
        let _context = runtime.enter();
        kinds.iter().copied().map(signal).collect::<io::Result<Vec<_>>>()?
    };

    std::thread::spawn(move || {
        let received = select_all(signals.iter_mut().map(|it| Box::pin(it.recv())));
        let code = 128 + kinds[runtime.block_on(received).1].as_raw_value();
        let cleanup = cleanup();
        cleanup.temporary.iter().for_each(|path| remove(path));

        // After SIGHUP the terminal is gone, and `eprintln!` would panic.
        for line in std::iter::once("canceled").chain(cleanup.advice.as_deref()) {
            let _ = writeln!(io::stderr(), "{line}");
        }
        // Not `process::exit`: that destroys RocksDB's globals while other threads use them.
        signal_hook::low_level::exit(code);
    });
    Ok(())
}

/// Whether the signal is known to end this process. Under `nohup`, SIGHUP must stay ignored.
fn is_fatal(kind: SignalKind) -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|mask| u128::from_str_radix(mask.trim(), 16).ok());
    ignored.is_some_and(|mask| mask & (1 << (kind.as_raw_value() - 1)) == 0)
}

/// Removes a file or a folder, if it exists.
pub(crate) fn remove(path: &Path) {
    for _ in 0..ATTEMPTS {
        match if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) } {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {}
            _ => return,
        }
    }
    let _ = writeln!(io::stderr(), "cannot remove {}", path.display());
}
