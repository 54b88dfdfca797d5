//! The processes of one program: a member with each kind of listener, and both proxies.

use anyhow::{Context as _, bail};
use drystone_cluster::{Program, free_ports};
use drystone_tls::testing::{Authority, Order, write};
use drystone_tls::{Connector, Settings};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

/// The longest wait for something that must happen.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(50);

pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

#[derive(Clone, Copy, Debug)]
pub(super) struct Listener {
    pub(super) name: &'static str,
    port: u16,
    pub(super) is_secure: bool,
    pub(super) has_grpc: bool,
    pub(super) has_json: bool,
    /// A path that it answers with 200, if it serves HTTP/1.
    pub(super) probe: Option<&'static str>,
}

#[derive(Debug)]
pub(super) struct Process {
    pub(super) name: &'static str,
    args: Vec<String>,
    /// It answers when the process is ready.
    pub(super) listener: Listener,
    pub(super) child: Option<Child>,
}

#[derive(Debug)]
pub(super) struct Site {
    program: PathBuf,
    pub(super) is_etcd: bool,
    listeners: Vec<Listener>,
    pub(super) processes: Vec<Process>,
    dir: TempDir,
}

impl Site {
    /// With `has_web`, Drystone's members also serve gRPC-Web, which changes their CORS headers.
    pub(super) async fn start(program: &Program, has_web: bool) -> anyhow::Result<Self> {
        let dir = tempfile::tempdir()?;
        let authority = Authority::new("raw");
        write(&dir.path().join("ca.crt"), authority.pem.as_bytes());
        let _ = authority.issue(&Order::default()).write(dir.path(), "own");
        let mut ports = free_ports(10)?.into_iter();
        let mut listener = |name, probe| Listener {
            name,
            port: ports.next().expect("there are enough"),
            is_secure: name.contains("TLS"),
            has_grpc: false,
            has_json: false,
            probe,
        };
        let both = |listener| Listener { has_grpc: true, has_json: true, ..listener };
        let client = both(listener("client", Some("/livez")));
        let secure = both(listener("client, TLS", Some("/livez")));
        let metrics = listener("metrics", Some("/livez"));
        let peer = listener("peer", Some("/version"));
        let only_grpc = Listener { has_grpc: true, ..listener("only gRPC, TLS", None) };
        let only_http = Listener { has_json: true, ..listener("only HTTP", Some("/livez")) };
        let second_peer = listener("peer", None);
        let gateway = both(listener("gateway", Some("/livez")));
        let proxy = Listener { has_grpc: true, ..listener("gRPC proxy", Some("/proxy/metrics")) };
        let is_etcd = program.kind() == "etcd";
        let web = if has_web && !is_etcd { "--drystone-grpc-web" } else { "" };
        let member = |name: &str, peer: Listener, urls: String, more: String| {
            let peer = peer.url();
            format!(
                "--data-dir={name} --cert-file=own.crt --key-file=own.key --initial-cluster=default={peer} \
                 --listen-peer-urls={peer} --initial-advertise-peer-urls={peer} \
                 --listen-client-urls={urls} --advertise-client-urls={urls} {web} {more}"
            )
        };
        let urls = format!("{},{}", client.url(), secure.url());
        let first = member("a", peer, urls, format!("--listen-metrics-urls={}", metrics.url()));
        let http_urls = format!("--listen-client-http-urls={}", only_http.url());
        let second = member("b", second_peer, only_grpc.url(), http_urls);
        let in_front = |command: &str, listener: Listener| {
            let own = listener.port;
            let behind = client.port;
            format!("{command} start --listen-addr=127.0.0.1:{own} --endpoints=127.0.0.1:{behind}")
        };
        let processes = [
            ("member", first, client),
            ("second member", second, only_http),
            ("gateway", in_front("gateway", gateway), gateway),
            ("gRPC proxy", in_front("grpc-proxy", proxy), proxy),
        ];
        let processes = processes.map(|(name, args, listener)| {
            let args = args.split_whitespace().map(str::to_owned).collect();
            Process { name, args, listener, child: None }
        });
        let mut site = Self {
            program: std::path::absolute(program.path())?,
            is_etcd,
            listeners: vec![client, secure, only_grpc, only_http, metrics, peer, gateway, proxy],
            processes: processes.into(),
            dir,
        };
        for number in 0..site.processes.len() {
            site.spawn(number).await?;
        }
        Ok(site)
    }

    pub(super) fn listeners(&self) -> &[Listener] {
        &self.listeners
    }

    /// Starts a process, and waits until it is ready.
    pub(super) async fn spawn(&mut self, number: usize) -> anyhow::Result<()> {
        let Process { name, args, listener, child } = &mut self.processes[number];
        let name = *name;
        let listener = *listener;
        let log_path = self.dir.path().join(name);
        // A shell's background job would inherit ignored signals.
        let mut command = Command::new("env");
        command.arg("--default-signal").arg(&self.program).args(&*args).current_dir(&self.dir);
        command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(std::fs::File::create(&log_path)?);
        *child = Some(command.kill_on_drop(true).spawn()?);
        let path = if name.ends_with("member") { "/readyz" } else { "/health" };
        let deadline = Instant::now() + WAIT_MAX;
        while !super::http::is_ok(self, &listener, path).await {
            if Instant::now() > deadline {
                bail!("the {name} is not ready:\n{}", std::fs::read_to_string(log_path)?);
            }
            sleep(POLL).await;
        }
        Ok(())
    }

    /// `protocol` is that of ALPN.
    pub(super) async fn connect(
        &self,
        listener: &Listener,
        protocol: &str,
    ) -> anyhow::Result<Box<dyn Stream>> {
        let stream =
            TcpStream::connect(("127.0.0.1", listener.port)).await.context(listener.name)?;
        if !listener.is_secure {
            return Ok(Box::new(stream));
        }
        let settings =
            Settings { trusted_ca: Some(self.dir.path().join("ca.crt")), ..Settings::default() };
        Ok(Box::new(Connector::new(&settings, &[protocol])?.connect(stream, "localhost").await?))
    }
}

impl Listener {
    fn url(&self) -> String {
        format!("http{}://127.0.0.1:{}", if self.is_secure { "s" } else { "" }, self.port)
    }
}
