//! The clients whose requests are timed. None waits for an answer before it sends its next request,
//! so that a request that hangs cannot hide a recovery or make a renewal late.

use crate::members::http_get;
use crate::operator::clients::Clients;
use crate::operator::cluster::Operator;
use crate::traffic::open_loop;
use anyhow::ensure;
use drystone_api::etcdserverpb as pb;
use drystone_client::Client;
use drystone_judge::liveness::{Call, Conditions, Lease, Phase, Record};
use parking_lot::Mutex;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep, timeout};

/// The members' default.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause between two requests of one kind to one member.
const PAUSE: Duration = Duration::from_millis(400);
/// Longer than the servers' own request timeout.
const CALL_MAX: Duration = Duration::from_secs(10);
/// As in a kubelet, no answer within this time means "not ready".
const READY_MAX: Duration = Duration::from_secs(1);
const RENEWED_TTL_SECONDS: i64 = 3;
const ABANDONED_TTL_SECONDS: i64 = 2;
const CANARY_PAUSE: Duration = Duration::from_millis(50);
/// If the canary's pause and one sync take longer than this, the machine has stalled.
const CANARY_MAX: Duration = Duration::from_millis(250);

#[derive(Clone)]
pub(super) struct Observer {
    ledger: Clients,
    /// A client and the metrics address of each member.
    members: Arc<[(Client, String)]>,
    epoch: Instant,
    record: Arc<Mutex<Record>>,
}

impl Observer {
    /// Also returns the running clients.
    pub(super) async fn start(operator: &Operator) -> anyhow::Result<(Observer, JoinSet<()>)> {
        let member =
            |n| (operator.clients.patient(n, CALL_MAX), operator.nodes[n].metrics_address.clone());
        let record = Record { election_timeout: ELECTION_TIMEOUT, ..Record::default() };
        let observer = Observer {
            ledger: operator.clients.clone(),
            members: operator.members().into_iter().map(member).collect(),
            epoch: operator.begun,
            record: Arc::new(Mutex::new(record)),
        };
        observer.change(operator.conditions(), observer.epoch.elapsed());

        let mut tasks = JoinSet::new();
        tasks.spawn(observer.clone().detect_stalls(File::create(operator.dir.join("canary"))?));
        tasks.spawn(observer.clone().abandon_leases());

        // Each member renews a lease of its own, and one that all of them share.
        let shared = observer.grant(0, RENEWED_TTL_SECONDS).await?;
        for n in operator.members() {
            tasks.spawn(observer.clone().repeat(move |it| it.renew(n, shared)));
        }
        for n in operator.members() {
            let own = observer.grant(n, RENEWED_TTL_SECONDS).await?;
            tasks.spawn(observer.clone().repeat(move |it| it.renew(n, own)));
            tasks.spawn(observer.clone().repeat(move |it| it.ask(n)));
        }
        Ok((observer, tasks))
    }

    /// Begins a phase at `since`, unless the conditions are the same. Until now, either may have held.
    pub(super) fn change(&self, conditions: Conditions, since: Duration) {
        let mut record = self.record.lock();
        if let Some(last) = record.phases.last_mut() {
            if last.conditions == conditions {
                return;
            }
            last.span.end = since;
        }
        record.phases.push(Phase { span: since..Duration::MAX, conditions });
        record.stalls.push(since..self.epoch.elapsed());
    }

    pub(super) fn finish(&self) -> Record {
        let mut record = self.record.lock().clone();
        if let Some(last) = record.phases.last_mut() {
            last.span.end = self.epoch.elapsed();
        }
        record
    }

    /// The members compete for the same processors and the same real disk as this task.
    async fn detect_stalls(self, canary: File) {
        let canary = Arc::new(canary);
        loop {
            let begun = self.epoch.elapsed();
            sleep(CANARY_PAUSE).await;
            let canary = canary.clone();
            // Only the time matters.
            let _ = spawn_blocking(move || canary.write_at(b"x", 0).and(canary.sync_data())).await;

            let now = self.epoch.elapsed();
            if now - begun > CANARY_MAX {
                self.record.lock().stalls.push(begun..now);
            }
        }
    }

    async fn repeat<F: Future<Output = ()> + Send + 'static>(self, call: impl Fn(Observer) -> F) {
        open_loop(PAUSE, move |_| call(self.clone())).await;
    }

    /// Records a call when it is sent, and again when it returns.
    async fn time<T: Copy, E>(
        &self,
        member: usize,
        list: impl Fn(&mut Record) -> &mut Vec<Call<T>>,
        call: impl Future<Output = Result<T, E>>,
    ) -> Option<T> {
        let sent = self.epoch.elapsed();
        let at = {
            let mut record = self.record.lock();
            let calls = list(&mut record);
            calls.push(Call { member, span: sent..Duration::MAX, answer: None });
            calls.len() - 1
        };

        let answer = call.await.ok();
        list(&mut self.record.lock())[at] =
            Call { member, span: sent..self.epoch.elapsed(), answer };
        answer
    }

    async fn ask(self, n: usize) {
        let (client, metrics_address) = &self.members[n];
        let term = async { client.status(pb::StatusRequest {}).await.map(|it| it.raft_term) };
        let ready = async {
            let response = timeout(READY_MAX, http_get(metrics_address, "/readyz")).await??;
            ensure!(response.split(' ').nth(1) == Some("200"));
            Ok(())
        };
        tokio::join!(
            self.time(n, |it| &mut it.writes, self.ledger.write(n, client)),
            self.time(n, |it| &mut it.terms, term),
            self.time(n, |it| &mut it.readiness, ready),
        );
    }

    /// Returns the lease's place in the record, and its ID.
    async fn grant(&self, n: usize, ttl: i64) -> anyhow::Result<(usize, i64)> {
        let sent = self.epoch.elapsed();
        let pb::LeaseGrantResponse { id, ttl, .. } =
            self.members[n].0.lease_grant(pb::LeaseGrantRequest { ttl, id: 0 }).await?;

        let mut record = self.record.lock();
        record.leases.push(Lease {
            id,
            ttl: Duration::from_secs(ttl.unsigned_abs()),
            granted: sent..self.epoch.elapsed(),
            renewals: Vec::new(),
            lookups: Vec::new(),
        });
        Ok((record.leases.len() - 1, id))
    }

    async fn renew(self, n: usize, (at, id): (usize, i64)) {
        let renewal = async {
            match self.members[n].0.keep_alive_once(id).await {
                Err(error) if error.is_server("etcdserver: requested lease not found") => Ok(false),
                response => response.map(|it| it.ttl > 0),
            }
        };
        self.time(n, |it| &mut it.leases[at].renewals, renewal).await;
    }

    async fn abandon_leases(self) {
        for n in (0..self.members.len()).cycle() {
            // The member may be cut off.
            let _ = self.clone().abandon_lease(n, ABANDONED_TTL_SECONDS).await;
            sleep(PAUSE).await;
        }
    }

    /// Takes a lease as a client that then dies, and waits until the lease has ended.
    pub(super) async fn abandon_lease(self, n: usize, ttl: i64) -> anyhow::Result<()> {
        let client = &self.members[n].0;
        let (at, lease) = self.grant(n, ttl).await?;
        let key = format!("abandoned/{lease:x}");
        client.put(pb::PutRequest { key: key.clone().into(), lease, ..Default::default() }).await?;

        let range = pb::RangeRequest { key: key.into(), ..Default::default() };
        let look = || async { client.range(range.clone()).await.map(|it| it.count > 0) };
        while self.time(n, |it| &mut it.leases[at].lookups, look()).await == Some(true) {
            sleep(PAUSE / 2).await;
        }
        Ok(())
    }
}
