//! Watches a prefix, and writes below it while it holds a lock. Pass endpoints as arguments; the
//! default is `127.0.0.1:2379`.

use drystone_client::{Client, Config, Error, Keys, TryStreamExt as _};
use std::time::Duration;

#[tokio::main]
#[expect(clippy::print_stdout, reason = "an example shows what it does")]
async fn main() -> Result<(), Error> {
    let mut endpoints: Vec<String> = std::env::args().skip(1).collect();
    if endpoints.is_empty() {
        endpoints.push("127.0.0.1:2379".to_owned());
    }
    let kv = Client::connect(Config::parse(&endpoints)?).await?.kv().namespace("example/");
    let mut jobs = kv.watch(Keys::prefix("jobs/")).await?;

    let session = kv.session(Duration::from_secs(10)).await?;
    let lock = session.lock("scheduler").await?;
    // The key ends with the session, so that the example leaves nothing behind.
    let put = kv.put("jobs/1", "running").lease(session.lease());
    if kv.txn().when(lock.is_owner()).then(put).await?.succeeded {
        println!("{:?}", jobs.try_next().await?);
    }
    session.close().await
}
