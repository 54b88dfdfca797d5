//! What a member reports about itself.

use super::{READ_MAX, Surveyor};
use crate::member::view::ThisMember;
use drystone_admin::quorum::UNANSWERED_PROBES;
use drystone_admin::survey::WAITING_FOR_DISK;
use drystone_api::adminpb as pb;
use drystone_config::{AutoCompaction, Config};
use drystone_go::format_duration;
use drystone_machine::restore;
use drystone_member::health::Health;
use drystone_types::MemberId;
use drystone_types::auth::TokenSpec;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// Work that a restore or a rollback asks of every member before its switch.
#[derive(Clone, Debug, Default)]
pub(super) struct Preparation(Arc<Mutex<Progress>>);

#[derive(Debug, Default)]
struct Progress {
    is_running: bool,
    /// The ID of the last restore or rollback that was prepared, and what went wrong.
    result: (u64, String),
}

impl Preparation {
    /// Runs `work` in the background, once per `id`.
    fn start(&self, id: u64, work: impl FnOnce() -> Result<(), String> + Send + 'static) {
        let mut progress = self.0.lock();
        if progress.result.0 == id || std::mem::replace(&mut progress.is_running, true) {
            return;
        }

        let shared = self.0.clone();
        spawn_blocking(move || {
            let error = work().err().unwrap_or_default();
            *shared.lock() = Progress { is_running: false, result: (id, error) };
        });
    }

    fn result(&self) -> (u64, String) {
        self.0.lock().result.clone()
    }
}

impl Surveyor {
    pub(crate) async fn report(&self) -> pb::Report {
        let read = timeout(READ_MAX, self.proposer.reader.confirm_read());
        let links = async { Some(self.cluster.transport.get()?.find_narrow_links(READ_MAX).await) };
        let (read, narrow, files) = tokio::join!(read, links, self.check_files());

        self.prepare_switch();
        let mut report = self.describe(matches!(read, Ok(Ok(()))), files);
        let narrow = narrow.unwrap_or_default();
        let links = report.details.iter_mut().flat_map(|it| &mut it.links);
        for link in links.filter(|link| narrow.contains(&MemberId(link.to))) {
            link.error = UNANSWERED_PROBES.to_owned();
        }
        report
    }

    /// A report that needs no other member, and so assumes that this member is current.
    pub(crate) async fn local_report(&self) -> pb::Report {
        self.describe(true, self.check_files().await)
    }

    fn describe(&self, is_current: bool, files: Option<pb::Details>) -> pb::Report {
        let cluster = &self.cluster;
        let health = cluster.health();
        // A stall is counted in ticks, so one that began with the read looks a little shorter.
        let wal_stalled = cluster.time_of_ticks(cluster.raft.stalled_ticks.lock().log);
        let has_held_up_read = !is_current && wal_stalled >= READ_MAX * 3 / 4;
        let problem = match health {
            _ if files.is_none() || has_held_up_read => WAITING_FOR_DISK,
            _ if *cluster.lifecycle.closing.borrow() => "stopping",
            Health::Sound if cluster.lifecycle.is_ready() => "",
            Health::Sound => "starting",
            Health::CatchingUp | Health::Rejoining => "catching up",
            other => other.name(),
        };

        let log_end = *cluster.raft.log_end.lock();
        let (verified_restore, verify_error) = self.verification.result();
        let (prepared_rollback, prepare_error) = self.preload.result();
        let details = pb::Details {
            applied_index: cluster.applied.index(),
            commit_index: cluster.raft.committed(),
            last_index: log_end.index.0,
            last_term: log_end.term.0,
            revision: cluster.revision(),
            lacks_data: cluster.quarantine.get().is_some() || cluster.raft.has_lost_entries(),
            reachable: cluster.reachable().into_iter().map(|id| id.0).collect(),
            used_bytes: cluster.applied.live_bytes(),
            store_bytes: cluster.store_size().allocated_bytes,
            quota_bytes: cluster.config.quota().bytes.unwrap_or(0),
            max_request_bytes: cluster.config.max_request_bytes as u64,
            settings: shared_settings(&cluster.config),
            verified_restore,
            verify_error,
            prepared_rollback,
            prepare_error,
            was_recovered: crate::member::restart::is_forced(),
            replacing: self.replacing.load(Ordering::Acquire),
            ..self.with_health_facts(files.unwrap_or_default())
        };
        pb::Report {
            member_id: cluster.member.0,
            cluster_id: cluster.id.0,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            is_current,
            problem: problem.to_owned(),
            leader: cluster.raft.leader().unwrap_or_default().0,
            details: Some(details),
        }
    }

    /// Starts to read back a staged restore that has fully arrived, and to load the state of a rollback.
    fn prepare_switch(&self) {
        let view = self.cluster.view();
        let (Ok(store), Ok(reader)) = (view.backend(ThisMember), view.reader(ThisMember)) else {
            return;
        };

        let has_arrived = |it: &pb::Staged| {
            it.source.as_ref().is_some_and(|all| it.items == all.records + all.keys)
        };
        if let Some(staged) = view.restores.staged.clone().filter(has_arrived) {
            self.verification.start(staged.id, move || {
                // The flush also leaves little for the switch to wait for.
                match store.flush().and_then(|_| restore::verify(&*store.view()?, &staged)) {
                    Ok(true) => Ok(()),
                    Ok(false) => {
                        Err("the checksum of the staged data does not match the source".to_owned())
                    }
                    Err(error) => Err(error.to_string()),
                }
            });
        }

        if let Some(rollback) = view.restores.prepared {
            let reader = reader.clone();
            self.preload.start(rollback.id, move || reader.preload().map_err(|it| it.to_string()));
        }
    }
}

/// The flags with which the cluster would behave differently depending on which member leads or is asked.
fn shared_settings(config: &Config) -> BTreeMap<String, String> {
    let backup = config.backup.as_ref();
    let is_set = |is_set| if is_set { "set" } else { "unset" }.to_owned();
    let retention = match config.auto_compaction {
        AutoCompaction::Off => "0".to_owned(),
        AutoCompaction::Periodic(period) => format_duration(period),
        AutoCompaction::Revisions(count) => format!("{count} revisions"),
    };
    let token = match &config.auth_token {
        TokenSpec::Off => is_set(false),
        TokenSpec::Simple => "simple".to_owned(),
        TokenSpec::Jwt(jwt) => format!("jwt with {:?}", jwt.algorithm),
    };

    let settings = [
        ("auth-token", token),
        ("auto-compaction-retention", retention),
        ("backup-key-file", is_set(backup.is_some_and(|it| it.key_file.is_some()))),
        ("backup-retention", backup.map_or(is_set(false), |it| format_duration(it.retention))),
        ("backup-url", backup.map_or(is_set(false), |it| location(&it.url))),
        ("client-cert-auth", config.tls.client.client_cert_auth.to_string()),
        ("election-timeout", config.election_timeout().as_millis().to_string()),
        ("heartbeat-interval", config.heartbeat_interval.as_millis().to_string()),
        ("max-learners", config.learners_max.to_string()),
        ("max-request-bytes", config.max_request_bytes.to_string()),
        ("max-txn-ops", config.max_txn_ops.to_string()),
        ("quota-backend-bytes", config.quota_backend_bytes.to_string()),
    ];
    settings.into_iter().map(|(flag, value)| (flag.to_owned(), value)).collect()
}

/// A backup's URL for people. The query may have credentials.
pub(super) fn location(url: &str) -> String {
    drystone_common::url::without_passwords(url.split('?').next().unwrap_or_default())
}
