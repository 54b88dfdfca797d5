//! The examples in `--help`.

use clap::Command;

/// The program name in [`EXAMPLES`].
pub(crate) const PROGRAM: &str = "drystone utl";

/// Adds the examples to `root` and its subcommands, with `program` as the program's name.
pub(crate) fn with_examples(root: Command, program: &str) -> Command {
    add(root, "", program)
}

fn add(mut command: Command, path: &str, program: &str) -> Command {
    for child in command.get_subcommands_mut() {
        let path = format!("{path} {}", child.get_name());
        *child = add(std::mem::take(child), path.trim_start(), program);
    }
    match EXAMPLES.iter().find(|(name, _)| *name == path) {
        Some((_, text)) => command.after_help(text.replace(PROGRAM, program)),
        None => command,
    }
}

/// Each command, and the text that follows its flags.
const EXAMPLES: &[(&str, &str)] = &[
    (
        "",
        "\
Examples:
  # Inspect a snapshot
  drystone utl snapshot status backup.db

  # Restore a snapshot into a new data directory
  drystone utl snapshot restore backup.db --data-dir restored

  # Check a stopped member's data for corruption
  drystone utl verify --data-dir /var/lib/drystone/default",
    ),
    (
        "snapshot",
        "\
Examples:
  # Inspect a snapshot, then restore it
  drystone utl snapshot status backup.db
  drystone utl snapshot restore backup.db --data-dir restored",
    ),
    (
        "snapshot status",
        "\
Examples:
  # Print the status as a table
  drystone utl snapshot status backup.db -w table",
    ),
    (
        "snapshot restore",
        "\
Examples:
  # Restore a single-member cluster
  drystone utl snapshot restore backup.db --data-dir restored

  # Restore Kubernetes data, and make its components reload their caches
  drystone utl snapshot restore backup.db --data-dir restored --bump-revision 1000000000 --mark-compacted",
    ),
    (
        "backup",
        "\
Examples:
  # See what can be restored, then restore the latest state
  drystone utl backup list s3://backups/prod
  drystone utl backup restore s3://backups/prod --data-dir restored",
    ),
    (
        "backup list",
        "\
Examples:
  # List the timelines and their base images
  drystone utl backup list s3://backups/prod --images",
    ),
    (
        "backup verify",
        "\
Examples:
  # Test the backup, and fail if it is more than 10 minutes behind
  drystone utl backup verify s3://backups/prod --max-age 10m",
    ),
    (
        "backup restore",
        "\
Examples:
  # Restore the latest state
  drystone utl backup restore s3://backups/prod --data-dir restored

  # Restore to a point in time
  drystone utl backup restore s3://backups/prod --to-time 2026-01-31T12:00:00Z --data-dir restored",
    ),
    (
        "backup export",
        "\
Examples:
  # Save revision 1234 as a snapshot
  drystone utl backup export s3://backups/prod backup.db --to-revision 1234",
    ),
    (
        "backup image",
        "\
Examples:
  # Archive a base image now
  drystone utl backup image s3://backups/prod",
    ),
    (
        "backup log",
        "\
Examples:
  # Show who changed Kubernetes namespaces in the last hour
  drystone utl backup log s3://backups/prod --from-time 1h --prefix /registry/namespaces/",
    ),
    (
        "recover",
        "\
Start every member that you still have, then run this command on the machine or in the pod of
one of them. The command identifies the survivor with the newest data. That member restarts once,
as a single-member cluster, and needs no new flags.

Examples:
  # Show the plan without changing anything
  drystone utl recover --data-dir /var/lib/drystone/default --dry-run

  # Recover, then replace the lost members. Start each new member while `member replace` waits
  drystone utl recover --data-dir /var/lib/drystone/default
  drystone ctl member replace m2 --wait
  drystone ctl member replace m3 --wait",
    ),
    (
        "import",
        "\
Examples:
  # Convert a stopped etcd member's data
  drystone utl import --from-data-dir /var/lib/etcd --data-dir /var/lib/drystone/default",
    ),
    (
        "export",
        "\
Examples:
  # Save a stopped member's data as a snapshot
  drystone utl export backup.db --data-dir /var/lib/drystone/default

  # Convert the data of a member in mixed mode back to etcd 3.6
  drystone utl export --data-dir /var/lib/drystone/default --to-data-dir /var/lib/etcd --target-version 3.6",
    ),
    (
        "verify",
        "\
Examples:
  # Check a stopped member's WAL and store
  drystone utl verify --data-dir /var/lib/drystone/default",
    ),
    (
        "dump",
        "\
Examples:
  # Print the WAL, then the store
  drystone utl dump log --data-dir /var/lib/drystone/default
  drystone utl dump store --data-dir /var/lib/drystone/default",
    ),
    (
        "dump log",
        "\
Examples:
  # Print entries 100 to 200
  drystone utl dump log --data-dir /var/lib/drystone/default --from 100 --to 200",
    ),
    (
        "dump store",
        "\
Examples:
  # Print the leases as JSON
  drystone utl dump store --data-dir /var/lib/drystone/default --table lease -w json",
    ),
    (
        "doctor",
        "\
Examples:
  # Check this machine against a configuration file
  drystone utl doctor --config-file=/etc/drystone/drystone.yaml",
    ),
    (
        "defrag",
        "\
Examples:
  # Wait up to a minute for the member to stop, then defragment its store
  drystone utl defrag --data-dir /var/lib/drystone/default --timeout 1m",
    ),
    (
        "migrate",
        "\
Examples:
  # Check compatibility with etcd 3.6
  drystone utl migrate --data-dir /var/lib/drystone/default --target-version 3.6",
    ),
    (
        "hashkv",
        "\
Examples:
  # Hash the keys up to revision 1234
  drystone utl hashkv backup.db --rev 1234",
    ),
    (
        "version",
        "\
Examples:
  # Print the etcdutl and API versions
  drystone utl version",
    ),
    (
        "completion",
        "\
Examples:
  # Print the completion script for bash
  drystone utl completion bash",
    ),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Utl;
    use clap::Parser as _;

    #[test]
    fn the_examples_are_valid_command_lines() {
        let lines = EXAMPLES.iter().flat_map(|(_, text)| text.lines());
        for line in lines.filter_map(|line| line.strip_prefix("  drystone utl ")) {
            assert!(
                Utl::try_parse_from(["utl"].into_iter().chain(line.split(' '))).is_ok(),
                "{line}"
            );
        }
    }
}
