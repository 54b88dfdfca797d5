//! Injects the faults of processes, links and disks, and ends them.

use super::cluster::Operator;
use super::plan::Fault;
use crate::trace::{Syncs, Tracer};
use crate::volume::{Volume, cut_power};
use anyhow::ensure;
use drystone_cluster::Stop;
use rustix::process::Signal;
use std::time::Duration;
use tokio::time::Instant;

/// How long to wait for a member's next sync.
const SYNC_MAX: Duration = Duration::from_secs(6);
/// How long a member may keep running after one of its syncs has failed.
const EXIT_MAX: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(20);

impl Operator {
    /// Kills and power cuts hit all these members at the same instant.
    pub(super) async fn inject(&mut self, members: &[usize], fault: Fault) -> anyhow::Result<()> {
        self.clients.state().count(fault.name(), members.len() as u64);
        match fault {
            Fault::KILL => return self.kill_at_once(members).await,
            Fault::PowerCut => return self.cut_power(members).await,
            _ => {}
        }

        for n in members.iter().copied() {
            self.inject_into(n, fault).await?;
        }
        Ok(())
    }

    async fn inject_into(&mut self, n: usize, fault: Fault) -> anyhow::Result<()> {
        let node = &mut self.nodes[n];
        if fault.may_stop_member() {
            node.had_disk_fault = true;
            node.mend_disk().await?;
        }

        match fault {
            Fault::Stop(how) => node.stop(how).await,
            Fault::Pause => node.pause(),
            Fault::Cut(cut) => self.network()?.cut(n, cut),
            Fault::PowerCut => self.cut_power(&[n]).await,
            Fault::FailedSync => self.fail_sync(n).await,
            Fault::SlowDisk(delay) => self.set_sync_delay(n, delay),
            Fault::HungDisk => {
                node.freeze = Some(node.volume()?.freeze().await?);
                Ok(())
            }
            Fault::FullDisk(free_mib) => node.fill_but(free_mib << 20),
            Fault::ReadOnlyDisk => {
                node.is_read_only = true;
                node.volume()?.refuse_writes()
            }
        }
    }

    /// Ends all faults of a member and the mistakes of its flags, and starts it.
    pub(super) async fn resume(&mut self, n: usize) -> anyhow::Result<()> {
        self.set_sync_delay(n, Duration::ZERO)?;
        self.publish_ip(n)?;
        if let Some(network) = &self.setup.network {
            network.restore(n)?;
        }

        let node = &mut self.nodes[n];
        node.mend_disk().await?;
        if node.mistake.take().is_some() {
            node.stop(Stop::Kill).await?;
        }
        self.start(n)
    }

    pub(super) async fn kill_at_once(&mut self, members: &[usize]) -> anyhow::Result<()> {
        for n in members {
            self.nodes[*n].process.signal(Signal::KILL)?;
        }
        for n in members {
            self.nodes[*n].stop(Stop::Kill).await?;
        }
        Ok(())
    }

    async fn cut_power(&mut self, members: &[usize]) -> anyhow::Result<()> {
        // Freeing the space of a full disk would sync it, so that disk stays full.
        for n in members {
            if !self.nodes[*n].is_full || self.nodes[*n].freeze.is_some() {
                self.nodes[*n].mend_disk().await?;
            }
        }

        cut_power(members.iter().filter_map(|n| self.nodes[*n].volume.as_ref()))?;
        self.kill_at_once(members).await?;
        for n in members {
            self.nodes[*n].volume.iter_mut().try_for_each(Volume::remount)?;
        }
        Ok(())
    }

    async fn fail_sync(&mut self, n: usize) -> anyhow::Result<()> {
        let Some(pid) = self.nodes[n].process.pid() else { return Ok(()) };
        let runs = |it: &Operator| it.nodes[n].process.pid() == Some(pid);
        let tracer = match Tracer::attach(pid, Syncs::Fail, (&self.dir, &format!("member{n}"))) {
            Ok(tracer) => tracer,
            Err(error) => {
                // An earlier fault may have ended the process just now.
                self.wait(POLL).await?;
                return if runs(self) { Err(error) } else { Ok(()) };
            }
        };

        let begun = Instant::now();
        let limit = || if tracer.injected() > 0 { SYNC_MAX + EXIT_MAX } else { SYNC_MAX };
        while runs(self) && begun.elapsed() < limit() {
            self.wait(POLL).await?;
        }

        // The sync may have been one of the archive, which must not stop a member.
        let may_run = self.setup.is_baseline || self.setup.options.has_archive;
        let has_failed = tracer.detach() > 0;
        ensure!(may_run || !has_failed || !runs(self), "member {n} outlived a failed sync");
        Ok(())
    }
}
