//! The simulator's cluster on a runtime whose clock is paused.

mod host;
mod services;

pub use host::Host;

use drystone_sim::LiveCluster;
use drystone_sim::plan::{Crash, Fault, Moment};
use futures::future::OptionFuture;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use std::mem::DropGuard;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};

const MEMBERS: u8 = 3;
/// Simulated time after which a test counts as hung.
const RUN_MAX: Duration = Duration::from_secs(3_600);
/// The longest pause between two random faults.
const FAULT_PAUSE_MAX: Duration = Duration::from_secs(4);
/// The share of random faults that cut a host off, and for how long at most.
const HOST_FAULTS: f64 = 0.2;
const HOST_CUT_MAX: Duration = Duration::from_secs(15);

/// A simulated cluster of three members, numbered from 0. Clones refer to the same cluster.
#[derive(Clone, Debug)]
pub struct Simulation(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    cluster: Mutex<LiveCluster>,
    rng: Mutex<StdRng>,
    /// Until when each host is cut off.
    hosts: Mutex<Vec<Instant>>,
    /// Until when each member is paused or cut off.
    silent: Mutex<[Instant; MEMBERS as usize]>,
    began: Instant,
    /// The cluster has a new input.
    input: Notify,
    /// The cluster has advanced.
    advanced: Notify,
}

impl Simulation {
    /// Runs `test` once the cluster is ready. This creates its own tokio runtime, so call it from a
    /// plain `#[test]`. Tasks spawned by the test are dropped when the test ends.
    ///
    /// # Panics
    /// If the test panics, or runs for more than an hour of simulated time. In both cases the seed
    /// is printed.
    pub fn run<T>(seed: u64, test: impl AsyncFnOnce(Simulation) -> T) -> T {
        let _report = DropGuard::new(seed, |seed| {
            if std::thread::panicking() {
                eprintln!("the simulation failed with seed {seed}");
            }
        });
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.expect("a runtime without I/O needs no resources").block_on(async {
            let sim = Simulation(Arc::new(Shared {
                cluster: Mutex::new(LiveCluster::new(seed, MEMBERS)),
                rng: Mutex::new(StdRng::seed_from_u64(seed)),
                hosts: Mutex::default(),
                silent: Mutex::new([Instant::now(); _]),
                began: Instant::now(),
                input: Notify::new(),
                advanced: Notify::new(),
            }));
            let test = async {
                sim.until(|cluster| (0..MEMBERS.into()).all(|m| cluster.process(m).is_some()))
                    .await;
                test(sim.clone()).await
            };
            tokio::select! {
                biased;
                result = test => result,
                _ = tokio::time::timeout(RUN_MAX, sim.drive()) => {
                    panic!("the test did not end within {RUN_MAX:?} of simulated time")
                }
            }
        })
    }

    /// Adds a client machine.
    pub fn host(&self) -> Host {
        let mut hosts = self.0.hosts.lock();
        hosts.push(Instant::now());
        Host { sim: self.clone(), number: hosts.len() - 1 }
    }

    /// The index of the leader, ignoring members affected by [`pause`](Self::pause) or
    /// [`cut_off`](Self::cut_off). See also [`Cluster::leader`](crate::Cluster::leader).
    pub fn leader_index(&self) -> Option<usize> {
        self.leader().map(usize::from).filter(|it| self.0.silent.lock()[*it] <= Instant::now())
    }

    /// Kills a member if it is running, and restarts it after `time`. An ongoing pause or partition
    /// continues.
    pub fn kill(&self, member: usize, time: Duration) {
        let (member, ms) = fault_fields(member, time);
        self.inject(Fault::Crash { member, crash: Crash::Kill, moment: Moment::Now, ms });
    }

    /// Suspends a member's process for `time`, like `SIGSTOP`.
    pub fn pause(&self, member: usize, time: Duration) {
        let (member, ms) = self.silence(member, time);
        self.inject(Fault::Pause { member, ms });
    }

    /// Cuts a member off from its peers for `time`. Clients can still reach it.
    pub fn cut_off(&self, member: usize, time: Duration) {
        let (member, ms) = self.silence(member, time);
        self.inject(Fault::Isolate { member, inward: true, outward: true, ms });
    }

    /// The leader's index, as the type that a [`Fault`] expects.
    pub fn leader(&self) -> Option<u8> {
        self.with(|cluster| cluster.leader()?.try_into().ok())
    }

    /// Injects a fault now, and logs it with `tracing`.
    pub fn inject(&self, fault: Fault) {
        tracing::info!(at = ?self.0.began.elapsed(), ?fault, "injecting a fault");
        self.with(|cluster| cluster.inject(fault));
    }

    /// Injects random faults for `duration`, chosen by the seed. The faults affect members, their
    /// disks, the network and the links to client hosts. No fault destroys data. The last faults
    /// may continue for another 15 s.
    pub async fn inject_random_faults(&self, duration: Duration) {
        let faults = async {
            loop {
                let pause = self.0.rng.lock().random_range(Duration::ZERO..FAULT_PAUSE_MAX);
                sleep(pause).await;
                self.inject_random_fault();
            }
        };
        let _: Result<(), _> = tokio::time::timeout(duration, faults).await;
    }

    /// A hash of everything that the members have done and received. Two runs of a deterministic
    /// test with the same seed produce the same hash.
    pub fn trace_hash(&self) -> u64 {
        self.with(|cluster| cluster.trace_hash())
    }

    fn silence(&self, member: usize, time: Duration) -> (u8, u64) {
        let fields = fault_fields(member, time);
        let until = &mut self.0.silent.lock()[member];
        *until = (Instant::now() + time.min(RUN_MAX)).max(*until);
        fields
    }

    fn inject_random_fault(&self) {
        let rng = &mut *self.0.rng.lock();
        let hosts = self.0.hosts.lock().len();
        if hosts > 0 && rng.random_bool(HOST_FAULTS) {
            let host = Host { sim: self.clone(), number: rng.random_range(0..hosts) };
            host.cut_off(rng.random_range(Duration::ZERO..HOST_CUT_MAX));
        } else {
            self.inject(self.with(|cluster| cluster.draw_fault(rng)));
        }
    }

    /// Keeps the cluster's time equal to the runtime's.
    async fn drive(&self) {
        loop {
            let next = self.0.cluster.lock().advance(self.0.began.elapsed());
            self.0.advanced.notify_waiters();
            let due = OptionFuture::from(next.map(|next| sleep_until(self.0.began + next)));
            tokio::select! {
                biased;
                () = self.0.input.notified() => {}
                Some(()) = due => {}
            }
        }
    }

    /// Acts on the cluster at the current time.
    fn with<T>(&self, act: impl FnOnce(&mut LiveCluster) -> T) -> T {
        let mut cluster = self.0.cluster.lock();
        cluster.advance(self.0.began.elapsed());
        self.0.input.notify_one();
        act(&mut cluster)
    }

    async fn wait_for<T>(&self, mut find: impl FnMut(&mut LiveCluster) -> Option<T>) -> T {
        loop {
            if let Some(found) = find(&mut self.0.cluster.lock()) {
                return found;
            }
            // All tasks share one thread, so no notification comes in between.
            self.0.advanced.notified().await;
        }
    }

    async fn until(&self, holds: impl Fn(&LiveCluster) -> bool) {
        self.wait_for(|cluster| holds(cluster).then_some(())).await;
    }
}

fn fault_fields(member: usize, time: Duration) -> (u8, u64) {
    let member = u8::try_from(member).ok().filter(|it| *it < MEMBERS);
    let ms = time.min(RUN_MAX).as_millis().try_into().unwrap_or(u64::MAX);
    (member.expect("a simulation has the members 0, 1 and 2"), ms)
}
