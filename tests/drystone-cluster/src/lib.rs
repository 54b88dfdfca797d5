//! A test harness: clusters of real server processes.
//!
//! # What it is
//! [`Cluster`] starts members of any binary that takes etcd's flags, on free loopback ports, with
//! data and logs in a temporary directory. It waits until they answer, stops, restarts and
//! signals them, and shows their logs. [`SecureCluster`] does so with TLS on every connection.
//! [`Program`] finds the binaries: Drystone's, and an etcd to compare with. A [`Relay`] delays
//! the connections between members, and those of clients.
//!
//! # What it is not
//! It knows nothing of Drystone's internals: it sees a binary, its ports and its exit status. It
//! checks nothing beyond the start; that is the work of the tests that use it.
//!
//! # Example
//! ```no_run
//! use drystone_cluster::{Cluster, Launch, Program};
//!
//! # async fn run() -> anyhow::Result<()> {
//! let cluster = Cluster::start(&Program::drystone()?, &Launch::of(3)).await?;
//! let put = drystone_api::etcdserverpb::PutRequest { key: "a".into(), ..Default::default() };
//! cluster.client().put(put).await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Invariants
//! * A process ends when the value that owns it is dropped.
//! * Every wait has a limit, most of them fields of [`Limits`].

mod call;
mod cluster;
mod member;
pub mod process;
mod program;
mod relay;
mod secure;
mod signals;

pub use call::call;
pub use cluster::{Cluster, HarnessError, Launch, Limits};
pub use drystone_process::free_ports;
pub use member::{Member, Place, Stop, describe};
pub use program::{Program, ProgramError, Proxy, built, etcdctl, habits, load};
pub use relay::{Relay, parse_delay};
pub use secure::SecureCluster;
pub use signals::until_signalled;
