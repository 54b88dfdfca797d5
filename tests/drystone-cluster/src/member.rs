//! One process.

use crate::cluster::{HarnessError, Launch, Limits, client_of};
use crate::free_ports;
use crate::program::{Delays, Program, Proxy};
use crate::relay::Relays;
use drystone_api::etcdserverpb::RangeRequest;
use drystone_client::Client;
use drystone_process::{Process, Signal};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;
use tokio::time::Instant;

/// How often the harness looks whether what it waits for has happened.
pub(crate) const POLL: Duration = Duration::from_millis(20);
/// Limit on one probe of a member that starts.
const PROBE: Duration = Duration::from_secs(1);
/// How much of a log is shown.
const LOG_TAIL_BYTES: usize = 8 << 10;
const NAMES: [&str; 7] =
    ["hornblende", "feldspar", "sandstone", "gritstone", "limestone", "slatestone", "ragstone"];

/// How a member is ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// Asked to end (SIGTERM), and waited for.
    Terminate,
    /// Ended without being asked (SIGKILL).
    Kill,
}

/// Where a member runs and keeps what it writes.
#[derive(Clone, Debug)]
pub struct Place {
    /// A command that goes before the server's. It must `exec` the server, so that the process
    /// keeps its id. Empty to start the server directly.
    pub launcher: Vec<String>,
    /// `HOST:PORT` for clients.
    pub client_address: String,
    /// `HOST:PORT` for other members.
    pub peer_address: String,
    /// Its data directory.
    pub data_dir: PathBuf,
    /// Its log, in a directory that is there.
    pub log_path: PathBuf,
}

impl Place {
    /// Free loopback ports, with the data and the log in `dir`, which is created.
    pub fn local(dir: &Path) -> Result<Place, HarnessError> {
        std::fs::create_dir_all(dir)
            .map_err(HarnessError::io(format!("cannot make {}", dir.display())))?;
        let ports = free_ports(2).map_err(HarnessError::io("cannot find free loopback ports"))?;
        Ok(Place {
            launcher: Vec::new(),
            client_address: format!("127.0.0.1:{}", ports[0]),
            peer_address: format!("127.0.0.1:{}", ports[1]),
            data_dir: dir.join("data"),
            log_path: dir.join("log"),
        })
    }
}

/// One member of a cluster: its process, data directory and log.
#[derive(Debug)]
pub struct Member {
    program: PathBuf,
    name: String,
    place: Place,
    flags: Vec<String>,
    limits: Limits,
    initial_cluster: String,
    pub(crate) id: u64,
    child: Option<Process>,
    proxy: Option<Proxy>,
    proxy_child: Option<Process>,
    /// The server's own address if there is a proxy.
    behind: Option<String>,
    delays: Delays,
    variable: Option<(&'static str, &'static str)>,
    relays: Relays,
    client: Client,
}

impl Member {
    /// The `n`th member of a cluster that the caller puts together. It does not run yet, and needs
    /// [`Member::expect_cluster`] first.
    pub fn new(program: &Program, n: usize, place: Place, launch: &Launch) -> Member {
        Member {
            program: program.path().to_owned(),
            client: client_of(std::slice::from_ref(&place.client_address), &launch.limits),
            place,
            name: name(n),
            flags: launch.flags.clone(),
            limits: launch.limits,
            initial_cluster: String::new(),
            id: 0,
            child: None,
            proxy: program.proxy(),
            proxy_child: None,
            behind: None,
            delays: program.delays(),
            variable: program.variable(),
            relays: Relays::default(),
        }
    }

    /// This member's part of `--initial-cluster`.
    pub fn entry(&self) -> String {
        format!("{}={}", self.name, self.peer_url())
    }

    /// Sets the `--initial-cluster` of its next start.
    pub fn expect_cluster(&mut self, initial: &str) {
        initial.clone_into(&mut self.initial_cluster);
    }

    /// Flags for the next starts of this member, in place of those the cluster gave it.
    pub fn set_flags(&mut self, flags: &[&str]) {
        self.flags = flags.iter().map(|flag| (*flag).to_owned()).collect();
    }

    /// Lets another program go on with the data in `data_dir` at the next start.
    pub fn replace(&mut self, program: &Program, data_dir: PathBuf) {
        program.path().clone_into(&mut self.program);
        self.place.data_dir = data_dir;
    }

    /// Starts the process on this member's directory and ports; does not wait for an answer.
    pub fn spawn(&mut self) -> Result<(), HarnessError> {
        let client_url = format!("http://{}", self.client_address());
        let mut behind = |address, delay| {
            self.relays.behind(address, delay).map_err(HarnessError::io("cannot start a relay"))
        };
        let for_clients = behind(&self.place.client_address, self.delays.clients)?;
        let for_peers = behind(&self.place.peer_address, self.delays.members)?;
        let listen_url = match self.proxy {
            Some(proxy) => format!("http://{}", self.spawn_proxy(proxy, &for_clients)?),
            None => format!("http://{for_clients}"),
        };
        let peer_url = self.peer_url();
        let mut command = match self.place.launcher.split_first() {
            Some((launcher, args)) => {
                let mut command = Command::new(launcher);
                command.args(args).arg(&self.program);
                command
            }
            None => Command::new(&self.program),
        };
        command
            .args(["--name", &self.name])
            .arg("--data-dir")
            .arg(self.data_dir())
            .args(["--listen-client-urls", &listen_url])
            .args(["--advertise-client-urls", &client_url])
            .args(["--listen-peer-urls", &format!("http://{for_peers}")])
            .args(["--initial-advertise-peer-urls", &peer_url])
            .args(["--initial-cluster", &self.initial_cluster])
            .args(&self.flags)
            .envs(self.variable);
        let child = Process::start(&mut command, self.log_path())
            .map_err(HarnessError::io(format!("cannot start {}", self.program.display())))?;
        self.child = Some(child);
        Ok(())
    }

    /// Starts a proxy on `address`; the address behind it.
    fn spawn_proxy(&mut self, proxy: Proxy, address: &str) -> Result<String, HarnessError> {
        self.proxy_child = None;
        let ports = free_ports(1).map_err(HarnessError::io("cannot find free loopback ports"))?;
        let behind = format!("127.0.0.1:{}", ports[0]);
        let mut command = Command::new(&self.program);
        match proxy {
            Proxy::Gateway => command.args(["gateway", "start", "--retry-delay=100ms"]),
            Proxy::Grpc => command.args([
                "grpc-proxy",
                "start",
                "--advertise-client-url",
                self.client_address(),
            ]),
        };
        command.args(["--listen-addr", address, "--endpoints", &behind]);
        let child = Process::start(&mut command, &self.log_path().with_extension("proxy.log"));
        self.behind = Some(behind.clone());
        self.proxy_child = Some(child.map_err(HarnessError::io("cannot start a proxy"))?);
        Ok(behind)
    }

    /// A client of the server itself: the gRPC proxy lists itself as the only member.
    pub(crate) fn direct_client(&self) -> Client {
        let address = self.behind.as_ref().unwrap_or(&self.place.client_address);
        client_of(std::slice::from_ref(address), &self.limits)
    }

    /// Waits until this member answers a linearizable read.
    ///
    /// # Errors
    /// [`HarnessError::Ended`] as soon as the process is gone, [`HarnessError::Silent`] after
    /// [`Limits::start`].
    pub async fn ready(&mut self) -> Result<(), HarnessError> {
        let until = Instant::now() + self.limits.start;
        let mut last = String::from("nothing asked yet");
        while Instant::now() < until {
            if let Some(status) = self.ended() {
                return Err(HarnessError::Ended {
                    name: self.name.clone(),
                    status: describe(status),
                    log: self.log_tail(),
                });
            }
            let read = RangeRequest { key: "ready".into(), count_only: true, ..Default::default() };
            // A client of its own: the lasting one would remember that the port was closed.
            // It does not retry, since its growing pauses would count as the member's time to start.
            let once = drystone_client::Retries { attempts_max: 1, ..Default::default() };
            let address = std::slice::from_ref(&self.place.client_address);
            let client = crate::cluster::client_with(address, &self.limits, once);
            match tokio::time::timeout(PROBE, client.range(read)).await {
                Ok(Ok(_)) => return Ok(()),
                // The user is checked after the read index was awaited: the member is up to date.
                Ok(Err(error)) if error.is_server("etcdserver: user name is empty") => {
                    return Ok(());
                }
                Ok(Err(error)) => last = error.to_string(),
                Err(_) => last = format!("no answer within {PROBE:?}"),
            }
            tokio::time::sleep(POLL).await;
        }
        Err(HarnessError::Silent {
            name: self.name.clone(),
            limit: self.limits.start,
            last,
            log: self.log_tail(),
        })
    }

    /// Ends the process and waits until it is gone; how it ended.
    ///
    /// # Errors
    /// [`HarnessError::Stuck`] when it does not end in time; it is killed then.
    pub async fn stop(&mut self, how: Stop) -> Result<Option<ExitStatus>, HarnessError> {
        let signal = match how {
            Stop::Terminate => Signal::TERM,
            Stop::Kill => Signal::KILL,
        };
        self.signal(signal)?;
        let Some(child) = self.child.as_mut() else { return Ok(None) };
        let until = Instant::now() + self.limits.stop;
        let mut gone = None;
        while gone.is_none() && Instant::now() < until {
            gone = child.ended();
            tokio::time::sleep(POLL / 4).await;
        }
        if gone.is_none() {
            self.child = None;
            return Err(HarnessError::Stuck {
                name: self.name.clone(),
                limit: self.limits.stop,
                log: self.log_tail(),
            });
        }
        self.child = None;
        Ok(gone)
    }

    /// Ends the process, starts it again on the same data, and waits until it answers.
    pub async fn restart(&mut self, how: Stop) -> Result<(), HarnessError> {
        self.stop(how).await?;
        self.spawn()?;
        self.ready().await?;
        self.client = client_of(std::slice::from_ref(&self.place.client_address), &self.limits);
        Ok(())
    }

    /// Sends a signal to the process, if there is one.
    pub fn signal(&self, signal: Signal) -> Result<(), HarnessError> {
        let Some(child) = &self.child else { return Ok(()) };
        child.signal(signal).map_err(HarnessError::io(format!("cannot signal {}", self.name)))
    }

    /// The process id, until the end of the process was noticed.
    pub fn pid(&self) -> Option<i32> {
        self.child.as_ref().map(Process::pid)
    }

    /// Whether the harness started the process and has not ended it.
    pub fn is_running(&self) -> bool {
        self.child.is_some()
    }

    /// How the process ended, if it did so by itself.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.as_mut().and_then(Process::ended)
    }

    /// The same; a member that has ended counts as not running from then on.
    pub fn reap(&mut self) -> Option<ExitStatus> {
        let status = self.ended();
        if status.is_some() {
            self.child = None;
        }
        status
    }

    /// A client of this member alone.
    pub fn client(&self) -> Client {
        self.client.clone()
    }

    /// The name it was started with.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The id that the cluster gave it.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// `HOST:PORT` for clients.
    pub fn client_address(&self) -> &str {
        &self.place.client_address
    }

    /// `HOST:PORT` for other members.
    pub fn peer_address(&self) -> &str {
        &self.place.peer_address
    }

    /// The URL for other members.
    pub fn peer_url(&self) -> String {
        format!("http://{}", self.peer_address())
    }

    /// Its data directory.
    pub fn data_dir(&self) -> &Path {
        &self.place.data_dir
    }

    /// Its log: what it wrote to both outputs since it was first started.
    pub fn log_path(&self) -> &Path {
        &self.place.log_path
    }

    /// The end of its log, under a headline.
    pub fn log_tail(&self) -> String {
        let bytes = std::fs::read(self.log_path()).unwrap_or_default();
        let tail = &bytes[bytes.len().saturating_sub(LOG_TAIL_BYTES)..];
        format!("--- log of {}\n{}", self.name, String::from_utf8_lossy(tail))
    }
}

/// What the `n`th member of a cluster is called.
pub(crate) fn name(n: usize) -> String {
    match NAMES.get(n) {
        Some(name) => (*name).to_owned(),
        None => format!("cobblestone{n}"),
    }
}

/// How a process ended, as text.
pub fn describe(status: ExitStatus) -> String {
    match status.signal() {
        Some(signal) => format!("signal {signal}"),
        None => status.to_string(),
    }
}
