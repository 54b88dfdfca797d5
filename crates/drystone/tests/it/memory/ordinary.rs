//! A client that does what applications do, and must not notice what others do.

use drystone_client::{Client, Config, Keys};
use futures::StreamExt as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const WATCHERS: usize = 100;
const PATIENCE: Duration = Duration::from_secs(60);

/// Holds a lock and has 100 watchers. Reconnects, logs in, writes, reads, lists and watches without retries until
/// `is_done`. Returns the number of rounds.
pub(super) async fn run(url: &str, is_done: &AtomicBool) -> usize {
    let config = Config::new(vec![url.parse().unwrap()]).with_attempts(1);
    let config = config.with_password("root", "secret").with_timeout(PATIENCE);
    let lasting = Client::new(config.clone()).unwrap();
    let session = lasting.kv().session(Duration::from_secs(15)).await.unwrap();
    let lock = session.lock("lock").await.unwrap();
    let mut watchers = Vec::new();
    for number in 0..WATCHERS {
        watchers.push(lasting.kv().watch(format!("own/{number}")).await.unwrap());
    }

    let mut rounds = 0;
    while !is_done.load(Ordering::Relaxed) {
        let kv = Client::new(config.clone()).unwrap().kv();
        let key = format!("own/{}", rounds % WATCHERS);
        let mut fresh = kv.watch(&*key).await.unwrap();
        let value = vec![7; if rounds % 50 == 0 { 1_000_000 } else { 3_000 }];
        kv.put(&key, &value).prev_kv().await.unwrap();
        assert!(kv.get(&key).await.unwrap().unwrap().value == value);
        let listed = kv.range(Keys::prefix("own/")).await.unwrap().kvs;
        assert_eq!(listed.len(), WATCHERS.min(rounds + 1));
        for watcher in [&mut watchers[rounds % WATCHERS], &mut fresh] {
            tokio::time::timeout(PATIENCE, watcher.next()).await.unwrap().unwrap().unwrap();
        }
        assert!(session.is_alive());

        rounds += 1;
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    lock.unlock().await.unwrap();
    rounds
}
