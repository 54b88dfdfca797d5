//! The machine as a member sees it: the speed of its disk, its IP address, and its `/etc/hosts`.

use super::cluster::Operator;
use super::network::Network;
use super::node::free_address;
use crate::tools;
use anyhow::Context as _;
use drystone_cluster::Stop;
use std::fs;
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::time::Duration;
use tempfile::TempDir;

/// Runs a command with the file `$0` as its `/etc/hosts`. It needs a mount namespace of its own.
const WITH_HOSTS: &str = r#"mount --bind "$0" /etc/hosts && exec "$@""#;

/// Compiles the fault injectors into a new directory.
pub(super) fn compile_injectors() -> anyhow::Result<TempDir> {
    let dir = tempfile::tempdir().context("cannot make a temporary directory")?;
    let compile = |name: &str, flags: &[&str], source: &str| {
        let output = dir.path().join(name);
        let args = [&["cc", "-x", "c", "-o", tools::path_arg(&output)?, "-"], flags].concat();
        tools::feed(args, source).map(drop)
    };
    compile("bad_sector.so", &["-shared", "-fPIC"], include_str!("bad_sector.c"))?;
    compile("slow_disk", &["-pthread"], include_str!("slow_disk.c"))?;
    Ok(dir)
}

fn host_name(n: usize) -> String {
    format!("m{n}.members.test")
}

impl Operator {
    /// The command that goes before member `n`'s own, and its IP address.
    pub(super) fn host(&self, n: usize) -> (Vec<String>, Ipv4Addr) {
        match self.setup.network.as_ref().and_then(|it| Some((it.launcher(n), it.ip(n)?))) {
            Some((enter, ip)) => ([enter, self.launcher(n)].concat(), ip),
            None => (self.launcher(n), Ipv4Addr::LOCALHOST),
        }
    }

    pub(super) fn network(&self) -> anyhow::Result<&Network> {
        self.setup.network.as_deref().context("the members have no network of their own")
    }

    fn launcher(&self, n: usize) -> Vec<String> {
        let Some(injectors) = &self.setup.injectors else { return Vec::new() };
        let injectors = injectors.display();

        let mut launcher = Vec::new();
        if self.setup.options.has_host_names {
            let hosts = self.path("hosts");
            launcher.extend(["unshare", "-m", "sh", "-c", WITH_HOSTS, &hosts].map(str::to_owned));
        }
        if self.setup.options.has_slow_disks || self.setup.options.is_sweep {
            launcher.extend([format!("{injectors}/slow_disk"), self.delay_path(n)]);
        }
        launcher.extend(["env".to_owned(), format!("LD_PRELOAD={injectors}/bad_sector.so")]);
        launcher
    }

    /// A peer URL of member `n`, with the member's name in place of the IP address if the plan uses names.
    pub(super) fn peer_url(&self, n: usize, address: &str) -> String {
        match address.rsplit_once(':') {
            Some((_, port)) if self.setup.options.has_host_names => {
                self.certificates.url(&format!("{}:{port}", host_name(n)))
            }
            _ => self.certificates.url(address),
        }
    }

    /// A peer URL of member `n` with another port.
    pub(super) fn new_peer_url(&self, n: usize) -> anyhow::Result<String> {
        Ok(self.peer_url(n, &free_address()?.replace("127.0.0.1", &self.nodes[n].ip.to_string())))
    }

    fn delay_path(&self, n: usize) -> String {
        self.path(&format!("sync-delay{n}"))
    }

    /// Delays every sync of a member from now on, also after a restart.
    pub(super) fn set_sync_delay(&mut self, n: usize, delay: Duration) -> anyhow::Result<()> {
        self.nodes[n].sync_delay = delay;
        fs::write(self.delay_path(n), delay.as_millis().to_string()).context("cannot set a delay")
    }

    pub(super) fn has_slow_disk(&self) -> bool {
        self.nodes.iter().any(|node| !node.sync_delay.is_zero())
    }

    /// Restarts a member at a new IP address, like a pod. Its name still resolves to the old one.
    pub(super) async fn change_ip(&mut self, n: usize) -> anyhow::Result<()> {
        self.nodes[n].stop(Stop::Terminate).await?;
        self.nodes[n].ip = self.network()?.add_ip(n, self.nodes[n].ip)?;
        self.start(n)
    }

    /// Makes a member's name resolve to its current address.
    pub(super) fn publish_ip(&mut self, n: usize) -> anyhow::Result<()> {
        self.nodes[n].published_ip = self.nodes[n].ip;

        // Overwritten in place with lines of a fixed width, so that no lookup misses a name.
        let mut file = fs::File::options()
            .create(true)
            .write(true)
            .truncate(false)
            .open(self.path("hosts"))?;
        for (n, node) in self.nodes.iter().enumerate() {
            file.write_all(format!("{:<15} {}\n", node.published_ip, host_name(n)).as_bytes())?;
        }
        Ok(())
    }
}
