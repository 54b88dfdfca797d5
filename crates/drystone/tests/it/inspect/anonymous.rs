//! What a client without credentials can cause in the audit log and in a shared console.

use super::{Site, drystone, free_port};
use drystone_cluster::Stop;
use serde_json::Value;

const ENABLE_AUTH: &str = "ctl user add root:p; ctl user grant-role root root; ctl auth enable";

#[tokio::test(flavor = "multi_thread")]
async fn failed_logins_take_a_few_audit_lines_that_count_them_all() {
    let mut site =
        Site::start(&drystone(), &["--audit-log-path=$PWD/audit.log", "--bcrypt-cost=4"]).await;
    site.run(&format!(
        r#"ctl user add cert --no-password; {ENABLE_AUTH}
        for name in root cert nobody; do
            curl -sS --noproxy '*' -d '{{"name":"'$name'","password":"wrong"}}' "$ETCDCTL_ENDPOINTS/v3/auth/authenticate?[1-100]"
        done"#
    ));
    site.cluster.member_mut(0).stop(Stop::Terminate).await.unwrap();

    let lines = site.run("grep login_failed audit.log");
    let summary = |line| {
        let line: Value = serde_json::from_str(line).unwrap();
        format!("{} {}", line["user"].as_str().unwrap(), line["count"].as_u64().unwrap_or(1))
    };
    let expected = [&["root 1"; 10][..], &["root 90", "cert 100", "nobody 100"]].concat();
    assert_eq!(Vec::from_iter(lines.lines().map(summary)), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn unfinished_login_forms_hold_up_neither_users_nor_other_logins() {
    let site = Site::start(&drystone(), &["--bcrypt-cost=4"]).await;
    let port = free_port();
    site.run(&format!(
        r#"{ENABLE_AUTH}; origin=http://localhost:{port}
        drystone ui --user root:p --listen 127.0.0.1:{port} --public-url $origin/ > url 2> console.log & trap "kill $!" EXIT
        timeout 60 bash -c 'until grep -q ^http url; do sleep 0.1; done'
        for _ in $(seq 64); do
            exec {{form}}<> /dev/tcp/127.0.0.1/{port}
            printf 'POST / HTTP/1.1\r\nHost: localhost\r\nOrigin: %s\r\nContent-Length: 30\r\n\r\nuser=' $origin >&$form
        done
        ask() {{ curl -sS -m 50 --noproxy '*' "$@" $origin/; }}
        cookie=$(ask -i -H "Origin: $origin" -d 'user=root&password=p' | sed -n 's/^set-cookie: \([^;]*\).*/\1/p')
        ask -f -H "Cookie: $cookie"
        head -n 1 <&$form | grep 408"#
    ));
}
