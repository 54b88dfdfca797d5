//! h2spec, the conformance test of HTTP/2 and HPACK, against the port for clients.

use drystone_cluster::{Cluster, Launch, Program, built, free_ports};
use tokio::process::Command;

#[tokio::test(flavor = "multi_thread")]
async fn h2spec_passes_with_and_without_tls() {
    let Some(folder) = built() else {
        return drystone_process::skip("h2spec, which is built with Go");
    };
    let launch = Launch::of(1);
    let mut cluster = Cluster::start(&Program::drystone().unwrap(), &launch).await.unwrap();
    let member = cluster.member_mut(0);
    let plain = member.client_address().to_owned();
    let secure = format!("127.0.0.1:{}", free_ports(1).unwrap()[0]);
    member.set_flags(&[
        &format!("--listen-client-urls=http://{plain},https://{secure}"),
        "--auto-tls",
        // Without a limit h2spec skips its test of it.
        "--max-concurrent-streams=100",
        // Its invalid connections would delay the following ones.
    ]);
    member.restart(drystone_cluster::Stop::Terminate).await.unwrap();
    for (address, is_secure) in [(plain, false), (secure, true)] {
        let (host, port) = address.split_once(':').unwrap();
        let mut h2spec = Command::new(folder.join("h2spec"));
        h2spec.args(["--strict", "--insecure", "--timeout=20", "--host", host, "--port", port]);
        let output = h2spec.args(is_secure.then_some("--tls")).output().await.unwrap();
        let report = String::from_utf8_lossy(&output.stdout);
        assert!(report.contains("146 passed, 0 skipped, 0 failed"), "{report}");
    }
}
