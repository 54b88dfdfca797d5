//! `defrag` erases compacted values from the WAL too.

use super::Site;
use drystone_process::Signal;

const SECRET: &str = "Zq7xKw93PfLm";

fn leak_and_compact(site: &Site) {
    site.ok(&format!("first; ctl put k {SECRET}; ctl put k new; grep -rq {SECRET} d1/member/wal"));
    site.ok(&format!("ctl compaction {}", site.revision()));
}

#[test]
fn an_erasure_waits_for_a_member_that_is_down_and_reaches_no_replacement() {
    let mut site = Site::started(3, "");
    site.kill(3);
    site.wait_for_voters(2);
    leak_and_compact(&site);
    site.eventually("ETCDCTL_ENDPOINTS=${ETCDCTL_ENDPOINTS%,*}; ctl defrag 2> warnings; grep 'is down or lagging' warnings");

    site.start(3, "");
    site.wait_for_voters(3);
    assert!(!site.running[&3].log().contains("installed a snapshot"));
    site.eventually("ctl defrag 2> warnings; ! grep Warning warnings");
    site.ok(&format!("! grep -rl {SECRET} d1 d2 d3"));

    site.kill(1);
    site.start(1, "");
    site.wait_for_voters(3);
    site.ok(&format!("ctl member replace m3 -y; ! grep -rl {SECRET} d3"));
    assert_eq!(site.contents(), "k new");
    site.assert_equal_hashes();
}

#[test]
fn an_erasure_leaves_no_gap_in_the_backup() {
    let site = Site::started(1, super::BACKUP);
    site.wait_for_backup();
    let while_paused = |script| {
        site.running[&1].signal(Signal::STOP).unwrap();
        site.ok(script);
        site.running[&1].signal(Signal::CONT).unwrap();
    };
    while_paused("mv backup away; touch backup");
    leak_and_compact(&site);
    site.eventually("ctl defrag 2> warnings; grep 'backup still needs' warnings");

    while_paused("rm backup; mv away backup");
    site.eventually("ctl defrag 2> warnings; ! grep Warning warnings");
    site.ok(&format!("! grep -rl {SECRET} d1"));
    site.ok(&format!(
        "drystone utl backup export file://$PWD/backup --to 2 s.db; grep -q {SECRET} s.db"
    ));
}

#[test]
fn an_erasure_that_had_to_wait_is_finished_after_a_restart() {
    let mut site = Site::started(1, super::BACKUP);
    site.wait_for_backup();
    site.running[&1].signal(Signal::STOP).unwrap();
    site.ok("mv backup away; touch backup");
    site.running[&1].signal(Signal::CONT).unwrap();
    leak_and_compact(&site);
    site.eventually("ctl defrag 2> warnings; grep 'backup still needs' warnings");

    site.kill(1);
    site.ok(&format!("rm backup; mv away backup; grep -rq {SECRET} d1/member/wal"));
    site.start(1, super::BACKUP);
    site.eventually(&format!("test ! -e d1/member/erasing.json; ! grep -rl {SECRET} d1"));
    site.ok(&format!(
        "drystone utl backup export file://$PWD/backup --to 2 s.db; grep -q {SECRET} s.db"
    ));
}

#[test]
fn a_member_without_a_leader_tells_the_caller_that_values_may_remain() {
    let mut site = Site::started(2, "");
    site.kill(2);
    site.eventually(
        "first; ctl defrag --command-timeout 60s 2> warnings; grep 'has no leader' warnings",
    );
}
