//! The texts of `--help` and `--version`.

use super::flags::{FLAGS, Fate};

/// The version of etcd that the server is compatible with and reports to clients.
pub const ETCD_VERSION: &str = "3.7.5";

/// The usage, as etcd prints it before the flags.
pub(super) const USAGE: &str = "\
Usage:
  drystone [flags]               Start an etcd-compatible server; no flags are required
  drystone --config-file FILE    Start a server with only the settings in a YAML file
  drystone --join URL [flags]    Start a new member and join the cluster at this client URL
  drystone --version             Show the version
  drystone -h | --help           Show this help and the server flags

Commands:
  drystone init NAME=HOST ...    Generate certificates and settings for a secure cluster
  drystone config check [flags]  Validate a configuration without starting a server
  drystone ctl ...               Run the command-line client (compatible with etcdctl)
  drystone utl ...               Manage data directories, snapshots and backups (like etcdutl)
  drystone ui ...                Serve the web console for a cluster, snapshot or backup
  drystone gateway ...           Run the TCP gateway, which forwards connections to members
  drystone grpc-proxy ...        Run the gRPC proxy, which merges watches and caches reads
  drystone bench ...             Benchmark any etcd v3 server
  drystone completion SHELL      Generate shell completions
  drystone man DIRECTORY         Generate man pages
  drystone help [COMMAND]        Show help for a command

Examples:
  # Start a single-member cluster on localhost:2379
  drystone --data-dir ./data

  # Start a member with the settings that `drystone init` generated
  drystone --settings-dir drystone-cluster/m1 --data-dir m1.data

  # Write a key and read it back
  drystone ctl put greeting hello
  drystone ctl get greeting

To check or restore a cluster, see `drystone ctl cluster`. To replace a member, see
`drystone ctl member replace`. To recover from quorum loss, see `drystone utl recover`.

You can also set each server flag with an environment variable, such as ETCD_DATA_DIR for
--data-dir. With --config-file, all other flags and environment variables are ignored,
except those for --join.
";

/// The output of `config check --help`.
pub(super) const CHECK_USAGE: &str = "\
Usage:
  drystone config check [flags]

Validate a configuration without starting a server. The command prints each setting with its
source, followed by any warnings and errors. It never prints passwords or discovery tokens.

It accepts the same flags, environment variables and configuration file as the server. Run
`drystone --help` to list the flags. The exit code is 0 if the configuration is valid.

Examples:
  # Check a configuration file
  drystone config check --config-file /etc/drystone/config.yaml

  # Check a combination of flags and environment variables
  ETCD_QUOTA_BACKEND_BYTES=8Gi drystone config check --name m1
";

/// The flags, in groups.
pub(super) fn flags() -> String {
    let mut text =
        "\nServer flags are listed below, with their default values in quotes.\n".to_owned();
    for (title, flags) in FLAGS {
        text.push_str(&format!("\n{title}:\n"));
        for flag in *flags {
            let note = match flag.fate {
                Fate::Used => flag.help.to_owned(),
                Fate::NoEffect(reason) => format!("No effect: {reason}"),
                Fate::Refused(reason) => format!("Refused: {reason}"),
            };
            text.push_str(&format!("  --{} '{}'\n    {note}.\n", flag.name, flag.default));
            if flag.name == "feature-gates" {
                text.push_str(&super::gates::help());
            }
        }
    }
    text
}

/// The output of `--version`: etcd's four lines, because scripts parse them.
pub(super) fn version() -> String {
    format!(
        "etcd Version: {}\nGit SHA: drystone-{}\nGo Version: none (Drystone is written in Rust)\n\
         Go OS/Arch: linux/{}\n",
        ETCD_VERSION,
        drystone_common::version::get(),
        arch()
    )
}

/// The architecture of this machine, by Go's name.
pub fn arch() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "powerpc64" if cfg!(target_endian = "little") => "ppc64le",
        "x86" => "386",
        other => other,
    }
}
