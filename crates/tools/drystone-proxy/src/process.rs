//! What both proxies do as processes: runtime, signals and open files.

use crate::usage::fail;
use drystone_go::process::die_by;
use drystone_go::signals::Signals;
use rustix::process::{Resource, Rlimit};
use std::future::Future;
use std::process::ExitCode;
use std::time::Duration;
use tokio::sync::watch;

/// How long tasks may hold up the end of the process.
const RUNTIME_END_MAX: Duration = Duration::from_millis(500);
/// Open files that are not connections.
const OTHER_FILES: u64 = 150;
/// Connections when the system sets no limit.
const CONNECTIONS_MAX: u64 = 100_000;

/// Runs a proxy until it ends or a signal stops it. `serve` gets a value that becomes true when it
/// shall stop. After SIGTERM or SIGINT the process dies by that signal, as etcd's does.
pub(crate) fn run<F, S>(serve: S) -> ExitCode
where
    F: Future<Output = anyhow::Result<()>>,
    S: FnOnce(watch::Receiver<bool>) -> F,
{
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return fail(&format!("cannot start the runtime: {error}")),
    };
    let (stop, stopping) = watch::channel(false);
    let ended = runtime.block_on(async {
        let mut signals = Signals::new()?;
        let mut serving = std::pin::pin!(serve(stopping));
        let by = tokio::select! {
            ended = &mut serving => return ended.map(|()| None),
            by = signals.next() => by,
        };
        tracing::info!("received signal; shutting down");
        stop.send_replace(true);
        tokio::select! {
            ended = &mut serving => ended?,
            () = signals.received() => {}
        }
        Ok(Some(by))
    });
    runtime.shutdown_timeout(RUNTIME_END_MAX);
    drystone_logging::flush();
    match ended {
        Ok(None) => ExitCode::SUCCESS,
        Ok(Some(signal)) => die_by(signal.as_raw_value()),
        Err(error) => fail(&format!("{error:#}")),
    }
}

/// Raises the limit of open files as far as allowed, and returns how many connections fit into it
/// when each needs `files_each`.
pub(crate) fn connections_max(files_each: u64) -> usize {
    let limit = rustix::process::getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, ..limit };
    let files = match rustix::process::setrlimit(Resource::Nofile, raised) {
        Ok(()) => limit.maximum,
        Err(_) => limit.current,
    };
    let fitting = files.map_or(CONNECTIONS_MAX, |files| files.saturating_sub(OTHER_FILES));
    usize::try_from((fitting / files_each).clamp(1, CONNECTIONS_MAX)).unwrap_or(1)
}
