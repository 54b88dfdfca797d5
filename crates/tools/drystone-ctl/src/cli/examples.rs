//! The examples in each command's help.

use super::action::Action;

/// A comment, which may be empty, and the shell input that follows the program's name.
type Example = (&'static str, &'static str);

/// The "Examples:" section of a command.
pub(crate) fn examples(program: &str, action: Action) -> String {
    let mut text = "Examples:".to_owned();
    for (comment, input) in of(action) {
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

fn of(action: Action) -> &'static [Example] {
    match action {
        Action::Put => &[
            ("Write a key", "put color blue"),
            ("Read the value from standard input", "put /app/config < config.json"),
            ("Attach the key to a lease", "put /services/web 10.0.0.5 --lease 694d77aa9e38260f"),
        ],
        Action::Get => &[
            ("Read a key", "get color"),
            ("List all keys under a prefix", "get /app/ --prefix --keys-only"),
            ("Read a key as it was at revision 42", "get color --rev 42"),
        ],
        Action::Del => &[
            ("Delete a key", "del color"),
            (
                "Delete all keys under a prefix, and print what was deleted",
                "del /app/cache/ --prefix --prev-kv",
            ),
        ],
        Action::Txn => &[
            (
                "Set color to red if it is currently blue; otherwise read its value",
                "txn <<'EOF'\nvalue(\"color\") = \"blue\"\n\nput color red\n\nget color\n\nEOF",
            ),
            ("Enter the three sections at a prompt", "txn --interactive"),
        ],
        Action::Watch => &[
            ("Watch all keys under a prefix", "watch /app/ --prefix"),
            ("Replay the changes from revision 42, then keep watching", "watch color --rev 42"),
            ("Run a command after each change", "watch /app/config -- systemctl reload app"),
        ],
        Action::LeaseGrant => &[("Grant a lease with a TTL of 60 seconds", "lease grant 60")],
        Action::LeaseRevoke => &[("", "lease revoke 694d77aa9e38260f")],
        Action::LeaseTimeToLive => &[(
            "Show the remaining TTL and the attached keys",
            "lease timetolive 694d77aa9e38260f --keys",
        )],
        Action::LeaseList => &[("", "lease list")],
        Action::LeaseKeepAlive => &[
            ("Renew a lease until interrupted", "lease keep-alive 694d77aa9e38260f"),
            ("Renew a lease once", "lease keep-alive 694d77aa9e38260f --once"),
        ],
        Action::Compaction => &[("Discard the history before revision 1000", "compaction 1000")],
        Action::Lock => &[
            ("Hold a lock until interrupted", "lock deploy"),
            ("Run a script while holding the lock", "lock deploy -- ./deploy.sh --production"),
        ],
        Action::Elect => &[
            ("Campaign as node-1, and remain leader until interrupted", "elect scheduler node-1"),
            ("Print the current leader and each new one", "elect scheduler --listen"),
        ],
        Action::MemberList => &[("", "member list --write-out table")],
        Action::MemberAdd => &[(
            "Add a learner, to be promoted once it has caught up",
            "member add m4 --peer-urls https://10.0.0.4:2380 --learner",
        )],
        Action::MemberRemove => &[
            ("Remove a member by name", "member remove m3"),
            ("Remove a member by ID", "member remove 8e9e05c52164694d"),
        ],
        Action::MemberUpdate => &[
            ("Change a member's peer URL", "member update m2 --peer-urls https://10.0.0.9:2380"),
            ("Prefer m1 as the leader", "member update m1 --leader-priority 100"),
        ],
        Action::MemberPromote => &[("", "member promote m4")],
        Action::MemberPriorities => &[("", "member priorities")],
        Action::ClusterStatus => &[
            ("Check the cluster", "cluster status"),
            ("Print JSON for a monitoring script", "cluster status --write-out json"),
            (
                "Query the local member, which works without a quorum",
                "cluster status --data-dir /var/lib/drystone/default",
            ),
        ],
        Action::ClusterRestore => &[
            (
                "Preview a restore from a file written by `snapshot save`",
                "cluster restore snapshot.db --dry-run",
            ),
            ("Restore from that file", "cluster restore snapshot.db"),
            (
                "Restore the state from 10 minutes ago from the continuous backup",
                "cluster restore s3://backups/prod --to-time 10m",
            ),
        ],
        Action::ClusterRollback => &[
            ("Undo the last restore", "cluster rollback"),
            (
                "Roll back to previous state 1042, but keep the current users",
                "cluster rollback 1042 --keep-users",
            ),
        ],
        Action::ClusterDrop => &[
            ("Delete previous state 1042", "cluster drop 1042"),
            ("Cancel an unfinished restore", "cluster drop staged"),
        ],
        Action::MemberReplace => &[
            ("Replace a member at its current address", "member replace m2"),
            (
                "Replace a member with one on a new machine",
                "member replace m2 --peer-urls https://10.0.0.9:2380",
            ),
        ],
        Action::MemberCanStop => &[
            (
                "Restart a member as soon as that is safe",
                "member can-stop m2 --wait && ssh m2 sudo systemctl restart drystone",
            ),
            ("Check the local member", "member can-stop --data-dir /var/lib/drystone/default"),
        ],
        Action::RoleGrantPrivilege => {
            &[("Allow a backup job to save snapshots", "role grant-privilege backup snapshot")]
        }
        Action::RoleRevokePrivilege => &[("", "role revoke-privilege backup snapshot")],
        Action::MoveLeader => &[(
            "Make m2 the leader; the endpoints must include the current leader",
            "move-leader m2 --endpoints 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379",
        )],
        Action::AlarmList => &[("", "alarm list")],
        Action::AlarmDisarm => &[("", "alarm disarm")],
        Action::Defrag => &[("Defragment all members, one at a time", "defrag --cluster")],
        Action::SnapshotSave => &[
            ("Save a snapshot", "snapshot save snapshot.db"),
            (
                "Save a snapshot from a specific member",
                "snapshot save snapshot.db --endpoints 10.0.0.2:2379",
            ),
        ],
        Action::MakeMirror => &[
            ("Mirror all keys", "make-mirror 10.0.1.1:2379"),
            (
                "Mirror one prefix to a different prefix",
                "make-mirror 10.0.1.1:2379 --prefix /app/ --dest-prefix /mirror/app/",
            ),
        ],
        Action::CheckPerf => &[
            ("Run the small workload", "check perf"),
            (
                "Run the medium workload, and compact the history afterward",
                "check perf --load m --auto-compact",
            ),
        ],
        Action::CheckDatascale => {
            &[("Measure the memory needed for 100,000 keys", "check datascale --load m")]
        }
        Action::DowngradeValidate => &[("", "downgrade validate 3.6")],
        Action::DowngradeEnable => &[("", "downgrade enable 3.6")],
        Action::DowngradeCancel => &[("", "downgrade cancel")],
        Action::MigrateCheck => &[
            ("Check an etcd cluster before migrating it", "migrate check"),
            (
                "Also compare the hashes of a large database",
                "migrate check --hash --command-timeout 5m",
            ),
        ],
        Action::MigrateStatus => &[("", "migrate status")],
        Action::MigrateFinish => &[("", "migrate finish")],
        Action::MigrateReopen => &[("Prepare to roll back to etcd 3.6", "migrate reopen --to 3.6")],
        Action::Top => &[
            ("Show the load live", "top"),
            (
                "Measure for 10 seconds, and sort by bytes transferred",
                "top --once --window 10s --sort-by bytes",
            ),
        ],
        Action::Du => &[
            ("Show the space used per Kubernetes resource type", "du /registry/ --depth 1"),
            ("Analyze a snapshot file", "du --snapshot snapshot.db"),
        ],
        Action::History => &[
            ("Show the last five versions of a key", "history /app/config --limit 5"),
            (
                "Include compacted versions from the continuous backup",
                "history /app/config --backup s3://backups/prod",
            ),
        ],
        Action::Audit => &[
            ("Show what bob changed yesterday", "audit --by bob --from yesterday --to today"),
            (
                "Find out who deleted a Kubernetes namespace in the last day",
                "audit /registry/namespaces/ --operation delete --from 1d",
            ),
            ("Show the 20 most recent entries", "audit --limit 20"),
        ],
        Action::Diff => &[
            ("Show what changed under a prefix in the last 10 minutes", "diff /app/ --from 10m"),
            (
                "List the keys that differ between two snapshots",
                "diff --from monday.db --to tuesday.db --keys-only",
            ),
        ],
        Action::Revert => &[
            (
                "Preview reverting a prefix to its state from 10 minutes ago",
                "revert /app/ --to 10m --dry-run",
            ),
            (
                "Restore the deleted objects of a Kubernetes namespace",
                "revert --namespace shop --to 30m --only-deleted",
            ),
            (
                "Undo a revert, using the record ID that it printed",
                "revert --undo --record b31084b1523a",
            ),
        ],
        Action::QuotaSet => &[
            ("Limit one prefix", "quota set /registry/events/ 500MiB"),
            ("Limit each folder under /teams/ separately", "quota set /teams/ 200MiB --per-folder"),
        ],
        Action::QuotaList => &[("", "quota list")],
        Action::QuotaRemove => &[("", "quota remove /registry/events/")],
        Action::TenantAdd => &[
            (
                "Add a tenant whose keys are stored under /tenants/shop/",
                "tenant add shop --quota 200MiB",
            ),
            (
                "Add a tenant with a custom prefix and write rate limit",
                "tenant add ci --quota 1GiB --prefix /ci/ --max-write-rate 200",
            ),
        ],
        Action::TenantList => &[("", "tenant list")],
        Action::TenantUpdate => &[("", "tenant update shop --quota 500MiB --max-read-rate 50MB")],
        Action::TenantFreeze => &[("", "tenant freeze shop")],
        Action::TenantResume => &[("", "tenant resume shop")],
        Action::TenantExport => &[
            ("Export the current state", "tenant export shop shop.db"),
            (
                "Extract one tenant from a cluster snapshot",
                "tenant export shop shop.db --snapshot snapshot.db",
            ),
        ],
        Action::TenantImport => &[
            ("Import an export or an etcd snapshot", "tenant import shop shop.db"),
            (
                "Import one folder from the snapshot of a shared etcd cluster",
                "tenant import team-a shared.db --folder /team-a/",
            ),
        ],
        Action::TenantRestore => &[
            ("Restore the state from 10 minutes ago", "tenant restore shop --to 10m"),
            ("Restore from a cluster snapshot", "tenant restore shop --to snapshot.db"),
        ],
        Action::TenantMove => &[
            (
                "Check both clusters without changing anything",
                "tenant move shop --to https://10.0.1.1:2379 --dry-run",
            ),
            (
                "Move the tenant",
                "tenant move shop --to https://10.0.1.1:2379,https://10.0.1.2:2379",
            ),
        ],
        Action::TenantRemove => &[("", "tenant remove shop")],
        Action::TenantPurge => &[("", "tenant purge shop")],
        Action::Ui => &[
            ("Browse the local cluster in read-only mode", ""),
            (
                "Connect to a cluster over TLS, and allow editing keys",
                "--endpoints https://10.0.0.1:2379 --cacert ca.pem --write",
            ),
            ("Browse a snapshot file", "--snapshot snapshot.db"),
        ],
        Action::AuthEnable => &[("The root user must already exist", "auth enable")],
        Action::AuthDisable => &[("", "auth disable --user root")],
        Action::AuthStatus => &[("", "auth status")],
        Action::UserAdd => &[
            ("Prompt for the password", "user add alice"),
            ("Read the password from a file", "user add alice --interactive=false < password.txt"),
            (
                "Add a user that authenticates with a client certificate",
                "user add app --no-password",
            ),
        ],
        Action::UserDelete => &[("", "user delete alice")],
        Action::UserGet => {
            &[("Show a user's roles and their permissions", "user get alice --detail")]
        }
        Action::UserList => &[("", "user list")],
        Action::UserPasswd => &[
            ("Prompt for the new password", "user passwd alice"),
            (
                "Read the new password from a file",
                "user passwd alice --interactive=false < password.txt",
            ),
        ],
        Action::UserGrantRole => {
            &[("Grant the role app-writer to the user alice", "user grant-role alice app-writer")]
        }
        Action::UserRevokeRole => &[(
            "Revoke the role app-writer from the user alice",
            "user revoke-role alice app-writer",
        )],
        Action::RoleAdd => &[("", "role add app-writer")],
        Action::RoleDelete => &[("", "role delete app-writer")],
        Action::RoleGet => &[("", "role get app-writer")],
        Action::RoleList => &[("", "role list")],
        Action::RoleGrantPermission => &[
            (
                "Allow reading and writing all keys under a prefix",
                "role grant-permission app-writer readwrite /app/ --prefix",
            ),
            ("Allow reading one key", "role grant-permission app-reader read /app/config"),
        ],
        Action::RoleRevokePermission => &[("", "role revoke-permission app-writer /app/ --prefix")],
        Action::EndpointStatus => {
            &[("Show the status of all members", "endpoint status --cluster --write-out table")]
        }
        Action::EndpointHealth => &[("Check all members", "endpoint health --cluster")],
        Action::EndpointHashKv => &[(
            "Compare the data of all members at revision 1000",
            "endpoint hashkv --cluster --rev 1000",
        )],
        Action::Completion => {
            &[("Save a Bash completion script for etcdctl", "completion bash > etcdctl.bash")]
        }
        Action::Version => &[("", "version")],
        Action::Options => &[("", "options")],
        Action::Help => &[("", "help member add")],
    }
}

#[cfg(test)]
mod tests {
    use super::of;
    use crate::cli::{self, Command, Values};
    use crate::go::split_args;
    use crate::tree::{ROOT, UI};

    /// The paths to `path`'s last command and to all commands below it.
    fn paths(path: Vec<&'static Command>) -> Vec<Vec<&'static Command>> {
        let command: &'static Command = path[path.len() - 1];
        let mut all = vec![path.clone()];
        for child in command.children {
            let mut longer = path.clone();
            longer.push(child);
            all.extend(paths(longer));
        }
        all
    }

    fn all_paths() -> Vec<Vec<&'static Command>> {
        [paths(vec![&ROOT]), paths(vec![&UI])].concat()
    }

    #[test]
    fn every_command_has_examples_that_parse() {
        for path in all_paths() {
            let command = path[path.len() - 1];
            let Some(action) = command.action else { continue };
            assert!((1..=3).contains(&of(action).len()), "{action:?}");

            let help = cli::help("some program", &path);
            let (_, section) = help.split_once("\nExamples:\n").unwrap();
            assert_eq!(section.matches("  some program").count(), of(action).len(), "{help}");

            for (_, input) in of(action) {
                let line = input.split(['<', '>', '&']).next().unwrap();
                let resolved = cli::resolve(path[0], &split_args(line.as_bytes()).unwrap());
                assert_eq!(resolved.command().action, Some(action), "{input}");

                let values = Values::read(&resolved.flags(), &resolved.args);
                let values = values.unwrap_or_else(|error| panic!("{input}: {error}"));
                assert!(values.args.is_empty() || !command.arguments.is_empty(), "{input}");
            }
        }
    }

    #[test]
    fn every_help_screen_fits_and_has_capitalized_fragments() {
        for path in all_paths() {
            let help = cli::help("drystone ctl", &path);
            assert!(help.lines().all(|line| line.len() <= 100), "{help}");

            let command = path[path.len() - 1];
            assert_eq!(help.contains("Examples:"), command.action.is_some(), "{help}");
            for flag in command.flags.iter().chain(command.shared) {
                let about = flag.about;
                assert!(about.starts_with(char::is_uppercase) && !about.ends_with('.'), "{about}");
            }
        }
    }
}
