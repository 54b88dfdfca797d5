//! Members with `--initial-auth-file` on data to which the file does not apply.

use super::Site;

const WITHOUT_FILE: &str = "--initial-auth-file=";
const ADD_ROOT: &str = "ctl user add root:pw; ctl user grant-role root root";

impl Site {
    /// Checks that member `n` exits without having served clients, and returns its last error.
    fn auth_refusal(&mut self, n: u8) -> String {
        let mut member = self.running.remove(&n).unwrap();
        assert_eq!(member.wait_for_end().code(), Some(1));

        let log = member.log();
        let last_start = log.rsplit("Running: ").next().unwrap();
        assert!(!last_start.contains("ready to serve"), "{last_start}");
        let refusal = last_start.lines().find(|it| it.contains("without authentication"));
        refusal.unwrap_or_else(|| panic!("{last_start}")).to_owned()
    }

    /// Kills the members, and replaces their data with `s.db`.
    fn restore_offline(&mut self, members: u8) {
        self.running.clear();
        for n in 1..=members {
            self.ok(&format!(
                r#"setting() {{ sed -n "s/^$1: //p" drystone-cluster/m{n}/drystone.yaml | tr -d '"'; }}
                rm -r d{n}; drystone utl snapshot restore s.db --name m{n} --data-dir d{n} \
                --initial-cluster "$(setting initial-cluster)" \
                --initial-advertise-peer-urls "$(setting initial-advertise-peer-urls)""#
            ));
        }
    }

    fn restart_with_file(&mut self) {
        self.kill(1);
        self.start(1, "");
    }

    fn assert_strangers_are_denied(&self) {
        self.fails("drystone init --client stranger; as stranger; ctl get k", "permission denied");
    }
}

#[test]
fn restored_members_exit_and_the_advice_enables_authentication() {
    let mut site = Site::started(3, WITHOUT_FILE);
    site.ok("ctl put k v; ctl role add unused; first; ctl get k; ctl snapshot save s.db");
    site.restore_offline(3);
    (1..=3).for_each(|n| site.start(n, ""));
    let refusals = [1, 2, 3].map(|n| site.auth_refusal(n));

    // The third member misses all of this, so its own data still calls for a refusal.
    (1..=2).for_each(|n| site.start(n, WITHOUT_FILE));
    site.eventually("first; ctl get k");
    let commands = Vec::from_iter(refusals[0].split('`').skip(1).step_by(2));
    assert_eq!(commands.len(), 3, "{commands:?}");
    site.ok(&format!(
        "echo pw | {} --interactive=false; {}",
        commands[0],
        commands[1..].join("; ")
    ));

    site.start(3, "");
    site.wait_for_voters(3);
    site.assert_strangers_are_denied();
    assert_eq!(site.contents(), "k v");
}

#[test]
fn a_root_user_does_not_stand_in_for_auth_disable_even_after_a_restore() {
    let mut site = Site::started(1, WITHOUT_FILE);
    site.ok(&format!("{ADD_ROOT}; ctl put k v; ctl snapshot save s.db"));
    site.restart_with_file();
    assert!(site.auth_refusal(1).contains("and run `drystone ctl auth enable`"));

    site.restore_offline(1);
    site.start(1, "");
    site.auth_refusal(1);

    // The manual's way to the same keys, which serves nobody without authentication.
    site.ok("rm -r d1");
    site.start(1, "");
    site.wait_for_voters(1);
    site.ok("ctl cluster restore -y --keep-users s.db");
    site.assert_strangers_are_denied();
    assert_eq!(site.contents(), "k v");
}

#[test]
fn auth_disable_counts_without_root_and_across_restores() {
    let mut site = Site::started(1, WITHOUT_FILE);
    site.ok(&format!("ctl put k v; ctl snapshot save open.db; {ADD_ROOT}; ctl auth enable"));
    site.ok("ctl auth disable; ctl user delete root; ctl snapshot save s.db");
    site.restart_with_file();
    site.wait_for_voters(1);

    site.restore_offline(1);
    site.start(1, "");
    site.wait_for_voters(1);

    site.ok("ctl cluster restore -y open.db --restore-users");
    site.restart_with_file();
    site.wait_for_voters(1);
    assert!(site.ok("ctl auth status").contains("Status: false"));
}

/// Regression: after an offline restore, only the members that had bootstrapped the cluster refused.
#[test]
fn a_joined_member_gets_the_file_unless_the_operator_has_removed_it() {
    let site = Site::started(1, "");
    let has_file = |n: u8| {
        let dir = format!("drystone-cluster/m{n}");
        format!(
            "grep -q '^initial-auth-file: auth.yaml' {dir}/drystone.yaml && test -s {dir}/auth.yaml"
        )
    };
    site.ok(&format!("drystone init --join m2=127.0.0.2; {}", has_file(2)));

    site.ok("sed -i /^initial-auth-file/d drystone-cluster/m?/drystone.yaml");
    site.ok(&format!("drystone init --join m3=127.0.0.3; if {}; then exit 1; fi", has_file(3)));
}

/// Regression: the new member enabled authentication, which locked out the cluster's clients.
#[test]
fn a_member_with_the_file_gets_no_vote_in_a_cluster_without_authentication() {
    let mut site = Site::started(1, WITHOUT_FILE);
    site.ok(&format!("drystone init --join m2={}", site.address(2)));
    site.start(2, "");
    assert!(site.auth_refusal(2).contains("It stays a learner"));

    // It never became a voter, so the first member still has a quorum.
    site.ok("first; ctl put k v");
    site.start(2, WITHOUT_FILE);
    site.wait_for_voters(2);
    assert!(site.ok("ctl auth status").contains("Status: false"));
}

/// Two voters without authentication. The second has joined, has the file now, and waits.
fn with_a_waiting_voter() -> Site {
    let mut site = Site::started(1, WITHOUT_FILE);
    site.ok(&format!("drystone init --join m2={}", site.address(2)));
    site.start(2, WITHOUT_FILE);
    site.wait_for_voters(2);

    site.kill(2);
    site.start(2, "");
    let last_start = || site.running[&2].log().rsplit("Running: ").next().unwrap().to_owned();
    super::awaited(|| {
        let log = last_start();
        log.contains("not serving clients until authentication").then_some(()).ok_or(log)
    });

    // It votes, so the first member still serves.
    site.eventually("first; ctl put k v");
    assert!(site.ok("first; ctl auth status").contains("Status: false"));
    assert!(!last_start().contains("ready to serve"));
    site
}

#[test]
fn a_member_that_has_joined_never_turns_authentication_on() {
    let site = with_a_waiting_voter();

    // The first user must not make it exit before the operator has finished.
    site.ok(&format!("first; {ADD_ROOT}; sleep 4; ctl auth enable"));
    site.wait_for_voters(2);
}

#[test]
fn a_waiting_member_serves_after_authentication_was_on_for_a_moment() {
    let site = with_a_waiting_voter();

    site.ok(&format!("first; {ADD_ROOT}; ctl auth enable; ctl auth disable"));
    super::awaited(|| {
        let log = site.running[&2].log().rsplit("Running: ").next().unwrap().to_owned();
        log.contains("ready to serve").then_some(()).ok_or(log)
    });
}

#[test]
fn a_member_with_the_file_joins_after_auth_disable() {
    let mut site = Site::started(1, "");
    site.ok(&format!("ctl auth disable; drystone init --join m2={}", site.address(2)));

    site.start(2, "");
    site.wait_for_voters(2);
    assert!(site.ok("ctl auth status").contains("Status: false"));
}

/// A joined member has a file with only `root`, which must not end the setup before the other users exist.
#[test]
fn after_an_offline_restore_only_the_first_members_file_counts() {
    let mut site = Site::started(1, WITHOUT_FILE);
    site.ok(&format!("ctl put k v; drystone init --join m2={}", site.address(2)));
    site.start(2, WITHOUT_FILE);
    site.wait_for_voters(2);
    site.ok("first; ctl snapshot save s.db");
    site.ok(r"printf 'users:\n  root: {}\n  a: {password: a}\n  z: {password: z}\n' > drystone-cluster/m1/auth.yaml");

    site.restore_offline(2);
    (1..=2).for_each(|n| site.start(n, ""));
    site.wait_for_voters(2);
    assert_eq!(site.ok("ctl user list").split_whitespace().collect::<Vec<_>>(), ["a", "root", "z"]);
    site.assert_strangers_are_denied();
}
