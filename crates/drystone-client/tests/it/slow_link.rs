//! Keepalive and renewals on a link that is slow, and on one that is dead. The clock is simulated.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use drystone_api::etcdserverpb as pb;
use drystone_client::{Client, Config, Connection, Dial, Dialing, Endpoint, Error};
use futures::StreamExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex, split};
use tokio::time::{Instant, sleep};

use crate::fake::Fake;

const TTL: i64 = 10;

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
        let fake = Fake::default();
        fake.ttls.lock().unwrap().extend(vec![Ok(TTL); 2_000]);
        tokio::spawn(fake.router().serve_with_incoming(incoming));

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
        Box::pin(async { Ok(Box::new(client) as Box<dyn Connection>) })
    }
}

/// What a server at its limit does with a connection.
#[derive(Clone, Copy, Debug)]
enum Excess {
    Refused,
    Closed,
    Ignored,
}

/// Accepts one connection.
#[derive(Debug)]
struct Full {
    excess: Excess,
    dials: Arc<AtomicUsize>,
}

impl Dial for Full {
    fn dial(&self, endpoint: &Endpoint) -> Dialing {
        if self.dials.fetch_add(1, Ordering::Relaxed) == 0 {
            return Link { seconds: 10_000 }.dial(endpoint);
        }

        let (client, mut server) = duplex(1_000);
        match self.excess {
            Excess::Refused => {
                return Box::pin(async { Err(io::ErrorKind::ConnectionRefused.into()) });
            }
            Excess::Closed => tokio::spawn(async move { server.read_u8().await.is_ok() }),
            Excess::Ignored => {
                tokio::spawn(async move { server.read_to_end(&mut Vec::new()).await.is_ok() })
            }
        };
        Box::pin(async { Ok(Box::new(client) as Box<dyn Connection>) })
    }
}

fn client_over(dial: impl Dial) -> Client {
    let mut config = Config::new(vec![Endpoint::parse("127.0.0.1:1").unwrap()]);
    config.timeouts.call = Some(Duration::from_secs(90));
    Client::over(config, Arc::new(dial)).unwrap()
}

async fn upload(client: Client) -> Result<pb::PutResponse, Error> {
    let value = vec![0; 1_400_000].into();
    client.put(pb::PutRequest { key: "k".into(), value, ..Default::default() }).await
}

#[tokio::test(start_paused = true)]
async fn renewals_do_not_wait_for_an_upload() {
    for is_renewed_before in [false, true] {
        let client = client_over(Link { seconds: 100 });
        let mut keeper = client.keep_alive(7);
        if is_renewed_before {
            keeper.next().await.unwrap().unwrap();
        }
        let upload = tokio::spawn(upload(client));
        sleep(Duration::from_secs(3)).await;

        while !upload.is_finished() {
            // A third of the TTL is the pause between renewals.
            let renewed = tokio::time::timeout(Duration::from_secs(6), keeper.next()).await;
            renewed.unwrap().unwrap().unwrap();
        }
        upload.await.unwrap().unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_that_only_renews_keeps_to_one_connection() {
    let dials = Arc::<AtomicUsize>::default();
    let client = client_over(Full { excess: Excess::Refused, dials: dials.clone() });
    let mut keeper = client.keep_alive(7);
    for _ in 0..2_000 {
        keeper.next().await.unwrap().unwrap();
    }
    assert_eq!(dials.load(Ordering::Relaxed), 1);
}

#[tokio::test(start_paused = true)]
async fn renewals_use_the_first_connection_if_the_server_accepts_no_second() {
    for excess in [Excess::Refused, Excess::Closed, Excess::Ignored] {
        let client = client_over(Full { excess, dials: Arc::default() });
        upload(client.clone()).await.unwrap();

        let mut keeper = client.keep_alive(7);
        for _ in 0..5 {
            assert!(keeper.next().await.unwrap().is_some(), "{excess:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn keepalive_ends_an_upload_only_if_it_makes_no_progress() {
    for (seconds, succeeds) in [(100, true), (5, false)] {
        let began = Instant::now();
        let put = upload(client_over(Link { seconds })).await;
        assert_eq!(put.is_ok(), succeeds, "{put:?}");
        assert!(began.elapsed() < Duration::from_secs(90), "it ended before its deadline");
    }
}
