//! The server as a process: command line, signals, exit codes and the service manager.
//!
//! SIGTERM and SIGINT end it. Once it has stopped it dies by the same signal, so that a shell sees
//! 143 or 130 as with etcd; as the first process of a container, which no signal kills by default,
//! it ends with 0. If `NOTIFY_SOCKET` is set, the service manager is notified once clients are
//! served.

use crate::bootstrap::successor::{ASK_TIMEOUT, QUICK_TIMEOUT};
use crate::{Server, ServerBuilder, bootstrap, repair};
use drystone_config::{Config, Invocation, Note, parse_process, variables, write_text};
use drystone_datadir::space::with_inode_advice;
use drystone_go::process::{die_by, notify_ready};
use drystone_go::signals::Signals;
use drystone_logging as logging;
use std::process::ExitCode;
use std::time::Duration;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::signal::unix::SignalKind;

/// How long work that cannot be interrupted may hold up the end of the process.
const RUNTIME_END_MAX: Duration = Duration::from_secs(1);
/// Upper bound on the threads for the traffic between members, which has few connections.
const PEER_THREADS_MAX: usize = 4;
/// The threads of the member and of RocksDB, and two for blocking work.
const OTHER_THREADS: usize = 12;

/// Why a server stopped, if not by an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StopReason {
    /// The cluster removed this member.
    Removed,
    /// A forced recovery has left this member out.
    Superseded,
    /// Its data is damaged, and the next start repairs it.
    Repair,
    /// An operator has replaced it, and the next start joins as its successor.
    Replaced,
    /// An operator has chosen it to continue alone.
    Recover,
    /// This signal ended it.
    Signal(SignalKind),
}

/// Runs a server as a program, with flags from `args` and variables from the environment. On
/// SIGTERM or SIGINT, the server shuts down and the process terminates with that signal. In all
/// other cases, returns the exit code. To repair corrupted data, it re-executes the program with
/// the same process arguments.
pub fn run(args: impl IntoIterator<Item = String>) -> ExitCode {
    let args: Vec<String> = args.into_iter().collect();
    let shown = drystone_config::without_secrets(&args);
    let settings = match parse_process(args, variables()) {
        Ok(Invocation::Run(settings)) => *settings,
        Ok(Invocation::Print(text)) => {
            write_text(std::io::stderr(), &text.stderr);
            write_text(std::io::stdout(), &text.stdout);
            return ExitCode::SUCCESS;
        }
        Err(error) => {
            if error.goes_to_the_log() {
                logging::start_on_stderr(false);
            }
            error.report();
            logging::flush();
            return ExitCode::from(error.code);
        }
    };
    if let Err(error) = logging::start(settings.config()) {
        logging::start_on_stderr(false);
        tracing::warn!(%error, "failed to verify flags");
        logging::flush();
        return ExitCode::FAILURE;
    }
    tracing::info!(args = ?shown, "Running: ");
    settings.notes().iter().for_each(Note::log);
    drystone_limits::admission::raise_descriptors();
    match runtimes() {
        Ok(runtimes) => run_server(settings.config(), runtimes),
        Err(error) => {
            eprintln!("cannot start the runtime: {error}");
            ExitCode::FAILURE
        }
    }
}

/// The runtime for clients, and the one for the traffic between members. On a shared one, heartbeats
/// would wait behind the turns of all busy connections.
fn runtimes() -> std::io::Result<[Runtime; 2]> {
    let processors = drystone_go::process::processors();
    let peer_threads = (processors / 4).clamp(1, PEER_THREADS_MAX);
    require_threads(processors + peer_threads + OTHER_THREADS)?;

    let clients = Builder::new_multi_thread().enable_all().thread_name("worker").build()?;
    let peers = Builder::new_multi_thread()
        .worker_threads(peer_threads)
        .enable_all()
        .thread_name("peer")
        .build()?;
    Ok([clients, peers])
}

/// Fails unless `count` more threads can run at once. RocksDB would abort the process instead.
fn require_threads(count: usize) -> std::io::Result<()> {
    let gate = parking_lot::RwLock::new(());
    std::thread::scope(|scope| {
        let _closed = gate.write();
        (0..count).try_for_each(|started| {
            let spawned = std::thread::Builder::new().spawn_scoped(scope, || drop(gate.read()));
            spawned.map(drop).map_err(|error| {
                std::io::Error::other(format!(
                    "the server needs {count} more threads, but could start only {started}: \
                     {error}. Raise the limit on threads (TasksMax, pids.max or `ulimit -u`)"
                ))
            })
        })
    })
}

/// Runs a server until its end. Does not return when a signal ended it.
fn run_server(config: &Config, runtimes: [Runtime; 2]) -> ExitCode {
    let [clients, peers] = &runtimes;
    let mut ended = clients.block_on(run_until_stopped(config.clone(), peers.handle().clone()));
    // Opening or hashing a store cannot be interrupted, and nothing is lost when it is aborted.
    for runtime in runtimes {
        runtime.shutdown_timeout(RUNTIME_END_MAX);
    }

    if matches!(
        ended,
        Ok(StopReason::Removed | StopReason::Superseded | StopReason::Replaced) | Err(_)
    ) {
        let timeout = if ended.is_ok() { ASK_TIMEOUT } else { QUICK_TIMEOUT };
        match make_way_for_successor(config, timeout) {
            Ok(true) => ended = Ok(StopReason::Replaced),
            Ok(false) => {}
            Err(error) => tracing::error!(
                error = format!("{error:#}"),
                "this member has been replaced, but its old data cannot be moved aside"
            ),
        }
    }
    if let Err(error) = &ended {
        let error = with_inode_advice(format!("{error:#}"), Some(&config.data_dir));
        tracing::error!(level = "fatal", error, "failed to start");
    }
    logging::flush();
    match ended {
        Ok(StopReason::Removed) => ExitCode::SUCCESS,
        Ok(StopReason::Signal(signal)) => die_by(signal.as_raw_value()),
        Ok(StopReason::Repair) => {
            crate::member::restart::restart();
            ExitCode::FAILURE
        }
        Ok(reason @ (StopReason::Replaced | StopReason::Recover)) => {
            crate::member::restart::exec(reason == StopReason::Recover);
            ExitCode::FAILURE
        }
        // The quorum may have returned at the last moment, and then it needs this member.
        Err(_) if crate::member::restart::is_forced() => {
            crate::member::restart::exec(false);
            ExitCode::FAILURE
        }
        Ok(StopReason::Superseded) | Err(_) => ExitCode::FAILURE,
    }
}

/// The member's own runtimes have ended by now, and with them everything that used its files.
fn make_way_for_successor(config: &Config, timeout: Duration) -> anyhow::Result<bool> {
    Builder::new_current_thread()
        .enable_all()
        .build()?
        .block_on(bootstrap::successor::make_way(config, timeout))
}

async fn run_until_stopped(mut config: Config, peer_runtime: Handle) -> anyhow::Result<StopReason> {
    if let Some(limit_bytes) = drystone_config::memory_limit().map_err(anyhow::Error::msg)? {
        let percent = drystone_config::scaled(100);
        tracing::info!(limit_bytes, percent, "sized caches and buffers for the memory limit");
    }
    if config.lock_memory {
        bootstrap::memory_lock::lock()?;
    }
    config.force_new_cluster |= crate::member::restart::is_forced();
    let mut signals = Signals::new()?;
    // A start may wait for other members: a signal ends it at once.
    let server = tokio::select! {
        server = start(&config, &peer_runtime) => server?,
        signal = signals.next() => return Ok(StopReason::Signal(signal)),
    };
    let ended = tokio::select! {
        refusal = notify_when_ready(&server) => {
            server.stop().await;
            return Err(refusal);
        }
        signal = signals.next() => {
            let name = if signal == SignalKind::terminate() { "terminated" } else { "interrupt" };
            tracing::info!(signal = name, "received signal; shutting down");
            StopReason::Signal(signal)
        }
        () = repair::running::until_wanted(server.cluster(), async || server.hand_over().await) => StopReason::Repair,
        () = server.cluster().lifecycle.wait_until_superseded() => StopReason::Superseded,
        () = bootstrap::successor::until_replaced(server.cluster()) => StopReason::Replaced,
        () = server.surveyor().serve_locally_until_recovery() => StopReason::Recover,
        () = server.removed() => {
            tracing::info!("removed from the cluster; shutting down");
            StopReason::Removed
        }
    };
    let stop = async {
        if matches!(ended, StopReason::Signal(_)) {
            crate::membership::connectivity::wait_until_dispensable(server.cluster()).await;
        }
        if ended == StopReason::Removed {
            bootstrap::successor::wait_for_addition(server.cluster()).await;
        }
        server.stop().await;
    };
    tokio::select! {
        () = stop => {}
        signal = signals.next() => {
            tracing::warn!("received a second signal; exiting immediately");
            if matches!(ended, StopReason::Repair | StopReason::Replaced | StopReason::Recover) {
                return Ok(StopReason::Signal(signal));
            }
        }
    }
    Ok(ended)
}

async fn start(config: &Config, peers: &Handle) -> anyhow::Result<Server> {
    let start = || {
        let registry = drystone_metrics::Registry::new();
        ServerBuilder::new(config.clone()).bind_and_start(registry, peers.clone())
    };

    crate::audit::check_file(config)?;
    repair::start::before_start(config).await?;
    match start().await {
        Ok(server) => return Ok(server),
        Err(error) => repair::start::after_failure(config, error).await?,
    }
    Ok(start().await?)
}

/// Notifies the service manager, if there is one, once clients are served. Returns only if they never will be.
async fn notify_when_ready(server: &Server) -> anyhow::Error {
    if let Err(refusal) = server.ready().await {
        return refusal.into();
    }
    notify_ready();
    std::future::pending().await
}
