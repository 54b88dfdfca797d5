//! A watcher that resumes on one member after the other.

use super::{Clients, RETRY_PAUSE, TURN};
use drystone_api::etcdserverpb as pb;
use drystone_client::WatchOptions;
use drystone_judge::promises::WriteId;
use tokio::time::{sleep, timeout};

impl Clients {
    pub(super) async fn watch_on(self) {
        let mut position = self.state().ledger.newest();
        for member in self.turns(0) {
            // Members may refuse. A wrong event is noted.
            let _ = timeout(TURN, self.watch(member, &mut position)).await;
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn watch(&self, member: usize, position: &mut (i64, WriteId)) -> anyhow::Result<()> {
        let key = format!("{}/head", self.user).into();
        let start_revision = position.0 + 1;
        let request = pb::WatchCreateRequest { key, start_revision, ..Default::default() };
        let mut watch = self.of(member).watch(request, WatchOptions::default());

        while let Some(response) = watch.next().await? {
            self.ensure_current(member)?;
            for pair in response.events.into_iter().filter_map(|event| event.kv) {
                let id = self.judge("events", |state| state.ledger.event(position.1, &pair))?;
                *position = (pair.mod_revision, id);
            }
            if response.compact_revision > 0 {
                *position = self.state().ledger.newest();
            }
        }
        Ok(())
    }
}
