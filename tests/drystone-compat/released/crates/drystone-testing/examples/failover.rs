//! Starts one member, then three, and reads a key after the leader was killed.

use drystone_testing::Cluster;
use std::time::Instant;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [_, mut cluster] = [1, 3].map(|members| {
        let began = Instant::now();
        let cluster = Cluster::start(members);
        eprintln!("{:?} served after {:?}", cluster.endpoints(), began.elapsed());
        cluster
    });
    let kv = cluster.client().kv();
    kv.put("a", "1").await?;
    cluster.kill(cluster.leader().ok_or("there is no leader")?);
    eprintln!("after an election: {:?}", kv.get("a").await?);
    Ok(())
}
