//! The network of a run: a namespace for each member, one for the clients, and one for the bridge
//! between them. Nothing of it is in the namespace that the run was started in.

mod rules;

pub(super) use rules::Cut;

use crate::tools;
use anyhow::Context as _;
use drystone_cluster::until_signalled;
use parking_lot::Mutex;
use rules::{Addresses, ruleset};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::fs::File;
use std::net::Ipv4Addr;
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// Where `ip netns` keeps its names.
const NAMES: &str = "/run/netns";
/// The first three numbers of every address. The namespaces have no other link.
const SUBNET: [u8; 3] = [10, 101, 7];
/// The clients' last number; members' begin with [`FIRST_MEMBER`].
const CLIENTS: u8 = 2;
const FIRST_MEMBER: u8 = 11;
const MEMBERS_MAX: u8 = 8;
/// Threads of the clients' runtime.
const CLIENT_THREADS: usize = 2;

/// Creates a network, and runs `work` among its clients. Blocks its thread.
pub(super) fn inside<T: Send>(
    members: usize,
    work: impl AsyncFnOnce(Arc<Network>) -> anyhow::Result<T> + Send,
) -> anyhow::Result<T> {
    static NETWORKS: AtomicU32 = AtomicU32::new(0);
    let number = NETWORKS.fetch_add(1, Ordering::Relaxed);
    let network =
        Network::create(format!("drystone-chaos-{}-{number}", std::process::id()), members)?;

    // The threads of the clients live in the clients' namespace, this thread among them.
    let run = move || {
        network.enter_as_client()?;
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(CLIENT_THREADS)
            .enable_all()
            .build()
            .context("cannot make a runtime")?;
        runtime.block_on(until_signalled(work(Arc::new(network))))
    };
    std::thread::scope(|scope| scope.spawn(run).join()).ok().context("the run panicked")?
}

/// The addresses that members begin with.
pub(super) fn member_addresses() -> impl Iterator<Item = Ipv4Addr> {
    (FIRST_MEMBER..FIRST_MEMBER + MEMBERS_MAX).map(address)
}

fn address(last: u8) -> Ipv4Addr {
    Ipv4Addr::new(SUBNET[0], SUBNET[1], SUBNET[2], last)
}

/// The namespaces of one run. They are deleted when this is dropped.
#[derive(Debug)]
pub(crate) struct Network {
    /// The prefix of all names.
    prefix: String,
    made: Vec<String>,
    addresses: Addresses,
    cuts: Mutex<Vec<(usize, Cut)>>,
}

impl Network {
    /// Creates the namespaces and connects them. `prefix` is unique to this run.
    fn create(prefix: String, members: usize) -> anyhow::Result<Network> {
        let addresses = Addresses {
            members: member_addresses().take(members).collect(),
            clients: address(CLIENTS),
        };
        let mut network = Network { prefix, made: Vec::new(), addresses, cuts: Mutex::default() };
        network.connect(members).context("network namespaces do not work here")?;
        Ok(network)
    }

    fn connect(&mut self, members: usize) -> anyhow::Result<()> {
        let bridge = self.add("bridge")?;
        tools::run(["ip", "-n", &bridge, "link", "add", "br0", "type", "bridge"])?;
        tools::run(["ip", "-n", &bridge, "link", "set", "br0", "up"])?;
        let clients = self.add("clients")?;
        plug(&bridge, &clients, "clients", self.addresses.clients)?;
        for n in 0..members {
            let member = self.add(&n.to_string())?;
            plug(&bridge, &member, &format!("member{n}"), self.addresses.members[n])?;
            self.filter(n)?;
        }
        Ok(())
    }

    fn add(&mut self, what: &str) -> anyhow::Result<String> {
        let name = self.name(what);
        tools::run(["ip", "netns", "add", &name])?;
        self.made.push(name.clone());
        Ok(name)
    }

    fn name(&self, what: &str) -> String {
        format!("{}-{what}", self.prefix)
    }

    /// `None` if the host has no namespace.
    pub(crate) fn ip(&self, host: usize) -> Option<Ipv4Addr> {
        self.addresses.members.get(host).copied()
    }

    /// Gives a host one more address, after the `last` that it got.
    pub(crate) fn add_ip(&self, host: usize, last: Ipv4Addr) -> anyhow::Result<Ipv4Addr> {
        let ip = Ipv4Addr::from_bits(last.to_bits() + u32::from(MEMBERS_MAX));
        let (namespace, address) = (self.name(&host.to_string()), format!("{ip}/24"));
        tools::run(["ip", "-n", &namespace, "addr", "add", &address, "dev", "eth0"]).map(|_| ip)
    }

    /// The command prefix that runs a program in a member's namespace, with the caller's mounts.
    pub(crate) fn launcher(&self, host: usize) -> Vec<String> {
        let net = format!("--net={NAMES}/{}", self.name(&host.to_string()));
        vec!["nsenter".into(), net]
    }

    /// Moves the calling thread into the clients' namespace, and with it the threads that it starts.
    fn enter_as_client(&self) -> anyhow::Result<()> {
        let path = format!("{NAMES}/{}", self.name("clients"));
        let file = File::open(&path).with_context(|| format!("cannot open {path}"))?;
        move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network))
            .with_context(|| format!("cannot enter {path}"))
    }

    /// Begins a fault.
    pub(crate) fn cut(&self, host: usize, cut: Cut) -> anyhow::Result<()> {
        // A plan cannot know whether the peer that it names will be the leader that it hits.
        let next = Cut::Between((host + 1) % self.addresses.members.len());
        self.cuts.lock().push((host, if cut == Cut::Between(host) { next } else { cut }));
        self.filter_all()
    }

    /// Ends the faults of a host.
    pub(crate) fn restore(&self, host: usize) -> anyhow::Result<()> {
        let ended = self.cuts.lock().extract_if(.., |it| it.0 == host).count();
        if ended > 0 { self.filter_all() } else { Ok(()) }
    }

    /// Ends all faults.
    pub(crate) fn restore_all(&self) -> anyhow::Result<()> {
        self.cuts.lock().clear();
        self.filter_all()
    }

    /// The pairs of hosts whose link has a fault.
    pub(crate) fn cuts(&self) -> Vec<(usize, usize)> {
        let mut links = Vec::new();
        for (host, cut) in self.cuts.lock().iter().copied() {
            let others =
                (0..self.addresses.members.len()).filter(|it| *it != host && cut.affects(*it));
            links.extend(others.map(|other| (host, other)));
        }
        links
    }

    fn filter_all(&self) -> anyhow::Result<()> {
        (0..self.addresses.members.len()).try_for_each(|host| self.filter(host))
    }

    fn filter(&self, host: usize) -> anyhow::Result<()> {
        let rules = ruleset(host, &self.cuts.lock(), &self.addresses);
        let launcher = self.launcher(host);
        let args = launcher.iter().map(String::as_str).chain(["nft", "-f", "-"]);
        tools::feed(args, &rules).map(drop)
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // The links go with the namespaces that hold them.
        for name in self.made.drain(..).rev() {
            if let Err(error) = tools::run(["ip", "netns", "del", &name]) {
                eprintln!("chaos: {name} is left behind: {error:#}");
            }
        }
    }
}

/// Connects a namespace to the bridge.
fn plug(bridge: &str, namespace: &str, port: &str, address: Ipv4Addr) -> anyhow::Result<()> {
    let link = ["link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", namespace];
    tools::run(["ip", "-n", bridge].into_iter().chain(link))?;
    tools::run(["ip", "-n", bridge, "link", "set", port, "master", "br0", "up"])?;
    let address = format!("{address}/24");
    tools::run(["ip", "-n", namespace, "addr", "add", &address, "dev", "eth0"])?;
    tools::run(["ip", "-n", namespace, "link", "set", "eth0", "up"])?;
    tools::run(["ip", "-n", namespace, "link", "set", "lo", "up"]).map(drop)
}
