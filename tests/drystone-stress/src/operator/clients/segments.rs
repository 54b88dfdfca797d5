//! The recorded load, in segments that the judge checks for linearizability and by its watch rules.
//!
//! Each segment has a new prefix, and one watch as its witness. A restore or a recovery cancels that watch, and the
//! next segment begins.

use super::recorded::{Config, Keyspace, RecordedWorkload, Recorder};
use super::{Clients, RETRY_PAUSE};
use drystone_api::etcdserverpb as pb;
use drystone_api::mvccpb::Event;
use drystone_client::{Client, WatchOptions};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const SEGMENT_TIME: Duration = Duration::from_secs(20);

/// It is checked when it is dropped, so also when the clients are stopped.
struct Segment<'a> {
    clients: &'a Clients,
    recorder: Recorder,
    /// However the witness ends, the events so far are complete.
    events: Vec<Event>,
}

impl Drop for Segment<'_> {
    fn drop(&mut self) {
        if self.clients.is_forked() {
            return;
        }

        let mut history = self.recorder.history();
        let recorded = history.operations.len() as u64;
        let verdict = drystone_judge::check_segment(&mut history, &self.events);
        let checked = history.operations.len() as u64;
        self.clients.state().count("requests in segments", checked);
        self.clients.state().count("requests beyond segments", recorded - checked);

        // The run's verdict will have the violation.
        let first = verdict.violations().first().cloned();
        let _ = self.clients.judge("segments", |_| first.map_or(Ok(()), Err));
    }
}

impl Clients {
    /// A member that was restored offline reuses revisions, so its responses fit no segment.
    fn is_forked(&self) -> bool {
        self.all().into_iter().any(|n| self.ensure_current(n).is_err())
    }

    pub(super) async fn record_segments(self) {
        loop {
            let until_forked = async {
                while !self.is_forked() {
                    sleep(RETRY_PAUSE / 5).await;
                }
            };
            tokio::select! {
                biased;
                () = until_forked => {}
                // The cluster may be down.
                _ = timeout(SEGMENT_TIME, self.record_segment()) => {}
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn record_segment(&self) -> anyhow::Result<()> {
        let client = Client::new(self.config(&self.all()))?;
        let now = client.kv().range("segment").await?.header.unwrap_or_default().revision;
        let (seed, start_revision) = (rand::random(), now + 1);
        let keyspace = Keyspace { id: seed, first_revision: start_revision };
        let light =
            Config { writers: 4, writes_per_second: 12, reads_per_second: 14, ..Config::default() };

        let recorder = Recorder::new(self, now);
        let _load = RecordedWorkload::start(&recorder, Config { seed, keyspace, keys: 4, ..light });
        let mut segment = Segment { clients: self, recorder, events: Vec::new() };

        let (key, range_end) = keyspace.range();
        let all = pb::WatchCreateRequest { key, range_end, prev_kv: true, ..Default::default() };
        let request = pb::WatchCreateRequest { start_revision, ..all };
        let mut witness = client.watch(request, WatchOptions::default());
        while let Some(response) = witness.next().await?.filter(|it| !it.canceled) {
            segment.events.extend(response.events);
        }
        Ok(())
    }
}
