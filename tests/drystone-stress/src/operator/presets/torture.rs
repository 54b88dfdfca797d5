//! Members are killed under load: the leader again and again, then all members at once.
//!
//! # The model
//! Clients write, read and watch on every member while members are killed. All answers and events
//! are recorded. At the end one watch from the first revision on each member gives the whole
//! history, from which `drystone-judge` rebuilds the log; its checkers then hold every answer and
//! every event of the other watches against it. All members must have the same history, keys,
//! hashes and member list. This works for etcd too, whose log is not read.
//!
//! # What it cannot find
//! Lost syncs: SIGKILL leaves the kernel's buffers intact. [`chaos`](crate::chaos) cuts the power.

mod final_state;
mod kills;

use crate::counts::{Counts, spread};
use crate::load::{self, KEYS_MAX, RecordedWorkload};
use crate::operator::cluster::{Operator, Setup};
use crate::recorder::Recorder;
use crate::report::{self, Run};
use crate::state::RunState;
use anyhow::{Context as _, ensure};
use drystone_cluster::Program;
use drystone_judge::{History, Verdict};
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// How the run is done.
#[derive(Clone, Debug)]
pub struct Config {
    /// How often the leader is killed.
    pub leader_kills: u32,
    /// How often all members are killed at once, after that.
    pub all_kills: u32,
    /// Members of the cluster.
    pub members: usize,
    /// Time after which to give up, from the start of the load.
    pub time_max: Duration,
    /// Clients that write.
    pub writers: u16,
    /// Writes per second, over all writers.
    pub writes_per_second: u32,
    /// Reads per second, over all readers.
    pub reads_per_second: u32,
    /// Keys that are written.
    pub keys: u16,
    /// From a kill until the member is started again.
    pub down: Duration,
    /// From a recovery until the next kill.
    pub pause: Duration,
    /// Seed of all that clients choose.
    pub seed: u64,
    /// More flags for every member.
    pub flags: Vec<String>,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            leader_kills: 20,
            all_kills: 5,
            members: 3,
            time_max: Duration::from_secs(15 * 60),
            writers: 8,
            writes_per_second: 800,
            reads_per_second: 600,
            keys: 64,
            down: Duration::from_millis(500),
            pause: Duration::from_millis(1500),
            seed: 1,
            flags: Vec::new(),
        }
    }
}

/// The result of a run.
#[derive(Debug)]
pub struct Outcome {
    /// What was counted and measured.
    pub figures: Figures,
    /// What was wrong; empty if nothing was.
    pub faults: Vec<String>,
    /// Data, logs and the history, kept if anything was wrong.
    pub kept: Option<PathBuf>,
}

/// Figures of one run; [`fmt::Display`] prints them as tables.
#[derive(Clone, Debug, Default)]
pub struct Figures {
    /// Which server.
    pub program: String,
    /// Time of the load.
    pub took: Duration,
    /// Processes killed.
    pub kills: usize,
    /// Raft's term before the first kill and after the last.
    pub terms: (u64, u64),
    /// The longest time without an acknowledged write, for each kill of the leader.
    pub leader_gaps: Vec<Duration>,
    /// The same for each kill of all members.
    pub all_gaps: Vec<Duration>,
    /// Counts of the load.
    pub counts: Counts,
}

/// Pause of the watches that begin again and again.
const WATCH_PAUSE: Duration = Duration::from_secs(1);

/// Runs it, with its progress on standard error.
///
/// # Errors
/// What kept it from being done; what it found is in the [`Outcome`].
pub async fn run(program: &Program, config: &Config) -> anyhow::Result<Outcome> {
    let mut setup = Setup::new(program, config.members, &config.flags);
    // The recorded load takes the place of the operator's clients.
    setup.load.writers = 0;
    let mut figures = Figures { program: program.title(), ..Figures::default() };
    let mut history = History::default();
    let mut faults = Vec::new();
    let run = Operator::run(setup, config.seed, async |operator| {
        faults = kill_under_load(operator, config, &mut history, &mut figures).await?;
        ensure!(faults.is_empty(), "after these steps:");
        Ok(String::new())
    });
    let Run { seen, kept, .. } = run.await;
    faults.extend(seen.err());
    if let Some(dir) = &kept {
        report::write(dir, &history, &faults)?;
    }
    Ok(Outcome { figures, faults, kept })
}

/// What the checkers find wrong.
async fn kill_under_load(
    operator: &mut Operator,
    config: &Config,
    history: &mut History,
    figures: &mut Figures,
) -> anyhow::Result<Vec<String>> {
    let mut ids = Vec::new();
    for n in operator.members() {
        operator.nodes[n].process.ready().await?;
        ids.push(operator.id(n).await?);
    }
    let state = Arc::new(RunState::new(operator.endpoints(&operator.members())));
    eprintln!("torture: {} on {:?}", figures.program, state.endpoints);
    let recorder = Arc::new(Recorder::new(state.clone(), ids));
    let mut load =
        RecordedWorkload::start(&recorder, &load_config(&operator.setup.program, config));
    let killed =
        tokio::time::timeout(config.time_max, kills::run(operator, &state, config, figures));
    let killed = killed.await.with_context(|| format!("not done within {:?}", config.time_max));
    let checked = match killed {
        Ok(Ok(())) => finish(load, &recorder, (history, &mut figures.counts)).await,
        Ok(Err(error)) | Err(error) => {
            load.stop_clients().await?;
            history.operations = recorder.take_operations();
            Err(error)
        }
    };
    figures.took = state.epoch.elapsed();
    figures.counts.count(history, &recorder);
    checked
}

fn load_config(program: &Program, config: &Config) -> load::Config {
    load::Config {
        seed: config.seed,
        writers: config.writers,
        writes_per_second: config.writes_per_second,
        reads_per_second: config.reads_per_second,
        keys: config.keys.clamp(1, KEYS_MAX),
        // The log is rebuilt from events, which do not show leases and compactions.
        leases_and_compactions: false,
        sort_ties: program.kind() != "etcd",
        watch_pause: WATCH_PAUSE,
    }
}

/// Ends the load, and checks the history and the members; what is wrong.
async fn finish(
    mut load: RecordedWorkload,
    recorder: &Recorder,
    (history, counts): (&mut History, &mut Counts),
) -> anyhow::Result<Vec<String>> {
    let settled_at = recorder.state.epoch.elapsed();
    load.stop_clients().await?;
    let written = load.write_last().await;
    let last = written.as_ref().map_or(0, |revisions| revisions.last().copied().unwrap_or(0));
    let drained = match written {
        Ok(revisions) => load.drain_watches(revisions).await,
        Err(error) => Err(error),
    };
    history.operations = recorder.take_operations();
    history.streams = drained?;
    history.settled_at = Some(settled_at);
    counts.revisions = last;

    let mut faults = Vec::new();
    eprintln!("torture: reading the history, {last} revisions");
    let endpoints = &recorder.state.endpoints;
    let events = final_state::events(endpoints, last, &mut faults).await;
    counts.hashes = final_state::compare(endpoints, last, &events, &mut faults).await;
    eprintln!("torture: checking {} calls", history.operations.len());
    let mut checked = std::mem::take(history);
    let checking = tokio::task::spawn_blocking(move || {
        let rebuilt = drystone_judge::rebuild_log(&mut checked, &events);
        let verdicts =
            [drystone_judge::revisions(&checked), rebuilt, drystone_judge::check(&checked)];
        (checked, verdicts)
    });
    let verdicts: [Verdict; 3];
    (*history, verdicts) = checking.await.context("the checkers panicked")?;
    faults.extend(verdicts.iter().flat_map(report::violations));
    Ok(faults)
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.counts)?;
        let (first, last) = self.terms;
        let rows = [
            ("figure", "value".to_owned()),
            ("---", "---".to_owned()),
            ("server", self.program.clone()),
            ("time", format!("{:.1?}", self.took)),
            ("kills of the leader", self.leader_gaps.len().to_string()),
            ("kills of all members", self.all_gaps.len().to_string()),
            ("processes killed", self.kills.to_string()),
            ("elections (terms)", format!("{} ({first} to {last})", last.saturating_sub(first))),
            ("no write acknowledged, leader killed", spread(&self.leader_gaps)),
            ("no write acknowledged, all killed", spread(&self.all_gaps)),
        ];
        for (name, value) in rows {
            writeln!(f, "| {name} | {value} |")?;
        }
        for (name, value) in self.counts.rows() {
            writeln!(f, "| {name} | {value} |")?;
        }
        Ok(())
    }
}
