//! Streams of renewals and of ranges through the proxy.

use crate::proxy::{ANSWER_MAX, Proxy};
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_api::etcdserverpb::lease_client::LeaseClient;
use drystone_client::raw::Transport;
use drystone_cluster::{Cluster, Launch, Program};

#[tokio::test(flavor = "multi_thread")]
async fn many_renewals_are_answered_in_order_beside_readers_that_have_stopped() {
    let program = Program::drystone().unwrap();
    let cluster = Cluster::start(&program, &Launch::of(1)).await.unwrap();
    let (_proxy, client) = Proxy::start(&cluster.endpoints(), &[]).await;
    for n in 0..12 {
        let (key, value) = (format!("k{n}").into(), vec![0; 1_000_000].into());
        client.put(pb::PutRequest { key, value, ..Default::default() }).await.unwrap();
    }
    let mut config = client.config().clone();
    config.windows.stream_bytes = 65_535;
    let calls = async {
        let mut stalled = Vec::new();
        for _ in 0..6 {
            let all =
                pb::RangeRequest { key: "k".into(), range_end: "l".into(), ..Default::default() };
            let reader = KvClient::new(Transport::new(&config).unwrap());
            let mut reader = reader.max_decoding_message_size(usize::MAX);
            stalled.push(reader.range_stream(all).await.unwrap().into_inner());
        }
        let mut leases = LeaseClient::new(client.transport());
        leases.lease_grant(pb::LeaseGrantRequest { id: 1, ttl: 600 }).await.unwrap();
        let ids = || (0..10_000).map(|n| n % 2);
        let requests = tokio_stream::iter(ids().map(|id| pb::LeaseKeepAliveRequest { id }));
        let mut responses = leases.lease_keep_alive(requests).await.unwrap().into_inner();
        for id in ids() {
            let response = responses.message().await.unwrap().unwrap();
            assert_eq!((response.id, response.ttl), (id, 600 * id));
        }
        let mut pairs = 0;
        while let Some(part) = stalled[0].message().await.unwrap() {
            pairs += part.range_response.unwrap().kvs.len();
        }
        assert_eq!(pairs, 12);
    };
    tokio::time::timeout(ANSWER_MAX, calls).await.unwrap();
}
