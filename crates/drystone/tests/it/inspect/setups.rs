//! Revert, the audit log and the console's Restore, in each setup that a Kubernetes cluster's keys can have.

use super::{Site, drystone};
use std::time::Duration;

/// Defines `app`, which is `ctl` as the API server, and `put NAME VERSION [METADATA]`, which writes an object.
const FUNCTIONS: &str = r#"
    app() { ETCDCTL_USER=$APP:p ctl "$@"; }
    value() {
        if [ -n "$ENCRYPTED" ]; then echo "k8s:enc:aescbc:v1:key1:$1"
        else echo '{"apiVersion":"v1","kind":"Thing","metadata":{'"$2"'},"v":"'$1'"}'; fi
    }
    put() { app put "$ROOT$1" "$(value $2 "$3")" > /dev/null; }
    has() { [ "$(app get "$ROOT$1" --print-value-only)" = "$(value $2)" ] || { echo "$1 is not $2" >&2; false; }; }
    revision() { ctl get x -w fields | sed -n 's/^"Revision" : //p'; }
"#;

/// Starts a console, and defines `restore TEXT`, which follows the Restore link of the row with that text.
const CONSOLE: &str = r#"
    drystone ui --write > url 2> console.log & trap "kill $!" EXIT
    timeout 60 bash -c 'until grep -q ^http url; do sleep 0.1; done'; url=$(cat url)
    rows() { curl -sSfL "${url}deleted" | tr -d '\n' | sed 's/<tr/\n&/g' | grep 'revert?'; }
    restore() {
        query=$(rows | grep -m1 -- "$1" | grep -o 'revert?[^"]*">Restore' | sed 's/^revert?//; s/">Restore//; s/&amp;/\&/g')
        query+="&since=$(revision)"
        writes=$(curl -sSf "${url}revert?$query" | grep -o 'data-writes="[0-9]*' | tr -dc 0-9)
        curl -sSf -H "Origin: $(cut -d/ -f1-3 url)" -d "$query&unlisted=$writes" "${url}revert"
    }
"#;

#[derive(Clone, Copy, Debug)]
struct Setup {
    /// The API server's user, which is a tenant if it is `ada`, and its `--etcd-prefix`.
    app: &'static str,
    root: &'static str,
    /// The user of the tools, and what it has before the API server's keys.
    operator: &'static str,
    prefix: &'static str,
    is_encrypted: bool,
    is_busy: bool,
}

const PLAIN: Setup = Setup {
    app: "api",
    root: "/registry/",
    operator: "root",
    prefix: "",
    is_encrypted: false,
    is_busy: false,
};
const ROOT_OVER_TENANT: Setup = Setup { app: "ada", prefix: "/tenants/ada/", ..PLAIN };

async fn check(setup: Setup) {
    let site =
        Site::start(&drystone(), &["--bcrypt-cost=4", "--audit-log-path=$PWD/audit.log"]).await;
    site.run(
        "for u in root api bob; do ctl user add $u:p; ctl user grant-role $u root; done; ctl auth enable
        export ETCDCTL_USER=root:p; ctl tenant add ada --quota 9MiB; echo p | ctl user passwd ada --interactive=false",
    );
    let Setup { app, root, operator, prefix, .. } = setup;
    let encrypted = if setup.is_encrypted { "1" } else { "" };
    let run = |script: &str| {
        let variables = format!("APP={app} ROOT={root} SEEN={prefix}{root} ENCRYPTED={encrypted}");
        site.run(&format!("export ETCDCTL_USER={operator}:p; {variables}\n{FUNCTIONS}\n{script}"))
    };

    let kv = super::audit::client_of(&site.cluster, "bob").await.kv();
    let busy = tokio::spawn(async move {
        if !setup.is_busy {
            return;
        }
        let value = if setup.is_encrypted {
            "k8s:enc:aescbc:v1:key1:busy"
        } else {
            r#"{"apiVersion":"v1","kind":"Thing","metadata":{}}"#
        };
        loop {
            for name in ["configmaps/other/busy", "namespaces/other", "jobs/busy"] {
                let key = format!("{prefix}{root}{name}");
                kv.put(key.clone(), value).await.unwrap();
                if !name.starts_with("namespaces") {
                    kv.delete(key).await.unwrap();
                }
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    });

    // A revert leaves a live Lease, and a Secret whose encryption key is retired.
    let plan = run(r#"for ns in shop other; do put namespaces/$ns active; done
        write() {
            for ns in shop other; do app put ${ROOT}secrets/$ns/db k8s:enc:aescbc:v1:old$1:x > /dev/null; put configmaps/$ns/a v$1; done
            put leases/shop/operator v$1
        }
        write 1; before=$(revision); write 2
        ctl revert $SEEN --to $before --match '*/shop/*' --dry-run 2> /dev/null | grep -c ^skip
        ctl revert $SEEN --namespace shop --to $before --yes > /dev/null 2>&1
        has configmaps/shop/a v1; has configmaps/other/a v2; has leases/shop/operator v2
        app get ${ROOT}secrets/shop/db | grep -c old2"#);
    assert_eq!(plan, "2\n1\n", "{setup:?}");

    // A namespace comes back as it was before its deletion began, and a folder as it was before it was wiped.
    run(&format!(
        r#"{CONSOLE}
        put namespaces/shop labelled; put configmaps/shop/b v1; put configmaps/shop/gone v1; app del ${{ROOT}}configmaps/shop/gone
        mark='"deletionTimestamp":"2026-01-31T12:00:00Z"'
        put namespaces/shop marked $mark
        for name in configmaps/shop/a configmaps/shop/b secrets/shop/db leases/shop/operator; do app del $ROOT$name; done
        put namespaces/shop emptied $mark; app del ${{ROOT}}namespaces/shop
        restore '<p>Namespace '
        has namespaces/shop labelled; has configmaps/shop/a v1; has configmaps/shop/b v1
        [ -z "$(app get ${{ROOT}}configmaps/shop/gone)" ]

        for n in 1 2 3; do put jobs/x$n new; done; app del ${{ROOT}}jobs/x1; put jobs/x2 paid; put jobs/x4 new
        app del --prefix ${{ROOT}}jobs/x
        restore '3 keys.*jobs/x2'
        has jobs/x2 paid; has jobs/x3 new; has jobs/x4 new; [ -z "$(app get ${{ROOT}}jobs/x1)" ]"#
    ));

    let tenant = if app == "ada" { ROOT_OVER_TENANT.prefix } else { "" };
    let audit = site.run(&format!(
        "ctl audit {tenant}{root}jobs/x2 --user root:p | cut -d' ' -f2,3 | sed 's/@[^ ]*//'"
    ));
    assert_eq!(audit, format!("{app} put\n{app} put\n{app} delete\n{operator} txn\n"), "{setup:?}");
    assert_eq!(busy.is_finished(), !setup.is_busy);
    busy.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn plain() {
    check(PLAIN).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn as_a_tenant() {
    check(Setup { app: "ada", operator: "ada", ..PLAIN }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn as_root_over_a_tenant() {
    check(ROOT_OVER_TENANT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn under_a_deep_prefix() {
    check(Setup { root: "/clusters/eu/prod/", ..PLAIN }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn with_encrypted_values() {
    check(Setup { is_encrypted: true, ..PLAIN }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn beside_a_busy_writer() {
    check(Setup { is_busy: true, ..PLAIN }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn with_all_of_these() {
    check(Setup {
        root: "/clusters/eu/prod/",
        is_encrypted: true,
        is_busy: true,
        ..ROOT_OVER_TENANT
    })
    .await;
}
