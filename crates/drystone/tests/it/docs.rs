//! The commands in the documentation work as they stand there.

mod masks;
mod pages;

use drystone_admin::findings::{Check, Scope};
use pages::Place;
use std::collections::BTreeSet;
use std::fs;

#[test]
fn the_commands_of_the_page_on_backups_work() {
    pages::run(Place::HereWithBackup, &["operate/backup.md"]);
}

/// Runs the pages after the one that sets the machines up.
fn on_three_machines(pages: &[&str]) {
    pages::run(Place::Machines, &[&["start/three-machines.md"], pages].concat());
}

#[test]
fn the_commands_of_the_tutorial_work() {
    pages::run(Place::Machines, &["start/install.md", "start/tutorial.md"]);
}

#[test]
fn the_commands_of_the_pages_on_monitoring_members_and_upgrades_work() {
    on_three_machines(&["operate/monitoring.md", "operate/members.md", "operate/upgrades.md"]);
}

#[test]
fn the_commands_of_the_page_on_recovery_work() {
    on_three_machines(&["operate/recovery.md"]);
}

#[test]
fn the_commands_of_the_pages_on_sizing_inspection_and_users_work() {
    let pages = [
        "start/quick-start.md",
        "operate/inspect.md",
        "operate/users.md",
        "operate/sizing.md",
        "operate/erase.md",
    ];
    pages::run(Place::Here, &pages);
}

#[test]
fn the_commands_of_the_page_on_tenants_work() {
    pages::run(Place::Here, &["start/quick-start.md", "operate/tenants.md"]);
}

#[test]
fn the_commands_of_the_page_on_zones_work() {
    pages::run(Place::Here, &["start/quick-start.md", "operate/zones.md"]);
}

/// On the second page, etcd joins a reopened cluster in which all members run Drystone.
#[test]
fn the_commands_of_the_page_on_migration_work() {
    pages::run(Place::MachinesWithEtcd, &["migration.md", "migration/new-machine.md"]);
}

#[test]
fn the_commands_of_the_page_on_a_trial_work() {
    pages::run(Place::MachinesWithEtcd, &["migration/new-machine.md"]);
}

#[test]
#[ignore = "needs kube-apiserver and kubectl in the PATH; the nightly workflow runs it"]
fn the_commands_of_the_page_on_kubernetes_work() {
    on_three_machines(&["start/kubernetes.md"]);
}

#[test]
fn the_commands_of_the_page_on_tls_work() {
    pages::run(Place::Here, &["operate/tls.md"]);
}

#[test]
fn the_commands_of_the_page_on_configuration_work() {
    pages::run(Place::Here, &["reference/configuration.md"]);
}

#[test]
fn the_runbook_has_one_entry_for_each_finding_and_each_alert() {
    let alerts = fs::read_to_string(pages::path("../deploy/monitoring/alerts.yaml")).unwrap();
    let runbook = fs::read_to_string(pages::path("operate/runbook.md")).unwrap();
    let mut names = BTreeSet::from_iter(Check::all().map(Check::name));
    for rule in alerts.split("- alert: ").skip(1) {
        let name = rule.lines().next().unwrap();
        let entry = rule.split_once("runbook_url: docs/operate/runbook.md#").unwrap().1;
        let entry = entry.lines().next().unwrap();
        let selected = rule.split_once(",finding=").map(|(_, it)| it.split('"').nth(1).unwrap());
        for finding in selected.into_iter().flat_map(|it| it.split('|')) {
            assert!(
                Check::all().any(|it| it.scope() != Scope::Survey && it.name() == finding),
                "{finding}"
            );
            assert!([finding, "{{ $labels.finding }}"].contains(&entry), "{name}: {entry}");
        }

        if entry == name.to_lowercase() {
            names.insert(name);
        } else {
            assert!(selected.is_some() || names.contains(entry), "{name}: {entry}");
        }
    }

    let mut entries = Vec::from_iter(runbook.lines().filter_map(|it| it.strip_prefix("### ")));
    entries.sort_unstable();
    assert_eq!(entries, Vec::from_iter(names));
}

/// People paste a block into a shell without `set -e`.
#[test]
fn blocks_that_move_or_delete_data_stop_at_the_first_failure() {
    const STEPS: [&str; 10] = [
        "mv ",
        "rm ",
        "sed -i",
        "member remove",
        "utl export",
        "snapshot restore",
        "ctl revert",
        "cluster restore",
        "member replace",
        "utl recover",
    ];
    const LINKS: [&str; 4] = ["&&", "\\", "{", "}"];
    let pages = [
        "migration",
        "migration/container",
        "migration/kubeadm",
        "migration/new-machine",
        "migration/statefulset",
        "operate/members",
        "operate/recovery",
        "start/kubernetes",
        "operate/inspect",
    ];
    for page in pages {
        let text = fs::read_to_string(pages::path(page).with_extension("md")).unwrap();
        let blocks = text.split("```").filter_map(|it| it.split_once('\n'));
        let blocks = blocks.filter(|(language, _)| ["sh", "bash"].contains(language));
        let moving = blocks.filter(|(_, block)| STEPS.iter().any(|step| block.contains(step)));
        let mut checked = 0;
        for (_, block) in moving {
            let lines: Vec<&str> = block.trim().lines().map(str::trim).collect();
            let stops_by_itself = lines[0] == "(" && lines[1].starts_with("set -e");
            for pair in lines.windows(2) {
                let is_linked = LINKS.iter().any(|link| pair[0].ends_with(link)) || pair[1] == "}";
                assert!(
                    is_linked || stops_by_itself,
                    "{page}.md goes on after a failure of: {}",
                    pair[0]
                );
            }
            checked += 1;
        }
        assert!(checked > 0, "{page}.md has no such block");
    }
}
