//! What happens at SIGINT and SIGTERM.

use drystone_go::signals::Signals;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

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
    let mut signals = {
        let _context = runtime.enter();
        Signals::new()?
    };
    std::thread::spawn(move || {
        let code = 128 + runtime.block_on(signals.next()).as_raw_value();
        let cleanup = cleanup();
        eprintln!("canceled");
        cleanup.advice.iter().for_each(|advice| eprintln!("{advice}"));
        cleanup.temporary.iter().for_each(|path| remove(path));
        // Not `process::exit`: that destroys RocksDB's globals while other threads use them.
        signal_hook::low_level::exit(code);
    });
    Ok(())
}

/// Removes a file or a folder, if it exists.
pub(crate) fn remove(path: &Path) {
    for _ in 0..ATTEMPTS {
        match if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) } {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {}
            _ => return,
        }
    }
    eprintln!("cannot remove {}", path.display());
}
