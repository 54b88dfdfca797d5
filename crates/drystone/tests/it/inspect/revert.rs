//! `ctl revert`. `drystone-testing` has its test with random histories and faults.

use super::{Site, drystone, programs};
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
        let rest = site.run(command_after(&output, "continue with"));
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
        site.run("ctl revert '' --to 4 --dry-run")
            .starts_with("create kept\nskip (lease is gone) gone\ncreate late\n")
    );
    let (code, output) = revert_around(&site, "'' --to 4", "ctl lease revoke $(cat late)");
    assert!(code == 1 && output.contains("(lease ended after the plan) late"), "{output}");
    assert_eq!(site.run("ctl diff --from 4 --keys-only"), "deleted gone\ndeleted late\n");
    site.run("ctl del kept");
    let (code, output) =
        revert_around(&site, "'' --to 4 --detach-leases", "ctl lease revoke $(cat kept)");
    assert!(
        code == 0 && output.contains("(it ended after the plan) kept\nReverted 3 of 3"),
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
            "apply only to points",
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undo_takes_back_all_parts_of_a_revert_and_nothing_else() {
    for program in programs() {
        let site = Site::start(&program, &[]).await;
        site.run(
            "for k in a b c d; do ctl put $k 1; done; ctl snapshot save s.db; ctl del --prefix ''",
        );
        // The first part, others' writes, and the rest.
        let revert = "ctl revert '' --to s.db --unchanged-since 6 --yes";
        site.run(&format!("{revert} --match a,b; ctl del b; ctl put c 2; ctl put e 1"));
        let output = site.run(revert);
        assert!(output.contains(": 1 to create, 3 to skip"), "{output}");
        site.run(&format!("ctl put f 1; {} --yes", command_after(&output, "Undo this")));
        assert_eq!(site.run("ctl diff --from 6 --keys-only"), "added c\nadded e\nadded f\n");

        let output = site.run(&format!("ctl compaction 10; {revert}"));
        assert!(
            output.contains("--unchanged-since is compacted") && output.contains("Reverted 1 of 1"),
            "{output}"
        );
        for selection in ["'a*'", "a --match 'b*'"] {
            site.fails(&format!("ctl revert {selection} --to s.db"), 128, "no key is selected");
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
