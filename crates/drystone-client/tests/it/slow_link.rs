//! Keepalive on a link that is slow, and on one that is dead. The clock is simulated.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use drystone_api::etcdserverpb as pb;
use drystone_client::{Client, Config, Dial, Dialing, Endpoint, Stream};
use futures::StreamExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex, split};
use tokio::time::{Instant, sleep};

use crate::fake::Fake;

/// Uploads 50 kB/s through a queue that takes 8 s to drain, and then nothing after `seconds`.
#[derive(Debug)]
struct Link {
    seconds: usize,
}

impl Dial for Link {
    fn dial(&self, _: &Endpoint) -> Dialing {
        let (client, near) = duplex(400_000);
        let (far, server) = duplex(1 << 20);
        let incoming = futures::stream::iter([io::Result::Ok(server)]);
        let incoming = incoming.chain(futures::stream::pending());
        tokio::spawn(Fake::default().router().serve_with_incoming(incoming));

        let (mut from_client, mut to_client) = split(near);
        let (mut from_server, mut to_server) = split(far);
        tokio::spawn(async move { tokio::io::copy(&mut from_server, &mut to_client).await });
        let seconds = self.seconds;
        tokio::spawn(async move {
            let mut bytes = vec![0; 50_000];
            for _ in 0..seconds {
                sleep(Duration::from_secs(1)).await;
                let count = from_client.read(&mut bytes).await?;
                to_server.write_all(&bytes[..count]).await?;
            }
            std::future::pending::<io::Result<()>>().await
        });
        Box::pin(async { Ok(Box::new(client) as Box<dyn Stream>) })
    }
}

#[tokio::test(start_paused = true)]
async fn keepalive_ends_an_upload_only_if_it_makes_no_progress() {
    for (seconds, succeeds) in [(100, true), (5, false)] {
        let mut config = Config::new(vec![Endpoint::parse("127.0.0.1:1").unwrap()]);
        config.timeouts.call = Some(Duration::from_secs(90));
        let client = Client::over(config, Arc::new(Link { seconds })).unwrap();

        let began = Instant::now();
        let value = vec![0; 1_400_000].into();
        let put = client.put(pb::PutRequest { key: "k".into(), value, ..Default::default() }).await;
        assert_eq!(put.is_ok(), succeeds, "{put:?}");
        assert!(began.elapsed() < Duration::from_secs(90), "it ended before its deadline");
    }
}
