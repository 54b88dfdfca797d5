//! The attacker: one thread of the lowest priority that holds all connections of an attack.
//!
//! The test measures the server, not how the system shares processors: the attacker gets only idle
//! processor time. Niceness is not enough for that: Linux lets a running thread of nice 19 go on for
//! milliseconds when others wake up, but preempts one of the policy SCHED_IDLE at once.

use super::attack::{Plan, Transport};
use anyhow::Context as _;
use drystone_tls::{Connector, Settings};
use parking_lot::Mutex;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::process::Command;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

/// The lowest priority there is.
const NICE: i32 = 19;
/// Pause after a connection could not be made.
const REFUSED_PAUSE: Duration = Duration::from_millis(20);
/// How long a connection may take to be made, a handshake included.
const CONNECT_MAX: Duration = Duration::from_secs(20);
/// The server's name in its certificate.
const SERVER_NAME: &str = "127.0.0.1";

/// A connection, with or without TLS.
pub(super) type Stream = Box<dyn Duplex>;

/// A stream in both directions.
pub(super) trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// Counters of an attack.
#[derive(Debug, Default)]
pub(super) struct Counters(pub(super) Mutex<Seen>);

/// The numbers of a [`Counters`].
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Seen {
    /// Connections that were made.
    pub(super) opened: u64,
    /// Idle connections that got the server's SETTINGS frame.
    pub(super) served: u64,
    /// Connections that could not be made.
    pub(super) refused: u64,
    /// Connections that the server closed.
    pub(super) ended: u64,
    /// Of these, with a GOAWAY frame.
    pub(super) goaways: u64,
    /// Bytes that were sent, for attacks that send as much as they can.
    pub(super) sent: u64,
}

impl Counters {
    /// Sends pieces until a write fails, and counts their bytes.
    pub(super) async fn send(
        &self,
        write: &mut (impl AsyncWrite + Unpin),
        pieces: impl Iterator<Item = Vec<u8>>,
    ) {
        for piece in pieces {
            if write.write_all(&piece).await.is_err() {
                return;
            }
            self.0.lock().sent += piece.len() as u64;
        }
    }
}

/// TLS settings of the attacker.
#[derive(Clone)]
pub(super) struct TlsConnectors {
    /// With a valid client certificate.
    good: Connector,
    /// Without a client certificate.
    none: Connector,
}

impl TlsConnectors {
    pub(super) fn new(good: Settings) -> anyhow::Result<TlsConnectors> {
        let none = Settings { client_pair: None, ..good.clone() };
        Ok(TlsConnectors {
            good: Connector::new(&good, &["h2"])?,
            none: Connector::new(&none, &["h2"])?,
        })
    }
}

/// The server's address, and how to connect to it.
pub(super) struct Target {
    plan: Plan,
    address: SocketAddr,
    connectors: Option<TlsConnectors>,
    pub(super) counters: Counters,
}

impl Target {
    /// Makes the `n`th connection, from one of the attack's own addresses.
    async fn connect(&self, n: usize) -> std::io::Result<Stream> {
        let tcp = self.tcp(n).await?;
        match (&self.connectors, self.plan.transport) {
            (Some(connectors), Transport::Tls) => {
                Ok(Box::new(connectors.good.connect(tcp, SERVER_NAME).await?))
            }
            _ => Ok(Box::new(tcp)),
        }
    }

    async fn tcp(&self, n: usize) -> std::io::Result<TcpStream> {
        let socket = TcpSocket::new_v4()?;
        // All of 127.0.0.0/8 is this machine. The normal client comes from 127.0.0.1.
        let host = u8::try_from(n % usize::from(self.plan.addresses)).unwrap_or_default();
        socket.bind(SocketAddr::new(IpAddr::V4(Ipv4Addr::new(127, 0, 1, 1 + host)), 0))?;
        let stream = socket.connect(self.address).await?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }

    /// A handshake without a client certificate, which the server rejects.
    pub(super) async fn handshake_without_certificate(&self, stream: Stream) {
        let Some(connectors) = &self.connectors else { return };
        if let Ok(mut stream) = connectors.none.connect(stream, SERVER_NAME).await {
            // With TLS 1.3 the client's handshake ends before the server checks the certificate.
            let mut buffer = [0; 16];
            let _ = tokio::io::AsyncReadExt::read(&mut stream, &mut buffer).await;
        }
    }
}

/// A running attack. It ends when this is dropped.
pub(super) struct Attacker {
    target: Arc<Target>,
    stop: oneshot::Sender<()>,
    /// Returns the share of a processor that it used.
    thread: JoinHandle<f64>,
}

impl Attacker {
    /// Begins an attack on the server at `address`.
    pub(super) fn begin(
        plan: Plan,
        address: SocketAddr,
        connectors: Option<TlsConnectors>,
    ) -> anyhow::Result<Attacker> {
        let target = Arc::new(Target { plan, address, connectors, counters: Counters::default() });
        let (shared, (stop, stopped)) = (target.clone(), oneshot::channel());
        let thread = std::thread::Builder::new()
            .name("attacker".into())
            .spawn(move || run(&shared, stopped))
            .context("cannot start the attacker's thread")?;
        Ok(Attacker { target, stop, thread })
    }

    pub(super) fn seen(&self) -> Seen {
        *self.target.counters.0.lock()
    }

    /// Ends it. Returns what share of a processor it used, 0 to 1. Blocks.
    pub(super) fn end(self) -> f64 {
        drop(self.stop);
        self.thread.join().unwrap_or_default()
    }
}

/// Processor time of this thread.
pub(super) fn processor_time() -> Duration {
    let used = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    Duration::try_from(used).unwrap_or_default()
}

/// Gives this thread the lowest priority. Where that is refused, the attack takes more processor
/// time than it should.
pub(super) fn lower_priority() {
    let _ = rustix::process::setpriority_process(None, NICE);
    let thread = rustix::thread::gettid().to_string();
    // Of util-linux, which every Debian has.
    let _ = Command::new("chrt").args(["--idle", "--pid", "0", &thread]).status();
}

fn run(target: &Arc<Target>, stopped: oneshot::Receiver<()>) -> f64 {
    lower_priority();
    let begun = Instant::now();
    let used = processor_time();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let Ok(runtime) = runtime else { return 0.0 };
    runtime.block_on(async {
        for n in 0..target.plan.connections {
            tokio::spawn(attack(target.clone(), n));
        }
        // The sender is dropped to end the attack.
        let _ = stopped.await;
    });
    let share = (processor_time() - used).div_duration_f64(begun.elapsed());
    // This closes all connections.
    drop(runtime);
    share
}

/// Attacks on one connection, and reconnects when the server closes it.
async fn attack(target: Arc<Target>, n: usize) {
    // Each time from the next address, so that none is the only one that is refused.
    for attempt in n..usize::MAX {
        match timeout(CONNECT_MAX, target.connect(attempt)).await {
            Ok(Ok(stream)) => {
                target.counters.0.lock().opened += 1;
                target.plan.attack.run(&target, stream).await;
                target.counters.0.lock().ended += 1;
            }
            Ok(Err(_)) | Err(_) => {
                target.counters.0.lock().refused += 1;
                sleep(REFUSED_PAUSE).await;
            }
        }
    }
}
