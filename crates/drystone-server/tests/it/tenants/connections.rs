//! The connections and metrics of tenants.

use super::{Site, User};
use crate::auth::{connect, denied};
use crate::http::ask::ask;
use crate::{READY_MAX, eventually};
use drystone_api::drystonepb::TenantName;
use drystone_api::drystonepb::tenancy_change::Change;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// The start of a gRPC put whose message never arrives.
fn unfinished_grpc(token: &str) -> Vec<u8> {
    let mut block = Vec::new();
    for (name, value) in [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", "/etcdserverpb.KV/Put"),
        (":authority", "localhost"),
        ("content-type", "application/grpc"),
        ("token", token),
    ] {
        block.push(0);
        for text in [name, value] {
            block.push(u8::try_from(text.len()).unwrap());
            block.extend_from_slice(text.as_bytes());
        }
    }

    let settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
    let headers = [0, 0, u8::try_from(block.len()).unwrap(), 1, 4, 0, 0, 0, 1];
    [&drystone_http2::PREFACE[..], &settings[..], &headers[..], &block[..]].concat()
}

fn unfinished_json(token: &str) -> Vec<u8> {
    let head = "POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000";
    format!("{head}\r\nAuthorization: {token}\r\n\r\n{{").into_bytes()
}

async fn await_metrics(site: &Site, lines: &[&str]) {
    let address = site.guarded.server.client_addresses()[0];
    let login = format!("Authorization: {}", site.root.token);
    let login = login.as_str();
    eventually(move || async move {
        let page = ask(address, "GET", "/metrics", &[login]).await.body;
        lines.iter().all(|line| page.lines().any(|it| it == *line)).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removal_closes_hung_connections_and_spares_others_on_a_shared_one() {
    let site = Site::start(&[], 1 << 20).await;
    let Site { guarded, root, ada, bob } = &site;
    let address = guarded.server.client_addresses()[0];

    // All users of the site share one connection.
    let _unread = ada.watch(0).await.unwrap();
    let (_, mut events) = bob.watch(0).await.unwrap();
    let mut hung = Vec::new();
    for request in [unfinished_grpc(&ada.token), unfinished_json(&ada.token)] {
        let mut socket = TcpStream::connect(address).await.unwrap();
        socket.write_all(&request).await.unwrap();
        hung.push(socket);
    }
    await_metrics(&site, &[r#"drystone_tenant_connections{tenant="ada"} 3"#]).await;

    root.change(Change::RemoveTenant(TenantName { name: "ada".into() })).await.unwrap();
    for mut socket in hung {
        let mut rest = Vec::new();
        let _closed = tokio::time::timeout(READY_MAX, socket.read_to_end(&mut rest)).await.unwrap();
    }
    let fresh = User { channel: connect(format!("http://{address}")).await, ..ada.clone() };
    denied(fresh.all_at(0).await);
    denied(ada.all_at(0).await);

    bob.put("a", "1", 0).await.unwrap();
    assert_eq!(events.message().await.unwrap().unwrap().events.len(), 1);
    let lines = [
        r#"drystone_tenant_request_bytes{tenant="ada"} 0"#,
        r#"drystone_tenant_inactive{state="removed",tenant="ada"} 1"#,
        r#"drystone_tenant_refused_total{grpc_code="PermissionDenied",tenant="ada"} 2"#,
        r#"drystone_tenant_requests_total{tenant="bob"} 2"#,
        r#"drystone_tenant_watchers{tenant="bob"} 1"#,
    ];
    await_metrics(&site, &lines).await;
    site.guarded.server.stop().await;
}
