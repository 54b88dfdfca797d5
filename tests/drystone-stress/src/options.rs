//! Command-line options that the subcommands share.

use drystone_cluster::{Launch, Program};
use std::path::PathBuf;

/// The server that is tested.
#[derive(Clone, Debug, clap::Args)]
pub struct Server {
    /// The server's binary. Otherwise $DRYSTONE_BIN, or the one cargo built beside this.
    #[arg(long)]
    bin: Option<PathBuf>,
    /// One more flag for every member, as `--server-flag=--name=value`; may be repeated.
    #[arg(long = "server-flag", allow_hyphen_values = true)]
    pub flags: Vec<String>,
}

impl Server {
    /// Finds the binary.
    pub fn program(&self) -> anyhow::Result<Program> {
        Ok(Program::named(self.bin.as_deref())?)
    }

    /// A subcommand's own flags. The user's flags come last, so they take precedence.
    pub(crate) fn flags_after(&self, own: &[&str]) -> Vec<String> {
        own.iter().map(ToString::to_string).chain(self.flags.clone()).collect()
    }

    pub(crate) fn launch(&self, members: usize, own: &[&str]) -> Launch {
        Launch { flags: self.flags_after(own), ..Launch::of(members) }
    }
}

/// The seed that the user gave, or a random one that is short enough to type.
pub fn or_random(seed: Option<u64>) -> u64 {
    seed.unwrap_or_else(|| rand::random_range(1..1_000_000))
}
