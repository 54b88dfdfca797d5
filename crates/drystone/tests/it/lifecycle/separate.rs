//! A member that is alone, although its settings name a cluster with other members.

use super::site::Site;
use super::{ALL, FORCE, founded, has_old_key, restore, saved};
use crate::stdout_of;
use std::fs;
use std::process::Command;

const REFUSAL: &str = "refusing to serve a second cluster";

fn join_flag(site: &Site) -> String {
    format!("--join={}", site.endpoints(&[2]))
}

fn settings_flag(site: &Site) -> String {
    fs::create_dir_all(site.path("settings")).unwrap();
    fs::write(site.path("settings/drystone.yaml"), "log-level: info\n").unwrap();
    format!("--settings-dir={}", site.text("settings"))
}

/// Checks that member `n` is refused without a change to its files, and returns its log.
fn is_refused(site: &mut Site, n: usize, cluster: &[usize], flag: &str) -> String {
    site.copy(&format!("m{n}"), "before");
    site.start(n, cluster, &[flag]);
    let log = site.refusal(n);
    assert!(log.contains(REFUSAL), "{log}");
    stdout_of(Command::new("diff").args([
        "-r",
        &site.text("before"),
        &site.text(&format!("m{n}")),
    ]));
    site.remove("before");
    log
}

#[test]
fn a_member_that_started_before_it_had_its_settings_is_refused_and_can_then_enter_its_cluster() {
    let mut site = Site::started(&[3], &[]);
    site.ask(3, "put stray v");
    site.kill(3);
    site.copy("m3", "m2");

    let settings = settings_flag(&site);
    (0..2).for_each(|n| site.start(n, ALL, &[&settings]));
    site.ask(0, "put old v");
    is_refused(&mut site, 2, ALL, &settings);

    site.remove("m2");
    site.start(2, ALL, &[&settings]);
    has_old_key(&site, 2);
    assert_eq!(site.ask(2, "get stray"), "");
}

#[test]
fn a_member_that_has_bootstrapped_its_own_cluster_refuses_join() {
    let mut site = founded(&[]);
    site.terminate(0);
    let join = join_flag(&site);
    assert!(is_refused(&mut site, 0, &[0], &join).contains("remove --join"));

    site.start(0, &[0], &[]);
    has_old_key(&site, 0);
}

#[test]
fn a_single_member_can_move_to_new_settings_by_following_the_error() {
    let mut site = founded(&[]);
    let (id, _) = site.entry(0, 0).unwrap();
    site.terminate(0);
    site.copy("m0", "m1");

    let settings = settings_flag(&site);
    let old_address = format!("--initial-advertise-peer-urls={}", site.peer(0));
    assert!(is_refused(&mut site, 1, ALL, &settings).contains(&old_address));
    site.start(1, ALL, &[&settings, &old_address]);
    site.ask(1, &format!("member update {id} --peer-urls={}", site.peer(1)));
    site.terminate(1);

    site.start(1, ALL, &[&settings]);
    assert_eq!(site.ask(1, "get old"), "old\nv\n");
}

#[test]
fn a_survivor_starts_with_its_old_settings_even_at_another_address() {
    let mut site = Site::started(&[0, 1], &[]);
    site.ask(0, "put old v");
    site.terminate_all(&[0, 1]);
    let flags = [settings_flag(&site), join_flag(&site)];
    site.start(0, &[0, 1], &[FORCE]);
    has_old_key(&site, 0);
    site.terminate(0);

    site.copy("m0", "m3");
    for (n, flag) in [(0, &flags[1]), (3, &flags[0]), (3, &flags[1])] {
        site.start(n, &[1, n], &[flag]);
        assert_eq!(site.ask(n, "get old"), "old\nv\n");
        site.terminate(n);
    }
}

#[test]
fn a_restored_member_starts_with_the_join_flag_of_its_old_settings() {
    let mut site = saved();
    let snapshot = site.text("s.db");
    restore(&mut site, &["snapshot", "restore", &snapshot]);
    has_old_key(&site, 0);
    site.terminate(0);

    site.start(0, &[0], &[&join_flag(&site)]);
    has_old_key(&site, 0);
}
