//! Clients that hold leases: renewed for a while, then left to expire, or revoked.

use super::recorder::RecordedClient;
use super::requests::{Keyspace, put};
use drystone_api::etcdserverpb as pb;
use drystone_judge::{Request, Response};
use rand::RngExt as _;
use rand::rngs::SmallRng;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// TTLs of leases that are left to expire, in seconds.
const TTL_SECONDS: std::ops::RangeInclusive<i64> = 2..=4;
/// The TTL of a lease that is revoked, in seconds.
pub(super) const TTL_SECONDS_MAX: i64 = 8;
/// How often the time to live of an expiring lease is read.
const READ_INTERVAL: Duration = Duration::from_millis(400);
/// How long a client waits for a lease to expire before it grants the next.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// Grants one lease after the other.
pub(super) async fn hold(mut client: RecordedClient, holder: u16, mut random: SmallRng) {
    loop {
        let revoke = random.random_ratio(1, 4);
        let ttl = if revoke { TTL_SECONDS_MAX } else { random.random_range(TTL_SECONDS) };
        let id = i64::try_from(client.recorder.serial()).unwrap_or(i64::MAX);
        let grant = Request::LeaseGrant(pb::LeaseGrantRequest { ttl, id });
        if client.call(grant).await.is_none() {
            continue;
        }
        let (key, serial) = (Keyspace::WHOLE.leased(holder), client.recorder.serial());
        client.call(put(key, serial, (id, random.random_ratio(1, 4)))).await;
        if revoke {
            client.call(Request::LeaseRevoke(pb::LeaseRevokeRequest { id })).await;
            continue;
        }

        for _ in 0..random.random_range(0..4) {
            let share = f64::from(random.random_range(1..10)) / 10.0;
            sleep(Duration::from_secs(ttl.unsigned_abs()).mul_f64(share)).await;
            client.call(Request::LeaseKeepAlive(pb::LeaseKeepAliveRequest { id })).await;
        }
        expire(&mut client, id).await;
    }
}

/// Reads the time to live of a lease until it is gone.
async fn expire(client: &mut RecordedClient, id: i64) {
    let until = Instant::now() + WAIT_MAX;
    while Instant::now() < until {
        sleep(READ_INTERVAL).await;
        let read = pb::LeaseTimeToLiveRequest { id, keys: true };
        let answer = client.call(Request::LeaseTimeToLive(read)).await;
        if matches!(answer, Some(Response::LeaseTimeToLive(answer)) if answer.ttl < 0) {
            return;
        }
    }
}
