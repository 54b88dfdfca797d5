//! Requests of one watch stream that are sent without waiting for answers.

use crate::proxy::{ANSWER_MAX, Proxy};
use drystone_api::etcdserverpb::watch_client::WatchClient;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::etcdserverpb::watch_server::{Watch, WatchServer};
use drystone_api::etcdserverpb::{
    WatchCancelRequest, WatchCreateRequest, WatchRequest, WatchResponse,
};
use futures::stream::{self, BoxStream, StreamExt as _};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tonic::transport::server::{Server, TcpIncoming};
use tonic::{Request, Response, Status, Streaming};

/// Answers the watches of keys of one byte, each after that of the next higher key. Refuses key 2.
struct LastFirst(watch::Sender<u8>);

#[tonic::async_trait]
impl Watch for LastFirst {
    type WatchStream = BoxStream<'static, Result<WatchResponse, Status>>;

    async fn watch(
        &self,
        request: Request<Streaming<WatchRequest>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let first = request.into_inner().message().await?.unwrap().request_union;
        let Some(RequestUnion::CreateRequest(create)) = first else { panic!("{first:?}") };
        let key = create.key[0];
        self.0.subscribe().wait_for(|next| *next <= key).await.unwrap();
        self.0.send_modify(|next| *next = (*next).min(key - 1));
        let answer = WatchResponse { created: true, canceled: key == 2, ..Default::default() };
        Ok(Response::new(stream::iter([Ok(answer)]).chain(stream::pending()).boxed()))
    }
}

/// A proxy in front of [`LastFirst`], which answers the key 6 first.
async fn start() -> (Proxy, drystone_client::Client) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = Server::builder().add_service(WatchServer::new(LastFirst(watch::Sender::new(6))));
    tokio::spawn(server.serve_with_incoming(TcpIncoming::from(listener)));
    Proxy::start(&[address], &[]).await
}

fn create(key: u8, watch_id: i64) -> RequestUnion {
    let create = WatchCreateRequest { key: vec![key].into(), watch_id, ..Default::default() };
    RequestUnion::CreateRequest(create)
}

#[tokio::test(flavor = "multi_thread")]
async fn watches_are_created_at_the_same_time_and_answered_in_order() {
    let (_proxy, client) = start().await;

    let cancel = RequestUnion::CancelRequest(WatchCancelRequest { watch_id: 7 });
    // Each request, and the id, `created` and `canceled` of its answer.
    let (requests, expected): (Vec<_>, Vec<_>) = [
        (create(1, 0), (0, true, false)),
        (create(2, 7), (-1, true, true)),
        (create(3, 7), (7, true, false)),
        (create(4, 7), (-1, true, true)),
        (cancel, (7, false, true)),
        (create(5, 7), (7, true, false)),
        (create(6, 0), (1, true, false)),
    ]
    .into_iter()
    .map(|(union, answer)| (WatchRequest { request_union: Some(union) }, answer))
    .unzip();
    let responses = WatchClient::new(client.transport()).watch(stream::iter(requests)).await;
    let answers = responses.unwrap().into_inner().take(expected.len()).map(|response| {
        let response = response.unwrap();
        (response.watch_id, response.created, response.canceled)
    });
    let answers: Vec<_> = tokio::time::timeout(ANSWER_MAX, answers.collect()).await.unwrap();
    assert_eq!(answers, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn thousands_of_short_requests_may_wait_while_the_member_is_slow() {
    const CANCELS: usize = 20_000;
    let (_proxy, client) = start().await;

    let cancel = RequestUnion::CancelRequest(WatchCancelRequest { watch_id: 7 });
    // Key 5 is answered only after key 6, which another stream asks for when all these are sent.
    let unions = std::iter::once(create(5, 0)).chain(std::iter::repeat_n(cancel, CANCELS));
    let (sent, all_sent) = tokio::sync::oneshot::channel();
    let requests = stream::iter(unions).then(|union| async {
        // So that each has a frame of its own, as with Go's client.
        tokio::task::yield_now().await;
        Some(WatchRequest { request_union: Some(union) })
    });
    let end = stream::once(async { sent.send(()).ok().and(None) });
    let requests = requests.chain(end).filter_map(std::future::ready).chain(stream::pending());
    let mut watches = WatchClient::new(client.transport());
    let mut answers = watches.watch(requests).await.unwrap().into_inner();
    tokio::time::timeout(ANSWER_MAX, all_sent).await.unwrap().unwrap();
    let other = stream::iter([WatchRequest { request_union: Some(create(6, 0)) }]);
    let _other = watches.watch(other.chain(stream::pending())).await.unwrap();
    let answer = tokio::time::timeout(ANSWER_MAX, answers.message()).await.unwrap();
    assert!(answer.unwrap().unwrap().created);
}
