//! The Drystone binary, which runs the server unless the first argument names another command.
//!
//! `drystone ctl` is equivalent to etcdctl, and `drystone utl` to etcdutl. When the binary is invoked
//! under a name that contains `etcdctl` or `etcdutl`, it behaves as that program. `drystone ui` serves the
//! console, `drystone bench` generates load, and `drystone gateway` and `drystone grpc-proxy` are
//! etcd's proxies. `drystone config check` checks a server's configuration. `drystone help`,
//! `drystone completion` and `drystone man` provide help, shell completion and man pages.

mod allocator;
mod environment;
mod help;
mod manual;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod resolver;

use environment::with_all_open_files;
use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::ExitCode;

fn main() -> ExitCode {
    drystone_go::process::ignore_signals();
    drystone_go::process::exit_on_signals_as_init();
    environment::adjust_variables();
    drystone_client::set_tcp_connector(|address| {
        Box::pin(drystone_go::dial::connect_grpc(address))
    });
    drystone_common::version::set(env!("DRYSTONE_VERSION"));
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    resolver::use_built_in_services();
    #[cfg(target_os = "linux")]
    allocator::use_huge_pages_when_large();
    #[cfg(target_os = "linux")]
    drystone_server::set_allocator_release(allocator::release);
    drystone_server::set_allocator_report(allocator::statistics);
    if let Ok(program) = std::env::current_exe() {
        drystone_inspect::set_program(program);
    }
    let mut args = std::env::args_os();
    let program = args.next().unwrap_or_default();
    let args: Vec<OsString> = args.collect();
    let tool = tool_of(&program);
    // The programs that `ctl lock` and `ctl watch` run must inherit the original limit.
    if tool == Some("etcdctl") || args.first().is_some_and(|arg| arg == "ctl") {
        environment::prevent_own_core_dump();
    } else {
        environment::prevent_core_dumps();
    }
    match tool {
        Some("etcdctl") => ctl("etcdctl", args),
        Some(utl) => with_all_open_files(|| drystone_utl::run_process(utl, args)),
        None => dispatch(args),
    }
}

/// Wrappers and upgrade scripts install etcd's tools under names such as `etcdctl-v3.7.1` and `.etcdutl-wrapped`.
fn tool_of(program: &OsStr) -> Option<&'static str> {
    let name = Path::new(program).file_name()?.to_string_lossy();
    ["etcdctl", "etcdutl"].into_iter().find(|tool| name.contains(tool))
}

/// Runs the command that the first argument names, or else the server.
fn dispatch(mut args: Vec<OsString>) -> ExitCode {
    match args.first().and_then(|arg| arg.to_str()) {
        Some("ctl") => ctl("drystone ctl", args.split_off(1)),
        Some("ui") => {
            with_all_open_files(|| drystone_ctl::run_ui_process("drystone ui", args.split_off(1)))
                .into()
        }
        Some("utl") => with_all_open_files(|| {
            drystone_utl::run_process("drystone utl", args.into_iter().skip(1))
        }),
        Some("gateway") => with_text(args.split_off(1), drystone_proxy::run_gateway),
        Some("grpc-proxy") => with_text(args.split_off(1), drystone_proxy::run_grpc_proxy),
        Some("bench") => with_all_open_files(|| drystone_bench::run_process(args)),
        Some("init") => report(drystone_init::run(args)),
        Some("completion") => report(manual::completion(args)),
        Some("man") => report(manual::man(args)),
        Some("config") => config(args.split_off(1)),
        Some("help") => with_text(args.split_off(1), help::run),
        Some(word) if word.starts_with(char::is_alphabetic) => {
            // Programs match etcd's error, so the hint comes after it.
            let hint = help::hint(word);
            let code = with_text(args, drystone_server::run);
            drystone_config::write_text(std::io::stderr(), &hint);
            code
        }
        _ => {
            #[cfg(target_os = "linux")]
            allocator::release_eagerly_near_limit();
            with_text(args, drystone_server::run)
        }
    }
}

fn ctl(program: &str, args: Vec<OsString>) -> ExitCode {
    // The programs that `lock` and `watch` run must inherit the original limit.
    with_all_open_files(|| drystone_utl::run_for_ctl(program, &args))
        .unwrap_or_else(|| drystone_ctl::run_process(program, args).into())
}

fn report(outcome: anyhow::Result<()>) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("drystone: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// `drystone config check` is the only command of its group.
fn config(mut args: Vec<OsString>) -> ExitCode {
    if args.first().is_some_and(|arg| arg == "check") {
        return with_text(args.split_off(1), |args| {
            drystone_config::check_config(args, |config| {
                warn_about_missing_files(config);
                drystone_server::check_files(config, |warning| eprintln!("warning: {warning}"))
                    .map_err(|error| format!("{error:#}"))
            })
        });
    }
    if args.first().is_some_and(|arg| arg == "--help" || arg == "-h") {
        return help::run(vec!["config".to_owned()]);
    }
    eprintln!("usage: drystone config check [flags]");
    ExitCode::from(2)
}

/// A missing TLS file is no error, because a configuration is often checked on another machine.
fn warn_about_missing_files(config: &drystone_config::Config) {
    let files = [&config.tls.client, &config.tls.peer].into_iter().flat_map(|tls| {
        let pairs = tls.pair.iter().chain(&tls.client_pair);
        pairs.flat_map(|pair| [&pair.cert, &pair.key]).chain(&tls.trusted_ca).chain(&tls.crl)
    });
    for file in files.filter(|file| !file.exists()) {
        eprintln!(
            "warning: {} does not exist, so the TLS settings were not fully checked",
            drystone_common::text::one_line(&file.display().to_string())
        );
    }
}

fn with_text(args: Vec<OsString>, run: fn(Vec<String>) -> ExitCode) -> ExitCode {
    let args: Result<Vec<String>, OsString> = args.into_iter().map(OsString::into_string).collect();
    match args {
        Ok(args) => run(args),
        Err(arg) => {
            eprintln!("the argument {} is not valid UTF-8", arg.display());
            ExitCode::from(2)
        }
    }
}
