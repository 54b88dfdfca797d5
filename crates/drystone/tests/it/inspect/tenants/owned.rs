//! The keys of running Kubernetes clusters stay as they are when earlier data comes back.

use super::transfers::{PAIRS, move_to, without_tenant};
use super::{run, with_tenant};

/// Defines `elect HOLDER`, which writes every Lease object and two keys that only look like one.
const ELECT: &str = r#"
    object() { echo '{"apiVersion":"v1","metadata":{},"holder":"'$1'"}'; }
    elect() {
        for key in /registry/leases/n/e /k8s/leases/n/e; do ada put $key $(object $1); done
        ada put /dhcp/leases/n/e $1; ada put /registry/pods/leases/e $(object $1)
    } > /dev/null
    holders() { for key in "$@"; do ada get $key --print-value-only | grep -o 'node-.' || echo none; done | xargs; }
"#;
const HOLDERS: &str =
    "holders /{registry,k8s,dhcp}/leases/n/e /registry/pods/leases/e /registry/leases/n/{gone,new}";

#[tokio::test]
async fn a_restore_its_undo_and_a_revert_keep_the_same_lease_objects() {
    for command in [
        "ctl tenant restore ada --to all.db -y",
        "ctl tenant import ada own.db -y",
        "ctl revert /tenants/ada/ --to all.db -y",
        "ctl cluster restore all.db -y",
    ] {
        let site = with_tenant(&[]).await;
        let script = |script: &str| run(&site, &format!("{ELECT}{script}"));
        script(
            "ada put /k8s/namespaces/n $(object); ada put /dhcp/namespaces/n plain; elect node-a
             for _ in 1 2; do ada put /registry/leases/n/gone $(object node-a); done
             ctl snapshot save all.db; ctl tenant export ada own.db",
        );
        let numbers =
            "ada get /registry/leases/n/gone -w fields | grep -E 'CreateRevision|Version'";
        let before = script(numbers);
        script(
            "elect node-b; ada del /registry/leases/n/gone; ada del /k8s/namespaces/n
             ada put /registry/leases/n/new $(object node-b)",
        );

        let said = script(&format!("{command} 2>&1"));
        assert_eq!(script(HOLDERS), "node-b node-b node-a node-a node-a node-b\n", "{command}");
        if !command.contains("revert") {
            assert!(said.contains("Lease objects that stay as they are: 3."), "{said}");
            assert_eq!(script(numbers), before, "{command}");
        }
    }
}

#[tokio::test]
async fn a_move_and_the_import_of_another_clusters_data_copy_all_lease_objects() {
    let old = with_tenant(&[]).await;
    let other = with_tenant(&[]).await;
    let new = without_tenant().await;
    run(&other, &format!("{ELECT} elect node-b; ada put /registry/leases/n/new 1"));
    run(&old, &format!("{ELECT} elect node-a; ctl tenant export ada a.db"));
    let pairs = run(&old, PAIRS);

    run(&other, &format!("ctl tenant import ada {}/a.db -y", old.dir.path().display()));
    assert_eq!(run(&other, PAIRS), pairs);

    // The stale copy that a move leaves behind has earlier holders.
    run(&old, &move_to(&new));
    run(&new, &format!("{ELECT} elect node-c"));
    let pairs = run(&new, PAIRS);
    run(&new, &move_to(&old));
    assert_eq!(run(&old, PAIRS), pairs);
}
