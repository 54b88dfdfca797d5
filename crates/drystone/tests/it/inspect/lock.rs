//! `ctl lock`.

use super::{Site, drystone};

#[tokio::test]
async fn the_revision_ttl_and_exit_code_of_a_lock_are_those_of_etcdctl() {
    let site = Site::start(&drystone(), &[]).await;
    // The holder writes revision 2, the waiter 3, and the release is 4.
    let revision = site.run(
        "ctl put L/holder '' > /dev/null; ctl lock L --ttl=0 printenv ETCD_LOCK_REV &
        ctl watch --prefix L/ --rev 3 -- sh -c 'kill $PPID' > /dev/null || true
        ctl del L/holder > /dev/null; wait",
    );
    assert_eq!(revision, "4\n");

    assert!(site.run("ctl lease timetolive $(ctl lease list | tail -1)").contains("TTL(60s)"));
    site.fails("ctl lock L -- sh -c 'kill -9 $$'", 255, "signal");

    for command in ["lock L", "elect L me"] {
        let keys = site.run(&format!("ctl {command} > /dev/full || ctl get --prefix L/"));
        assert_eq!(keys, "", "{command}");
    }
}
