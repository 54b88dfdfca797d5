//! `drystone gateway start`: a TCP proxy.

mod backends;
mod forward;
mod own;
mod sources;

use crate::process;
use crate::usage::Program;
use drystone_go::flags::{Flag, Kind, Values};
use std::process::ExitCode;

pub(crate) const PROGRAM: Program = Program {
    name: "gateway",
    group_about: "Run a TCP gateway that forwards connections to the cluster members",
    about: "Start the gateway",
    examples: EXAMPLES,
    flags: FLAGS,
};

const EXAMPLES: &str = "\
Examples:
  # Forward connections from 127.0.0.1:23790 to a three-member cluster
  drystone gateway start --endpoints=10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379

  # Find the members through DNS SRV records
  drystone gateway start --discovery-srv=example.com";

const FLAGS: &[Flag] = &[
    Flag::text("discovery-srv", "", "DNS domain whose SRV records list the endpoints"),
    Flag::text("discovery-srv-name", "", "suffix of the SRV service name to query"),
    Flag::new("endpoints", Kind::List, "127.0.0.1:2379", "comma-separated cluster endpoints"),
    Flag::bool(
        "insecure-discovery",
        "use all servers in SRV records, including those without TLS or a valid certificate",
    ),
    Flag::text("listen-addr", "127.0.0.1:23790", "listen address"),
    Flag::duration("retry-delay", "1m0s", "how long to wait before retrying a failed endpoint"),
    Flag::text(
        "trusted-ca-file",
        "",
        "CA file used to verify the certificates of endpoints found in SRV records",
    ),
];

/// The command for shell completion and manual pages.
pub fn describe() -> clap::Command {
    PROGRAM.describe()
}

/// Runs `drystone gateway`. `args` follow that name.
pub fn run(args: Vec<String>) -> ExitCode {
    match PROGRAM.parse(&args) {
        Ok(values) => {
            drystone_logging::start_on_stderr(false);
            tracing::info!(?args, "Running: ");
            process::run(async move |stop| serve(values, stop).await)
        }
        Err(code) => code,
    }
}

async fn serve(values: Values, stop: tokio::sync::watch::Receiver<bool>) -> anyhow::Result<()> {
    let listen = values.text("listen-addr");
    let own = own::OwnAddress::resolve(listen)?;
    let backends = sources::find(&values).await?;
    own.check(listen, &backends).await?;
    let backends = backends::Backends::new(backends, own, values.duration("retry-delay"));
    forward::serve(crate::listen::bind(own.0)?, backends, stop).await
}
