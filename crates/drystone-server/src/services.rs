//! The gRPC services, and the layers around them.

pub(crate) mod accounts;
pub(crate) mod activity;
mod admin;
pub(crate) mod auth;
pub(crate) mod authorizer;
pub(crate) mod checks;
pub(crate) mod cluster;
pub(crate) mod downgrade;
pub(crate) mod election;
pub(crate) mod failed_logins;
pub(crate) mod framing;
pub(crate) mod gzip;
pub(crate) mod health;
pub(crate) mod inspection;
pub(crate) mod kv;
mod leadership;
pub(crate) mod lease;
pub(crate) mod lock;
pub(crate) mod maintenance;
pub(crate) mod migration;
pub(crate) mod recipe;
mod request_cost;
pub(crate) mod shutdown;
pub(crate) mod slots;
pub(crate) mod snapshot;
pub(crate) mod stack;
pub(crate) mod tenancy;
pub(crate) mod turns;
pub(crate) mod unary;
pub(crate) mod watch;

use crate::member::cluster::Cluster;
use crate::member::hub::HubHandle;
use crate::member::proposer::Proposer;
use crate::member::reader::Reader;
use crate::member::snapshots::Received;
use crate::membership::reconfigure::Reconfigurer;
use crate::migration::agreement::Comparer;
use crate::services::accounts::Accounts;
use crate::services::authorizer::Authorizer;
use crate::services::failed_logins::FailedLogins;
use crate::services::snapshot::Downloads;
use crate::services::turns::Turns;
use drystone_audit::AuditLog;
use drystone_config::Listeners;
use drystone_limits::memory::Memory;
use drystone_limits::pool::Pool;
use drystone_observability::calls::Observers;
use std::sync::{Arc, OnceLock};

/// The handles from which services are made. Each service takes only those that it needs.
#[derive(Debug)]
pub(crate) struct Services {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) reader: Arc<Reader>,
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) reconfigurer: Arc<Reconfigurer>,
    pub(crate) comparer: Arc<Comparer>,
    pub(crate) surveyor: Arc<crate::survey::Surveyor>,
    pub(crate) hub: HubHandle,
    /// `None` if the audit trail is off.
    pub(crate) audit: Option<Arc<AuditLog>>,
    pub(crate) received: Received,
    /// Limits the memory that requests and responses take.
    pub(crate) memory: Arc<Memory>,
    /// Shares the workers among long requests and streams of requests.
    pub(crate) turns: Arc<Turns>,
    /// Renders `/metrics` for other clients, and for operators.
    pub(crate) scrapes: [Pool; 2],
    pub(crate) downloads: Arc<Downloads>,
    pub(crate) failed_logins: Arc<FailedLogins>,
    /// What each tenant uses.
    pub(crate) accounts: Arc<Accounts>,
    /// Access log, traces and metrics of calls.
    pub(crate) observers: Arc<Observers>,
    /// TLS of the listeners; unset if connections do not come from the configured URLs.
    pub(crate) listeners: Arc<OnceLock<Listeners>>,
}
