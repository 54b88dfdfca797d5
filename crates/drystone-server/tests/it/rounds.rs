//! Rounds of consensus on workers, on the log's thread and on the member's thread.

use super::{config_with, put, start_as};
use drystone_api::etcdserverpb::kv_client::KvClient;
use futures::future::join_all;
use std::time::Duration;

/// Timeout for all writes of one number of clients.
const WRITES_MAX: Duration = Duration::from_secs(60);

/// A tick would also complete a write whose round no thread has run. Here ticks are too rare for that.
#[tokio::test(flavor = "multi_thread")]
async fn writes_of_any_number_of_clients_need_no_ticks() {
    let folder = tempfile::tempdir().unwrap();
    let flags = ["--heartbeat-interval=10000", "--election-timeout=50000"];
    let (server, channel) = start_as(config_with(folder.path(), &flags)).await;
    let mut next = 2;
    for clients in [1, 2, 5, 32, 1] {
        let client = |_| async {
            let (mut kv, mut revisions) = (KvClient::new(channel.clone()), Vec::new());
            for _ in 0..40 {
                let answer = kv.put(put("a", "")).await.unwrap().into_inner();
                revisions.push(answer.header.unwrap().revision);
            }
            assert!(revisions.is_sorted());
            revisions
        };
        let written = tokio::time::timeout(WRITES_MAX, join_all((0..clients).map(client))).await;
        let mut revisions = written.unwrap().concat();
        revisions.sort_unstable();
        assert_eq!(revisions, Vec::from_iter(next..next + 40 * clients), "{clients} clients");
        next += 40 * clients;
    }
    server.stop().await;
}
