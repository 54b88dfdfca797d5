//! Health checks and metrics over TLS.

use super::TlsFiles;
use crate::config_with;
use drystone_tls::testing::Order;
use drystone_tls::{Connector, Pair, Settings};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Timeout of every request.
const PATIENCE: Duration = Duration::from_secs(60);

/// The response to `GET /livez` with this certificate; an error if the connection is refused.
async fn livez(files: &TlsFiles, to: SocketAddr, name: &str) -> std::io::Result<String> {
    #![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
    let settings = Settings {
        trusted_ca: Some(files.path("ca.crt")),
        client_pair: Some(Pair {
            cert: files.path(&format!("{name}.crt")),
            key: files.path(&format!("{name}.key")),
        }),
        ..Settings::default()
    };
    let connector = Connector::new(&settings, &[]).unwrap();
    let ask = async {
        let stream = TcpStream::connect(to).await?;
        let mut stream = connector.connect(stream, "127.0.0.1").await?;
        stream.write_all(b"GET /livez HTTP/1.0\r\nHost: x\r\n\r\n").await?;
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).await?;
        Ok(String::from_utf8_lossy(&answer).into_owned())
    };
    tokio::time::timeout(PATIENCE, ask).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_health_checks_compare_the_certificate_with_the_remote_address() {
    let (files, data) = (TlsFiles::new(), tempfile::tempdir().unwrap());
    for (name, hosts) in [("near", &["127.0.0.1"][..]), ("far", &["10.9.8.7"]), ("anywhere", &[])] {
        let order = Order { hosts, ..Order::default() };
        let _ = files.authority.issue(&order).write(files.folder.path(), name);
    }
    let flags = [
        files.flag("cert-file", "server.crt"),
        files.flag("key-file", "server.key"),
        files.flag("trusted-ca-file", "ca.crt"),
        "--listen-metrics-urls=https://127.0.0.1:0".to_owned(),
    ];
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    let mut config = config_with(data.path(), &flags);
    config.listen_client_urls = vec!["https://127.0.0.1:0".to_owned()];
    let server = crate::start_server(config).await.unwrap();
    server.ready().await.unwrap();
    let (probes, clients) = (server.metrics_addresses()[0], server.client_addresses()[0]);
    for name in ["near", "anywhere"] {
        let answer = livez(&files, probes, name).await.unwrap();
        assert!(answer.starts_with("HTTP/1.0 200"), "{name}: {answer}");
    }
    let answer = livez(&files, clients, "far").await.unwrap();
    assert!(answer.starts_with("HTTP/1.0 200"), "{answer}");
    // With TLS 1.3 the client's handshake completes before the server has checked its certificate.
    let refused = livez(&files, probes, "far").await;
    assert!(refused.as_ref().map_or(true, String::is_empty), "{refused:?}");
    server.stop().await;
}
