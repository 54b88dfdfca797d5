//! Restores, imports and moves in a nearly full cluster.

use super::transfers::{PAIRS, move_to, without_tenant};
use super::{Site, fails, run, with_tenant};

const QUOTA: &str = "--quota-backend-bytes=1300000";
/// Defines `fill FOLDER COUNT BYTES`, which writes that many values of that size as root.
const FILL: &str = "fill() { drystone bench put --endpoints $ETCDCTL_ENDPOINTS --user root:pw --sequential \
                    --prefix $1 --keys $2 --total $2 --val-size $3 --clients 2 > /dev/null; }; ";

fn fill(site: &Site, script: &str) {
    run(site, &format!("{FILL}{script}"));
}

fn checksum(site: &Site) -> String {
    run(site, &format!("{PAIRS} | cksum"))
}

/// Runs a command while another client writes. Each of its writes must succeed.
fn beside_a_writer(site: &Site, command: &str) {
    run(
        site,
        &format!(
            "rm -f stop; (until [ -e stop ]; do printf %02000d 0 | ctl put /tenants/bob/a; done) & writer=$!
             trap 'touch stop' EXIT; {command}; touch stop; wait $writer"
        ),
    );
    assert_eq!(run(site, "ctl alarm list"), "");
}

#[tokio::test]
async fn a_restore_or_an_import_that_fits_only_after_its_deletions_stops_nobody() {
    let site = with_tenant(&[QUOTA, "--max-request-bytes=100000"]).await;
    run(&site, "ctl tenant add bob --quota 50KB");
    let other = with_tenant(&[]).await;
    fill(&other, "fill /tenants/ada/a/ 85 10000; ctl tenant export ada other.db");
    let import = format!("import ada {}/other.db", other.dir.path().display());

    // The later keys are deleted, or keep their names and shrink.
    for (command, before) in [
        ("restore ada --to own.db", ":"),
        ("restore ada --to own.db", "fill /tenants/ada/b/ 85 1"),
        (&import, ":"),
    ] {
        fill(&site, &format!("ada del '' --prefix; fill /tenants/ada/a/ 85 10000; {before}"));
        run(&site, "rm -f own.db; ctl snapshot save own.db");
        let expected = checksum(if command == import { &other } else { &site });
        fill(&site, "ada del a/ --prefix; fill /tenants/ada/b/ 85 10000");

        beside_a_writer(&site, &format!("ctl tenant {command} -y"));
        assert_eq!(checksum(&site), expected, "{command}");
    }
}

#[tokio::test]
async fn a_move_back_deletes_the_stale_copy_before_it_writes() {
    let old = with_tenant(&[QUOTA]).await;
    let new = without_tenant().await;
    run(&old, "ctl tenant add bob --quota 50KB");
    fill(&old, &format!("fill /tenants/ada/b/ 100 8000; {}", move_to(&new)));
    fill(&new, "ada del b/ --prefix; fill /tenants/ada/a/ 100 8000");
    let expected = checksum(&new);

    let endpoint = &new.cluster.endpoints()[0];
    beside_a_writer(&old, &format!("ETCDCTL_ENDPOINTS={endpoint} {}", move_to(&old)));
    assert_eq!(checksum(&old), expected);
}

#[tokio::test]
async fn a_tenant_does_not_move_back_under_an_alarm_that_other_keys_have_raised() {
    let old = with_tenant(&[QUOTA]).await;
    let new = without_tenant().await;
    fill(&old, &format!("ada put a 1; {}; fill other/ 125 10000", move_to(&new)));
    fails(&old, "printf %0100000d 0 | ctl put more", "database space exceeded");

    let endpoint = &new.cluster.endpoints()[0];
    fails(&old, &format!("ETCDCTL_ENDPOINTS={endpoint} {}", move_to(&old)), "would not end");
    run(&new, "ada put a 2");
}

#[tokio::test]
async fn a_restore_ends_a_nospace_alarm() {
    for change in [":", "ada del a; ada put b 2"] {
        let site = with_tenant(&[QUOTA]).await;
        run(&site, "ada put a 1; ada put b 1; ctl snapshot save all.db");
        let expected = checksum(&site);
        fill(&site, &format!("{change}; fill /tenants/ada/c/ 80 10000; fill other/ 48 10000"));
        fails(&site, "printf %0100000d 0 | ctl put more", "database space exceeded");
        assert!(run(&site, "ctl alarm list").contains("NOSPACE"));

        let said = run(&site, "ctl tenant restore ada --to all.db -y 2>&1");
        assert!(said.contains("may delete the tenant's history"), "{said}");
        assert_eq!(checksum(&site), expected);
        site.wait_for("ETCDCTL_USER=root:pw ctl put more 1");
    }
}

#[tokio::test]
async fn a_restore_counts_the_keys_that_it_must_leave_in_place() {
    let site = with_tenant(&[QUOTA]).await;
    fill(&site, "fill /tenants/ada/a/ 80 10000; ctl snapshot save all.db; ada del a/ --prefix");
    run(&site, "printf %0700000d 0 | ada put held --lease $(ada lease grant 600 | cut -d' ' -f2)");

    fails(&site, "ctl tenant restore ada --to all.db -y", "raise --quota-backend-bytes");
    run(&site, "ada put b 1");
}
