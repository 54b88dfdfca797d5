//! Moves and copies of data directories, as deployment tools and public guides do them.

use super::cluster::Operator;
use super::files;
use super::plan::{Moment, Source};
use super::property::Property;
use drystone_api::etcdserverpb as pb;
use drystone_cluster::Stop;
use std::time::Duration;

/// Together enough for a log to start new segments and drop old ones.
const FILLER_ENTRIES: usize = 80;
const FILLER_BYTES: usize = 250_000;
/// More than `--snapshot-count`, so that members truncate their logs.
const WRITES_BETWEEN_PASSES: usize = 60;
const WRITES_BETWEEN_SNAPSHOTS: usize = 20;
/// How long a process keeps running after its directory was moved.
const LINGER: Duration = Duration::from_secs(1);

impl Operator {
    /// Renames the data directory, and restarts the member with the new `--data-dir`.
    pub(super) async fn move_directory(&mut self, n: usize, moment: Moment) -> anyhow::Result<()> {
        let from = self.nodes[n].data_dir();
        let to = self.nodes[n].beside(if from.ends_with("data") { "moved" } else { "data" });
        self.stop_and_move(&[n], moment, |_, _| files::replace(&from, &to)).await?;

        let node = &mut self.nodes[n];
        node.process.replace(&node.program, to);
        self.start(n)
    }

    async fn stop_and_move(
        &mut self,
        members: &[usize],
        moment: Moment,
        move_files: impl Fn(&Operator, usize) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        for n in members.iter().copied() {
            match moment {
                Moment::AfterExit => self.nodes[n].stop(Stop::Terminate).await?,
                // The process may exit when it notices the move.
                Moment::BeforeExit => self.nodes[n].next_start = None,
            }
            move_files(self, n)?;
        }

        self.wait(LINGER).await?;
        for n in members {
            self.nodes[*n].stop(Stop::Terminate).await?;
        }
        Ok(())
    }

    /// Restores all members by swapping their `member` directories, and then rolls that back. Both
    /// sets of directories must serve, and the old one must have every acknowledged write.
    pub(super) async fn swap_directories(&mut self, moment: Moment) -> anyhow::Result<()> {
        let members = self.members();
        self.update_initial_urls();
        for n in &members {
            self.restore_into(*n, Source::Snapshot, &self.nodes[*n].beside("restored"), &[])
                .await?;
        }

        self.stop_and_move(&members, moment, |operator, n| {
            let node = &operator.nodes[n];
            let member = node.data_dir().join("member");
            files::replace(&member, &node.beside("aside"))?;
            files::replace(&node.beside("restored").join("member"), &member)
        })
        .await?;
        self.give_up_cluster().await?;
        self.start_restored(self.backup.oldest..=self.backup.newest).await?;

        self.note("the restore is rolled back");
        self.kill_at_once(&members).await?;
        self.history += 1;
        for n in members.iter().copied() {
            let node = &self.nodes[n];
            files::replace(&node.beside("aside"), &node.data_dir().join("member"))?;
            self.forget_harm(n);
            self.start(n)?;
        }
        self.restart_load();
        self.until_writes_go_on().await.map_err(|error| Property::LastCopy.broken_by(error))
    }

    /// Copies the directory while the member runs and again after it has stopped, and starts the
    /// copy. That has every current file, and also those that were deleted between the passes.
    pub(super) async fn copy_in_two_passes(&mut self, n: usize) -> anyhow::Result<()> {
        let from = self.nodes[n].data_dir();
        let to = self.nodes[n].beside("new-disk");
        files::rsync(&from, &to)?;

        self.fill_log(n).await?;
        self.nodes[n].stop(Stop::Terminate).await?;

        files::rsync(&from, &to)?;
        files::replace(&to, &from)?;
        self.start(n)
    }

    /// Writes more than a short log keeps. The store hardly grows: each large put is in the branch that is not taken.
    pub(super) async fn fill_log(&mut self, n: usize) -> anyhow::Result<()> {
        let value = vec![1; FILLER_BYTES].into();
        let put = pb::PutRequest { key: "filler".into(), value, ..Default::default() };
        let put = pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) };
        let txn = pb::TxnRequest { failure: vec![put], ..Default::default() };

        for _ in 0..FILLER_ENTRIES {
            let send = async |it: &mut Operator| Ok(it.clients.of(n).txn(txn.clone()).await?);
            self.until("a transaction", send).await?;
        }
        self.write_through(n, WRITES_BETWEEN_PASSES).await
    }

    /// Snapshots the volumes one after the other with writes in between, beginning with `first`.
    /// Then all members go back to their snapshots and start together.
    pub(super) async fn restore_volume_snapshots(&mut self, first: usize) -> anyhow::Result<()> {
        let mut members = self.members();
        members.rotate_left(first);
        let dir = self.dir.clone();
        let snapshot = |n: usize| dir.join(format!("volume-snapshot{n}"));

        // A snapshot could revive a write in flight that the ledger has since seen replaced.
        self.load.shutdown().await;
        for n in members.iter().copied() {
            self.write_through(n, WRITES_BETWEEN_SNAPSHOTS).await?;
            let freeze = self.nodes[n].volume()?.freeze().await?;
            files::copy(&self.nodes[n].data_dir(), &snapshot(n))?;
            drop(freeze);
        }

        self.give_up_cluster().await?;
        for n in members {
            files::copy(&snapshot(n), &self.nodes[n].data_dir())?;
        }
        self.start_restored(self.backup.oldest..=self.clients.newest()).await?;
        self.begin_history().await
    }
}
