//! The life of a tenant, with the commands of an operator.

mod owned;
mod room;
mod transfers;

use super::{Site, drystone, programs};
use drystone_cluster::{Program, Stop};
use std::time::Duration;

/// Defines `ada`, which is `ctl` as that tenant. All other commands run as root.
const USERS: &str = "export ETCDCTL_USER=root:pw; ada() { ETCDCTL_USER=ada:pw ctl \"$@\"; }; ";

async fn with_tenant(flags: &[&str]) -> Site {
    with_tenant_on(&drystone(), flags).await
}

async fn with_tenant_on(program: &Program, flags: &[&str]) -> Site {
    let site = Site::start(program, &[&["--bcrypt-cost=4"], flags].concat()).await;
    site.run("ctl user add root:pw; ctl user grant-role root root; ctl auth enable");
    run(&site, "ctl tenant add ada --quota 1MiB");
    run(&site, "echo pw | ctl user passwd ada --interactive=false");
    site
}

fn run(site: &Site, script: &str) -> String {
    site.run(&format!("{USERS}{script}"))
}

fn fails(site: &Site, script: &str, text: &str) {
    let printed = run(site, &format!("! {{ {script}; }} 2>&1"));
    assert!(printed.contains(text), "{script}: {printed}");
}

#[tokio::test]
async fn a_control_plane_moves_in_from_its_own_store_with_its_leases_and_locks() {
    for program in programs() {
        let own = Site::start(&program, &[]).await;
        // The lock's first holder has the last key.
        let leases = own.run(
            "a=$(ctl lease grant 600 | cut -d' ' -f2); b=$(ctl lease grant 600 | cut -d' ' -f2)
             ctl put lock/$(printf %x 0x$b) 1 --lease $b; ctl put lock/$(printf %x 0x$a) 2 --lease $a
             ctl lease grant 500; ctl put /registry/a old; ctl put /registry/a new; ctl put gone 1; ctl del gone
             ctl snapshot save own.db; ctl lease list | sort > leases",
        );
        assert!(leases.contains("saved"), "{leases}");
        let site = with_tenant(&[]).await;
        let file = own.dir.path().join("own.db");
        run(&site, &format!("ctl tenant import ada {}", file.display()));

        let values = "get '' --prefix --print-value-only --sort-by=CREATE";
        assert_eq!(run(&site, &format!("ada {values}")), "1\n2\nnew\n");
        assert_eq!(run(&site, "ada lease list | sort"), own.run("cat leases"));
        assert!(run(&site, "ada get a -w fields").contains("\"Revision\" : 10000000"));
    }
}

#[tokio::test]
async fn nothing_of_a_tenant_is_replaced_before_it_is_saved() {
    let site = with_tenant(&[]).await;
    run(&site, "ada put a 1; ctl tenant export ada one.db; ada put a 2; ctl snapshot save all.db");
    run(
        &site,
        "ctl tenant add big --quota 9MiB; ctl put /tenants/big/a < <(head -c 1100000 /dev/zero | tr '\\0' x)",
    );
    run(&site, "ctl tenant export big big.db; head -c 5000 one.db > cut.db");
    for (script, text) in [
        ("ctl tenant import ada one.db < /dev/null", "nothing was changed"),
        ("ctl tenant import ada one.db -y --save-to none/x.db", "cannot write none/x.db"),
        ("ctl tenant import ada one.db -y --save-to all.db", "all.db already exists"),
        ("ctl tenant import ada all.db -y", "a whole cluster with tenants"),
        ("ctl tenant import ada big.db -y", "the keys need a quota of"),
        ("ctl tenant import ada cut.db -y", "cannot read cut.db"),
        (
            "ctl tenant import ada one.db -y --bump-revision 9223372036854775807",
            "cannot be raised above",
        ),
        ("ctl tenant export ada one.db", "one.db already exists"),
        ("ctl tenant purge ada -y", "must be removed before it can be purged"),
        ("ctl user delete ada", "invalid auth management"),
        ("ctl user revoke-role ada ada", "invalid auth management"),
        ("ctl tenant restore ada --to one.db -y", "use `drystone ctl tenant import`"),
        ("ctl tenant restore ada --to 1 -y", "did not exist yet"),
        (
            "mkdir d; touch d/ada-restore.db; ctl tenant restore ada --to 2 -y --save-to d/x",
            "delete or move the file",
        ),
        ("ctl role delete ada", "invalid auth management"),
        ("ctl tenant update ada --max-read-rate 50", "from 1MB to 4GB"),
        ("ctl quota set /k/ 1MB --per-folder; ctl quota set /k/ 2MB", "with --per-folder"),
        ("ctl quota set /l/ 1MB; ctl quota set /l/ 2MB --per-folder", "without --per-folder"),
        ("ctl tenant remove ada < /dev/null", "nothing was changed"),
    ] {
        fails(&site, script, text);
        assert_eq!(run(&site, "ada put b 1; ada get a"), "OK\na\n2\n", "after {script}");
    }
    for (flag, text) in [
        ("--max-request-bytes=900000", "Raise --max-request-bytes to"),
        ("--quota-backend-bytes=990000", "raise --quota-backend-bytes"),
    ] {
        let small = with_tenant(&[flag]).await;
        run(&small, "ada put a 1; ctl tenant update ada --quota 9MiB");
        let file = site.dir.path().join("big.db");
        fails(&small, &format!("ctl tenant import ada {} -y", file.display()), text);
        assert_eq!(run(&small, "ada put b 1; ada get a"), "OK\na\n1\n");
    }
    run(&site, "ctl tenant import ada one.db -y --save-to two.db");
    assert_eq!(run(&site, "ada get '' --prefix"), "a\n1\n");
    run(&site, "ctl tenant import ada two.db -y");
    assert_eq!(run(&site, "ada get '' --prefix"), "a\n2\nb\n1\n");

    run(&site, "ctl tenant remove ada -y");
    fails(&site, "echo y | ctl tenant purge ada", "answer ada");
    run(&site, "echo ada | ctl tenant purge ada; ctl tenant add ada --quota 1MiB");
    assert_eq!(run(&site, "ctl get /tenants/ada/ --prefix"), "");
    fails(&site, "ctl get /tenants/ada/ --prefix --rev 3", "compacted");
    fails(&site, "ctl tenant restore ada --to all.db -y", "a different tenant with the same name");
}

#[tokio::test]
async fn a_full_tenant_can_be_restored_and_a_higher_rate_applies_at_once() {
    let site = with_tenant(&[]).await;
    run(
        &site,
        "head -c 100000 /dev/zero | tr '\\0' x > v; for n in $(seq 10); do ada put $n < v; done",
    );
    let revision = "$(ada get a -w fields | awk '/\"Revision\"/ {print $3}')";
    run(&site, &format!("full={revision}; ada del 1; ctl tenant restore ada --to $full -y"));
    assert_eq!(run(&site, "ada get '' --prefix --keys-only | grep -c ."), "10\n");

    // That write counts for more than a minute.
    run(
        &site,
        "ctl tenant update ada --quota 9MiB --max-write-rate 1; cat v{,,,,,,,,,,,,,} | ada put big",
    );
    fails(&site, "ETCDCTL_COMMAND_TIMEOUT=1s ada put a 1", "deadline exceeded");
    run(&site, "ctl tenant update ada --max-write-rate 2000; ada put a 1");
}

#[tokio::test]
async fn a_tenant_comes_back_from_the_backup_and_survives_a_kill() {
    let flags = [
        "--backup-url=file://$PWD/backup",
        "--backup-interval=100ms",
        "--audit-log-path=$PWD/audit.log",
    ];
    let mut site = with_tenant(&flags).await;
    let revision = "$(ctl get a -w fields | awk '/\"Revision\"/ {print $3}')";
    let archived = format!(
        "for _ in $(seq 300); do drystone utl backup list file://$PWD/backup -w json | grep -q '\"lastRevision\":'{revision} && break; sleep 0.1; done"
    );
    run(&site, &format!("ada put a 0; {archived}"));
    run(
        &site,
        &format!(
            "ada put a 1; ada put b 1 --lease $(ada lease grant 600 | cut -d' ' -f2); echo {revision} > then"
        ),
    );
    run(
        &site,
        &format!(
            "ada lease revoke $(ada lease list | tail -1); ada put a 2; ada compaction {revision}; {archived}"
        ),
    );
    // Root can read that history until the tenant's quota has no room for it.
    run(&site, "ctl diff / --from $(cat then)");
    run(&site, "ctl tenant update ada --quota 120; ctl tenant update ada --quota 1MiB");
    fails(&site, "ctl tenant restore ada -y --to $(cat then)", "is compacted");
    run(&site, "ctl tenant restore ada -y --to $(cat then) --backup file://$PWD/backup");
    run(
        &site,
        &format!("ctl tenant export ada out.db; ctl tenant import ada out.db -y; {archived}"),
    );
    run(&site, "drystone utl backup verify file://$PWD/backup");
    // Entries of an import come right after that revision, and skip a thousand million.
    let before = "$(drystone utl snapshot status out.db -w json | grep -o '\"revision\":[0-9]*' | cut -d: -f2)";
    let at = |revision: &str| {
        format!("ctl tenant export ada at.db --at backup:{revision} --backup file://$PWD/backup")
    };
    fails(&site, &at("1000000"), "never had the requested revision");
    run(&site, &format!("{}; ctl tenant import ada at.db -y", at(before)));
    // Only the tenant is compacted.
    run(&site, "ctl diff --from $(cat then) --backup file://$PWD/backup");

    site.cluster.member_mut(0).restart(Stop::Kill).await.unwrap();
    assert_eq!(
        run(&site, "ada get '' --prefix; ada lease list | head -1"),
        "a\n1\nb\n1\nfound 1 leases\n"
    );
    let trail = run(&site, "cat audit.log");
    for operation in ["tenant_add", "tenant_compact", "tenant_import_begin", "tenant_import_finish"]
    {
        assert!(trail.contains(&format!("\"operation\":\"{operation}\"")), "{operation}: {trail}");
    }
    assert!(!trail.contains("\"gap\""), "{trail}");

    fails(&site, "ctl migrate reopen", "--discard-tenants");
    run(&site, "ctl migrate reopen --discard-tenants");
    assert_eq!(run(&site, "ada get /tenants/ada/a"), "/tenants/ada/a\n1\n");
    fails(&site, "ctl quota set /a/ 1MiB", "in mixed mode");

    // A restore to the last revision before that still has the tenant.
    run(&site, &format!("rm at.db; echo {revision} > last; ctl put z 1; {archived}"));
    run(&site, &at("$(cat last)"));

    let member = site.cluster.member_mut(0);
    member.stop(Stop::Kill).await.unwrap();
    let dump = format!("drystone utl dump log --data-dir {}", member.data_dir().display());
    let log = run(&site, &dump);
    for line in
        ["login of ada", "import keys into tenant ada", "reopen migration discard-tenants=true"]
    {
        assert!(log.contains(line), "{line}: {log}");
    }
}

#[tokio::test]
async fn a_tenant_writes_right_after_deleting_keys_whose_tombstones_fill_its_quota() {
    let site = with_tenant(&[]).await;
    run(&site, "long=$(printf %0100000d 0); for n in 1 2 3 4 5; do ada put $n$long v; done");
    run(&site, "ada del '' --prefix; printf %0700000d 0 | ada put a");
    assert_eq!(run(&site, "ada get a --print-value-only | wc -c"), "700001\n");
}

#[tokio::test]
async fn a_snapshot_has_the_history_of_a_tenant_when_another_is_compacted() {
    let site = with_tenant(&[]).await;
    run(&site, "ctl tenant add bob --quota 1MiB; ctl put /tenants/bob/a 1; ada put a 1");
    run(&site, "ctl put /tenants/bob/b 2; ada put a 2; ctl tenant update ada --quota 100");
    run(&site, "ctl snapshot save all.db");

    let exported = run(&site, "ctl tenant export bob bob.db --snapshot all.db --at 3");
    assert!(exported.contains("Exported 1 key "), "{exported}");
    fails(&site, "ctl tenant export ada ada.db --snapshot all.db --at 3", "is compacted");
}

#[tokio::test]
async fn the_reads_of_a_transaction_that_writes_count_towards_the_rate() {
    let site = with_tenant(&[]).await;
    run(&site, "ctl tenant update ada --max-read-rate 1MB; printf %0900000d 0 | ada put a");
    // The branch that is not taken counts for a minute and a half.
    run(&site, r"{ printf '\nput b 1\n\n'; printf 'get a\n%.0s' {1..100}; echo; } | ada txn");
    fails(&site, "ETCDCTL_COMMAND_TIMEOUT=1s ada get a", "deadline exceeded");
}

#[tokio::test]
async fn a_restore_that_cannot_begin_leaves_the_tenant_active_and_no_file() {
    let site = with_tenant(&["--quota-backend-bytes=500000"]).await;
    run(&site, "ada put a 1; ctl snapshot save all.db");
    fails(&site, "ctl tenant restore ada --to all.db -y --save-to all.db", "all.db already exists");
    run(&site, "test ! -e ada-restore.db; printf %020000d 0 | ada put a; ctl snapshot save big.db");
    run(
        &site,
        "ada del a; ctl compact $(ctl put b 1 -w fields | awk '/\"Revision\"/ {print $3}') --physical",
    );
    run(&site, "printf %0490000d 0 | ctl put large");
    fails(&site, "ctl tenant restore ada --to big.db -y", "raise --quota-backend-bytes");
    run(&site, "ctl tenant list | grep 'ada  *active'; test ! -e ada-restore.db");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_that_ends_during_an_import_keeps_none_of_its_keys() {
    let own = Site::start(&drystone(), &[]).await;
    // The first lease has a key in the first batch and one in the last.
    own.run(
        r#"grant() { printf %x 0x$(ctl lease grant 600 | cut -d' ' -f2); }; first=$(grant); other=$(grant)
           for n in $(seq 50); do printf %015000d 0 | ctl put a$n --lease $other; done
           ctl put a v --lease $first; ctl put b v --lease $first; ctl snapshot save own.db"#,
    );
    let site = with_tenant_on(
        &drystone().delayed(Duration::from_millis(30)),
        &["--max-request-bytes=40000"],
    )
    .await;
    let revoke = r#"for _ in $(seq 300); do
        id=$(ctl get /tenants/ada/a -w fields | awk '/"Lease"/ {print $3}'); [ -z "$id" ] || break
    done; ctl lease revoke $(printf %x $id)"#;
    let file = own.dir.path().join("own.db");
    run(&site, &format!("ctl tenant import ada {} & {revoke}; wait $!", file.display()));
    assert_eq!(run(&site, "ada get a; ada get b; ada lease list | head -1"), "found 1 leases\n");
}

/// The console reads its backup and its records for all visitors, with the code of these commands.
#[tokio::test]
async fn a_tenant_reads_no_file_that_has_the_keys_of_the_whole_cluster() {
    let site = with_tenant(&["--backup-url=file://$PWD/backup", "--backup-interval=100ms"]).await;
    run(
        &site,
        "ctl put a secret; ada put a 1; ctl snapshot save all.db; ctl tenant export ada own.db",
    );
    run(&site, "ada put a 2; ada compaction 4");
    for command in [
        "diff --from backup:3",
        "diff --from 3",
        "diff --from all.db",
        "revert '' --to 3 --yes",
        "revert '' --to all.db --yes",
    ] {
        fails(&site, &format!("ada {command} --backup file://$PWD/backup"), "a tenant cannot use");
    }
    let history = run(&site, "ada history a --backup file://$PWD/backup 2>&1 || true");
    assert!(history.contains("a tenant cannot use") && !history.contains("secret"), "{history}");
    run(&site, "ada revert '' --to own.db --yes");
    assert_eq!(run(&site, "ada get '' --prefix"), "a\n1\n");
}

#[tokio::test]
async fn the_record_of_a_revert_is_only_for_those_who_have_the_same_keys() {
    let proxy = format!("127.0.0.1:{}", drystone_cluster::free_ports(1).unwrap()[0]);
    let through_proxy = format!(
        "drystone grpc-proxy start --endpoints $ETCDCTL_ENDPOINTS --listen-addr {proxy} \
         --advertise-client-url {proxy} > log 2>&1 & trap \"kill $!\" EXIT; ETCDCTL_ENDPOINTS={proxy}"
    );
    let script = r#"
        bob() { ETCDCTL_USER=bob:pw ctl "$@"; }
        for user in ctl ada bob; do $user put a $user; done > /dev/null
        for user in ctl ada bob; do $user revert a --to 1 --unchanged-since 4 --yes; done > /dev/null
        for owner in ctl ada bob; do
            record=$($owner revert --list -w json | sed -n 's/.*"record":"\([0-9a-f]*\)".*/\1/p')
            for user in ctl ada bob; do
                $user revert --undo --record "$record" --yes > said 2>&1 && echo "$user undid" ||
                    grep -q 'a different tenant' said
            done
            $owner get a --print-value-only
        done"#;
    for start in ["", &through_proxy] {
        let site = with_tenant(&[]).await;
        run(
            &site,
            "ctl tenant add bob --quota 1MiB; echo pw | ctl user passwd bob --interactive=false",
        );
        let printed = run(&site, &format!("{start}{script}"));
        assert_eq!(printed, "ctl undid\nctl\nada undid\nada\nbob undid\nbob\n", "{start}");
    }
}

#[tokio::test]
async fn a_store_that_is_restored_with_tenants_begins_at_level_0_and_serves_them() {
    let site = with_tenant(&[]).await;
    run(&site, "ctl snapshot save all.db; drystone utl snapshot restore all.db --data-dir new");

    let urls = drystone_process::Urls::free();
    let start = format!(
        "drystone --data-dir new {} > log 2>&1 & trap \"kill $!; wait\" EXIT; ETCDCTL_ENDPOINTS={}",
        urls.flags().join(" "),
        urls.client
    );
    run(&site, &format!("{start}; ada put a 1; ctl tenant add bob --quota 1MiB"));
    // Only a cluster that begins at level 0 gets a history id.
    site.run("drystone utl dump store --table meta --data-dir new | grep drystoneHistory");
}

#[tokio::test]
async fn keys_that_a_restore_brought_back_under_new_leases_do_not_outlast_the_next_one() {
    let site = with_tenant(&[]).await;
    run(
        &site,
        "id=$(ada lease grant 600 | cut -d' ' -f2); ada put a temporary --lease $id; ada put b temporary --lease $id
         ctl snapshot save bad.db; ada lease revoke $id; ada put a permanent; ctl snapshot save good.db",
    );

    // Each kind of restore knows the leases of the other.
    let commands = ["cluster restore", "tenant restore ada --to"];
    for (first, second) in [(0, 1), (1, 0), (1, 1)] {
        let restore = |at: usize, file| {
            run(
                &site,
                &format!(
                    "ctl {} {file} -y > /dev/null; ada get '' --prefix; ada lease list | head -1",
                    commands[at]
                ),
            )
        };
        assert_eq!(restore(first, "bad.db"), "a\ntemporary\nb\ntemporary\nfound 1 leases\n");
        assert_eq!(restore(second, "good.db"), "a\npermanent\nfound 0 leases\n");
    }
}
