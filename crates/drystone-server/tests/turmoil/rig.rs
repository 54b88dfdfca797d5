//! One server and its clients in a simulated network.
//!
//! turmoil simulates tokio's clock and the network in one thread, a step at a time. The member's
//! threads (consensus, log, apply, watch, flush) are real threads with real files. They are
//! synchronised between steps: [`Rig::step`] advances simulated time by [`TICK`], then stops it
//! until the threads have handled their inputs. So no simulated deadline passes because a disk is
//! slow, and no test depends on the speed of the machine. Leases and the hub use the runtime's
//! clock, which is the simulated one here.
//!
//! A seed therefore reproduces the actions of the network and the clients, but not whether a thread
//! answers before or after the end of a tick.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use crate::socket::{Dialer, ServerSocket, Switch, Traffic};
use bytes::Bytes;
use drystone_api::etcdserverpb as pb;
use drystone_client::Client;
use drystone_server::{Load, Observer, Server, Settings};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;
use turmoil::net::TcpListener;

/// Simulated time of one step.
pub(crate) const TICK: Duration = Duration::from_millis(5);
/// Maximum number of steps without network traffic before the test waits for the threads: leases
/// and timeouts may expire meanwhile.
const QUIET_STEPS: u32 = 20;
/// Steps after network traffic in which requests may pass between tasks and threads.
const BUSY_STEPS: u32 = 4;
/// Maximum simulated time of a test.
const SCENARIO_MAX: Duration = Duration::from_secs(600);

/// Flags with which the server detects a dead client within three seconds.
pub(crate) const KEEPALIVE: &[&str] =
    &["--grpc-keepalive-interval=2s", "--grpc-keepalive-timeout=1s"];

/// The result of a simulated client.
pub(crate) type Outcome = turmoil::Result;

/// A server and its clients.
pub(crate) struct Rig {
    pub(crate) sim: turmoil::Sim<'static>,
    pub(crate) traffic: Arc<Traffic>,
    observer: Arc<Mutex<Option<Observer>>>,
    stop: Arc<Notify>,
    folder: tempfile::TempDir,
    /// The server's read bytes and load when the test last waited for the threads.
    seen: (u64, Load),
    /// Steps since the last network traffic.
    quiet: u32,
}

impl Rig {
    /// Starts a server with the flags `args`.
    pub(crate) fn new(seed: u64, args: &[&str]) -> Self {
        // In memory if possible, since no test here simulates a power failure.
        let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let config = config(folder.path(), args);
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .tick_duration(TICK)
            .simulation_duration(SCENARIO_MAX)
            .min_message_latency(Duration::from_millis(1))
            .max_message_latency(Duration::from_millis(10))
            .enable_random_order()
            .build();
        let traffic = Arc::new(Traffic::default());
        let observer = Arc::new(Mutex::new(None));
        let stop = Arc::new(Notify::new());
        let (for_traffic, for_observer, stop_requested) =
            (traffic.clone(), observer.clone(), stop.clone());
        sim.host("server", move || {
            let (config, traffic) = (config.clone(), for_traffic.clone());
            let (observer, stop_requested) = (for_observer.clone(), stop_requested.clone());
            async move {
                let listener = TcpListener::bind("0.0.0.0:2379").await?;
                let incoming = futures::stream::unfold(listener, move |listener| {
                    let traffic = traffic.clone();
                    async move {
                        let accepted = listener.accept().await;
                        let socket = accepted.map(|(stream, _)| ServerSocket::new(stream, traffic));
                        Some((socket, listener))
                    }
                });
                let incoming: Incoming = Box::pin(incoming);
                let server = Server::builder(config).start_over(Vec::new(), vec![incoming]).await?;
                *observer.lock().unwrap() = Some(server.observer());
                stop_requested.notified().await;
                server.stop().await;
                // Dropped here, since it keeps the store open.
                *observer.lock().unwrap() = None;
                Ok(())
            }
        });
        let seen = (0, Load::default());
        let mut rig = Self { sim, traffic, observer, stop, folder, seen, quiet: 0 };
        rig.until_it_serves();
        rig
    }

    fn until_it_serves(&mut self) {
        while self.observer.lock().unwrap().is_none() {
            self.sim.step().unwrap();
        }
    }

    /// Starts the server again with its data.
    pub(crate) fn restart(&mut self) {
        self.sim.bounce("server");
        self.until_it_serves();
    }

    /// Adds a client, which starts with the next step.
    pub(crate) fn client(&mut self, name: &str, client: impl Future<Output = Outcome> + 'static) {
        self.sim.client(name, client);
    }

    /// Advances simulated time by one tick, and waits for the member's threads if necessary. True
    /// when all clients have ended.
    pub(crate) fn step(&mut self) -> (bool, Load) {
        let done = self.sim.step().unwrap();
        let read = self.traffic.read();
        self.quiet = if read == self.seen.0 { self.quiet + 1 } else { 0 };
        if self.quiet < BUSY_STEPS || self.quiet.is_multiple_of(QUIET_STEPS) {
            let observer = self.observer.lock().unwrap().clone();
            let load = observer.and_then(|observer| observer.settle()).unwrap_or_default();
            self.seen = (read, load);
        }
        (done, self.seen.1)
    }

    /// Steps until all clients have ended. `look` is called with the server's load after each step.
    pub(crate) fn run(&mut self, mut look: impl FnMut(&mut Self, Load)) {
        loop {
            let (done, load) = self.step();
            look(self, load);
            if done {
                return;
            }
        }
    }

    /// Steps for this simulated time.
    pub(crate) fn pass(&mut self, time: Duration) {
        let until = self.sim.elapsed() + time;
        while self.sim.elapsed() < until {
            self.step();
        }
    }

    /// Steps until the server holds no resources for clients, within `time`.
    pub(crate) fn until_idle(&mut self, time: Duration) {
        let until = self.sim.elapsed() + time;
        loop {
            let (_, load) = self.step();
            let idle = load.waiters == 0 && load.streams == 0 && load.watchers == 0;
            let open = self.traffic.open();
            if idle && load.queued_bytes == 0 && open.is_empty() {
                return;
            }
            assert!(self.sim.elapsed() < until, "{load:?} and connections are left: {open:?}");
        }
    }

    /// Requests the server to stop.
    pub(crate) fn request_stop(&self) {
        self.stop.notify_one();
    }

    /// True when the server's task has ended.
    pub(crate) fn has_stopped(&mut self) -> bool {
        !self.sim.is_host_running("server")
    }
}

impl Rig {
    /// Stops the server and returns its data directory.
    pub(crate) fn stop(mut self) -> tempfile::TempDir {
        self.request_stop();
        while !self.has_stopped() {
            self.step();
        }
        self.folder
    }
}

type Incoming =
    std::pin::Pin<Box<dyn futures::Stream<Item = std::io::Result<ServerSocket>> + Send>>;

fn config(folder: &std::path::Path, args: &[&str]) -> Settings {
    let folder = format!("--data-dir={}", folder.display());
    let args = std::iter::once(folder).chain(args.iter().map(|arg| (*arg).to_owned()));
    Settings::parse(args, []).unwrap()
}

/// A client, and the control of its connections.
pub(crate) fn connect() -> (Client, Arc<Switch>) {
    connect_with(|_| {})
}

/// [`connect`] with other settings than the defaults.
pub(crate) fn connect_with(
    set: impl FnOnce(&mut drystone_client::Config),
) -> (Client, Arc<Switch>) {
    let switch = Arc::new(Switch::default());
    let mut config = drystone_client::Config::parse(["server:2379"]).unwrap();
    set(&mut config);
    (Client::over(config, Arc::new(Dialer(switch.clone()))).unwrap(), switch)
}

/// A request to write one pair.
pub(crate) fn put(key: impl Into<Bytes>, value: impl Into<Bytes>) -> pb::PutRequest {
    pb::PutRequest { key: key.into(), value: value.into(), ..Default::default() }
}

/// A request for all keys that begin with `prefix`, which ends in a byte below 255.
pub(crate) fn prefix(prefix: &str) -> pb::RangeRequest {
    let (key, range_end) = bounds(prefix);
    pb::RangeRequest { key, range_end, ..Default::default() }
}

/// A watch of all keys that begin with `prefix` from a revision on.
pub(crate) fn watch(prefix: &str, start_revision: i64) -> pb::WatchCreateRequest {
    let (key, range_end) = bounds(prefix);
    pb::WatchCreateRequest { key, range_end, start_revision, ..Default::default() }
}

fn bounds(prefix: &str) -> (Bytes, Bytes) {
    let mut end = prefix.as_bytes().to_vec();
    *end.last_mut().unwrap() += 1;
    (Bytes::copy_from_slice(prefix.as_bytes()), end.into())
}

/// The seeds to run: `DRYSTONE_TURMOIL_SEEDS=100..200`, or the first few.
pub(crate) fn seeds(few: u64) -> std::ops::Range<u64> {
    let Ok(text) = std::env::var("DRYSTONE_TURMOIL_SEEDS") else { return 0..few };
    let (from, to) = text.split_once("..").expect("seeds are given as FROM..TO");
    from.parse().unwrap()..to.parse().unwrap()
}

#[tokio::test]
async fn tls_is_refused_where_the_program_supplies_the_connections() {
    let folder = tempfile::tempdir().unwrap();
    let flags = [
        &format!("--data-dir={}", folder.path().join("a").display()),
        "--listen-client-urls=https://127.0.0.1:0",
        "--advertise-client-urls=https://127.0.0.1:0",
        "--auto-tls",
    ];
    let settings = Settings::parse(flags, []).unwrap();

    let started = Server::builder(settings).start_over(Vec::new(), Vec::<Incoming>::new()).await;
    let refused = started.map(drop).unwrap_err().to_string();
    assert!(refused.contains("cannot serve https://127.0.0.1:0"), "{refused}");
    assert!(!folder.path().join("a").exists());
}
