//! One run from beginning to end.

use std::ffi::OsString;
use std::io::Write as _;
use std::process::ExitCode;
use std::sync::Arc;

use clap::Parser as _;
use drystone_client::Endpoint;

use crate::Error;
use crate::args::{Bench, Common, Work};
use crate::interrupt;
use crate::keys::Keys;
use crate::pods::Pods;
use crate::process::{self, ServerUse};
use crate::report::Report;
use crate::security::{Security, SecurityArgs};
use crate::wire::Wire;
use crate::work::{self, Env};
use crate::written::Written;

/// Runs one benchmark on the current runtime.
///
/// # Errors
/// When endpoints cannot be reached, or a step before or after the load fails. Requests that fail
/// under load are counted in the report.
pub async fn run(bench: &Bench) -> Result<Report, Error> {
    let env = env(&bench.common, &bench.security).await?;
    let pods = match bench.work {
        Work::Pods(args) => Some(Pods::new(&env, args)?),
        _ => None,
    };
    let report = measure(bench, &env, pods.as_ref()).await;

    // Clean up after a failed run too. Without `--clean`, no keys were recorded.
    let cleaned = match &pods {
        Some(pods) => pods.clean().await,
        None => env.written.delete(env.wire(0), |place| env.keys.key(place)).await,
    };
    report.and_then(|report| cleaned.map(|()| report))
}

/// Creates the keys that the workload needs, and runs it.
async fn measure(bench: &Bench, env: &Arc<Env>, pods: Option<&Pods>) -> Result<Report, Error> {
    if bench.work.reads() && !bench.common.no_fill {
        work::fill(env).await?;
    }
    if let Some(pods) = pods {
        pods.prepare().await?;
    }
    let before = cpu(&bench.common)?;
    let outcome = match pods {
        Some(pods) => pods.run().await?,
        None => work::run(&bench.work, env).await?,
    };
    let after = cpu(&bench.common)?;
    let spent = |at: usize| after[at] - before[at];
    let pids = &bench.common.server_pids;
    let all: f64 = (1..after.len()).map(spent).sum();
    let server = |(at, &pid): (usize, &u32)| {
        let (rss_bytes, rss_peak_bytes) = process::memory(pid);
        let ops_per_cpu_second = outcome.load.done as f64 / all.max(0.01);
        ServerUse { pid, cpu_seconds: spent(at + 1), ops_per_cpu_second, rss_bytes, rss_peak_bytes }
    };
    Ok(Report {
        bench: bench.work.name().to_owned(),
        clients: bench.common.clients,
        connections: bench.common.connections,
        generator_cpu_seconds: spent(0),
        servers: pids.iter().enumerate().map(server).collect(),
        error_texts: outcome.error_texts(),
        load: outcome.load,
        puts: outcome.puts,
        walks: outcome.walks,
        conflicts: outcome.conflicts,
        events_missing: outcome.events_missing,
        updates: outcome.updates,
        paged: outcome.paged,
    })
}

/// Opens the connections, distributed over the endpoints.
async fn env(common: &Common, security: &SecurityArgs) -> Result<Arc<Env>, Error> {
    let given = common.endpoints.iter().filter(|endpoint| !endpoint.trim().is_empty());
    let parsed: Result<Vec<Endpoint>, _> =
        given.map(|endpoint| Endpoint::parse(endpoint)).collect();
    let endpoints = parsed.map_err(drystone_client::Error::from)?;
    if endpoints.is_empty() {
        return Err(Error::NoEndpoints);
    }

    let security = Arc::new(Security::new(security)?);
    let wires: Vec<Wire> = endpoints
        .iter()
        .cycle()
        .take(common.connections as usize)
        .map(|endpoint| Wire::new(endpoint, &security, common.request_timeout))
        .collect();
    for wire in &wires {
        wire.connect().await?;
    }
    if let Some(wire) = wires.first() {
        wire.log_in().await?;
    }

    let written = Written::new(common.clean);
    Ok(Arc::new(Env { common: common.clone(), keys: Keys::new(common), wires, written }))
}

/// Processor times of this process and of the servers.
fn cpu(common: &Common) -> Result<Vec<f64>, Error> {
    let own = std::process::id();
    let pids = [own].into_iter().chain(common.server_pids.iter().copied());
    pids.map(|pid| process::cpu_seconds(pid).ok_or(Error::NoProcess { pid })).collect()
}

/// Parses a command line (the first argument is the program's name), runs it on a runtime of its
/// own and prints the report: the implementation of `main`.
pub fn run_process(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    run_command_line(args.into_iter().collect())
}

/// Not generic, because otherwise each program that calls it would compile all the workloads again.
fn run_command_line(args: Vec<OsString>) -> ExitCode {
    let bench = match Bench::try_parse_from(args) {
        Ok(bench) => bench,
        Err(error) => {
            // Help and version go to standard output, errors to standard error.
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() { 2 } else { 0 });
        }
    };
    let runtime = match bench.common.threads {
        1 => tokio::runtime::Builder::new_current_thread().enable_all().build(),
        threads => tokio::runtime::Builder::new_multi_thread()
            .worker_threads(usize::from(threads))
            .enable_all()
            .build(),
    };
    let result = match runtime {
        Ok(runtime) => runtime.block_on(async {
            if bench.common.clean {
                interrupt::listen().map_err(|error| error.to_string())?;
            }
            run(&bench).await.map_err(|error| error.to_string())
        }),
        Err(error) => Err(error.to_string()),
    };
    // The report of an interrupted run would be misleading.
    if let (Ok(_), Some(signal)) = (&result, interrupt::received()) {
        interrupt::exit_by(signal);
    }

    let (text, code) = match result {
        Ok(report) => {
            let text = if bench.common.json { json(&report) } else { report.to_string() };
            (text, ExitCode::from(u8::from(report.has_failed())))
        }
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "Error: {error}");
            return ExitCode::FAILURE;
        }
    };
    match std::io::stdout().write_all(text.as_bytes()) {
        Ok(()) => code,
        Err(_) => ExitCode::FAILURE,
    }
}

fn json(report: &Report) -> String {
    let mut text = serde_json::to_string(report).expect("a report is numbers and strings");
    text.push('\n');
    text
}
