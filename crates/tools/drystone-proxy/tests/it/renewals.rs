//! Renewals that the member delays.

use crate::proxy::{ANSWER_MAX, Proxy};
use drystone_api::etcdserverpb::lease_client::LeaseClient;
use drystone_api::etcdserverpb::lease_server::{Lease, LeaseServer};
use drystone_api::etcdserverpb::{self as pb, LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use futures::stream::{BoxStream, StreamExt as _};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::transport::server::{Server, TcpIncoming};
use tonic::{Request, Response, Status, Streaming};

const REVOKED: i64 = 9;

/// Answers for [`REVOKED`] only once the flag is set, and for other leases at once.
struct Revoking(watch::Receiver<bool>);

type Answer<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl Lease for Revoking {
    type LeaseKeepAliveStream = BoxStream<'static, Result<LeaseKeepAliveResponse, Status>>;

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<LeaseKeepAliveRequest>>,
    ) -> Answer<Self::LeaseKeepAliveStream> {
        let is_applied = self.0.clone();
        let answer = move |request: Result<LeaseKeepAliveRequest, Status>| {
            let mut is_applied = is_applied.clone();
            async move {
                let id = request?.id;
                is_applied.wait_for(|is_applied| *is_applied || id != REVOKED).await.unwrap();
                Ok(LeaseKeepAliveResponse { header: None, id, ttl: i64::from(id != REVOKED) })
            }
        };
        Ok(Response::new(request.into_inner().map(answer).buffer_unordered(100).boxed()))
    }

    async fn lease_grant(
        &self,
        _: Request<pb::LeaseGrantRequest>,
    ) -> Answer<pb::LeaseGrantResponse> {
        unreachable!()
    }

    async fn lease_revoke(
        &self,
        _: Request<pb::LeaseRevokeRequest>,
    ) -> Answer<pb::LeaseRevokeResponse> {
        unreachable!()
    }

    async fn lease_time_to_live(
        &self,
        _: Request<pb::LeaseTimeToLiveRequest>,
    ) -> Answer<pb::LeaseTimeToLiveResponse> {
        unreachable!()
    }

    async fn lease_leases(
        &self,
        _: Request<pb::LeaseLeasesRequest>,
    ) -> Answer<pb::LeaseLeasesResponse> {
        unreachable!()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delayed_renewal_holds_up_no_other_lease() {
    const ROUNDS: usize = 6;
    let (apply, is_applied) = watch::channel(false);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = Server::builder().add_service(LeaseServer::new(Revoking(is_applied)));
    tokio::spawn(server.serve_with_incoming(TcpIncoming::from(listener)));
    let (_proxy, client) = Proxy::start(&[address], &[]).await;

    let (requests, queue) = mpsc::unbounded_channel();
    let mut leases = LeaseClient::new(client.transport());
    let call = leases.lease_keep_alive(UnboundedReceiverStream::new(queue));
    let mut responses = call.await.unwrap().into_inner();
    let mut next = async || {
        let response = tokio::time::timeout(ANSWER_MAX, responses.message()).await.unwrap();
        response.unwrap().map(|it| (it.id, it.ttl))
    };
    for _ in 0..ROUNDS {
        for id in [REVOKED, 8] {
            requests.send(LeaseKeepAliveRequest { id }).unwrap();
        }
        assert_eq!(next().await, Some((8, 1)));
    }

    drop(requests);
    apply.send(true).unwrap();
    for _ in 0..ROUNDS {
        assert_eq!(next().await, Some((REVOKED, 0)));
    }
    assert_eq!(next().await, None);
}
