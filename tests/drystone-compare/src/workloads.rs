//! The workloads of the table.

use super::driver::{Driver, Measure, pid};
use super::kubeadm::{Costs, Shape};
use super::latencies::Turns;
use super::table::Target;
use super::{busiest_thread, bytes_read, compaction, idle, kubeadm, launch, pods};
use anyhow::Context as _;
use drystone_cluster::{Cluster, Program, Stop, process};
use std::time::{Duration, Instant};

const CROWD: &str = "--clients 512 --connections 16";
/// Turns of each server in a load. A shared machine changes its speed within seconds.
const TURNS: usize = 5;
/// The same for lists, watches and p99, which vary most.
const MANY_TURNS: usize = 11;
/// One stall of a shared machine decides the p99 of a whole compaction.
const COMPACTIONS: usize = 3;

/// A run on a new cluster, and the rows that it gives.
#[derive(Debug)]
pub(super) struct Workload {
    pub(super) targets: Vec<Target>,
    kind: Kind,
    /// The duration of each load.
    seconds: u32,
    /// How often a load or a compaction is measured. The median is reported.
    turns: usize,
    /// Whether it takes so long that it runs only if `--only` gives the beginning of its name.
    is_optional: bool,
}

/// Picks one row's figure.
type Figure = fn(&Costs) -> Measure;

#[derive(Debug)]
enum Kind {
    /// One run of the driver for each row, with these arguments.
    Loads {
        members: usize,
        loads: Vec<String>,
    },
    /// Three members with TLS, and a figure for each row.
    Kubeadm(Shape, Vec<Figure>),
    ManyKeys {
        keys: u32,
    },
    LargeStore {
        mib: u32,
    },
    Compaction {
        revisions: u32,
    },
    Idle,
    BusiestThread,
    BytesRead {
        mib: u32,
    },
    Pods {
        pods: u32,
    },
}

/// All workloads. With `quick` they are a tenth as large, or less.
pub(super) fn all(quick: bool) -> Vec<Workload> {
    let (seconds, keys, mib) = if quick { (1, 10_000, 128) } else { (5, 100_000, 10 << 10) };
    let other = |name, unit, floor, goal| Target { name, unit, floor, goal };
    let cpu = |name, floor, goal| other(name, "CPU µs", floor, goal);
    let (many_turns, compactions) = if quick { (TURNS, 1) } else { (MANY_TURNS, COMPACTIONS) };
    let workload = |kind, targets: &[Target]| Workload {
        targets: targets.to_vec(),
        kind,
        seconds,
        turns: TURNS,
        is_optional: false,
    };
    let loads = |members, rows: &[(Target, &str)]| {
        let rows = rows.iter().map(|(target, load)| (*target, format!("{load} --keys {keys}")));
        let (targets, loads): (Vec<_>, _) = rows.unzip();
        workload(Kind::Loads { members, loads }, &targets)
    };
    let cluster = |shape, rows: &[(Target, Figure)]| {
        let (targets, figures): (Vec<_>, _) = rows.iter().copied().unzip();
        workload(Kind::Kubeadm(shape, figures), &targets)
    };
    // These rows must only be no worse than etcd's.
    let level = |name, unit| other(name, unit, 1.0, 1.0);
    let watch = "watch --watchers 1000 --clients 4 --connections 16 --total 2000 --streams";
    let period = Duration::from_secs(seconds.into());
    let pods = if quick { 1_000 } else { 30_000 };
    let kubeadm = Shape {
        pods,
        nodes: 1_500,
        rate: 150,
        gets: 0,
        is_encrypted: false,
        duration: 4 * period,
        compaction_interval: 8 * period / 5,
        history: 0,
    };
    let small = Shape {
        pods: 500,
        nodes: 80,
        rate: 2,
        duration: 12 * period,
        compaction_interval: 24 * period / 5,
        ..kubeadm
    };
    // Kubernetes compacts every five minutes. The run ends when its one compaction is surely over.
    let steady = Shape {
        duration: 66 * period,
        compaction_interval: 60 * period,
        history: 60 * seconds * kubeadm.rate,
        ..kubeadm
    };
    vec![
        cluster(
            kubeadm,
            &[
                (cpu("kubeadm, TLS: write", 0.4, 0.25), |it| it.write),
                (cpu("kubeadm, TLS: listed pod", 0.5, 0.25), |it| it.listed_pod),
                (level("kubeadm, TLS: created pod", "CPU µs"), |it| it.created_pod),
                (level("kubeadm, TLS: anonymous memory", "MB"), |it| it.anonymous),
                (level("kubeadm, TLS: store", "MB"), |it| it.store),
            ],
        ),
        cluster(
            Shape { gets: 1_000, ..kubeadm },
            &[(cpu("1,000 reads per second, TLS: write, with its reads", 0.65, 0.4), |it| {
                it.write
            })],
        ),
        cluster(
            small,
            &[
                (cpu("small cluster, TLS: write, with idle time", 0.38, 0.2), |it| it.write),
                (other("small cluster, TLS: resident memory", "MB", 0.75, 0.4), |it| it.resident),
                (other("small cluster, TLS: anonymous memory", "MB", 0.75, 0.4), |it| it.anonymous),
                (level("small cluster, TLS: p99 of events", "ms"), |it| it.event_p99),
            ],
        ),
        cluster(
            Shape { is_encrypted: true, ..kubeadm },
            &[
                (level("encrypted, TLS: write", "CPU µs"), |it| it.write),
                (level("encrypted, TLS: listed pod", "CPU µs"), |it| it.listed_pod),
                (level("encrypted, TLS: created pod", "CPU µs"), |it| it.created_pod),
                (level("encrypted, TLS: anonymous memory", "MB"), |it| it.anonymous),
                (level("encrypted, TLS: store", "MB"), |it| it.store),
            ],
        )
        .optional(),
        cluster(
            Shape { pods: 10 * pods, ..kubeadm },
            &[
                (level("large cluster, TLS: write", "CPU µs"), |it| it.write),
                (level("large cluster, TLS: listed pod", "CPU µs"), |it| it.listed_pod),
                (level("large cluster, TLS: created pod", "CPU µs"), |it| it.created_pod),
                (level("large cluster, TLS: anonymous memory", "MB"), |it| it.anonymous),
                (level("large cluster, TLS: store", "MB"), |it| it.store),
            ],
        )
        .optional(),
        cluster(
            steady,
            &[
                (level("five minutes, TLS: write", "CPU µs"), |it| it.write),
                (level("five minutes, TLS: p99 of events", "ms"), |it| it.event_p99),
            ],
        )
        .optional(),
        workload(
            Kind::Pods { pods: if quick { pods::PODS / 40 } else { pods::PODS } },
            &[
                other("pods: fill", "CPU ms/MB", 0.33, 0.15),
                other("pods: updates and watches", "CPU ms/MB", 0.3, 0.15),
                other("pods: list", "CPU ms/MB", 0.4, 0.15),
                other("pods: space on disk", "MB", 0.25, 0.1),
                other("pods: anonymous memory", "MB", 1.0, 0.5),
                cpu("pods: compaction", 1.0, 0.2),
                cpu("compaction of one small key", 1.0, 0.2),
            ],
        ),
        loads(1, &[(cpu("put", 0.19, 0.1), &format!("put {CROWD}"))]),
        loads(1, &[(cpu("put, one client", 1.0, 0.5), "put --clients 1 --connections 1")]),
        loads(3, &[(cpu("put, three members", 0.3, 0.1), &format!("put {CROWD}"))]),
        loads(1, &[(cpu("guarded update", 0.3, 0.2), &format!("txn {CROWD}"))]),
        loads(
            1,
            &[
                (cpu("point read", 0.2, 0.12), &format!("range {CROWD}")),
                (cpu("page of 500", 0.03, 0.03), "page --page-size 500 --clients 8"),
                (cpu("count", 0.004, 0.004), "count --clients 8"),
            ],
        ),
        loads(1, &[(cpu("list of 1 KiB values", 0.2, 0.1), "list --val-size 1024 --clients 1")])
            .turns(many_turns),
        loads(
            1,
            &[
                (cpu("event to 1,000 watchers, 1,000 streams", 0.2, 0.1), &format!("{watch} 1000")),
                (cpu("event to 1,000 watchers, 10 streams", 0.2, 0.1), &format!("{watch} 10")),
            ],
        )
        .turns(many_turns),
        loads(1, &[(cpu("event to 500 watchers", 0.2, 0.05), "watch --watchers 500")]),
        workload(
            Kind::ManyKeys { keys: 10 * keys },
            &[
                other("1,000,000 keys: written to disk", "MB", 0.9, 0.4),
                cpu("1,000,000 keys: point read", 0.25, 0.15),
                cpu("1,000,000 keys: point read, skewed", 0.25, 0.15),
                other("1,000,000 keys: memory", "MB", 0.4, 0.25),
                other("1,000,000 keys: restart", "s", 0.25, 0.1),
            ],
        ),
        workload(
            Kind::Compaction { revisions: 10 * keys },
            &[other("compaction against none: p99 of puts", "ms", 1.3, 1.0)],
        )
        .turns(compactions),
        workload(
            Kind::LargeStore { mib },
            &[
                other("10 GiB against empty: time per put", "µs", 1.11, 1.0),
                other("10 GiB against empty: p99 of puts", "ms", 1.2, 1.0),
            ],
        )
        .turns(many_turns),
        workload(Kind::Idle, &[other("three members, idle", "CPU ms/s", 0.4, 0.1)]),
        workload(
            Kind::BytesRead { mib: mib / 10 },
            &[
                other("1 GiB: restart", "kB read / stored", 0.1, 0.01),
                // The goal is the size of its two events.
                other("1 GiB: watch of a quiet prefix", "kB read / stored", 0.01, 0.00002),
            ],
        ),
        workload(Kind::BusiestThread, &[cpu("put, busiest thread", 0.04, 0.015)]),
    ]
}

impl Workload {
    fn turns(self, turns: usize) -> Self {
        Self { turns, ..self }
    }

    fn optional(self) -> Self {
        Self { is_optional: true, ..self }
    }

    /// Whether `--only` with this text selects it. That includes the names of the rows that it has replaced.
    pub(super) fn is_named(&self, part: &str) -> bool {
        let former: &[&str] = match self.targets[0].name {
            "pods: fill" => &["Kubernetes' mix", "Kubernetes, 100,000 nodes: p99"],
            "kubeadm, TLS: write" => {
                &["put, TLS, port for gRPC only", "point read, TLS, port for gRPC only"]
            }
            "small cluster, TLS: write, with idle time" => {
                &["three members, 100 puts a second: memory"]
            }
            name if self.is_optional => return !part.is_empty() && name.starts_with(part),
            _ => &[],
        };
        self.targets.iter().map(|it| &it.name).chain(former).any(|name| name.contains(part))
    }

    pub(super) fn needs_pods(&self) -> bool {
        matches!(self.kind, Kind::Pods { .. } | Kind::Kubeadm(..))
    }

    /// The measurements of each row: ours, and those that they are compared with.
    pub(super) async fn run(
        &self,
        programs: [&Program; 2],
        round: usize,
        driver: &Driver,
        notes: &mut Vec<String>,
    ) -> anyhow::Result<[Vec<Measure>; 2]> {
        let run = Run { driver, seconds: self.seconds, turns: self.turns };
        let period = Duration::from_secs(self.seconds.into());
        let rows = match &self.kind {
            Kind::Loads { members, loads } => run.loads(programs, *members, loads).await?,
            Kind::Kubeadm(shape, figures) => {
                let one = async |program| {
                    let costs = kubeadm::run(program, *shape, driver, notes).await?;
                    Ok(figures.iter().map(|figure| figure(&costs)).collect())
                };
                return one_after_the_other(programs, round, one).await;
            }
            Kind::LargeStore { mib } => run.large_store(programs[0], *mib).await?,
            Kind::Compaction { revisions } => vec![run.compaction(programs[0], *revisions).await?],
            Kind::Idle => vec![idle::run(&start_both(programs, 3).await?, period).await?],
            Kind::BusiestThread => {
                let clusters = start_both(programs, 1).await?;
                let puts = run.turn(&format!("put {CROWD}"));
                vec![busiest_thread::run(&clusters, &puts, self.turns, driver, notes).await?]
            }
            Kind::BytesRead { mib } => bytes_read::run(programs[0], *mib, driver).await?,
            Kind::Pods { pods } => {
                let one =
                    async |program| pods::run(program, *pods, 2 * period, driver, notes).await;
                return one_after_the_other(programs, round, one).await;
            }
            Kind::ManyKeys { keys } => {
                let one = async |program| run.many_keys(program, *keys).await;
                return one_after_the_other(programs, round, one).await;
            }
        };
        Ok([0, 1].map(|side| rows.iter().map(|row| row[side]).collect()))
    }
}

struct Run<'a> {
    driver: &'a Driver,
    seconds: u32,
    turns: usize,
}

impl Run<'_> {
    async fn timed(&self, cluster: &Cluster, load: &str) -> anyhow::Result<Measure> {
        self.driver.measure(cluster, &format!("{load} --duration {}s", self.seconds)).await
    }

    /// The arguments for one turn of a load.
    fn turn(&self, load: &str) -> String {
        format!("{load} --duration {}ms", 400 * self.seconds)
    }

    /// Runs a load on two clusters by turns.
    async fn in_turns(&self, clusters: &[Cluster; 2], load: &str) -> anyhow::Result<Turns> {
        let load = self.turn(load);
        let mut turns = Turns::default();
        for _ in 0..self.turns {
            let [first, second] = &mut turns.latencies;
            let first = self.driver.measure_into(&clusters[0], &load, first).await?;
            let second = self.driver.measure_into(&clusters[1], &load, second).await?;
            turns.measures.push([first, second]);
        }
        Ok(turns)
    }

    async fn loads(
        &self,
        programs: [&Program; 2],
        members: usize,
        loads: &[String],
    ) -> anyhow::Result<Vec<[Measure; 2]>> {
        let clusters = start_both(programs, members).await?;
        let mut rows = Vec::new();
        for load in loads {
            rows.push(self.in_turns(&clusters, load).await?.row());
        }
        Ok(rows)
    }

    async fn many_keys(&self, program: &Program, keys: u32) -> anyhow::Result<Vec<Measure>> {
        let mut cluster = Cluster::start(program, &launch(1)).await?;
        let pid = pid(&cluster, 0)?;
        let args = format!("{CROWD} --keys {keys}");
        self.driver.measure(&cluster, &format!("put --sequential --total {keys} {args}")).await?;
        let uniform = self.timed(&cluster, &format!("range {args}")).await?;
        let skewed = format!("mix --skewed --updates 0 --pages 0 --watchers 0 {args}");
        let skewed = self.timed(&cluster, &skewed).await?;
        let bytes = [process::written_bytes(pid).unwrap_or(0), process::memory(pid).now];
        let [written, memory] = bytes.map(|bytes| Measure::of(bytes as f64 / 1e6));
        let member = cluster.member_mut(0);
        member.stop(Stop::Terminate).await?;
        let begun = Instant::now();
        member.spawn()?;
        member.ready().await?;
        Ok(vec![written, uniform, skewed, memory, Measure::of(begun.elapsed().as_secs_f64())])
    }

    async fn large_store(&self, program: &Program, mib: u32) -> anyhow::Result<Vec<[Measure; 2]>> {
        let clusters = start_both([program; 2], 1).await?;
        let fill = format!("count --total 1 --prefix large/ --val-size 16384 --keys {}", mib * 64);
        self.driver.measure(&clusters[0], &fill).await?;
        let turns = self.in_turns(&clusters, &format!("put {CROWD}")).await?.measures;
        let rows = [time_per_put, p99]
            .map(|figure| Measure::median_turn(turns.iter().map(|turn| turn.map(figure))));
        Ok(rows.to_vec())
    }

    /// Each turn has two new servers that are filled together. One that has run for longer has a
    /// lower p99.
    async fn compaction(&self, program: &Program, revisions: u32) -> anyhow::Result<[Measure; 2]> {
        let fill = format!("put {CROWD} --total {revisions}");
        let mut turns = Vec::new();
        for _ in 0..self.turns {
            let clusters = start_both([program; 2], 1).await?;
            let [first, second] = clusters.each_ref().map(|it| self.driver.measure(it, &fill));
            tokio::try_join!(first, second)?;
            // The disk is slow for some seconds after that.
            tokio::time::sleep(Duration::from_secs((3 * self.seconds).into())).await;
            turns.push(compaction::run(&clusters, self.driver).await?);
        }
        Ok(Measure::median_turn(turns))
    }
}

/// The order alternates between rounds, so that neither server always finds the warmer disk.
async fn one_after_the_other<'a>(
    programs: [&'a Program; 2],
    round: usize,
    mut measure: impl AsyncFnMut(&'a Program) -> anyhow::Result<Vec<Measure>>,
) -> anyhow::Result<[Vec<Measure>; 2]> {
    let mut measures = [Vec::new(), Vec::new()];
    for side in [round % 2, 1 - round % 2] {
        let measured = measure(programs[side]).await;
        measures[side] = measured.with_context(|| format!("on {}", programs[side].title()))?;
    }
    Ok(measures)
}

async fn start_both(programs: [&Program; 2], members: usize) -> anyhow::Result<[Cluster; 2]> {
    let first = Cluster::start(programs[0], &launch(members)).await?;
    Ok([first, Cluster::start(programs[1], &launch(members)).await?])
}

fn time_per_put(puts: Measure) -> Measure {
    Measure::of(1e6 / puts.per_second)
}

fn p99(puts: Measure) -> Measure {
    Measure { errors: puts.errors, ..Measure::of(puts.p99_us / 1e3) }
}
