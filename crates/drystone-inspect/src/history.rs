//! The kept versions of one key.

use crate::cluster::Cluster;
use crate::diff::Change;
use crate::error::Result;
use crate::temp_table::blocking;
use crate::view::{Source, View};
use bytes::Bytes;
use drystone_api::drystonepb::VersionsRequest;
use drystone_types::KeyRange;
use std::collections::VecDeque;

/// The newest versions of a key up to the revision of a view. Their values are read one at a time.
#[derive(Debug)]
pub struct History {
    view: View,
    key: Bytes,
    /// The revisions that wrote or deleted the key, ascending.
    pub revisions: VecDeque<i64>,
    /// Whether older versions are kept than the limit allows.
    pub has_older: bool,
    /// Versions that were replaced by this revision are compacted.
    pub oldest_revision: i64,
    limit: usize,
}

impl History {
    /// The highest limit.
    pub const VERSIONS_MAX: usize = 500_000;

    /// Finds at most `limit` versions.
    ///
    /// # Errors
    /// If the view cannot be read; so for [`History::change`].
    pub async fn of(view: View, key: Bytes, limit: usize) -> Result<Self> {
        let (limit, range) = (limit.min(Self::VERSIONS_MAX), KeyRange::key(key.clone()));
        let mut history = Self {
            view,
            key,
            revisions: VecDeque::new(),
            has_older: false,
            oldest_revision: 1,
            limit,
        };
        if let Some(cluster) = history.view.cluster().cloned()
            && history.ask(&cluster).await?
        {
            return Ok(history);
        }
        history.view.progress.set("reading the history", 0);
        let (oldest, newest) =
            (history.view.oldest_revision(&history.key).await?, history.view.revision);
        history.oldest_revision = oldest;
        if let Some(first) = history.view.at(oldest.min(newest)).get(&history.key).await? {
            history.push(first.mod_revision);
        }
        match history.view.source.clone() {
            Source::Cluster(cluster) => {
                let events = cluster.events(&range, oldest + 1..=newest, |pairs| {
                    pairs.iter().for_each(|pair| history.push(pair.mod_revision));
                    Ok(())
                });
                events.await.map(|()| history)
            }
            Source::File(file) => {
                blocking(move || {
                    file.index.versions(&range, newest, |_, version, _| {
                        if version.main > oldest {
                            history.push(version.main);
                        }
                        Ok(true)
                    })?;
                    Ok(history)
                })
                .await
            }
        }
    }

    /// Takes the revisions from a member's key index, if it can.
    async fn ask(&mut self, cluster: &Cluster) -> Result<bool> {
        let limit = u32::try_from(self.limit + 1).unwrap_or(u32::MAX);
        let request =
            VersionsRequest { key: self.key.clone(), revision: self.view.revision, limit };
        let asked =
            cluster.inspect(request, |mut it, request| async move { it.versions(request).await });
        let Some(found) = asked.await? else { return Ok(false) };
        self.oldest_revision = found.compact_revision.max(1);
        found.revisions.into_iter().for_each(|revision| self.push(revision));
        Ok(true)
    }

    fn push(&mut self, revision: i64) {
        // One transaction can write a key twice.
        if self.revisions.back() != Some(&revision) {
            self.revisions.push_back(revision);
        }
        if self.revisions.len() > self.limit {
            self.revisions.pop_front();
            self.has_older = true;
        }
    }

    /// What one of the revisions did, with [`Change::kind`]. That is `changed` also if the version
    /// before is compacted.
    pub async fn change(&self, revision: i64) -> Result<(&'static str, Change)> {
        let after = self.view.at(revision.max(self.oldest_revision)).get(&self.key).await?;
        let before = match revision > self.oldest_revision {
            true => self.view.at(revision - 1).get(&self.key).await?,
            false => None,
        };
        let is_changed = after.as_ref().is_some_and(|pair| pair.version > 1);
        let change = Change { key: self.key.clone(), before, after };
        Ok((if is_changed { "changed" } else { change.kind() }, change))
    }
}
