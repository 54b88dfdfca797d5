//! Starts that are refused because of membership, identity or lineage. Each test follows the printed
//! advice until the member serves.

use super::site::Site;
use super::{ALL, EXISTING, FORCE, founded, restore, run};

impl Site {
    /// Three running members with the key `old`.
    pub(super) fn of_three() -> Self {
        let site = Self::started(ALL, &[]);
        site.ask(0, "put old v");
        ALL.iter().for_each(|n| site.serves_old_key(*n));
        ALL.iter().for_each(|n| site.wait_for_history_id(*n));
        site
    }

    pub(super) fn serves_old_key(&self, n: usize) {
        assert_eq!(self.ask(n, "get old"), "old\nv\n", "m{n}");
    }

    /// Starts a member that must exit with `advice`, and returns its log.
    pub(super) fn is_advised(
        &mut self,
        n: usize,
        cluster: &[usize],
        flags: &[&str],
        advice: &str,
    ) -> String {
        self.start(n, cluster, flags);
        let log = self.refusal(n);
        assert!(log.contains(advice), "{advice:?} is not in {log}");
        log
    }

    /// Runs the `etcdctl member VERB` of a log on member `via`.
    fn run_printed(&self, via: usize, log: &str, verb: &str) -> String {
        let (_, rest) = log.split_once(&format!("etcdctl member {verb} ")).unwrap();
        let arguments = rest.split('`').next().unwrap();
        self.ask(via, "put has-leader v");
        self.ask(via, &format!("member {verb} {arguments} --command-timeout=60s"))
    }

    /// Adds and starts member `n` as its log advises.
    pub(super) fn add_as_advised(&mut self, via: usize, n: usize, log: &str) {
        let added = self.run_printed(via, log, "add");
        let cluster = added.lines().find_map(|line| line.strip_prefix("ETCD_INITIAL_CLUSTER="));
        let cluster = format!("--initial-cluster={}", cluster.unwrap().trim_matches('"'));
        if self.path(&format!("m{n}")).exists() {
            self.remove(&format!("m{n}"));
        }
        self.start(n, &[n], &[EXISTING, &cluster]);
        self.serves_old_key(n);
    }

    pub(super) fn replace_as_advised(&mut self, via: usize, n: usize, log: &str) {
        self.run_printed(via, log, "remove");
        self.add_as_advised(via, n, log);
    }

    pub(super) fn lose_disk(&mut self, n: usize) {
        self.kill(n);
        self.remove(&format!("m{n}"));
    }
}

#[test]
fn scaling_up_with_state_new_bootstraps_no_second_cluster() {
    let mut site = founded(&[]);
    site.is_advised(1, ALL, &["--auto-join"], "second, empty cluster");
    for (n, flags) in [(1, &[][..]), (2, &["--initial-cluster-token=other"])] {
        let log = site.is_advised(n, ALL, flags, "second, empty cluster");
        site.add_as_advised(0, n, &log);
    }
}

#[test]
fn a_second_cluster_that_began_while_the_first_was_down_is_reported() {
    let mut site = founded(&[]);
    site.terminate(0);
    [1, 2].into_iter().for_each(|n| site.start(n, ALL, &[]));
    site.ask(1, "put other v");
    site.start(0, &[0], &[]);
    site.wait_for_log(1, "request sent was ignored due to cluster ID mismatch");
    assert!(site.health_warnings(&[0, 1]).contains("different cluster IDs"));
    assert_eq!(site.health_warnings(&[1, 2, 1]), "");
}

#[test]
fn endpoint_health_warns_of_separate_clusters_with_equal_ids() {
    let mut site = super::saved();
    for n in [0, 1] {
        let dir = site.text(&format!("m{n}"));
        run(&["utl", "snapshot", "restore", &site.text("s.db"), "--data-dir", &dir]).unwrap();
        site.start(n, ALL, &[]);
    }
    assert!(site.health_warnings(&[0, 1]).contains("the endpoints belong to different clusters"));
}

#[test]
fn a_member_with_the_wrong_flags_for_joining_is_told_the_right_ones() {
    let mut site = Site::new();
    site.is_advised(0, &[0, 1], &[EXISTING], "use --initial-cluster-state=new");
    site.start(0, &[0], &["--initial-cluster-state=new", "--max-learners=2"]);
    site.ask(0, "put old v");

    let log = site.is_advised(1, &[0, 1], &[EXISTING], "member count is unequal");
    site.add_as_advised(0, 1, &log);

    site.add_learner(2);
    site.is_advised(2, ALL, &[], "start this member with --initial-cluster-state=existing");
    site.is_advised(
        2,
        &[0, 2, 3],
        &[EXISTING],
        "exactly the members shown by `etcdctl member list`",
    );
    site.add_learner(3);
    site.is_advised(2, &[0, 1, 2, 3], &[EXISTING], "with --max-learners=2");
    site.start(2, &[0, 1, 2, 3], &[EXISTING, "--max-learners=2"]);
    assert_eq!(site.ask(2, "get old --consistency=s"), "old\nv\n");
}

#[test]
fn an_emptied_member_is_replaced_as_advised() {
    let mut site = Site::of_three();
    site.lose_disk(2);
    let log = site.is_advised(2, ALL, &[], "has already been bootstrapped");
    site.replace_as_advised(0, 2, &log);

    site.lose_disk(2);
    site.is_advised(2, ALL, &[EXISTING], "--auto-join can replace the member automatically");
    let renamed = format!("--initial-cluster=m0={},x={}", site.peer(0), site.peer(2));
    site.is_advised(
        2,
        ALL,
        &["--auto-join", "--name=x", &renamed],
        "Set --name to the existing name",
    );
    site.start(2, ALL, &["--auto-join"]);
    site.serves_old_key(2);
}

#[test]
fn an_emptied_majority_returns_as_advised() {
    let mut site = Site::of_three();
    site.add_learner(3);
    site.lose_disk(2);
    site.start(2, ALL, &[EXISTING, "--auto-join"]);
    site.wait_for_log(2, "no room for another learner");

    // The former leader's reason must not hide the advice.
    site.lose_disk(1);
    site.wait_for_log(2, "once with --force-new-cluster");
    site.kill(2);
    let refused = site.is_advised(1, &[0, 1, 2, 3], &[EXISTING], "once with --force-new-cluster");

    site.terminate(0);
    site.start(0, ALL, &[FORCE]);
    site.add_as_advised(0, 1, &refused);

    // The operator forgets to empty the directory, so the member asks to replace an ID that is gone.
    site.run_printed(0, &site.log(2), "add");
    site.serves_old_key(1);
    site.is_advised(2, ALL, &[EXISTING, "--auto-join"], "Start this member again");
    site.start(2, ALL, &[EXISTING, "--auto-join"]);
    site.serves_old_key(2);
}

#[test]
fn a_member_that_was_rejoining_another_cluster_joins_as_advised() {
    let mut site = Site::new();
    [1, 2].into_iter().for_each(|n| site.start(n, &[1, 2], &[]));
    site.ask(1, "put other v");
    site.ask(2, "get other");
    site.lose_disk(1);
    site.start(1, &[1, 2], &["--auto-join"]);
    site.wait_for_log(1, "rejoining the cluster as a new member");
    [1, 2].into_iter().for_each(|n| site.kill(n));

    site.start(0, &[0], &[]);
    site.ask(0, "put old v");
    site.add_learner(1);
    site.is_advised(1, &[0, 1], &["--auto-join"], "move the data directory out of the way");
    site.remove("m1");

    let (id, _) = site.entry(0, 0).unwrap();
    site.ask(0, &format!("member update {id} --peer-urls={}", site.peer(3)));
    site.is_advised(1, &[0, 1], &["--auto-join"], "correct them with `etcdctl member update`");
    site.ask(0, &format!("member update {id} --peer-urls={}", site.peer(0)));
    site.start(1, &[0, 1], &["--auto-join"]);
    assert_eq!(site.ask(1, "get old --consistency=s"), "old\nv\n");
}

#[test]
fn a_member_that_was_removed_while_it_was_down_exits_and_returns_as_advised() {
    let mut site = Site::of_three();
    site.terminate(2);
    site.remove_member(2);
    site.start(2, ALL, &[]);
    site.wait_for_log(2, "data-dir used by this member must be removed");
    site.lose_disk(2);
    let log = site.is_advised(2, ALL, &[], "does not include this member");
    site.add_as_advised(0, 2, &log);
}

#[test]
fn a_member_of_a_different_lineage_is_replaced_as_advised() {
    let mut site = Site::of_three();
    let file = site.text("s.db");
    site.ask(0, &format!("snapshot save {file}"));
    site.terminate_all(ALL);
    site.copy("m2", "earlier");
    for n in ALL {
        site.restore_by_drystone(*n, ALL, &[]);
        site.start(*n, ALL, &[]);
    }
    ALL.iter().for_each(|n| site.serves_old_key(*n));
    ALL.iter().for_each(|n| site.wait_for_history_id(*n));
    site.lose_disk(2);
    site.copy("earlier", "m2");

    site.start(2, ALL, &[]);
    site.wait_for_log(2, "If the remaining members are a majority, replace the stopped members");
    site.kill(2);
    site.remove("m2/member/wal");
    let log = site.is_advised(2, ALL, &["--auto-join"], "restored or bootstrapped again");
    site.replace_as_advised(0, 2, &log);
}

#[test]
fn a_member_that_ran_alone_beside_its_cluster_keeps_its_data_as_advised() {
    let mut site = founded(&[]);
    site.ask(0, &format!("snapshot save {}", site.text("s.db")));
    for n in [1, 2] {
        let log = site.is_advised(n, ALL, &[], "member add");
        site.add_as_advised(0, n, &log);
    }
    site.kill(0);
    site.ask(1, "put other v");
    site.restore_by_drystone(0, &[0], &[]);
    site.is_advised(0, &[0], &[], "ID was already used");
    site.is_advised(0, &[0], &[], "permanently stop the other members and remove");

    [1, 2].into_iter().for_each(|n| site.kill(n));
    std::fs::remove_file(site.path("m0/member/stale.json")).unwrap();
    site.start(0, &[0], &[]);
    assert_eq!(site.all_keys(0, "l"), "old");
}

#[test]
fn no_empty_cluster_is_bootstrapped_next_to_its_own_backup() {
    let mut site = Site::new();
    let url = format!("file://{}", site.text("backup"));
    let flags = [&*format!("--backup-url={url}"), "--backup-interval=100ms"];
    site.start(0, &[0], &flags);
    site.ask(0, "put old v");
    site.awaited(|| run(&["utl", "backup", "export", &url, &site.text("t.db"), "--to-revision=2"]));
    site.lose_disk(0);

    site.is_advised(0, &[0], &flags, "drystone utl backup restore URL");
    restore(&mut site, &["backup", "restore", &url]);
    site.serves_old_key(0);

    site.lose_disk(0);
    site.is_advised(0, &[0], &flags, "use a different --initial-cluster-token");
    site.start(0, &[0], &[flags[0], "--initial-cluster-token=other"]);
    assert_eq!(site.ask(0, "get old"), "");
}

#[test]
fn a_founding_member_that_starts_late_is_not_refused_for_the_backup_of_the_others() {
    let mut site = Site::new();
    let url = format!("file://{}", site.text("backup"));
    let flags = [&*format!("--backup-url={url}"), "--backup-interval=100ms"];
    [0, 1].into_iter().for_each(|n| site.start(n, ALL, &flags));
    site.ask(0, "put old v");
    site.awaited(|| run(&["utl", "backup", "export", &url, &site.text("t.db"), "--to-revision=2"]));
    site.start(2, ALL, &flags);
    site.serves_old_key(2);
}
