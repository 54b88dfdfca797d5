//! The environment of a run: namespaces, file systems, and the members in them.

use super::network::Network;
use crate::state::RunState;
use crate::volume::{BYTES, Volume, cut_power};
use drystone_cluster::{Cluster, HarnessError, Launch, Place, Program, Stop, describe};
use rustix::process::Signal;
use std::path::{Path, PathBuf};

const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;

/// Namespaces and file systems. They are removed when this is dropped.
#[derive(Debug)]
pub(crate) struct Sandbox {
    pub(crate) network: Network,
    pub(crate) volumes: Vec<Volume>,
}

impl Sandbox {
    /// Creates them for `members`, with the file systems in `dir`. `prefix` is unique to this run.
    pub(crate) fn create(prefix: &str, members: usize, dir: &Path) -> anyhow::Result<Sandbox> {
        let network = Network::create(prefix, members)?;
        let volumes: anyhow::Result<Vec<Volume>> =
            (0..members).map(|n| Volume::create(dir, &format!("disk{n}"), BYTES)).collect();
        Ok(Sandbox { network, volumes: volumes? })
    }

    fn places(&self, dir: &Path) -> Vec<Place> {
        let place = |(n, address): (usize, &String)| Place {
            launcher: self.network.launcher(n),
            client_address: format!("{address}:{CLIENT_PORT}"),
            peer_address: format!("{address}:{PEER_PORT}"),
            data_dir: self.volumes[n].root().join("data"),
            log_path: dir.join(format!("member{n}.log")),
        };
        self.network.addresses.members.iter().enumerate().map(place).collect()
    }
}

/// Running members. Each has the number of its namespace and file system.
#[derive(Debug)]
pub(crate) struct Environment {
    // First, so that processes end before their file systems are unmounted.
    pub(crate) cluster: Cluster,
    pub(crate) sandbox: Sandbox,
    pub(crate) dir: PathBuf,
}

impl Environment {
    /// Starts a member on each file system, with logs in `dir`.
    pub(crate) async fn start(
        sandbox: Sandbox,
        program: &Program,
        launch: &Launch,
        dir: &Path,
    ) -> anyhow::Result<Environment> {
        let places = sandbox.places(dir);
        let cluster = Cluster::start_on(program, launch, places).await?;
        Ok(Environment { cluster, sandbox, dir: dir.to_owned() })
    }

    pub(crate) fn members(&self) -> usize {
        self.cluster.members().len()
    }

    pub(crate) fn name(&self, member: usize) -> &str {
        self.cluster.members()[member].name()
    }

    pub(crate) fn volume(&self, member: usize) -> &Volume {
        &self.sandbox.volumes[member]
    }

    pub(crate) fn signal(&self, members: &[usize], signal: Signal) -> Result<(), HarnessError> {
        members.iter().try_for_each(|member| self.cluster.members()[*member].signal(signal))
    }

    /// Kills members at once, and waits until they are gone.
    pub(crate) async fn kill(&mut self, members: &[usize], state: &RunState) -> anyhow::Result<()> {
        self.signal(members, Signal::KILL)?;
        for member in members {
            self.cluster.member_mut(*member).stop(Stop::Kill).await?;
            state.count_restart(*member);
        }
        Ok(())
    }

    /// Whether a member ended by itself: how, and whether it was with an exit code and not by a signal.
    pub(crate) fn ended(&mut self, member: usize, state: &RunState) -> Option<(String, bool)> {
        let status = self.cluster.member_mut(member).reap()?;
        state.count_restart(member);
        Some((describe(status), status.code().is_some_and(|code| code != 0)))
    }

    /// Starts these members, those of them that do not run.
    pub(crate) fn start_again(&mut self, members: &[usize]) -> Result<(), HarnessError> {
        for member in members {
            let member = self.cluster.member_mut(*member);
            if !member.is_running() {
                member.spawn()?;
            }
        }
        Ok(())
    }

    /// Cuts the power of members at the same instant, and unmounts their file systems.
    pub(crate) async fn power_off(
        &mut self,
        members: &[usize],
        state: &RunState,
    ) -> anyhow::Result<()> {
        cut_power(members.iter().map(|member| self.volume(*member)))?;
        self.kill(members, state).await?;
        members.iter().try_for_each(|member| self.sandbox.volumes[*member].unmount())
    }

    /// Mounts the file systems again and starts the members; how many journals had something to
    /// recover.
    pub(crate) fn power_on(&mut self, members: &[usize]) -> anyhow::Result<usize> {
        let mut recovered = 0;
        for member in members {
            recovered += usize::from(self.sandbox.volumes[*member].mount()?);
        }
        self.start_again(members)?;
        Ok(recovered)
    }

    /// Stops a member with a read-only file system, repairs that and starts the member.
    pub(crate) async fn repair(&mut self, member: usize, state: &RunState) -> anyhow::Result<()> {
        if self.cluster.members()[member].is_running() {
            self.kill(&[member], state).await?;
        }
        let volume = &mut self.sandbox.volumes[member];
        volume.unmount()?;
        volume.repair()?;
        volume.mount()?;
        self.start_again(&[member])?;
        Ok(())
    }
}
