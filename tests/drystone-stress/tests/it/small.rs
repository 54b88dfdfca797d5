//! Subcommands with their smallest settings.

use crate::{alone, assert_passed, figure, options};
use drystone_cluster::Program;
use drystone_stress::operator::Preset;
use drystone_stress::{list, rejoin, siege, torture};
use std::os::unix::fs::PermissionsExt;

const LIGHT: &str = "torture --minutes-max 3 --writes-per-second 300 --reads-per-second 200";

#[tokio::test(flavor = "multi_thread")]
async fn kills_under_load() {
    let _turn = alone().await;
    let config = options(&format!("{LIGHT} --kills 2 --all-kills 1"));
    let report = torture::run(&config).await.unwrap();
    assert_passed(&report);
    let kills = ["kills of the leader", "kills of all members", "processes killed"];
    assert_eq!(kills.map(|name| figure(&report, name)), [2, 1, 5]);
    let writes = figure(&report, "puts answered");
    assert!(writes > 100 && figure(&report, "linearizable reads answered") > 100, "{report}");
    assert!(figure(&report, "events received") > writes, "{report}");
}

/// A server that deletes its data at each start: the checkers must notice.
#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_forgets_is_found_out() {
    let _turn = alone().await;
    let dir = tempfile::tempdir().unwrap();
    let script = dir.path().join("forgetful");
    let text = format!(
        "#!/bin/sh\n\
         last=\n\
         for arg in \"$@\"; do\n\
           if [ \"$last\" = --data-dir ]; then rm -rf \"$arg\"; fi\n\
           last=$arg\n\
         done\n\
         exec '{}' \"$@\"\n",
        Program::drystone().unwrap().path().display()
    );
    std::fs::write(&script, text).unwrap();
    std::fs::set_permissions(&script, PermissionsExt::from_mode(0o755)).unwrap();
    let config = options(&format!("{LIGHT} --kills 0 --all-kills 1 --bin {}", script.display()));
    let outcome = torture::run(&config).await.unwrap();
    let breaks = |rule: &str| outcome.faults.iter().any(|fault| fault.starts_with(rule));
    assert!(breaks("witness: lost"), "{:#?}", outcome.faults);
    assert!(breaks("revisions: revision-went-back"), "{:#?}", outcome.faults);
    let kept = outcome.kept.unwrap();
    assert!(kept.join("operations.txt").is_file() && kept.join("faults.txt").is_file());
    std::fs::remove_dir_all(kept).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_was_down_catches_up_by_a_snapshot() {
    let _turn = alone().await;
    // With the default snapshot count, so few writes would not truncate the log.
    let line = "rejoin --writes 4000 --catchup-entries 500 --server-flag=--snapshot-count=1000";
    assert_passed(&rejoin::run(&options(line)).await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_of_everything_takes_no_memory() {
    let _turn = alone().await;
    let mut config: list::Config = options("list --keys 50000");
    config.plain = false;
    assert_passed(&list::run(&config).await.unwrap());
}

/// Latencies are checked by `cargo xtask stress siege`, on a machine without other load.
#[tokio::test(flavor = "multi_thread")]
async fn a_server_under_attack_serves_and_keeps_to_its_memory() {
    let _turn = alone().await;
    let mut config: siege::Config = options("siege --rate 20 --seconds 0.5 --rounds 1");
    config.connections_max = 4;
    config.ratio_max = None;

    let report = siege::run(&config).await.unwrap();

    assert_passed(&report);
    // The heading, and a line per attack.
    assert!(report.lines.len() > 20, "the table has shrunk:\n{report}");
}

/// A wiped leader becomes a voter again by itself, though it is killed while it rejoins.
#[tokio::test(flavor = "multi_thread")]
async fn members_come_go_and_come_back_wiped_while_writes_go_on() {
    let _turn = alone().await;
    let program = Program::drystone().unwrap_or_else(|error| panic!("{error}"));
    let run = Preset::Turnover { writes: 500, wipes: 1, crashes: 2 }.run(&program, &[], 1).await;
    assert!(run.seen.is_ok(), "{run}");
}
