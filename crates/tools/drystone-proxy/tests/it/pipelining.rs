//! Requests of one watch stream that are sent without waiting for answers.

use crate::proxy::{ANSWER_MAX, Proxy};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::watch_client::WatchClient;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::etcdserverpb::watch_server::{Watch, WatchServer};
use drystone_api::etcdserverpb::{
    WatchCancelRequest, WatchCreateRequest, WatchRequest, WatchResponse,
};
use futures::stream::{self, BoxStream, StreamExt as _};
use tokio::net::TcpListener;
use tonic::transport::server::{Server, TcpIncoming};
use tonic::{Code, Request, Response, Status, Streaming};

/// Answers for keys of one byte, in order. Keys 1 to 5 are answered only once key 6 was requested.
/// Refuses key 2, and ends the stream for key [`TOO_MUCH`].
struct Withholding;

const TOO_MUCH: u8 = 9;

#[tonic::async_trait]
impl Watch for Withholding {
    type WatchStream = BoxStream<'static, Result<WatchResponse, Status>>;

    async fn watch(
        &self,
        request: Request<Streaming<WatchRequest>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let (mut withheld, mut is_released) = (Vec::new(), false);
        let answers = request.into_inner().flat_map(move |request| {
            let Ok(Some(RequestUnion::CreateRequest(create))) = request.map(|it| it.request_union)
            else {
                return stream::iter(Vec::new());
            };

            let (key, canceled) = (create.key[0], create.key[0] == 2);
            let watch_id = if canceled { -1 } else { create.watch_id };
            let answer = WatchResponse { watch_id, created: true, canceled, ..Default::default() };
            withheld.push(if key == TOO_MUCH {
                Err(Status::from(EtcdError::Busy))
            } else {
                Ok(answer)
            });
            is_released |= key == 6;
            stream::iter(if key < 6 && !is_released {
                Vec::new()
            } else {
                std::mem::take(&mut withheld)
            })
        });
        Ok(Response::new(answers.boxed()))
    }
}

/// A proxy in front of [`Withholding`], and a watch that keeps a stream between them open.
async fn start() -> (Proxy, drystone_client::Client, Streaming<WatchResponse>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = Server::builder().add_service(WatchServer::new(Withholding));
    tokio::spawn(server.serve_with_incoming(TcpIncoming::from(listener)));
    let (proxy, client) = Proxy::start(&[address], &[]).await;

    let mut first = watch(&client, 7).await;
    assert!(first.message().await.unwrap().unwrap().created);
    (proxy, client, first)
}

async fn watch(client: &drystone_client::Client, key: u8) -> Streaming<WatchResponse> {
    let requests = stream::iter([WatchRequest { request_union: Some(create(key, 0)) }]);
    WatchClient::new(client.transport()).watch(requests).await.unwrap().into_inner()
}

fn create(key: u8, watch_id: i64) -> RequestUnion {
    let create = WatchCreateRequest { key: vec![key].into(), watch_id, ..Default::default() };
    RequestUnion::CreateRequest(create)
}

#[tokio::test(flavor = "multi_thread")]
async fn watches_are_created_at_the_same_time_and_answered_in_order() {
    let (_proxy, client, _first) = start().await;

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
    let (_proxy, client, _first) = start().await;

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
    let _other = watch(&client, 6).await;
    let answer = tokio::time::timeout(ANSWER_MAX, answers.message()).await.unwrap();
    assert!(answer.unwrap().unwrap().created);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_error_of_a_member_that_keeps_refusing_a_watch_is_passed_on() {
    let (_proxy, client, _first) = start().await;

    let mut refused = watch(&client, TOO_MUCH).await;
    let status = tokio::time::timeout(ANSWER_MAX, refused.message()).await.unwrap().unwrap_err();
    assert_eq!((status.code(), status.message()), (Code::Unavailable, EtcdError::Busy.message()));
}
