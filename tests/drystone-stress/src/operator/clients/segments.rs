//! The recorded load, in segments that the judge checks for linearizability and by its watch rules.
//!
//! Each segment has a new prefix, and one watch as its witness. A restore or a recovery cancels that watch, and the
//! next segment begins.

use super::{Clients, RETRY_PAUSE};
use crate::load::{self, Keyspace, RecordedWorkload};
use crate::recorder::Recorder;
use crate::state::RunState;
use drystone_api::etcdserverpb as pb;
use drystone_api::mvccpb::Event;
use drystone_client::{Client, WatchOptions};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const SEGMENT_TIME: Duration = Duration::from_secs(20);

impl Clients {
    pub(super) async fn record_segments(self) {
        loop {
            let members = Vec::from_iter(0..self.state().endpoints.len());
            // A member that was restored offline reuses revisions, so its responses fit no segment.
            let until_forked = async {
                while members.iter().all(|n| self.ensure_current(*n).is_ok()) {
                    sleep(RETRY_PAUSE / 5).await;
                }
            };
            tokio::select! {
                biased;
                () = until_forked => {}
                // The cluster may be down. A violation is noted.
                _ = self.record_segment(&members) => {}
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn record_segment(&self, members: &[usize]) -> anyhow::Result<()> {
        let client = Client::new(self.config(members))?;
        let now = client.kv().range("segment").await?.header.unwrap_or_default().revision;
        let keyspace = Keyspace::Shared { id: rand::random(), first_revision: now + 1 };

        let urls = self.state().endpoints.iter().map(|it| it.url.clone()).collect();
        let mut state = RunState::new(urls, members.iter().map(|_| Arc::default()).collect());
        state.tls.clone_from(&self.tls);
        state.saw_revision(now);
        let recorder = Arc::new(Recorder::new(Arc::new(state), vec![0; members.len()]));
        let config = load::Config {
            seed: rand::random(),
            keyspace,
            writers: 4,
            writes_per_second: 12,
            reads_per_second: 14,
            keys: 4,
            leases_and_compactions: false,
            sort_ties: true,
            watch_pause: SEGMENT_TIME / 2,
        };

        let load = RecordedWorkload::start(&recorder, &config);
        let mut events = Vec::new();
        // However the watch ends, the events so far are complete.
        let _ = timeout(SEGMENT_TIME, witness(&client, keyspace, &mut events)).await;
        let mut history = load.interrupt().await?;

        let recorded = history.operations.len() as u64;
        let verdict = drystone_judge::check_segment(&mut history, &events);
        let checked = history.operations.len() as u64;
        self.state().count("requests in segments", checked);
        self.state().count("requests beyond segments", recorded - checked);
        self.judge("segments", |_| verdict.violations().first().cloned().map_or(Ok(()), Err))
    }
}

async fn witness(
    client: &Client,
    keyspace: Keyspace,
    events: &mut Vec<Event>,
) -> anyhow::Result<()> {
    let (key, range_end) = keyspace.range();
    let start_revision = keyspace.first_revision();
    let request = pb::WatchCreateRequest {
        key,
        range_end,
        start_revision,
        prev_kv: true,
        ..Default::default()
    };

    let mut watch = client.watch(request, WatchOptions::default());
    while let Some(response) = watch.next().await?.filter(|it| !it.canceled) {
        events.extend(response.events);
    }
    Ok(())
}
