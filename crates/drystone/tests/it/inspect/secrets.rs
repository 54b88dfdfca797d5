//! Passwords, tokens and the IDs of tenants stay out of the files that leave a member.

use super::{Site, drystone};
use drystone_archive::Batch;

#[tokio::test(flavor = "multi_thread")]
async fn no_backup_export_or_tenant_snapshot_contains_a_secret() {
    let flags = [
        "--backup-url=file://$PWD/b",
        "--backup-interval=100ms",
        "--bcrypt-cost=4",
        "--audit-log-path=$PWD/audit.log",
    ];
    let site = Site::start(&drystone(), &flags).await;
    site.wait_for("drystone utl backup list file://$PWD/b -w json | grep '\"images\":1'");
    let token = site.run(
        r#"(ctl user add root:hunter2; ctl user grant-role root root; ctl auth enable; export ETCDCTL_USER=root:hunter2
        ctl tenant add shop --quota 1MiB; echo hunter3 | ctl user passwd shop --interactive=false) >&2
        curl -sS --noproxy '*' -d '{"name":"root","password":"hunter2"}' $ETCDCTL_ENDPOINTS/v3/auth/authenticate |
            sed 's/.*"token":"\([A-Za-z]*\).*/\1/'"#,
    );
    assert_eq!(token.trim().len(), 16, "{token}");
    site.run(
        "ctl --user shop:hunter3 put last v; ctl --user shop:hunter3 snapshot save own.db
        export ETCDCTL_USER=root:hunter2; ctl tenant export shop export.db; ctl snapshot save all.db",
    );
    site.wait_for("drystone utl backup log file://$PWD/b | grep /tenants/shop/last");

    let read = |name: &str| std::fs::read(site.dir.path().join(name)).unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let mut archived = String::new();
    for name in site.run("ls b/*/*/log/*").lines() {
        let batch = Batch::decode(&read(name).into()).unwrap();
        archived.extend(batch.entries().map(|logged| text(&logged.unwrap().entry.data)));
    }
    assert!(archived.contains("/tenants/shop/last"));

    let [own, export, all, audit] =
        ["own.db", "export.db", "all.db", "audit.log"].map(|name| text(&read(name)));
    for (number, file) in [&archived, &own, &export, &all, &audit].iter().enumerate() {
        assert!(!file.contains(token.trim()) && !file.contains("hunter"), "file {number}");
    }

    let (_, id) = all.split_once(r#""prefix":"/tenants/shop/","id":"#).unwrap();
    let (id, _) = id.split_once(',').unwrap();
    for file in [own, export] {
        assert!(file.contains("tenantId") && !file.contains(id));
    }
}
