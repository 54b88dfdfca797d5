//! Errors of a run.

use tonic::Status;

/// Why a run ended without a report. Failed requests are not errors of the run: they are counted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An endpoint is invalid, or cannot be reached.
    #[error(transparent)]
    Client(#[from] drystone_client::Error),
    /// `--endpoints` is missing or empty.
    #[error(
        "--endpoints is required: name a test cluster, for example --endpoints 127.0.0.1:2379. \
         Benchmarks write keys, so ETCDCTL_ENDPOINTS is not used"
    )]
    NoEndpoints,
    /// A step before or after the load failed.
    #[error("{step} failed: {} ({:?})", .status.message(), .status.code())]
    Step {
        /// The step.
        step: &'static str,
        /// The server's error.
        status: Status,
    },
    /// A process named with `--server-pid` does not exist.
    #[error("there is no process with PID {pid}; check --server-pid")]
    NoProcess {
        /// The process.
        pid: u32,
    },
    /// `--keys` is too high for pods.
    #[error("--keys must be at most {max} for pods")]
    TooManyPods {
        /// The limit.
        max: u64,
    },
    /// Only one flag of a pair was given.
    #[error("{flag} also needs {missing}")]
    MissingFlag {
        /// The one that was given.
        flag: &'static str,
        /// The other one.
        missing: &'static str,
    },
    /// `--user` has no password.
    #[error("user {user:?} has no password; set ETCDCTL_PASSWORD, or pass --password")]
    NoPassword {
        /// The user.
        user: String,
    },
}

impl Error {
    pub(crate) fn step(step: &'static str) -> impl FnOnce(Status) -> Error {
        move |status| Error::Step { step, status }
    }
}
