//! `drystone gateway start`: a TCP proxy.

mod backends;
mod flags;
mod forward;
mod own;
mod sources;

use crate::process;
use crate::usage::Program;
pub(crate) use flags::Flags;
use std::process::ExitCode;

pub(crate) const PROGRAM: Program = Program {
    name: "gateway",
    group_about: "Run a TCP gateway that forwards connections to the cluster members",
    about: "Start the gateway",
    examples: EXAMPLES,
};

const EXAMPLES: &str = "\
Examples:
  # Forward connections from 127.0.0.1:23790 to a three-member cluster
  drystone gateway start --endpoints=10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379

  # Find the members through DNS SRV records
  drystone gateway start --discovery-srv=example.com";

/// The command for shell completion and manual pages.
pub fn describe() -> clap::Command {
    PROGRAM.describe::<Flags>()
}

/// Runs `drystone gateway`. `args` follow that name.
pub fn run(args: Vec<String>) -> ExitCode {
    match PROGRAM.parse::<Flags>(&args) {
        Ok(flags) => {
            drystone_logging::start_on_stderr(false);
            tracing::info!(?args, "Running: ");
            process::run(async move |stop| serve(flags, stop).await)
        }
        Err(code) => code,
    }
}

async fn serve(flags: Flags, stop: tokio::sync::watch::Receiver<bool>) -> anyhow::Result<()> {
    let listen = &flags.listen_addr;
    let own = own::OwnAddress::resolve(listen)?;
    let backends = sources::find(&flags).await?;
    own.check(listen, &backends).await?;
    let backends = backends::Backends::new(backends, own, flags.retry_delay);
    forward::serve(crate::listen::bind(own.0)?, backends, stop).await
}
