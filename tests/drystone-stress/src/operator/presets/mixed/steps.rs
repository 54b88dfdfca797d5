//! What is done to the cluster. A step first gives members the kinds that it needs.

use super::fleet::Kind::{self, Drystone, Etcd};
use super::fleet::{Fleet, LOG_ENTRIES, MEMBERS};
use crate::operator::cluster::Operator;
use crate::operator::node::WAIT_MAX;
use crate::operator::plan::Fault;
use anyhow::{Context as _, ensure};
use drystone_cluster::Stop;
use rand::RngExt as _;
use rand::seq::SliceRandom as _;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How often a member's output is read while a kill waits for its moment.
const POLL: Duration = Duration::from_millis(10);
/// The file with which a conversion shuts etcd out, and the folder of etcd's log afterwards.
const SWITCHED: [&str; 2] = ["member/wal/ffffffffffffffff-ffffffffffffffff.wal", "member/wal/etcd"];

#[derive(Clone, Copy, Debug)]
enum Step {
    /// In place.
    Become(Kind),
    KillConversion {
        then: Kind,
    },
    Replace(Kind),
    Snapshot {
        from: Kind,
        to: Kind,
        kill: Option<End>,
    },
    /// Hits a leader of that kind, or else any member.
    Fault(Option<Kind>, Fault),
    KillAll,
    FinishAndReopen,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Sender,
    Receiver,
}

fn all_steps() -> Vec<Step> {
    let mut steps = vec![Step::KillAll, Step::FinishAndReopen];
    for kind in [None, Some(Etcd), Some(Drystone)] {
        steps.extend([Fault::KILL, Fault::Pause].map(|fault| Step::Fault(kind, fault)));
    }
    for (kind, to) in [(Etcd, Drystone), (Drystone, Etcd)] {
        steps.extend([
            Step::Become(kind),
            Step::Replace(kind),
            Step::KillConversion { then: kind },
        ]);
        let kills = [None, Some(End::Sender), Some(End::Receiver)];
        steps.extend(kills.map(|kill| Step::Snapshot { from: kind, to, kill }));
    }
    steps
}

/// Does steps for that long, each once before any again.
pub(super) async fn run(fleet: &mut Fleet<'_>, time: Duration) -> anyhow::Result<()> {
    let until = Instant::now() + time;
    // Timing changes how many numbers a step draws.
    let mut random = fleet.random.clone();
    while Instant::now() < until {
        let mut steps = all_steps();
        steps.shuffle(&mut random);
        for step in steps.into_iter().take_while(|_| Instant::now() < until) {
            fleet.wait_up_to(2_000).await;
            fleet.step(step).await.with_context(|| format!("in {step:?}"))?;
            fleet.verify().await.with_context(|| format!("after {step:?}"))?;
        }
    }
    Ok(())
}

impl Fleet<'_> {
    async fn step(&mut self, step: Step) -> anyhow::Result<()> {
        let any = self.random.random_range(0..MEMBERS);
        match step {
            Step::Become(kind) => {
                let n = self.one_of(if kind == Etcd { Drystone } else { Etcd }, None).await?;
                self.change(n, kind).await
            }
            Step::KillConversion { then } => self.kill_conversion(then).await,
            Step::Replace(kind) => self.replace(any, kind).await,
            Step::Snapshot { from, to, kill } => self.snapshot(from, to, kill).await,
            Step::Fault(Some(kind), fault) => {
                let n = self.one_of(kind, None).await?;
                self.lead(n).await?;
                self.wait_up_to(2_000).await;
                self.hit(&[n], fault, &format!("{kind:?} as leader")).await
            }
            Step::Fault(None, fault) => self.hit(&[any], fault, "any member").await,
            Step::KillAll => self.hit(&self.operator.members(), Fault::KILL, "all members").await,
            Step::FinishAndReopen => self.finish_and_reopen().await,
        }
    }

    async fn wait_up_to(&mut self, millis: u64) {
        sleep(Duration::from_millis(self.random.random_range(0..millis))).await;
    }

    /// Spreads kills over work that takes 20 ms on one machine and a second on another.
    async fn wait_a_moment(&mut self) {
        let millis = 16 << self.random.random_range(0..7);
        self.wait_up_to(millis).await;
    }

    /// Stops a member by either signal, and names that.
    async fn stop_somehow(&mut self, n: usize) -> anyhow::Result<&'static str> {
        let ways = [(Stop::Kill, "SIGKILL"), (Stop::Terminate, "SIGTERM")];
        let (how, name) = ways[self.random.random_range(0..ways.len())];
        self.stop(n, how).await.map(|()| name)
    }

    /// A member of that kind; one is changed if there is none.
    async fn one_of(&mut self, kind: Kind, except: Option<usize>) -> anyhow::Result<usize> {
        let mut members: Vec<usize> = (0..MEMBERS).filter(|n| Some(*n) != except).collect();
        members.shuffle(&mut self.random);
        members.sort_by_key(|n| self.kind(*n) != kind);
        self.change(members[0], kind).await.map(|()| members[0])
    }

    /// Converts or exports a member, unless it is of that kind.
    async fn change(&mut self, n: usize, kind: Kind) -> anyhow::Result<()> {
        if self.kind(n) == kind {
            return Ok(());
        }
        let signal = self.stop_somehow(n).await?;
        if kind == Etcd {
            self.operator.export_in_place(n).await?;
        }
        self.start(n, kind)?;
        self.count(n, format!("changed to {kind:?} in place after {signal}"));
        self.verify().await.map(drop)
    }

    /// Waits until the member has logged one of these; false if it serves without.
    async fn logs(&mut self, n: usize, texts: &[&str]) -> anyhow::Result<bool> {
        let clients = self.operator.clients.clone();
        let serves = async {
            while clients.read(n).await.is_err() {
                sleep(POLL * 20).await;
            }
        };
        let mut serves = std::pin::pin!(timeout(WAIT_MAX, serves));
        while !self.has_logged(n, texts)? && timeout(POLL, &mut serves).await.is_err() {
            self.operator.supervise()?;
        }
        self.has_logged(n, texts)
    }

    fn has_logged(&self, n: usize, texts: &[&str]) -> anyhow::Result<bool> {
        self.output(n).map(|output| texts.iter().any(|text| output.contains(text)))
    }

    async fn kill_conversion(&mut self, then: Kind) -> anyhow::Result<()> {
        let n = self.one_of(Etcd, None).await?;
        self.stop_somehow(n).await?;
        self.start(n, Drystone)?;
        ensure!(
            self.logs(n, &["converting an etcd data directory"]).await?,
            "no conversion begins"
        );
        self.wait_a_moment().await;
        self.stop(n, Stop::Kill).await?;
        let (when, then) = if self.has_logged(n, &["converted the data directory"])? {
            ("after its end", Drystone)
        } else if SWITCHED.iter().any(|path| self.member(n).data_dir().join(path).exists()) {
            ("while it moved files", Drystone)
        } else {
            ("while it copied", then)
        };
        self.count(n, format!("conversion killed {when}, then {then:?} started"));
        self.start(n, then)
    }

    async fn lead(&mut self, n: usize) -> anyhow::Result<()> {
        let from = self.operator.until_there_is_a_leader().await?;
        if from == n {
            return Ok(());
        }
        self.operator.until("the leader to move", async |it| it.move_leader(n).await).await?;
        self.count(n, format!("leader moved from {:?} to {:?}", self.kind(from), self.kind(n)));
        Ok(())
    }

    /// Keeps a member away until the leader has dropped the entries that it needs.
    async fn snapshot(&mut self, from: Kind, to: Kind, kill: Option<End>) -> anyhow::Result<()> {
        let sender = self.one_of(from, None).await?;
        let n = self.one_of(to, Some(sender)).await?;
        self.stop_somehow(n).await?;
        let status = self.operator.status(sender).await?;
        let enough = status.raft_applied_index + 3 * LOG_ENTRIES;
        let has_enough = async |it: &mut Operator| {
            (it.status(sender).await?.raft_applied_index > enough).then_some(()).context("too few")
        };
        self.operator.until("entries", has_enough).await?;
        self.lead(sender).await?;
        let id = format!("{:x}", status.header.unwrap_or_default().member_id);
        self.start(n, to)?;
        let begins = match to {
            Etcd => format!(r#""remote-snapshot-sender-id":"{id}""#),
            Drystone => r#""step":"receive""#.to_owned(),
        };
        let what = format!("snapshot from {from:?} to {to:?}");
        // etcd keeps its log for 30 seconds after it has sent a snapshot.
        let begun = self.logs(n, &[&begins]).await?;
        let Some(end) = kill.filter(|_| begun) else {
            self.count(n, format!("{what}: {}", if begun { "undisturbed" } else { "not sent" }));
            return Ok(());
        };
        self.wait_a_moment().await;
        let (victim, who) = if end == End::Sender { (sender, "sender") } else { (n, "receiver") };
        let when = if self.has_logged(n, &["installed a snapshot", "\"applied snapshot"])? {
            "after its end"
        } else if self.has_logged(n, &["received and saved"])? {
            "during the installation"
        } else {
            "during the transfer"
        };
        self.hit(&[victim], Fault::KILL, &format!("the {who} of a {what}, {when}")).await
    }

    /// The learner takes over the addresses, so that clients and watches go on with it.
    async fn replace(&mut self, n: usize, kind: Kind) -> anyhow::Result<()> {
        self.stop_somehow(n).await?;
        self.install(n, kind)?;
        self.operator.replace(&[n]).await?;
        ensure!(self.operator.nodes[n].exits == 0, "the learner has exited");
        self.count(n, format!("replaced by a learner that runs {kind:?}"));
        Ok(())
    }

    /// Kills or pauses members for a while.
    async fn hit(&mut self, members: &[usize], fault: Fault, who: &str) -> anyhow::Result<()> {
        self.operator.inject(members, fault).await?;
        self.count(members[0], format!("{} of {who}", fault.name()));
        self.wait_up_to(if fault == Fault::Pause { 6_000 } else { 2_000 }).await;

        for n in members.iter().copied() {
            if fault == Fault::KILL {
                self.examine(n, Stop::Kill)?;
                self.install(n, self.kind(n))?;
            } else if self.kind(n) == Etcd {
                self.evidence.woken.push(self.operator.begun.elapsed());
            }
            self.operator.resume(n).await?;
        }
        Ok(())
    }

    async fn finish_and_reopen(&mut self) -> anyhow::Result<()> {
        for n in 0..MEMBERS {
            self.change(n, Drystone).await?;
        }
        self.operator.expect_success(&["ctl", "migrate", "finish"]).await?;
        self.count(0, "migrate finish");
        self.wait_up_to(4_000).await;

        self.operator.reopen_for(&self.etcd).await?;
        self.count(0, "migrate reopen");
        self.wait_up_to(4_000).await;
        Ok(())
    }
}
