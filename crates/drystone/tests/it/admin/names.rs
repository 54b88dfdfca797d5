//! Unusual names and paths stay text in output, and stay one word in the commands that messages suggest.

use super::Site;
use drystone_process::awaited;

const NAME: &str = "it's\nforged \u{1b}[2J";

#[test]
fn a_suggested_command_runs_as_printed_and_names_stay_text() {
    let site = Site::init(1);
    std::fs::write(site.path("name"), NAME).unwrap();
    let flags = r#"--settings-dir drystone-cluster/m1 --data-dir 'My Data/$x' --initial-cluster= \
                   --name "$(cat name)""#;
    let member = site.spawn("m1", &format!("exec drystone {flags}"));
    awaited(|| site.run("ctl put k v").status.success().then_some(()).ok_or("the member".into()));
    let status = site.ok("ctl cluster status");
    drop(member);

    for output in [
        status,
        site.ok("drystone utl dump log --data-dir 'My Data/$x'"),
        site.ok(&format!("drystone config check {flags}")),
    ] {
        assert!(output.contains("forged") && !output.contains('\u{1b}'), "{output}");
        assert!(!output.lines().any(|line| line.trim().starts_with("forged")), "{output}");
    }

    let refusal = site.run("drystone utl snapshot restore 'My Data/$x' --data-dir new").stderr;
    let refusal = String::from_utf8(refusal).unwrap();
    let command = refusal.split('`').nth(1).unwrap_or_else(|| panic!("{refusal}"));
    site.ok(&format!("{command}; test -s FILE"));
}
