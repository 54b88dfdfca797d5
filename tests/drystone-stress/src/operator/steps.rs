//! Does the steps of a plan.
//!
//! No system can keep a write whose every copy the operator takes away unnoticed. So a step that
//! makes a member forget entries is done only when all others are intact and have those entries, and is
//! left out otherwise. Damage that a checksum shows, and restores, need no such care.

use super::clients::CALL_MAX;
use super::cluster::Operator;
use super::files;
use super::node::{Data, MissingFile};
use super::plan::{Damage, Fault, File, FileFault, Mistake, Order, Source, Step, Task, Who};
use super::property::Property;
use drystone_api::etcdserverpb as pb;
use drystone_cluster::Stop;
use std::io::ErrorKind;
use std::time::Duration;
use tokio::time::Instant;

/// For how long the other members may take to go on without one.
const WITHOUT_MAX: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(100);

impl Operator {
    pub(super) async fn steps(&mut self, steps: &[Step]) -> anyhow::Result<()> {
        for step in steps {
            self.step(*step).await?;
        }
        Ok(())
    }

    pub(super) async fn step(&mut self, step: Step) -> anyhow::Result<()> {
        if !matches!(step, Step::Wait(_)) {
            self.just_damaged = None;
        }
        // etcd's procedures rewrite the flags of the first member. Drystone's commands do not.
        if !matches!(step, Step::Task(_) | Step::OnSecond(_) | Step::Recover) {
            self.nodes[0].initial_cluster = None;
        }
        self.supervise()?;
        self.note(format!("{step:?}"));

        let since = self.begun.elapsed();
        let revision = self.clients.newest();
        self.clients.state().needed_revision = revision;
        self.perform(step).await.map_err(|error| Property::ManualWorks.broken_by(error))?;
        self.record_conditions(since);
        Ok(())
    }

    async fn perform(&mut self, step: Step) -> anyhow::Result<()> {
        let victims = self.find_all(step.who().unwrap_or(Who::Member(0))).await;
        let n = victims[0];
        if step.who() == Some(Who::Leader) {
            self.note(format!("that is member {n}"));
        }
        if let Some(reason) = self.obstacle(step, n) {
            self.note(format!("left out: {reason}"));
            return Ok(());
        }
        match step {
            Step::Wait(time) => {
                self.wait(time).await?;
                self.check_repair().await
            }
            Step::Probe => Ok(()),
            Step::MoveLeader(_) => {
                if let Err(error) = self.move_leader(n).await {
                    self.note(format!("refused: {error:#}"));
                }
                Ok(())
            }
            Step::ChangePeerUrl(_) => self.change_peer_url(n).await,
            Step::Replace(_) => self.replace(&[n]).await,
            Step::RestoreAll(source) => {
                // The archive gets some time to reach the backup's moment, and the cluster to leave it.
                self.wait(Duration::from_secs(3)).await?;
                self.restore_all(source).await
            }
            Step::VisitEtcd(_, life) => self.visit_etcd(n, life).await,
            Step::MoveDirectory(_, moment) => self.move_directory(n, moment).await,
            Step::SwapDirectories(moment) => self.swap_directories(moment).await,
            Step::CopyInTwoPasses(_) => self.copy_in_two_passes(n).await,
            Step::RestoreVolumeSnapshots(_) => self.restore_volume_snapshots(n).await,
            Step::Fault(_, fault) => self.inject(&victims, fault).await,
            Step::Restart(_, how) => {
                self.inject(&victims, Fault::Stop(how)).await?;
                victims.into_iter().try_for_each(|n| self.start(n))
            }
            Step::ChangeIp(_) => self.change_ip(n).await,
            Step::Resume(_) => {
                for n in victims {
                    self.resume(n).await?;
                }
                Ok(())
            }
            Step::Damage(_, damage) => self.damage(n, damage).await,
            Step::Mistake(_, mistake) => self.mistake(n, mistake).await,
            Step::Wipe(_) => self.roll_back(n, Operator::wipe).await,
            Step::CopyDirectory(_) => self.copy_directory(n).await,
            Step::PutCopyBack(_) => self.roll_back(n, Operator::put_copy_back).await,
            Step::ForkByCopies(_) => self.fork_by_copies(n).await,
            Step::ForeignDirectory(_) => self.foreign_directory(n).await,
            Step::RestoreSome(_, count, source) => self.restore_some(n, count, source).await,
            Step::Drill(time) => self.drill(time).await,
            Step::Task(order) => Box::pin(self.task(order)).await,
            Step::OnSecond(order) => Box::pin(self.on_second(order)).await,
            Step::Gray(step) => Box::pin(self.gray(step)).await,
            Step::Diagnose(what) => Box::pin(self.diagnose(what)).await,
            Step::Outrun(_) => self.fill_log(self.others(n)[0]).await,
            Step::Recover => self.recover().await,
        }
    }

    /// Why a step makes no sense now.
    fn obstacle(&self, step: Step, n: usize) -> Option<&'static str> {
        let is_alone = self.members().len() == 1;
        match step {
            Step::VisitEtcd(..) | Step::Mistake(_, Mistake::Etcd) if self.setup.etcd.is_none() => {
                Some("there is no etcd")
            }
            Step::Drill(_) if self.setup.is_baseline => Some("etcd has no archive"),
            Step::Task(_) | Step::OnSecond(_) if self.setup.is_baseline => {
                Some("etcd has no such command")
            }
            Step::Outrun(_)
            | Step::Replace(_)
            | Step::Task(Order {
                task:
                    Task::Join(..) | Task::Replace(..) | Task::RiskQuorum(_) | Task::LoseQuorum(..),
                ..
            }) if is_alone => Some("there is no other member"),
            Step::ForkByCopies(_) if self.intact() != self.members() => Some("a member is harmed"),
            Step::Damage(..) | Step::Wipe(_) | Step::CopyDirectory(_) | Step::PutCopyBack(_)
                if self.nodes[n].data != Data::Intact =>
            {
                Some("its data is harmed already")
            }
            _ => None,
        }
    }

    /// Notes what was done to a member's data.
    fn harm(&mut self, n: usize, data: Data) {
        self.nodes[n].data = data;
        // A member without usable data cannot know which of two clusters at the same URLs is its own.
        if self.nodes.iter().any(|node| node.data == Data::Restored) {
            for n in (0..self.nodes.len()).filter(|n| self.nodes[*n].data != Data::Intact) {
                self.clients.set_restored_from(n, Some(self.backup.oldest));
            }
        }
    }

    async fn mistake(&mut self, n: usize, mistake: Mistake) -> anyhow::Result<()> {
        self.nodes[n].stop(Stop::Terminate).await?;
        self.nodes[n].mistake = Some(mistake);
        files::remove(&self.nodes[n].beside("wal"))?;
        // It finds no log there, and may replace itself by a member whose log is in that place.
        if mistake == Mistake::WalDir && self.setup.options.auto_join {
            let data =
                if self.nodes[n].data == Data::Restored { Data::Restored } else { Data::Outdated };
            self.harm(n, data);
        }
        self.start(n)
    }

    /// Whether all members but the stopped `n` are intact, and have all that `n` has acknowledged.
    async fn others_have_all(&mut self, n: usize) -> anyhow::Result<bool> {
        let others = self.others(n);
        let until = Instant::now() + WITHOUT_MAX;
        let mut have_all = !others.is_empty() && others.iter().all(|it| self.intact().contains(it));
        for other in others {
            // A member that acknowledges a write has applied the log up to it.
            while have_all && self.clients.write(other, &self.clients.of(other)).await.is_err() {
                self.wait(POLL).await?;
                have_all = Instant::now() < until;
            }
        }
        if !have_all {
            self.note("left out: it may have the only copy of a write");
        }
        Ok(have_all)
    }

    async fn damage(&mut self, n: usize, damage: Damage) -> anyhow::Result<()> {
        self.nodes[n].thaw()?;
        if let Some(how) = damage.stop {
            self.nodes[n].stop(how).await?;
        }
        let shortens_log = damage.file == File::Log
            && (damage.fault == FileFault::Cut
                || damage.fault == FileFault::Missing && self.members().len() > 1);
        if !shortens_log || self.others_have_all(n).await? {
            self.damage_file(n, damage)?;
        }
        self.start(n)?;
        if damage.stop.is_none() {
            // A hash reads the values from the disk. The member may refuse.
            let _ = self.clients.of(n).hash_kv(pb::HashKvRequest { revision: 0 }).await;
        }
        Ok(())
    }

    fn damage_file(&mut self, n: usize, damage: Damage) -> anyhow::Result<()> {
        let data_dir = self.nodes[n].data_dir();
        let Some(path) = files::choose(&data_dir, damage) else {
            self.note("left out: there is no such file");
            return Ok(());
        };
        match files::damage(&path, damage, &self.nodes[n].beside("missing")) {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::StorageFull) => {
                self.note(format!("left out: {error}"));
                return Ok(());
            }
            done => done?,
        }
        self.note(format!("that is {}", path.strip_prefix(&self.dir)?.display()));
        let is_repairable = match damage.file {
            File::Log => damage.fault == FileFault::Flipped,
            File::LargestTable | File::Table => {
                matches!(damage.fault, FileFault::Flipped | FileFault::BadSector)
            }
            File::Catalogue | File::Other => false,
        };
        self.harm(n, if is_repairable { Data::Repairable } else { Data::Harmed });
        self.nodes[n].store_bytes = files::store_bytes(&data_dir);
        if damage.fault == FileFault::Missing && damage.stop.is_some() {
            self.nodes[n].missing = Some(MissingFile { path, answers: self.clients.answers(n) });
        }
        self.just_damaged = Some(n);
        Ok(())
    }

    async fn copy_directory(&mut self, n: usize) -> anyhow::Result<()> {
        let node = &mut self.nodes[n];
        node.stop(Stop::Terminate).await?;
        node.drain()?;
        files::copy(&node.data_dir(), &node.beside("copy"))?;
        self.start(n)
    }

    async fn roll_back(
        &mut self,
        n: usize,
        how: fn(&mut Operator, usize) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        self.nodes[n].stop(Stop::Kill).await?;
        if self.others_have_all(n).await? {
            how(self, n)?;
        }
        self.start(n)
    }

    /// Removes the directory of a stopped member, whatever the others have.
    pub(super) fn wipe(&mut self, n: usize) -> anyhow::Result<()> {
        self.harm(n, Data::Outdated);
        files::remove(&self.nodes[n].data_dir())
    }

    /// Gives a stopped member the copy of its directory, whatever the others have.
    pub(super) fn put_copy_back(&mut self, n: usize) -> anyhow::Result<()> {
        self.harm(n, Data::Outdated);
        files::replace(&self.nodes[n].beside("copy"), &self.nodes[n].data_dir())
    }

    async fn fork_by_copies(&mut self, current: usize) -> anyhow::Result<()> {
        let copied = self.others(current);
        for n in self.members() {
            self.resume(n).await?;
        }
        for n in &copied {
            self.copy_directory(*n).await?;
        }
        // A write that the copies lack.
        self.write_through(current, 1).await?;
        self.nodes[current].stop(Stop::Terminate).await?;
        self.kill_at_once(&copied).await?;
        for n in &copied {
            self.put_copy_back(*n)?;
            self.harm(*n, Data::Restored);
        }
        // The ledger has one history, so none of its writes may reach the copies. They get a lease.
        self.wait(CALL_MAX).await?;
        copied.iter().try_for_each(|n| self.start(*n))?;
        let request = pb::LeaseGrantRequest { ttl: 60, id: 0 };
        let grant =
            async |it: &mut Operator| Ok(it.clients.of(copied[0]).lease_grant(request).await?);
        self.until("a lease from the copies", grant).await?;
        self.start(current)
    }

    async fn foreign_directory(&mut self, n: usize) -> anyhow::Result<()> {
        self.nodes[n].stop(Stop::Kill).await?;
        self.nodes[n].drain()?;
        self.harm(n, Data::Restored);
        let token = ["--initial-cluster-token=foreign"];
        self.restore_into(n, Source::Snapshot, &self.nodes[n].data_dir(), &token).await?;
        self.start(n)
    }

    async fn restore_some(
        &mut self,
        first: usize,
        count: usize,
        from: Source,
    ) -> anyhow::Result<()> {
        let members: Vec<usize> = (first..first + count).map(|n| n % self.nodes.len()).collect();
        self.restore(&members, from).await?;
        members.iter().for_each(|n| self.harm(*n, Data::Restored));
        members.into_iter().try_for_each(|n| self.start(n))
    }
}
