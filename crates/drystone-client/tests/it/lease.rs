//! Keeping leases alive over broken streams.

use std::time::Duration;

use drystone_client::Error;
use tonic::Status;

use crate::fake::{Fake, client};

#[tokio::test]
async fn renews_until_the_lease_is_gone() {
    let fake = Fake::default();
    fake.ttls.lock().unwrap().extend([Ok(1), Err(Status::unavailable("gone")), Ok(1), Ok(0)]);
    let client = client(&[fake.serve().await]);
    let mut keeper = client.keep_alive(7);
    let begun = std::time::Instant::now();
    assert_eq!(keeper.next().await.unwrap().unwrap().id, 7);
    assert_eq!(keeper.next().await.unwrap().unwrap().ttl, 1);
    assert_eq!(keeper.next().await.unwrap(), None);
    assert_eq!(keeper.next().await.unwrap(), None);
    // Two waits of a third of a second each.
    assert!(begun.elapsed() >= Duration::from_millis(600));
    assert!(fake.ttls.lock().unwrap().is_empty());
}

#[tokio::test]
async fn a_renewal_passes_over_members_that_refuse_it() {
    let fake = Fake::default();
    let learner = Status::failed_precondition("etcdserver: rpc not supported for learner");
    let corrupt = Status::data_loss("etcdserver: corrupt cluster");
    fake.ttls.lock().unwrap().extend([Err(learner), Err(corrupt), Ok(5)]);
    let client = client(&[fake.serve().await, fake.serve().await]);
    assert_eq!(client.keep_alive_once(7).await.unwrap().ttl, 5);
}

#[tokio::test]
async fn once() {
    let fake = Fake::default();
    fake.ttls.lock().unwrap().extend([Ok(0)]);
    let client = client(&[fake.serve().await]);
    assert_eq!(client.keep_alive_once(7).await.unwrap().ttl, 0);
}

#[tokio::test]
async fn a_session_that_is_granted_no_time_is_lost_at_once() {
    let fake = Fake::default();
    let kv = client(&[fake.serve().await]).kv();
    let ttl = Duration::from_secs(5);
    assert!(matches!(kv.session(ttl).await, Err(Error::SessionLost)));
    assert!(matches!(kv.patient_session(ttl).await, Err(Error::SessionLost)));
}
