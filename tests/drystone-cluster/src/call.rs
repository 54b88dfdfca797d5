//! Makes the calls of a history.

use drystone_api::etcdserverpb as pb;
use drystone_client::{Client, Error};
use drystone_judge::{Request, Response};

/// Sends a request of a history. Changes of members and permissions are not supported.
///
/// # Errors
/// The client's.
pub async fn call(client: &Client, request: Request) -> Result<Response, Error> {
    Ok(match request {
        Request::Put(request) => Response::Put(client.put(request).await?),
        Request::DeleteRange(request) => Response::DeleteRange(client.delete_range(request).await?),
        Request::Txn(request) => Response::Txn(client.txn(request).await?),
        Request::Range(request) => Response::Range(client.range(request).await?),
        Request::Compaction(request) => Response::Compaction(client.compact(request).await?),
        Request::LeaseGrant(request) => Response::LeaseGrant(client.lease_grant(request).await?),
        Request::LeaseRevoke(request) => Response::LeaseRevoke(client.lease_revoke(request).await?),
        Request::LeaseKeepAlive(request) => {
            Response::LeaseKeepAlive(client.keep_alive_once(request.id).await?)
        }
        Request::LeaseTimeToLive(request) => {
            Response::LeaseTimeToLive(client.lease_time_to_live(request).await?)
        }
        Request::LeaseLeases => {
            Response::LeaseLeases(client.lease_leases(pb::LeaseLeasesRequest {}).await?)
        }
        Request::Alarm(request) => Response::Alarm(client.alarm(request).await?),
        Request::Members(request) => unreachable!("the load changes no members: {request:?}"),
        Request::Auth(request) => unreachable!("the load changes no permissions: {request:?}"),
    })
}
