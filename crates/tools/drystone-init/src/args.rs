//! The command line.

use crate::address::{Member, check_distinct, parse_holder, parse_name, parse_server_name};
use anyhow::ensure;
use clap::Parser;
use std::path::PathBuf;

const EXAMPLES: &str = "\
Examples:
  # Set up a new cluster
  drystone init m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3

  # Set up a new cluster on a single machine
  drystone init m1=127.0.0.1:2379 m2=127.0.0.1:3379 m3=127.0.0.1:4379

  # Add a member
  drystone init --join m4=10.0.0.4

  # Issue a client certificate for the user \"app\"
  drystone init --client app

  # Issue a certificate for a JSON client, which logs in with a password
  drystone init --password-client patroni

  # Let clients connect through a load balancer
  drystone init --server-name etcd.example.com

  # Replace a leaked key
  drystone init --revoke app --client app

  # Renew all certificates with the same CAs
  drystone init --renew";

/// Generate certificates and settings for a cluster with TLS and authentication.
#[derive(Debug, Parser)]
#[command(name = "init", bin_name = "drystone init", after_help = EXAMPLES, arg_required_else_help = true)]
#[command(term_width = 0)]
pub struct Init {
    /// The cluster members. The client port defaults to 2379; the peer port is the client port
    /// plus 1, and the metrics port is the client port plus 2.
    #[arg(value_name = "NAME=HOST[:PORT]", value_delimiter = ',')]
    #[arg(required_unless_present_any = ["client", "password_client", "server_name", "revoke", "renew"])]
    pub(crate) members: Vec<Member>,
    /// The output directory.
    #[arg(long, default_value = "drystone-cluster")]
    pub(crate) dir: PathBuf,
    /// Add these members to the running cluster, or replace existing members at new addresses.
    #[arg(long, requires = "members")]
    pub(crate) join: bool,
    /// Write settings for a new, empty cluster with the same CAs, after all data was lost.
    #[arg(long, requires = "members", conflicts_with = "join")]
    pub(crate) start_over: bool,
    /// Issue a client certificate with a new key for this user.
    #[arg(long, value_name = "USER", value_parser = parse_name)]
    pub(crate) client: Vec<String>,
    /// Issue a client certificate that names no user, for JSON clients and the gRPC proxy.
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    pub(crate) password_client: Vec<String>,
    /// Add this DNS name, wildcard or IP address to the server certificates of all members.
    #[arg(long, value_name = "NAME", value_parser = parse_server_name)]
    pub(crate) server_name: Vec<String>,
    /// Revoke all certificates of this client, or of a member if written as member:NAME.
    #[arg(long, value_name = "NAME", value_parser = parse_holder)]
    pub(crate) revoke: Vec<String>,
    /// Reissue all member and client certificates, keeping the existing keys and settings.
    #[arg(long, conflicts_with = "members")]
    pub(crate) renew: bool,
    /// The number of days that new certificates are valid.
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u16).range(1..=3650))]
    pub(crate) days: u16,
}

impl Init {
    /// Finds the mistakes that do not depend on the directory.
    pub(crate) fn check(&self) -> anyhow::Result<()> {
        check_distinct(&self.members)?;

        for name in &self.password_client {
            ensure!(
                name != "root",
                "clients/root is reserved for the certificate that logs in as root. Choose a \
                 different name for --password-client; it does not have to be a user's name"
            );
            ensure!(
                !self.client.contains(name),
                "{name} is given for both --client and --password-client; use two different names"
            );
        }
        Ok(())
    }

    /// Whether the members are those of a first run, which may be repeated.
    pub(crate) fn is_new_cluster(&self) -> bool {
        !self.join && !self.start_over && !self.members.is_empty()
    }
}
