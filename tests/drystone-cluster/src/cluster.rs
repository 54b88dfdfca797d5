//! Members as real processes: any binary that takes etcd's flags, on free loopback ports, with
//! its data and log in a temporary directory.
//!
//! Every wait is limited by a field of [`Limits`]. A process is killed, by its own id, when its
//! [`Member`] is dropped.

use crate::Program;
use crate::member::{self, Member, Place};
use drystone_api::etcdserverpb::{MemberListRequest, RangeRequest, StatusRequest};
use drystone_client::{Client, Config, Retries};
use std::path::PathBuf;
use std::time::Duration;
use tempfile::TempDir;
use tokio::time::Instant;

/// How long the harness waits for each kind of thing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// From starting the processes to an answer from every member.
    pub start: Duration,
    /// One call of a client.
    pub call: Duration,
    /// One command of a command-line client.
    pub command: Duration,
    /// From a polite request to end until the process is gone.
    pub stop: Duration,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            start: Duration::from_secs(30),
            call: Duration::from_secs(10),
            command: Duration::from_secs(20),
            stop: Duration::from_secs(15),
        }
    }
}

/// What differs between clusters of one program.
#[derive(Clone, Debug, Default)]
pub struct Launch {
    /// How many members; 0 counts as 1.
    pub members: usize,
    /// More flags, given to every member after the harness's own.
    pub flags: Vec<String>,
    /// Bounds on waiting.
    pub limits: Limits,
    /// Where its temporary directory is made; otherwise where the system makes them.
    pub dir: Option<PathBuf>,
}

impl Launch {
    /// A cluster of `members` with default limits and no further flags.
    pub fn of(members: usize) -> Launch {
        Launch { members, ..Launch::default() }
    }
}

/// Why a cluster could not be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum HarnessError {
    /// The temporary directory, a log or a process could not be made.
    #[error("{what}")]
    Io {
        /// What was tried.
        what: String,
        /// The system's answer.
        #[source]
        source: std::io::Error,
    },
    /// A member ended by itself.
    #[error("{name} ended: {status}\n{log}")]
    Ended {
        /// The member's name.
        name: String,
        /// How it ended.
        status: String,
        /// The end of its log.
        log: String,
    },
    /// A member did not answer within [`Limits::start`].
    #[error("{name} did not answer within {limit:?}: {last}\n{log}")]
    Silent {
        /// The member's name.
        name: String,
        /// The bound.
        limit: Duration,
        /// The last answer to a call.
        last: String,
        /// The end of its log.
        log: String,
    },
    /// A member did not end within [`Limits::stop`].
    #[error("{name} did not stop within {limit:?}\n{log}")]
    Stuck {
        /// The member's name.
        name: String,
        /// The bound.
        limit: Duration,
        /// The end of its log.
        log: String,
    },
    /// A call failed that the harness itself depends on.
    #[error("{what}")]
    Call {
        /// Which call.
        what: String,
        /// Why it failed.
        #[source]
        source: drystone_client::Error,
    },
}

impl HarnessError {
    pub(crate) fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> HarnessError {
        let what = what.into();
        move |source| HarnessError::Io { what, source }
    }
}

/// A running cluster. Members stand in the order of their ids, the order in which servers list
/// them, so that "the second member" means the same in every run.
#[derive(Debug)]
pub struct Cluster {
    members: Vec<Member>,
    limits: Limits,
    cluster_id: u64,
    // Last: directories go after the processes that use them.
    dir: Option<TempDir>,
}

/// How often a start is repeated when a port was taken in the meantime.
const START_ATTEMPTS: usize = 3;

impl Cluster {
    /// Starts a new cluster and waits until every member answers a linearizable read.
    pub async fn start(program: &Program, launch: &Launch) -> Result<Cluster, HarnessError> {
        let mut attempt = 1;
        loop {
            match Cluster::start_once(program, launch).await {
                Err(HarnessError::Ended { log, .. })
                    if attempt < START_ATTEMPTS && log.contains("address already in use") => {}
                done => return done,
            }
            attempt += 1;
        }
    }

    async fn start_once(program: &Program, launch: &Launch) -> Result<Cluster, HarnessError> {
        let mut cluster = Cluster::spawn(program, launch)?;
        cluster.ready().await?;
        cluster.wait_for_storage_version().await;
        Ok(cluster)
    }

    /// A new etcd 3.6 or 3.7 may report the storage version 3.5.0 for its first seconds, which
    /// comparisons would take for a difference.
    async fn wait_for_storage_version(&self) {
        let until = Instant::now() + self.limits.start;
        for client in self.members.iter().map(Member::direct_client) {
            while Instant::now() < until
                && let Ok(status) = client.status(StatusRequest {}).await
                && status.storage_version == "3.5.0"
            {
                tokio::time::sleep(member::POLL).await;
            }
        }
    }

    /// Starts the processes of a new cluster, and does not wait for an answer.
    pub fn spawn(program: &Program, launch: &Launch) -> Result<Cluster, HarnessError> {
        let parent = launch.dir.clone().unwrap_or_else(std::env::temp_dir);
        let dir = tempfile::Builder::new()
            .prefix("drystone-cluster-")
            .tempdir_in(parent)
            .map_err(HarnessError::io("cannot make a temporary directory"))?;
        let places =
            (0..launch.members.max(1)).map(|n| Place::local(&dir.path().join(member::name(n))));
        let places = places.collect::<Result<_, _>>()?;
        Cluster::spawn_on(program, launch, places, Some(dir))
    }

    /// Starts a new cluster with one member on each of these places, regardless of
    /// [`Launch::members`], and waits until every member answers a linearizable read.
    /// The members stay in the order of their places.
    pub async fn start_on(
        program: &Program,
        launch: &Launch,
        places: Vec<Place>,
    ) -> Result<Cluster, HarnessError> {
        let mut cluster = Cluster::spawn_on(program, launch, places, None)?;
        cluster.learn_ids().await?;
        Ok(cluster)
    }

    fn spawn_on(
        program: &Program,
        launch: &Launch,
        places: Vec<Place>,
        dir: Option<TempDir>,
    ) -> Result<Cluster, HarnessError> {
        let mut members: Vec<Member> = places
            .into_iter()
            .enumerate()
            .map(|(n, place)| Member::new(program, n, place, launch))
            .collect();
        let initial: Vec<String> = members.iter().map(Member::entry).collect();
        let initial = initial.join(",");
        for member in &mut members {
            member.expect_cluster(&initial);
            member.spawn()?;
        }
        Ok(Cluster { members, limits: launch.limits, cluster_id: 0, dir })
    }

    /// Waits until every member answers a linearizable read, and sorts the members by id.
    pub async fn ready(&mut self) -> Result<(), HarnessError> {
        self.learn_ids().await?;
        self.members.sort_by_key(Member::id);
        Ok(())
    }

    /// Waits until every member serves, and reads their ids.
    async fn learn_ids(&mut self) -> Result<(), HarnessError> {
        for member in &mut self.members {
            member.ready().await?;
        }

        let until = Instant::now() + self.limits.start;
        loop {
            let listed = self.members[0]
                .direct_client()
                .member_list(MemberListRequest { linearizable: true })
                .await
                .map_err(|source| HarnessError::Call {
                    what: "cannot list members".into(),
                    source,
                })?;
            for member in &mut self.members {
                let peer_url = member.peer_url();
                // A member without client URLs has not published its attributes yet.
                let found = listed
                    .members
                    .iter()
                    .find(|found| found.peer_ur_ls.contains(&peer_url))
                    .filter(|found| !found.client_ur_ls.is_empty());
                member.id = found.map_or(0, |found| found.id);
            }
            self.cluster_id = listed.header.map(|header| header.cluster_id).unwrap_or_default();
            if self.members.iter().all(|member| member.id() != 0) {
                return Ok(());
            }
            if Instant::now() > until {
                let member = &self.members[0];
                return Err(HarnessError::Silent {
                    name: member.name().to_owned(),
                    limit: self.limits.start,
                    last: "not every member published its client URLs".into(),
                    log: member.log_tail(),
                });
            }
            tokio::time::sleep(member::POLL).await;
        }
    }

    /// The id of the cluster.
    pub fn id(&self) -> u64 {
        self.cluster_id
    }

    /// The members, in the order of their ids, or of the places given to [`Cluster::start_on`].
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// One member, to stop or restart it.
    pub fn member_mut(&mut self, n: usize) -> &mut Member {
        &mut self.members[n]
    }

    /// Client addresses as `HOST:PORT`, in the order of [`Cluster::members`].
    pub fn endpoints(&self) -> Vec<String> {
        self.members.iter().map(|member| member.client_address().to_owned()).collect()
    }

    /// A client over all members.
    pub fn client(&self) -> Client {
        client_of(&self.endpoints(), &self.limits)
    }

    /// Bounds on waiting.
    pub fn limits(&self) -> &Limits {
        &self.limits
    }

    /// Returns when every running member has applied what any member has answered so far.
    pub async fn settle(&self) -> Result<(), HarnessError> {
        for member in self.members.iter().filter(|member| member.is_running()) {
            let read =
                RangeRequest { key: "settle".into(), count_only: true, ..Default::default() };
            match member.client().range(read).await {
                Ok(_) => {}
                // The user is checked after the read index was awaited, so the member is up to date.
                Err(error) if error.is_server("etcdserver: user name is empty") => {}
                Err(source) => {
                    let what = format!("{} does not read", member.name());
                    return Err(HarnessError::Call { what, source });
                }
            }
        }
        Ok(())
    }

    /// The end of every member's log, for messages.
    pub fn logs(&self) -> String {
        self.members.iter().map(Member::log_tail).collect::<Vec<_>>().join("\n")
    }

    /// Keeps data and logs after the cluster is dropped; their folder.
    pub fn keep(&mut self) -> Option<PathBuf> {
        self.dir.take().map(TempDir::keep)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.logs());
        }
        self.members.clear();
    }
}

pub(crate) fn client_of(endpoints: &[String], limits: &Limits) -> Client {
    client_with(endpoints, limits, Retries::default())
}

pub(crate) fn client_with(endpoints: &[String], limits: &Limits, retries: Retries) -> Client {
    let mut config = Config::parse(endpoints).expect("the harness makes valid endpoints");
    config.timeouts.call = Some(limits.call);
    config.retries = retries;
    // The servers' bounds are what is tested, so ours lies above theirs.
    config.request_bytes_max = 64 << 20;
    Client::new(config).expect("a config with endpoints and without a token is valid")
}
