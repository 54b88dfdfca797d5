//! Connections to the instances of a service.
//!
//! tonic's own balancing keeps sending calls to an instance that refuses connections, until its lease
//! expires. So an instance is offered only while it is connected, as in gRPC's Go library.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use drystone_types::text::with_sources;
use futures::StreamExt as _;
use futures::stream::{AbortHandle, BoxStream, SelectAll, abortable};
use hyper_util::rt::TokioIo;
use tokio_util::io::InspectReader;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::{Channel, Endpoint};
use tower::BoxError;
use tower::discover::Change;

use super::{Instance, Service};

/// The pause before connecting again doubles between these.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// Changes that wait for a balancer.
const CHANGES_MAX: usize = 1024;

/// A [`tower::discover::Discover`] of the registered and connected instances, keyed by address. It
/// keeps the known instances while the cluster is unavailable, and never ends.
pub type Discover = BoxStream<'static, Result<Change<String, Channel>, Infallible>>;

impl Service {
    /// Connects to each instance, without TLS, for a balancer of your choice.
    pub fn discover(&self) -> Discover {
        self.discover_with(plaintext)
    }

    /// Like [`Service::discover`], but with per-instance tonic settings, such as TLS and timeouts.
    /// The socket connects to the instance's address and ignores the endpoint's TCP options. If
    /// `endpoint` fails for an instance, that instance is logged and skipped.
    pub fn discover_with(
        &self,
        endpoint: impl Fn(&Instance) -> Result<Endpoint, BoxError> + Send + 'static,
    ) -> Discover {
        let mut changes = self.changes(endpoint);
        // A balancer polls only before a call, which may be too seldom to watch and to connect.
        Box::pin(async_stream::stream! {
            let (queue, mut queued) = tokio::sync::mpsc::channel(CHANGES_MAX);
            let _task = AbortOnDropHandle::new(tokio::spawn(async move {
                while let Some(change) = changes.next().await && queue.send(change).await.is_ok() {}
            }));
            while let Some(change) = queued.recv().await {
                yield change;
            }
        })
    }

    pub(super) fn changes(
        &self,
        endpoint: impl Fn(&Instance) -> Result<Endpoint, BoxError> + Send + 'static,
    ) -> Discover {
        let mut lists = self.clone().lists();
        let limit = self.kv.client.config().timeouts.connect;
        let mut known = BTreeMap::<String, (Instance, AbortHandle)>::new();
        let mut changes = SelectAll::new();
        Box::pin(async_stream::stream! {
            loop {
                let instances = tokio::select! {
                    biased;
                    Some(instances) = lists.next() => instances,
                    Some(change) = changes.next() => {
                        yield Ok(change);
                        continue;
                    }
                };
                let now = BTreeMap::from_iter(instances.into_iter().map(|it| (it.address.clone(), it)));
                for (address, (instance, connecting)) in std::mem::take(&mut known) {
                    if now.get(&address) == Some(&instance) {
                        known.insert(address, (instance, connecting));
                    } else {
                        connecting.abort();
                        yield Ok(Change::Remove(address));
                    }
                }
                for (address, instance) in now {
                    known.entry(address.clone()).or_insert_with(|| {
                        let (its, connecting) = abortable(connections(address, endpoint(&instance), limit));
                        changes.push(its);
                        (instance, connecting)
                    });
                }
            }
        })
    }

    /// [`Service::watch`] without an end.
    fn lists(self) -> BoxStream<'static, Vec<Instance>> {
        Box::pin(async_stream::stream! {
            loop {
                for await instances in self.watch() {
                    match instances {
                        Ok(instances) => yield instances,
                        Err(error) => tracing::warn!(service = self.name, %error, "cannot watch a service"),
                    }
                }
                tokio::time::sleep(PAUSE_MAX).await;
            }
        })
    }
}

pub(super) fn plaintext(instance: &Instance) -> Result<Endpoint, BoxError> {
    let address = crate::Endpoint::parse(&instance.address)?;
    if address.is_secure(false) {
        return Err("the instance requires TLS; use channel_with or discover_with".into());
    }
    Ok(Endpoint::from_shared(format!("http://{}", address.authority()))?)
}

/// Inserts one instance whenever it is connected, and removes it when the connection ends.
fn connections(
    address: String,
    endpoint: Result<Endpoint, BoxError>,
    limit: Duration,
) -> BoxStream<'static, Change<String, Channel>> {
    let skip = |error: &BoxError| tracing::warn!(address, %error, "skipped a service instance");
    let Ok(endpoint) = endpoint.inspect_err(skip) else {
        return Box::pin(futures::stream::empty());
    };
    Box::pin(async_stream::stream! {
        let mut pause = PAUSE_MIN;
        loop {
            let closed = CancellationToken::new();
            match connect(&address, &endpoint, &closed, limit).await {
                Ok(channel) => {
                    let connected = tokio::time::Instant::now();
                    yield Change::Insert(address.clone(), channel);
                    closed.cancelled().await;
                    yield Change::Remove(address.clone());
                    // A server of another protocol answers and closes at once.
                    if connected.elapsed() >= PAUSE_MAX {
                        pause = PAUSE_MIN;
                    }
                }
                Err(error) if pause <= 2 * PAUSE_MIN => {
                    tracing::warn!(address, error = with_sources(&*error), "cannot connect to a service instance");
                }
                Err(_) => {}
            }
            tokio::time::sleep(pause).await;
            pause = PAUSE_MAX.min(2 * pause);
        }
    })
}

/// Returns once the server has sent something: the system also accepts connections for one that hangs.
async fn connect(
    address: &str,
    endpoint: &Endpoint,
    closed: &CancellationToken,
    limit: Duration,
) -> Result<Channel, BoxError> {
    let target = crate::Endpoint::parse(address)?.target().clone();
    let answered = CancellationToken::new();
    let shared = (target, answered.clone(), closed.clone());
    let connector = tower::service_fn(move |_| {
        let (target, answered, closed) = shared.clone();
        let mut silent = Some(answered);
        let open = closed.drop_guard();
        let on_read = move |bytes: &[u8]| {
            // Is dropped with the socket.
            let _open = &open;
            if !bytes.is_empty()
                && let Some(silent) = silent.take()
            {
                silent.cancel();
            }
        };
        async {
            crate::dial::connect(target)
                .await
                .map(|it| TokioIo::new(InspectReader::new(it, on_read)))
        }
    });
    let connecting = async {
        let channel = endpoint.connect_with_connector(connector).await?;
        closed
            .run_until_cancelled(answered.cancelled())
            .await
            .ok_or("the instance closed the connection")?;
        Ok(channel)
    };
    drystone_net::timeout(limit, connecting).await?
}
