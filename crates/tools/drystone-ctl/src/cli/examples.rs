//! The examples in each command's help.

/// A comment, which may be empty, and the shell input that follows the program's name.
type Example = (&'static str, &'static str);

/// The "Examples:" section of the command with these names below the root.
pub(crate) fn examples(program: &str, names: &[&str]) -> String {
    let mut text = "Examples:".to_owned();
    for (comment, input) in of(names) {
        text += "\n";
        if !comment.is_empty() {
            text.extend(["  # ", *comment, "\n"]);
        }
        // The lines of a here-document are not indented, so that they work when pasted.
        text += format!("  {program} {input}").trim_end();
        text += "\n";
    }
    text
}

fn of(names: &[&str]) -> impl Iterator<Item = &'static Example> {
    let all = if names.is_empty() { OF_UI } else { OF_CTL };
    all.iter().filter(|(_, input)| input.split(' ').take(names.len()).eq(names.iter().copied()))
}

/// Each input begins with the full name of its command.
const OF_CTL: &[Example] = &[
    ("Write a key", "put color blue"),
    ("Read the value from standard input", "put /app/config < config.json"),
    ("Attach the key to a lease", "put /services/web 10.0.0.5 --lease 694d77aa9e38260f"),
    ("Read a key", "get color"),
    ("List all keys under a prefix", "get /app/ --prefix --keys-only"),
    ("Read a key as it was at revision 42", "get color --rev 42"),
    ("Delete a key", "del color"),
    (
        "Delete all keys under a prefix, and print what was deleted",
        "del /app/cache/ --prefix --prev-kv",
    ),
    (
        "Set color to red if it is currently blue; otherwise read its value",
        "txn <<'EOF'\nvalue(\"color\") = \"blue\"\n\nput color red\n\nget color\n\nEOF",
    ),
    ("Enter the three sections at a prompt", "txn --interactive"),
    ("Watch all keys under a prefix", "watch /app/ --prefix"),
    ("Replay the changes from revision 42, then keep watching", "watch color --rev 42"),
    ("Run a command after each change", "watch /app/config -- systemctl reload app"),
    ("Grant a lease with a TTL of 60 seconds", "lease grant 60"),
    ("", "lease revoke 694d77aa9e38260f"),
    ("Show the remaining TTL and the attached keys", "lease timetolive 694d77aa9e38260f --keys"),
    ("", "lease list"),
    ("Renew a lease until interrupted", "lease keep-alive 694d77aa9e38260f"),
    ("Renew a lease once", "lease keep-alive 694d77aa9e38260f --once"),
    ("Discard the history before revision 1000", "compaction 1000"),
    ("Hold a lock until interrupted", "lock deploy"),
    ("Run a script while holding the lock", "lock deploy -- ./deploy.sh --production"),
    ("Campaign as node-1, and remain leader until interrupted", "elect scheduler node-1"),
    ("Print the current leader and each new one", "elect scheduler --listen"),
    ("", "member list --write-out table"),
    (
        "Add a learner, to be promoted once it has caught up",
        "member add m4 --peer-urls https://10.0.0.4:2380 --learner",
    ),
    ("Remove a member by name", "member remove m3"),
    ("Remove a member by ID", "member remove 8e9e05c52164694d"),
    ("Change a member's peer URL", "member update m2 --peer-urls https://10.0.0.9:2380"),
    ("Prefer m1 as the leader", "member update m1 --leader-priority 100"),
    ("", "member promote m4"),
    ("", "member priorities"),
    ("Check the cluster", "cluster status"),
    ("Print JSON for a monitoring script", "cluster status --write-out json"),
    (
        "Query the local member, which works without a quorum",
        "cluster status --data-dir /var/lib/drystone/default",
    ),
    (
        "Preview a restore from a file written by `snapshot save`",
        "cluster restore snapshot.db --dry-run",
    ),
    ("Restore from that file", "cluster restore snapshot.db"),
    (
        "Restore the state from 10 minutes ago from the continuous backup",
        "cluster restore s3://backups/prod --to-time 10m",
    ),
    ("Undo the last restore", "cluster rollback"),
    (
        "Roll back to previous state 1042, including its users",
        "cluster rollback 1042 --restore-users",
    ),
    ("Delete previous state 1042", "cluster drop 1042"),
    ("Cancel an unfinished restore", "cluster drop staged"),
    ("Replace a member at its current address", "member replace m2"),
    (
        "Replace a member with one on a new machine",
        "member replace m2 --peer-urls https://10.0.0.9:2380",
    ),
    (
        "Restart a member as soon as that is safe",
        "member can-stop m2 --wait && ssh m2 sudo systemctl restart drystone",
    ),
    ("Check the local member", "member can-stop --data-dir /var/lib/drystone/default"),
    ("Allow a backup job to save snapshots", "role grant-privilege backup snapshot"),
    ("", "role revoke-privilege backup snapshot"),
    (
        "Make m2 the leader; the endpoints must include the current leader",
        "move-leader m2 --endpoints 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379",
    ),
    ("", "alarm list"),
    ("", "alarm disarm"),
    ("Defragment all members, one at a time", "defrag --cluster"),
    ("Save a snapshot", "snapshot save snapshot.db"),
    (
        "Save a snapshot from a specific member",
        "snapshot save snapshot.db --endpoints 10.0.0.2:2379",
    ),
    ("Mirror all keys", "make-mirror 10.0.1.1:2379"),
    (
        "Mirror one prefix to a different prefix",
        "make-mirror 10.0.1.1:2379 --prefix /app/ --dest-prefix /mirror/app/",
    ),
    ("Run the small workload", "check perf"),
    (
        "Run the medium workload, and compact the history afterward",
        "check perf --load m --auto-compact",
    ),
    ("Measure the memory needed for 100,000 keys", "check datascale --load m"),
    ("", "downgrade validate 3.6"),
    ("", "downgrade enable 3.6"),
    ("", "downgrade cancel"),
    ("Check an etcd cluster before migrating it", "migrate check"),
    ("Also compare the hashes of a large database", "migrate check --hash --command-timeout 5m"),
    ("", "migrate status"),
    ("", "migrate finish"),
    ("Prepare to roll back to etcd 3.6", "migrate reopen --to 3.6"),
    ("Show the load live", "top"),
    (
        "Measure for 10 seconds, and sort by bytes transferred",
        "top --once --window 10s --sort-by bytes",
    ),
    ("Show the space used per Kubernetes resource type", "du /registry/ --depth 1"),
    ("Analyze a snapshot file", "du --snapshot snapshot.db"),
    ("Show the last five versions of a key", "history /app/config --limit 5"),
    (
        "Include compacted versions from the continuous backup",
        "history /app/config --backup s3://backups/prod",
    ),
    ("Show what bob changed yesterday", "audit --by bob --from yesterday --to today"),
    (
        "Find out who deleted a Kubernetes namespace in the last day",
        "audit /registry/namespaces/ --operation delete --from 1d",
    ),
    ("Show the 20 most recent entries", "audit --limit 20"),
    ("Show what changed under a prefix in the last 10 minutes", "diff /app/ --from 10m"),
    (
        "List the keys that differ between two snapshots",
        "diff --from monday.db --to tuesday.db --keys-only",
    ),
    (
        "Preview reverting a prefix to its state from 10 minutes ago",
        "revert /app/ --to 10m --dry-run",
    ),
    (
        "Restore the deleted objects of a Kubernetes namespace",
        "revert --namespace shop --to 30m --only-deleted",
    ),
    ("Undo a revert, using the record ID that it printed", "revert --undo --record b31084b1523a"),
    ("Limit one prefix", "quota set /registry/events/ 500MiB"),
    ("Limit each folder under /teams/ separately", "quota set /teams/ 200MiB --per-folder"),
    ("", "quota list"),
    ("", "quota remove /registry/events/"),
    ("Add a tenant whose keys are stored under /tenants/shop/", "tenant add shop --quota 200MiB"),
    (
        "Add a tenant with a custom prefix and write rate limit",
        "tenant add ci --quota 1GiB --prefix /ci/ --max-write-rate 200",
    ),
    ("", "tenant list"),
    ("", "tenant update shop --quota 500MiB --max-read-rate 50MB"),
    ("", "tenant freeze shop"),
    ("", "tenant resume shop"),
    ("Export the current state", "tenant export shop shop.db"),
    (
        "Extract one tenant from a cluster snapshot",
        "tenant export shop shop.db --snapshot snapshot.db",
    ),
    ("Import an export or an etcd snapshot", "tenant import shop shop.db"),
    (
        "Import one folder from the snapshot of a shared etcd cluster",
        "tenant import team-a shared.db --folder /team-a/",
    ),
    ("Restore the state from 10 minutes ago", "tenant restore shop --to 10m"),
    ("Restore from a cluster snapshot", "tenant restore shop --to snapshot.db"),
    (
        "Check both clusters without changing anything",
        "tenant move shop --to https://10.0.1.1:2379 --dry-run",
    ),
    ("Move the tenant", "tenant move shop --to https://10.0.1.1:2379,https://10.0.1.2:2379"),
    ("", "tenant remove shop"),
    ("", "tenant purge shop"),
    ("The root user must already exist", "auth enable"),
    ("", "auth disable --user root"),
    ("", "auth status"),
    ("Prompt for the password", "user add alice"),
    ("Read the password from a file", "user add alice --interactive=false < password.txt"),
    ("Add a user that authenticates with a client certificate", "user add app --no-password"),
    ("", "user delete alice"),
    ("Show a user's roles and their permissions", "user get alice --detail"),
    ("", "user list"),
    ("Prompt for the new password", "user passwd alice"),
    ("Read the new password from a file", "user passwd alice --interactive=false < password.txt"),
    ("Grant the role app-writer to the user alice", "user grant-role alice app-writer"),
    ("Revoke the role app-writer from the user alice", "user revoke-role alice app-writer"),
    ("", "role add app-writer"),
    ("", "role delete app-writer"),
    ("", "role get app-writer"),
    ("", "role list"),
    (
        "Allow reading and writing all keys under a prefix",
        "role grant-permission app-writer readwrite /app/ --prefix",
    ),
    ("Allow reading one key", "role grant-permission app-reader read /app/config"),
    ("", "role revoke-permission app-writer /app/ --prefix"),
    ("Show the status of all members", "endpoint status --cluster --write-out table"),
    ("Check all members", "endpoint health --cluster"),
    ("Compare the data of all members at revision 1000", "endpoint hashkv --cluster --rev 1000"),
    ("Save a Bash completion script for etcdctl", "completion bash > etcdctl.bash"),
    ("", "version"),
    ("", "options"),
    ("", "help member add"),
];

const OF_UI: &[Example] = &[
    ("Browse the local cluster in read-only mode", ""),
    (
        "Connect to a cluster over TLS, and allow editing keys",
        "--endpoints https://10.0.0.1:2379 --cacert ca.pem --write",
    ),
    ("Browse a snapshot file", "--snapshot snapshot.db"),
];

#[cfg(test)]
mod tests {
    use super::{OF_CTL, of};
    use crate::cli::{self, help::names};
    use crate::go::split_args;
    use crate::tree::{self, Global, UiFlags};
    use clap::Command;
    use drystone_go::flags::find;

    /// The paths to `path`'s last command and to all commands below it.
    fn paths(path: Vec<&Command>) -> Vec<Vec<&Command>> {
        let command = path[path.len() - 1];
        let mut all = vec![path.clone()];
        for child in command.get_subcommands() {
            let mut longer = path.clone();
            longer.push(child);
            all.extend(paths(longer));
        }
        all
    }

    fn is_leaf(path: &[&Command]) -> bool {
        !path[path.len() - 1].has_subcommands()
    }

    #[test]
    fn every_example_belongs_to_one_command() {
        let root = tree::ctl();
        let commands = paths(vec![&root]).into_iter().filter(|path| is_leaf(path));
        assert_eq!(commands.map(|path| of(&names(&path)).count()).sum::<usize>(), OF_CTL.len());
    }

    #[test]
    fn every_command_has_examples_that_parse() {
        let roots = [tree::ctl(), tree::ui()];
        for path in roots.iter().flat_map(|root| paths(vec![root])).filter(|path| is_leaf(path)) {
            let names = names(&path);
            assert!((1..=3).contains(&of(&names).count()), "{names:?}");

            let help = cli::help("some program", &path);
            let (_, section) = help.split_once("\nExamples:\n").unwrap();
            assert_eq!(section.matches("  some program").count(), of(&names).count(), "{help}");

            for (_, input) in of(&names) {
                let words = input.split(['<', '>', '&']).next().unwrap();
                let found = find(path[0], &split_args(words.as_bytes()).unwrap());
                assert_eq!(found.names(), names, "{input}");

                let line = found.read().unwrap_or_else(|error| panic!("{input}: {error}"));
                let takes_arguments = found.command().get_positionals().next().is_some();
                assert!(line.args.is_empty() || takes_arguments, "{input}");

                // These panic if a field has another type than its flag's parser.
                let _: Global = line.parse();
                if names.is_empty() {
                    let _: UiFlags = line.parse();
                } else {
                    let _: tree::Command = line.parse();
                }
            }
        }
    }

    #[test]
    fn every_help_screen_fits_and_has_capitalized_fragments() {
        let roots = [tree::ctl(), tree::ui()];
        for path in roots.iter().flat_map(|root| paths(vec![root])) {
            let help = cli::help("drystone ctl", &path);
            assert!(help.lines().all(|line| line.len() <= 100), "{help}");

            assert_eq!(help.contains("Examples:"), is_leaf(&path), "{help}");
            for flag in path[path.len() - 1].get_arguments().filter(|arg| !arg.is_positional()) {
                let about = flag.get_help().unwrap().to_string();
                assert!(about.starts_with(char::is_uppercase) && !about.ends_with('.'), "{about}");
            }
        }
    }
}
