//! The commands in the documentation work as they stand there.

mod pages;

use drystone_process::{Process, Urls, skip};
use pages::Place;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

const START_MAX: Duration = Duration::from_secs(60);

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &to);
        } else {
            fs::copy(entry.path(), to).unwrap();
        }
    }
}

#[test]
fn the_commands_of_the_page_on_backups_work() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let page = fs::read_to_string(root.join("docs/operate/backup.md")).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name);
    for name in ["bin", "backup", "var/lib/drystone", "tmp"] {
        fs::create_dir_all(at(name)).unwrap();
    }
    symlink(env!("CARGO_BIN_EXE_drystone"), at("bin/drystone")).unwrap();
    copy(&root.join("crates/drystone-etcd/testdata/3.7"), &at("var/lib/etcd"));

    let urls = Urls::free();
    let mut server = Command::new(at("bin/drystone"));
    server
        .args(["--name=m1", "--backup-interval=100ms"])
        .args(urls.flags())
        .arg(format!("--initial-cluster=m1={}", urls.peer))
        .arg(format!("--data-dir={}", at("server").display()))
        .arg(format!("--backup-url=file://{}", at("backup/archive").display()));
    let _server = Process::start(&mut server, &at("server.log")).unwrap();

    let run = |commands: &str| {
        let mut commands = commands.replace("http://127.0.0.1:2379", &urls.client);
        for path in ["/var/lib/", "/backup/", "/tmp/"] {
            commands = commands.replace(path, &format!("$HERE{path}"));
        }
        let path = format!("{}:{}", at("bin").display(), std::env::var("PATH").unwrap());
        let mut shell = Command::new("sh");
        shell.args(["-e", "-c", &commands]).env("PATH", path).env("HERE", folder.path());
        shell.env("XDG_STATE_HOME", folder.path());
        let output = shell.output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr).into_owned();
        let printed = String::from_utf8_lossy(&output.stdout)
            .replace(folder.path().to_str().unwrap(), "")
            .replace(&urls.client, "http://127.0.0.1:2379");
        (output.status.success(), format!("{commands}\n{printed}{errors}"), printed)
    };
    let begun = Instant::now();
    let put =
        |value: u8| run(&format!("drystone ctl --endpoints=http://127.0.0.1:2379 put a {value}")).0;
    while !put(1) {
        assert!(begun.elapsed() < START_MAX, "the server does not start");
    }
    let archive_has = |what: &str| {
        let list = "drystone utl backup list file:///backup/archive -w json";
        while !run(&format!("{list} | grep '{what}'")).0 {
            assert!(begun.elapsed() < START_MAX, "nothing is archived: {}", run(list).1);
        }
    };
    // Revisions before the first image cannot be restored.
    archive_has("\"images\":1");
    assert!((2..5).all(put));
    archive_has("\"lastRevision\":5");
    let blocks = pages::blocks(&page);
    assert!(blocks.len() > 8, "the page has commands");
    let mut outputs = Vec::new();
    for block in blocks {
        let (is_good, text, printed) = run(&format!("exec {}\n{}", block.errors(), block.commands));
        assert!(is_good, "{text}");
        outputs.push(printed);
    }
    pages::compare("operate/backup.md", &page, |block| outputs[block].clone());
}

/// Runs the pages after the one that sets the machines up.
fn on_three_machines(pages: &[&str]) {
    if !has_namespaces() {
        return skip("root and ip, for network namespaces");
    }
    pages::run(Place::Machines, &[&["start/three-machines.md"], pages].concat());
}

fn has_namespaces() -> bool {
    let tried = Command::new("unshare").args(["--net", "ip", "link"]).output();
    tried.is_ok_and(|ran| ran.status.success())
}

#[test]
fn the_commands_of_the_tutorial_work() {
    if !has_namespaces() {
        return skip("root and ip, for network namespaces");
    }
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
    let pages =
        ["operate/quick-start.md", "operate/inspect.md", "operate/users.md", "operate/sizing.md"];
    pages::run(Place::Here, &pages);
}

#[test]
fn the_commands_of_the_page_on_tenants_work() {
    pages::run(Place::Here, &["operate/quick-start.md", "operate/tenants.md"]);
}

#[test]
fn the_commands_of_the_page_on_zones_work() {
    pages::run(Place::Here, &["operate/quick-start.md", "operate/zones.md"]);
}

fn on_machines_with_etcd(pages: &[&str]) {
    if std::env::var_os("DRYSTONE_ETCD_BIN").is_none() {
        return skip("etcd 3.7, which is built with Go");
    }
    if !has_namespaces() {
        return skip("root and ip, for network namespaces");
    }
    pages::run(Place::MachinesWithEtcd, pages);
}

/// On the second page, etcd joins a reopened cluster in which all members run Drystone.
#[test]
fn the_commands_of_the_page_on_migration_work() {
    on_machines_with_etcd(&["migration.md", "migration/new-machine.md"]);
}

#[test]
fn the_commands_of_the_page_on_a_trial_work() {
    on_machines_with_etcd(&["migration/new-machine.md"]);
}

#[test]
#[ignore = "needs kube-apiserver and kubectl in the PATH; the nightly workflow runs it"]
fn the_commands_of_the_page_on_kubernetes_work() {
    on_three_machines(&["operate/kubernetes.md"]);
}

#[test]
fn the_commands_of_the_page_on_tls_work() {
    pages::run(Place::Here, &["operate/tls.md"]);
}

#[test]
fn the_commands_of_the_page_on_configuration_work() {
    pages::run(Place::Here, &["operate/configuration.md"]);
}

#[test]
fn each_alert_links_to_its_section_of_the_runbook() {
    let alerts = fs::read_to_string(pages::path("../deploy/monitoring/alerts.yaml")).unwrap();
    let runbook = fs::read_to_string(pages::path("operate/runbook.md")).unwrap();
    let mut names = BTreeSet::new();
    for rule in alerts.split("- alert: ").skip(1) {
        let name = rule.lines().next().unwrap();
        let link = format!("runbook_url: docs/operate/runbook.md#{}\n", name.to_lowercase());
        assert!(rule.contains(&link), "{name} lacks {link}");
        names.insert(name);
    }
    assert_eq!(names, runbook.lines().filter_map(|line| line.strip_prefix("### ")).collect());
}

/// People paste a block into a shell without `set -e`.
#[test]
fn blocks_that_move_or_delete_data_stop_at_the_first_failure() {
    const STEPS: [&str; 7] =
        ["mv ", "rm ", "sed -i", "member remove", "utl export", "snapshot restore", "ctl revert"];
    const LINKS: [&str; 4] = ["&&", "\\", "{", "}"];
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs");
    let pages = [
        "migration",
        "migration/container",
        "migration/kubeadm",
        "migration/new-machine",
        "migration/statefulset",
        "operate/members",
        "operate/recovery",
        "operate/kubernetes",
        "operate/inspect",
    ];
    for page in pages {
        let text = fs::read_to_string(docs.join(page).with_extension("md")).unwrap();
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
