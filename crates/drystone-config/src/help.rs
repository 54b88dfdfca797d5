//! The texts of `--help` and `--version`.

use super::flags::{FLAGS, Fate};

/// The version of etcd that the server is compatible with and reports to clients.
pub const ETCD_VERSION: &str = "3.7.1";

/// The usage, as etcd prints it before the flags.
pub(super) const USAGE: &str = "\
Usage:

  drystone [flags]
    Start an etcd-compatible server. No flag is required.

  drystone --config-file FILE
    Start the server with the given configuration file. Other flags and environment variables
    are ignored.

  drystone init NAME=HOST ...
    Write certificates and settings for a secure cluster. Start each member with --settings-dir.

  drystone --join URL [flags]
    Start a new member of the running cluster at that client URL.

  drystone config check [flags]
    Show the settings and their sources, and report errors, without starting a server.

  drystone --version
    Show the version.

  drystone -h | --help
    Show the help information about the server.

  drystone ctl ...
    Run the command line client (compatible with etcdctl). `ctl cluster` checks and restores a
    cluster, and `ctl member replace` replaces a member.

  drystone utl ...
    Work on data directories, snapshots and backups (compatible with etcdutl). `utl recover`
    revives a cluster that has lost its quorum.

  drystone ui ...
    Serve the web console for a cluster, a snapshot or a backup.

  drystone gateway ...
    Run the TCP gateway, which forwards connections to members.

  drystone grpc-proxy ...
    Run the gRPC proxy, which merges watches and caches reads.

  drystone bench ...
    Benchmark any etcd v3 server.

  drystone completion SHELL, drystone man DIRECTORY
    Generate shell completions and manual pages.

Each flag --a-b can also be set by the environment variable ETCD_A_B.
";

/// The flags, in groups.
pub(super) fn flags() -> String {
    let mut text = String::new();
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
        drystone_types::version::get(),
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
