//! Snapshot downloads that wait for a slot.

use super::*;
use maintenance_client::MaintenanceClient;

const SLOTS: usize = 8;

/// A server on which Alice is root too, and a client whose downloads stall unless they are read.
async fn start(flags: &[&str]) -> (Guarded, MaintenanceClient<Channel>) {
    let guarded = Guarded::start(flags).await;
    let root = Some(guarded.root.as_str());
    let promote = AuthUserGrantRoleRequest { user: ALICE.into(), role: ROOT.into() };
    guarded.auth().user_grant_role(by(root, promote)).await.unwrap();
    // More than the buffers of a stream, even when it is compressed.
    let value = Bytes::from_iter(rand::random_iter::<u8>().take(1 << 20));
    for key in ["a", "b"] {
        let put = PutRequest { value: value.clone(), ..put(key, "", 0) };
        guarded.kv().put(by(root, put)).await.unwrap();
    }

    let address = format!("http://{}", guarded.server.client_addresses()[0]);
    let endpoint = Channel::from_shared(address).unwrap().initial_stream_window_size(1 << 10);
    (guarded, MaintenanceClient::new(endpoint.connect().await.unwrap()))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_that_is_deleted_while_its_download_waits_gets_no_data() {
    for flags in [&[][..], &["--native-snapshot"]] {
        let (guarded, mut client) = start(flags).await;
        let root = Some(guarded.root.as_str());
        let mut stalled = Vec::new();
        for _ in 0..SLOTS {
            stalled.push(client.snapshot(by(root, SnapshotRequest {})).await.unwrap());
        }
        let mut queued = Box::pin(client.snapshot(by(Some(&guarded.alice), SnapshotRequest {})));
        assert!(tokio::time::timeout(Duration::from_secs(1), &mut queued).await.is_err());

        let delete = AuthUserDeleteRequest { name: ALICE.into() };
        guarded.auth().user_delete(by(root, delete)).await.unwrap();
        drop(stalled);
        let refusal = queued.await.unwrap_err();
        assert_eq!(refusal.message(), "etcdserver: revision of auth store is old");
        guarded.server.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_download_outlasts_its_user_unless_another_client_waits() {
    for is_wanted in [false, true] {
        let (guarded, mut client) = start(&[]).await;
        let root = Some(guarded.root.as_str());
        let request = by(Some(&guarded.alice), SnapshotRequest {});
        let mut hers = client.snapshot(request).await.unwrap().into_inner();
        let mut stalled = Vec::new();
        for _ in 1..SLOTS {
            stalled.push(client.snapshot(by(root, SnapshotRequest {})).await.unwrap());
        }
        // It is sent only once it is polled.
        let mut queued = Box::pin(client.snapshot(by(root, SnapshotRequest {})));
        if is_wanted {
            assert!(tokio::time::timeout(Duration::from_secs(1), &mut queued).await.is_err());
        }

        let delete = AuthUserDeleteRequest { name: ALICE.into() };
        guarded.auth().user_delete(by(root, delete)).await.unwrap();
        let mut last = hers.message().await;
        while let Ok(Some(_)) = last {
            last = hers.message().await;
        }
        if is_wanted {
            denied(last);
            queued.await.unwrap();
        } else {
            last.unwrap();
        }
        drop(stalled);
        guarded.server.stop().await;
    }
}
