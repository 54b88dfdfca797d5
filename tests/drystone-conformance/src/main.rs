//! `drystone-conformance`: compares Drystone with etcd and writes the compatibility page.

mod subcommands;

use anyhow::Context as _;
use clap::Parser;
use drystone_cluster::{Program, Proxy, parse_delay};
use drystone_conformance::commands::Runner;
use drystone_conformance::tools::Tools;
use drystone_conformance::{Comparison, Report, gateway, habits, proxied, random, raw};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

/// Compares Drystone with etcd, row by row.
#[derive(Debug, Parser)]
#[command(version, args_conflicts_with_subcommands = true)]
struct Args {
    #[command(subcommand)]
    subcommand: Option<subcommands::Subcommand>,
    /// With `cargo xtask`: use the test build, which is quicker to build and slower to run.
    #[arg(long, global = true)]
    debug: bool,
    /// Write the page to this file.
    #[arg(long)]
    write: Option<PathBuf>,
    /// The Drystone binary. Otherwise $DRYSTONE_BIN, or the one cargo built beside this.
    #[arg(long, alias = "bin")]
    drystone: Option<PathBuf>,
    /// The etcd binary. Otherwise $ETCD_BIN, the one that Go builds, Debian's, or the first in
    /// PATH.
    #[arg(long)]
    etcd: Option<PathBuf>,
    /// Reach Drystone's members through one of its proxies: gateway or grpc-proxy.
    #[arg(long, value_parser = proxy)]
    behind: Option<Proxy>,
    /// Delay in each direction between members, and between clients and members, such as 2ms.
    #[arg(long, value_parser = parse_delay, default_value = "0ms")]
    delay: Duration,
    /// Run these tables only: commands, tools, rows, gateway, raw, sequences, random, rpcs.
    #[arg(long, value_delimiter = ',')]
    table: Vec<String>,
    /// Run only stories and rows whose names contain this.
    #[arg(long, default_value = "")]
    only: String,
    /// Members of the clusters that commands run against.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 3])]
    members: Vec<usize>,
    /// Seed of the random stream.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Operations of the random stream.
    #[arg(long, default_value_t = 20_000)]
    operations: u64,
}

fn proxy(name: &str) -> Result<Proxy, String> {
    match name {
        "gateway" => Ok(Proxy::Gateway),
        "grpc-proxy" => Ok(Proxy::Grpc),
        _ => Err("use gateway or grpc-proxy".to_owned()),
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<ExitCode> {
    let args = Args::parse();
    if let Some(subcommand) = &args.subcommand {
        return subcommands::run(subcommand).await;
    }
    let mut report = run(&args).await?;
    if args.behind == Some(Proxy::Grpc) {
        proxied::explain(&mut report);
    }
    if let Some(path) = &args.write {
        // The habits have a command of their own.
        let old = std::fs::read_to_string(path).unwrap_or_default();
        std::fs::write(path, report.page() + habits::section_of(&old))
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    let faults = report.faults();
    for fault in &faults {
        eprintln!("{fault}\n");
    }
    let rows: usize = report.commands.iter().map(|(_, findings)| findings.len()).sum();
    eprintln!(
        "{} with {}: {} command cases, {} of tools, {} rows, {} of JSON, {} sequences, {} fault(s)",
        report.drystone,
        report.etcd,
        rows,
        report.tools.len(),
        report.rows.len(),
        report.gateway.len(),
        report.sequences.len(),
        faults.len()
    );
    Ok(if faults.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn run(args: &Args) -> anyhow::Result<Report> {
    let drystone = args.drystone.as_ref().map(|path| Program::at("Drystone", path));
    let etcd = args.etcd.as_ref().map(|path| Program::at("etcd", path));
    let mut drystone = drystone.unwrap_or_else(Program::drystone)?;
    if let Some(proxy) = args.behind {
        drystone = drystone.behind(proxy);
    }
    let etcd = etcd.unwrap_or_else(Program::etcd)?;
    let comparison = Comparison::new(drystone.delayed(args.delay), etcd.delayed(args.delay));
    let wanted = |table: &str| args.table.is_empty() || args.table.iter().any(|t| t == table);
    let mut report = Report {
        drystone: comparison.drystone.title(),
        etcd: comparison.etcd.title(),
        ..Report::default()
    };
    if wanted("rpcs") {
        report.rpcs = comparison.rpcs().await?;
    }
    if wanted("rows") {
        report.rows = comparison.rows(&args.only).await?;
    }
    if wanted("commands") {
        let runner = Runner::find()?;
        for members in &args.members {
            let findings = comparison.commands(&runner, *members, &args.only).await?;
            report.commands.push((*members, findings));
        }
    }
    if wanted("tools") {
        let tools = Tools::find(&comparison.drystone)?;
        report.tools = tools.compare(&comparison.drystone, &args.only).await?;
    }
    if wanted("gateway") {
        let stories = gateway::stories()?;
        for story in stories.iter().filter(|story| story.name.contains(&args.only)) {
            let of_it = gateway::compare(&comparison.drystone, &comparison.etcd, story).await?;
            report.gateway.extend(of_it);
        }
    }
    if wanted("raw") && args.behind.is_none() {
        report.raw = raw::compare(&comparison.drystone, &comparison.etcd).await?;
    }
    if wanted("sequences") {
        report.sequences = comparison.sequences(3).await?;
    }
    if wanted("random") {
        let config = random::Config {
            seed: args.seed,
            operations: args.operations,
            restart_every: 2_000,
            expiry_every: 10_000,
            ..random::Config::default()
        };
        report.random = Some((config, comparison.random(&config).await?));
    }
    Ok(report)
}
