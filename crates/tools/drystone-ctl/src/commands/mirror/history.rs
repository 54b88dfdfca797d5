//! Notices a source that was restored or replaced. It uses its revisions a second time, and a mirror
//! that continued at its position would miss all changes up to there.

use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb as pb;
use drystone_api::mvccpb::Event;
use drystone_client::{Client, Error};

/// What a mirror has seen of the source's history.
#[derive(Debug, Default)]
pub(super) struct History {
    /// A revision that the source had; 0 before its first answer.
    revision: i64,
    /// The newest change that was copied.
    newest: Option<Event>,
    /// After this revision no mirrored key has changed, up to `revision`.
    unchanged_since: i64,
}

impl History {
    /// The history of a mirror that leaves out the changes up to `revision`.
    pub(super) fn after(revision: i64) -> History {
        History { unchanged_since: revision, ..History::default() }
    }

    /// Records that the source had `revision`, and that these of its changes were copied.
    pub(super) fn record(&mut self, revision: i64, changes: &[Event]) {
        self.revision = self.revision.max(revision);
        let made_at = |change: &&Event| change.kv.as_ref().map_or(0, |kv| kv.mod_revision);
        let newest = changes.iter().max_by_key(made_at);
        if let Some(change) = newest.filter(|change| made_at(change) > self.unchanged_since) {
            self.unchanged_since = made_at(&change);
            self.newest = Some(change.clone());
        }
    }

    /// Whether the source still has this history, as far as it has not compacted it. All keys from
    /// `key` to `range_end` were copied.
    pub(super) async fn is_at(
        &self,
        source: &Client,
        key: Bytes,
        range_end: Bytes,
    ) -> Result<bool, Error> {
        match self.compare(source, key, range_end).await {
            Err(error) if error.is(EtcdError::FutureRev) => Ok(false),
            Err(error) if error.is(EtcdError::Compacted) => Ok(true),
            compared => compared,
        }
    }

    async fn compare(&self, source: &Client, key: Bytes, range_end: Bytes) -> Result<bool, Error> {
        let revision = self.revision;
        if let Some(change) = &self.newest {
            let kv = change.kv.clone().unwrap_or_default();
            let request = pb::RangeRequest { key: kv.key.clone(), revision, ..Default::default() };
            let expected = change.is_put().then_some(kv);
            if source.range(request).await?.kvs.pop() != expected {
                return Ok(false);
            }
        }
        if revision <= self.unchanged_since {
            return Ok(true);
        }
        let missed = pb::RangeRequest {
            key,
            range_end,
            revision,
            min_mod_revision: self.unchanged_since + 1,
            limit: 1,
            keys_only: true,
            ..Default::default()
        };
        Ok(source.range(missed).await?.kvs.is_empty())
    }
}
