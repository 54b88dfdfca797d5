//! The network of a run: a namespace for each member, one for the clients, and one for the bridge
//! between them. Nothing of it is in the namespace that the run was started in.

use super::rules::{Addresses, Cut, ruleset};
use crate::tools;
use anyhow::Context as _;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::fs::File;
use std::os::fd::AsFd as _;

/// Where `ip netns` keeps its names.
const NAMES: &str = "/run/netns";
/// The first three numbers of every address. The namespaces have no other link.
const SUBNET: &str = "10.101.7";
/// The clients' last number; members' begin with [`FIRST_MEMBER`].
const CLIENTS: usize = 2;
const FIRST_MEMBER: usize = 11;

/// The namespaces of one run. They are deleted when this is dropped.
#[derive(Debug)]
pub(crate) struct Network {
    /// The prefix of all names.
    prefix: String,
    made: Vec<String>,
    pub(crate) addresses: Addresses,
    cuts: Vec<Cut>,
}

impl Network {
    /// Creates the namespaces and connects them. `prefix` is unique to this run.
    pub(crate) fn create(prefix: &str, members: usize) -> anyhow::Result<Network> {
        let address = |n: usize| format!("{SUBNET}.{n}");
        let addresses = Addresses {
            members: (0..members).map(|n| address(FIRST_MEMBER + n)).collect(),
            clients: address(CLIENTS),
        };
        let mut network =
            Network { prefix: prefix.to_owned(), made: Vec::new(), addresses, cuts: Vec::new() };
        network.connect(members).context("network namespaces do not work here")?;
        Ok(network)
    }

    fn connect(&mut self, members: usize) -> anyhow::Result<()> {
        let bridge = self.add("bridge")?;
        tools::run(["ip", "-n", &bridge, "link", "add", "br0", "type", "bridge"])?;
        tools::run(["ip", "-n", &bridge, "link", "set", "br0", "up"])?;
        let clients = self.add("clients")?;
        let address = self.addresses.clients.clone();
        plug(&bridge, &clients, "clients", &address)?;
        for n in 0..members {
            let member = self.add(&n.to_string())?;
            let address = self.addresses.members[n].clone();
            plug(&bridge, &member, &format!("member{n}"), &address)?;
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

    /// The command prefix that runs a program in a member's namespace, with the caller's mounts.
    pub(crate) fn launcher(&self, host: usize) -> Vec<String> {
        let net = format!("--net={NAMES}/{}", self.name(&host.to_string()));
        vec!["nsenter".into(), net]
    }

    /// Moves the calling thread into the clients' namespace, and with it the threads that it starts.
    pub(crate) fn enter_as_client(&self) -> anyhow::Result<()> {
        let path = format!("{NAMES}/{}", self.name("clients"));
        let file = File::open(&path).with_context(|| format!("cannot open {path}"))?;
        move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network))
            .with_context(|| format!("cannot enter {path}"))
    }

    /// Begins a fault.
    pub(crate) fn cut(&mut self, cut: Cut) -> anyhow::Result<()> {
        self.cuts.push(cut);
        self.filter_all()
    }

    /// Ends a fault.
    pub(crate) fn restore(&mut self, cut: Cut) -> anyhow::Result<()> {
        if let Some(n) = self.cuts.iter().position(|other| *other == cut) {
            self.cuts.remove(n);
        }
        self.filter_all()
    }

    fn filter_all(&self) -> anyhow::Result<()> {
        (0..self.addresses.members.len()).try_for_each(|host| self.filter(host))
    }

    fn filter(&self, host: usize) -> anyhow::Result<()> {
        let rules = ruleset(host, &self.cuts, &self.addresses);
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
fn plug(bridge: &str, namespace: &str, port: &str, address: &str) -> anyhow::Result<()> {
    let link = ["link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", namespace];
    tools::run(["ip", "-n", bridge].into_iter().chain(link))?;
    tools::run(["ip", "-n", bridge, "link", "set", port, "master", "br0", "up"])?;
    let address = format!("{address}/24");
    tools::run(["ip", "-n", namespace, "addr", "add", &address, "dev", "eth0"])?;
    tools::run(["ip", "-n", namespace, "link", "set", "eth0", "up"])?;
    tools::run(["ip", "-n", namespace, "link", "set", "lo", "up"]).map(drop)
}
