//! `ctl revert`. `drystone-testing` has its test with random histories and faults.

use super::{Site, drystone, programs};
use drystone_cluster::Stop;
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::process::Stdio;

/// The command in the line after these words.
fn command_after<'a>(output: &'a str, words: &str) -> &'a str {
    output.lines().skip_while(|line| !line.contains(words)).nth(1).unwrap()
}

/// Runs `meanwhile` while the revert asks, and says yes. Returns the exit code and the later output.
fn revert_around(site: &Site, flags: &str, meanwhile: &str) -> (i32, String) {
    let mut shell = site.shell(&format!("ctl revert {flags} 2>&1"));
    let mut revert = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let (mut output, mut rest) = (BufReader::new(revert.stdout.take().unwrap()), String::new());
    output.skip_until(b'?').unwrap();
    site.run(meanwhile);
    revert.stdin.take().unwrap().write_all(b"Yes\r\n").unwrap();
    output.read_to_string(&mut rest).unwrap();
    (revert.wait().unwrap().code().unwrap(), rest)
}

#[tokio::test(flavor = "multi_thread")]
async fn it_leaves_what_changed_after_the_plan_and_its_commands_continue_and_undo() {
    for program in programs() {
        let site = Site::start(&program, &["--max-txn-ops=100"]).await;
        site.fill("/it's/", 3).await;
        site.run(
            r"ctl del --prefix /; ctl put /it\'s/new 1; ctl put /it\'s/0100 w; ctl put /other 1",
        );
        let (flags, revision) = (r"/it\'s/ --to 4", "ctl get x -w fields | grep Revision");
        let plan = site.run(&format!("ctl revert {flags} --dry-run --yes"));
        assert!(plan.ends_with("revision 4: 299 to create, 1 to update, 1 to delete.\n"), "{plan}");
        site.fails(&format!("ctl revert {flags}"), 1, "nothing was changed");
        assert_eq!(site.run(revision), "\"Revision\" : 8\n");

        let (code, output) = revert_around(&site, flags, r"ctl put /it\'s/5001 newer");
        assert!(
            code == 1
                && output.contains("(changed after the plan) /it's/5001\nReverted 300 of 301"),
            "{output}"
        );
        assert_eq!(site.run("ctl diff --from 4 --keys-only"), "changed /it's/5001\nadded /other\n");
        let rest = site.run(command_after(&output, "resume it with"));
        assert!(rest.ends_with(": 1 to skip (changed since).\n"), "{rest}");
        site.run(&format!(
            r"ctl put /it\'s/0000 later; {} --yes",
            command_after(&output, "Undo this")
        ));
        assert_eq!(site.run("ctl diff --from 9 --keys-only"), "added /it's/0000\n");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn it_says_what_it_does_with_leases() {
    let site = Site::start(&drystone(), &[]).await;
    site.run(
        "for k in kept gone late; do ctl lease grant 900 | cut -d' ' -f2 > $k; ctl put $k v --lease $(cat $k); done
        ctl del --prefix ''; ctl lease revoke $(cat gone)",
    );
    assert!(
        site.run("ctl revert '' --to 4 --include-owned --dry-run")
            .starts_with("create kept\nskip (lease is gone) gone\ncreate late\n")
    );
    let (code, output) =
        revert_around(&site, "'' --to 4 --include-owned", "ctl lease revoke $(cat late)");
    assert!(code == 1 && output.contains("(lease ended after the plan) late"), "{output}");
    assert_eq!(site.run("ctl diff --from 4 --keys-only"), "deleted gone\ndeleted late\n");
    site.run("ctl del kept");
    let (code, output) = revert_around(
        &site,
        "'' --to 4 --include-owned --detach-leases",
        "ctl lease revoke $(cat kept)",
    );
    assert!(
        code == 0 && output.contains("(lease ended after the plan) kept\nReverted 3 of 3"),
        "{output}"
    );
    assert!(site.run("ctl revert '' --to 4 --detach-leases").contains("no key differs"));
}

#[tokio::test(flavor = "multi_thread")]
async fn compacted_history_comes_from_the_backup_or_a_native_snapshot() {
    let site = Site::start(
        &drystone(),
        &["--backup-url=file://$PWD/b", "--backup-interval=100ms", "--native-snapshot"],
    )
    .await;
    let archived = |text| {
        site.wait_for(&format!("drystone utl backup list file://$PWD/b -w json | grep '{text}'"))
    };
    archived("\"images\":1");
    site.run("ctl put a 1; ctl snapshot save s.db; ctl put a 2; sleep 0.1; date +@%s.%N > noted; sleep 0.1; ctl del a; ctl compaction 4; mkdir tmp");
    archived("\"lastRevision\":4");
    site.fails("ctl revert a --to 2", 1, "--backup URL");
    for (to, value) in [("2", "1"), ("$(cat noted)", "2"), ("s.db", "1"), ("backup:3", "2")] {
        site.run(&format!("TMPDIR=tmp ctl revert a --to {to} --backup file://$PWD/b --yes"));
        assert_eq!(site.kv.get("a").await.unwrap().unwrap().value, value, "{to}");
    }
    assert_eq!(site.run("ls tmp"), "");
    for flag in ["--backup-timeline=1", "--backup-cluster=1"] {
        site.fails(
            &format!("ctl revert a --to 5 --backup file://$PWD/b {flag}"),
            128,
            "apply only when --from or --to is a backup point",
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_plan_warns_about_a_snapshot_of_another_cluster() {
    let (own, other) = (Site::start(&drystone(), &[]).await, Site::start(&drystone(), &[]).await);
    for site in [&own, &other] {
        site.run("ctl put a 1");
        site.wait_for("ctl snapshot save s.db && grep -q drystoneHistory s.db");
        site.run("ctl put a 2");
    }
    let foreign = other.run("realpath s.db");

    let plan = own.run("ctl revert a --to s.db --dry-run");
    assert!(plan.contains("1 to update") && !plan.contains("Warning"), "{plan}");
    let plan = own.run(&format!("ctl revert a --to {} --dry-run", foreign.trim()));
    assert!(plan.contains("s.db is from a different cluster"), "{plan}");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_undo_takes_back_its_own_revert_and_nothing_else() {
    for program in programs() {
        let site = Site::start(&program, &[]).await;
        site.run(
            "for k in a b c d; do ctl put $k 1; done; ctl snapshot save s.db; ctl del --prefix ''",
        );
        // The first part, others' writes, and the rest.
        let revert = "ctl revert '' --to s.db --unchanged-since 6 --yes";
        let first =
            site.run(&format!("{revert} --match a --match b; ctl del b; ctl put c 2; ctl put e 1"));
        let output = site.run(revert);
        assert!(output.contains(": 1 to create, 3 to skip"), "{output}");
        let [first, rest] = [&first, &output].map(|it| command_after(it, "Undo this"));
        site.run(&format!("ctl put f 1; {rest} --yes; {first} --yes"));
        assert_eq!(site.run("ctl diff --from 6 --keys-only"), "added c\nadded e\nadded f\n");

        let output = site.run(&format!("ctl compaction 10; {revert}"));
        assert!(
            output.contains("--unchanged-since revision has been compacted")
                && output.contains("Reverted 1 of 1"),
            "{output}"
        );
        for selection in ["'a*'", "a --match 'b*'"] {
            site.fails(
                &format!("ctl revert {selection} --to s.db"),
                128,
                "the selection matches no keys",
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_is_refused_does_not_hold_up_the_others() {
    let site = Site::start(&drystone(), &["--quota-backend-bytes=100000", "--bcrypt-cost=4"]).await;
    site.run(
        "ctl put a 1; ctl put a 2; ctl put ab 1; ctl user add root:r; ctl user add u:p; ctl role add u
        ctl role grant-permission u read a --prefix; ctl role grant-permission u write ab
        ctl user grant-role root root; ctl user grant-role u u; ctl auth enable",
    );
    let (code, output) = revert_around(&site, "a --to 2 --user u:p", "true");
    assert!(code == 1 && output.contains("(permission denied) a\nReverted 1 of 2"), "{output}");
    site.run("ctl auth disable --user root:r");
    site.wait_for(
        "head -c 30000 /dev/urandom | ctl put ab || ctl alarm list | grep NOSPACE; ! ctl put a 2",
    );
    let (code, output) = revert_around(&site, "a --to 2", "true");
    assert!(code == 1 && output.contains("before you compact) a\nReverted 1 of 2"), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undo_writes_only_what_its_revert_wrote_also_after_a_compaction_and_only_in_its_cluster()
{
    for program in programs() {
        let (site, other) = (Site::start(&program, &[]).await, Site::start(&program, &[]).await);
        let output = site.run(
            "ctl put config good; ctl put mended good; ctl put config bad; ctl put mended bad; ctl put job 1
            ctl del job; ctl put mended good; ctl revert '' --to 3 --unchanged-since 6 --yes 2>&1",
        );
        let [resume, undo] =
            ["resume it with", "Undo this"].map(|words| command_after(&output, words));
        other.run("for n in 1 2 3 4 5 6 7 8; do ctl put config $n; done");
        for command in [resume, undo] {
            let elsewhere =
                format!("ETCDCTL_ENDPOINTS={} {command} --yes", other.cluster.endpoints()[0]);
            site.fails(&elsewhere, 128, "is for cluster");
        }
        assert_eq!(other.run("ctl get config --print-value-only"), "8\n");

        site.run(&format!("ctl compaction --physical 9; {undo} --yes"));
        assert_eq!(site.run("ctl get --prefix ''"), "config\nbad\nmended\ngood\n");
        assert_eq!(site.records("ctl revert --list", "revert", &["keys"]), json!([[1], [1]]));
        assert!(
            !site.run(&format!("{undo} --yes")).contains("Reverted"),
            "a second undo writes nothing"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_are_selected_by_their_structure_and_no_byte_of_them_is_syntax() {
    let site = Site::start(&drystone(), &[]).await;
    let ours =
        ["namespaces/shop", "pods/shop/a", "services/specs/shop/a", "example.com/shop/shop/a"];
    let others = [
        "namespaces/shop2",
        "pods/team/shop",
        "example.com/shop/team/a",
        "example.com/shop/a",
        "minions/shop",
    ];
    for key in ours.iter().chain(&others) {
        site.kv.put(format!("/registry/{key}"), "v").await.unwrap();
    }
    site.run("for k in cn=bob,ou=x cn=eve,ou=y '*' www; do ctl put \"/l/$k\" v; done");
    let plan = |flags: &str| {
        site.records(&format!("ctl revert {flags} --to 1 --dry-run"), "step", &["key"])
    };
    assert_eq!(
        plan("--namespace shop"),
        Value::from_iter(ours.map(|key| json!([format!("/registry/{key}")])))
    );
    assert_eq!(plan("/l/ --match '/l/cn=bob,*'"), json!([["/l/cn=bob,ou=x"]]));
    assert_eq!(plan("/l/ --only '/l/*'"), json!([["/l/*"]]));
    assert_eq!(plan("/l/ --match '/l/cn=*' --except /l/cn=bob,ou=x"), json!([["/l/cn=eve,ou=y"]]));
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_of_running_programs_and_values_that_may_be_unreadable_are_left_out() {
    let site = Site::start(&drystone(), &[]).await;
    site.run(
        r#"lease() { ctl lease grant 900 | cut -d' ' -f2; }
        crd() { echo "{\"apiVersion\":\"example.com/$1\",\"kind\":\"W\",\"metadata\":{}}"; }
        ctl put /leader old --lease $(lease); ctl put /setting 1
        ctl put /registry/secrets/a/s k8s:enc:aescbc:v1:key1:x; ctl put /registry/example.com/ws/a/w $(crd v1beta1)
        ctl put /leader new --lease $(lease); ctl put /setting 2; ctl put /mutex/1 '' --lease $(lease)
        ctl put /registry/secrets/a/s k8s:enc:aescbc:v1:key2:y; ctl put /registry/example.com/ws/a/w $(crd v1)"#,
    );
    let output = site.run("ctl revert / --to 5 --yes");
    assert!(
        output.contains(
            "1 to update, 2 to skip (owned by a running program), 2 to skip (may be unreadable now)"
        ),
        "{output}"
    );
    assert_eq!(site.run("ctl diff --from 10 --keys-only"), "changed /setting\n");
    site.run("ctl revert / --to 5 --include-owned --include-unreadable --yes");
    assert_eq!(site.run("ctl diff --from 5"), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_begins_with_its_deletions_and_many_must_be_typed() {
    let site = Site::start(&drystone(), &[]).await;
    site.run("ctl put /a 1; ctl put /a 2");
    site.fill("/new/", 1).await;
    let plan = site.run("ctl revert / --to 2 --dry-run");
    assert!(
        plan.starts_with("delete /new/0000\n") && plan.contains("update /a\nThe cluster is "),
        "{plan}"
    );
    assert!(plan.contains(" s ago ("), "{plan}");
    for answer in ["y", "101", ""] {
        site.fails(
            &format!("echo {answer} | ctl revert / --to 2"),
            1,
            "nothing was changed. To proceed, answer 100",
        );
    }
    assert!(site.run("echo 100 | ctl revert / --to 2").contains("Reverted 101 of 101"));
}

#[tokio::test(flavor = "multi_thread")]
async fn any_number_of_refused_keys_holds_up_no_other_and_any_value_that_a_put_takes_comes_back() {
    let site = Site::start(&drystone(), &["--bcrypt-cost=4", "--max-request-bytes=10000"]).await;
    site.fill("/t/a/", 3).await;
    let largest = async {
        for bytes in (9_900..10_000).rev() {
            if site.kv.put("/t/b/large", vec![1; bytes]).await.is_ok() {
                return bytes;
            }
        }
        panic!("no put was taken");
    };
    let bytes = largest.await;
    site.run("ctl del --prefix /t/; ctl revert /t/b/ --to 5 --yes");
    assert_eq!(site.kv.get("/t/b/large").await.unwrap().unwrap().value.len(), bytes);
    site.run(
        "ctl put /t/b/large small; ctl del /t/b/large; ctl user add root:r; ctl user add bob:p; ctl role add b; ctl user grant-role bob b
        ctl role grant-permission b read /t/ --prefix; ctl role grant-permission b write /t/b/ --prefix
        ctl revert /t/a/ --to 5 --yes; ctl put /t/b/last v; ctl del --prefix /t/; ctl auth enable",
    );
    let (code, output) = revert_around(&site, "/t/ --to 13 --user bob:p", "true");
    assert!(code == 1 && output.contains("Reverted 1 of 301"), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_goes_to_the_temporary_directory_unless_another_was_named() {
    let site = Site::start(&drystone(), &[]).await;
    site.run("ctl put a 1; ctl put a 2; touch file; mkdir tmp");
    site.fails("ctl revert a --to 2 --yes --record-dir file/x", 1, "cannot record the revert");

    // A file takes the place of each directory.
    site.run("mkdir full; touch full/drystone-reverts-$(id -u)");
    site.fails(
        "XDG_STATE_HOME=$PWD/file TMPDIR=$PWD/full ctl revert a --to 2 --yes",
        1,
        "--record-dir",
    );
    assert_eq!(site.run("ctl get a"), "a\n2\n");

    let output = site.run("XDG_STATE_HOME=$PWD/file TMPDIR=$PWD/tmp ctl revert a --to 2 --yes");
    assert!(
        output.contains("/tmp/drystone-reverts-") && output.contains("Reverted 1 of 1"),
        "{output}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revision_is_never_taken_from_the_backup_of_another_history() {
    let mut site =
        Site::start(&drystone(), &["--backup-url=file://$PWD/b", "--backup-interval=100ms"]).await;
    site.wait_for("drystone utl backup list file://$PWD/b -w json | grep '\"images\":1'");
    site.run("ctl put a other; ctl put b other; ctl put c other; ctl revert c --to 3 --yes");
    site.wait_for("drystone utl backup log file://$PWD/b | grep '\"revision\":5'");
    // The same flags give the same cluster id.
    let member = site.cluster.member_mut(0);
    member.stop(Stop::Terminate).await.unwrap();
    std::fs::remove_dir_all(member.data_dir()).unwrap();
    member.set_flags(&[]);
    member.spawn().unwrap();
    member.ready().await.unwrap();
    site.run("ctl put a 1; ctl put a 2; ctl put a 3; ctl compaction --physical 4");
    site.wait_for("ctl revert a --to 4 --dry-run | grep 'The cluster is [0-9a-f]*-'");
    for command in ["revert a --to 2 --yes", "diff a --from 2"] {
        site.fails(
            &format!("ctl {command} --backup file://$PWD/b"),
            1,
            "from this cluster's lineage",
        );
    }
    assert!(!site.run("ctl history a --backup file://$PWD/b 2>&1 || true").contains("+other"));
    let chosen = site.run("ctl revert a --to backup:2 --backup file://$PWD/b --dry-run");
    assert!(
        chosen.contains("from a different cluster lineage than the running cluster"),
        "{chosen}"
    );
    assert_eq!(site.records("ctl revert --list", "revert", &["keys"]), json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn reverts_that_differ_only_in_a_switch_or_a_file_have_records_of_their_own() {
    let site = Site::start(&drystone(), &[]).await;
    site.run(
        "ctl put gone 1; ctl put kept 1; ctl snapshot save one.db; ctl put late 1; ctl snapshot save two.db
        ctl del gone; ctl del late; ctl put kept 2
        for flags in 'one.db --only-deleted' one.db two.db; do ctl revert '' --unchanged-since 7 --yes --to $flags; done",
    );
    assert_eq!(site.records("ctl revert --list", "revert", &["keys"]), json!([[1], [1], [1]]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_warns_of_a_named_key_that_is_none_and_of_what_an_undo_cannot_know() {
    let site = Site::start(&drystone(), &[]).await;
    site.run("ctl put /a/k 1; ctl put /a/dir/k 1");
    for (flags, warning) in [
        ("--except /a/dir/", Some("--except /a/dir/ has no effect")),
        ("--except /b", Some("--except /b has no effect")),
        ("--only /a/k --only /a/typo", Some("--only /a/typo has no effect")),
        ("--only /a/k --except /a/dir/k", None),
    ] {
        let plan = site.run(&format!("ctl revert /a/ --to 1 --dry-run {flags}"));
        assert_eq!(plan.contains("Warning"), warning.is_some(), "{plan}");
        assert!(plan.contains(warning.unwrap_or_default()), "{plan}");
    }
    let output = site.run("ctl revert /a/ --to 1 --yes");
    let undo = format!("{} --dry-run", command_after(&output, "Undo this"));
    assert!(!site.run(&undo).contains("Warning"));
    assert!(site.run(&format!("{undo} --except /a/dir")).contains("has no effect"));
    site.run("ctl put /a/k 2; ctl del /a/k; ctl put b 1; ctl compaction --physical 7");
    assert!(
        site.run(&undo)
            .contains("even if someone has since re-created them and deleted them again")
    );
    site.run("truncate -s -1 drystone/reverts/*.revert");
    assert!(site.run(&undo).contains("The revert record is incomplete"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_of_missing_keys_names_one_that_came_back_and_is_undone_without_its_record() {
    let site = Site::start(&drystone(), &[]).await;
    site.run("ctl put a 1; ctl put b 1; ctl put c 1; ctl del a c; ctl put c 2; ctl put b theirs");
    let revert = "ctl revert '' --to 4 --unchanged-since 6 --only-deleted --yes";
    let steps = site.records(revert, "step", &["action", "key"]);
    assert_eq!(steps, json!([["create", "a"], ["skip (changed since)", "b"]]));
    site.run(&format!("rm -r drystone; {revert} --undo"));
    assert_eq!(site.run("ctl get --prefix ''"), "b\ntheirs\nc\n2\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_that_deletes_a_namespace_warns_of_the_objects_that_stay() {
    let site = Site::start(&drystone(), &[]).await;
    let plan =
        site.run("ctl put /registry/namespaces/shop v; ctl revert /registry/ --to 1 --dry-run");
    assert!(plan.contains("kubectl delete namespace"), "{plan}");
}
