//! The versions of one key: those that are kept, and older ones from the backup.

use crate::authors::MemberAuthors;
use crate::backup_log::{LogStart, Logged};
use crate::cluster::Cluster;
use crate::diff::Change;
use crate::error::{Error, Result};
use crate::inspector::Inspector;
use crate::temp_table::{TableWriter, TempTable, blocking};
use crate::view::{Source, View};
use bytes::Bytes;
use drystone_api::activitypb::Authorship;
use drystone_api::drystonepb::VersionsRequest;
use drystone_common::KeySelection;
use drystone_types::KeyRange;
use redb::ReadableTable as _;
use std::collections::{BTreeMap, VecDeque};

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
    authors: BTreeMap<i64, Authorship>,
    /// Encoded changes from the backup, by revision.
    logged: Option<TempTable<i64, &'static [u8]>>,
    /// What the backup has not shown, as a sentence.
    backup_limit: Option<String>,
    /// The revision of the base image at which its log began, if there is an earlier one.
    older_in_backup: Option<i64>,
}

impl History {
    /// The highest limit.
    pub const VERSIONS_MAX: usize = 500_000;

    /// Finds at most `limit` versions.
    ///
    /// # Errors
    /// If the view cannot be read; so for [`History::change`].
    pub async fn of(view: View, key: Bytes, limit: usize) -> Result<Self> {
        let limit = limit.min(Self::VERSIONS_MAX);
        let range = KeyRange::key(key.clone());
        let mut history = Self {
            view,
            key,
            revisions: VecDeque::new(),
            has_older: false,
            oldest_revision: 1,
            limit,
            authors: BTreeMap::new(),
            logged: None,
            backup_limit: None,
            older_in_backup: None,
        };
        if let Some(cluster) = history.view.cluster().cloned()
            && history.ask(&cluster).await?
        {
            return Ok(history);
        }
        history.view.progress.set("reading the history", 0);
        let oldest = history.view.oldest_revision(&history.key).await?;
        let newest = history.view.revision;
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

    /// Asks the members who made the versions, and when.
    pub async fn add_authors(&mut self, inspector: &Inspector) {
        if inspector.has_history_of(&self.view) && !self.revisions.is_empty() {
            self.authors = MemberAuthors::of(inspector)
                .await
                .find(self.revisions.iter().copied().collect())
                .await;
        }
    }

    /// Whether the backup may have versions or authors that are missing here.
    #[must_use]
    pub fn may_be_in_backup(&self, inspector: &Inspector) -> bool {
        let lacks_authors = self.revisions.iter().any(|it| self.author(*it).operation.is_empty());
        let is_compacted = self.oldest_revision > 1 && !self.has_older;
        let is_unread = inspector.backup().is_some() && self.logged.is_none();
        is_unread && inspector.has_history_of(&self.view) && (lacks_authors || is_compacted)
    }

    /// Adds the versions and authors that the backup has, from the base image before the kept ones on. If
    /// there is no version, earlier images are tried. Each takes as long as a restore.
    ///
    /// # Errors
    /// If the backup cannot be read.
    pub async fn add_backup(&mut self, inspector: &Inspector) -> Result<()> {
        let selection =
            KeySelection::new(self.key.clone(), Vec::new()).with_keys([self.key.clone()]);
        let mut first = self.revisions.front().copied().unwrap_or(self.oldest_revision);
        if !self.has_older && self.oldest_revision > 1 {
            first = first.min(self.oldest_revision);
        }
        let (table, mut last, mut is_found) =
            (TableWriter::<i64, &[u8]>::new()?, self.view.revision, !self.revisions.is_empty());
        let span = loop {
            let read = inspector.read_log(&selection, LogStart::Revision(first), last, |change| {
                is_found = true;
                table.insert([(change.author.revision, &change.encode()[..])])
            });
            let span = read.await?;
            if is_found || !span.has_older_images {
                break span;
            }
            (first, last) = (span.after_revision, span.after_revision);
        };
        let table = table.finish()?;
        for row in table.rows.iter().map_err(Error::temporary)?.rev() {
            let revision = row.map_err(Error::temporary)?.0.value();
            if self.revisions.front().is_none_or(|front| revision < *front) {
                self.has_older |= self.revisions.len() == self.limit;
                if self.has_older {
                    break;
                }
                self.revisions.push_front(revision);
            }
        }
        let after = span.after_revision;
        self.backup_limit = match span {
            _ if self.has_older => None,
            _ if !span.gaps.is_empty() => {
                Some("The backup has gaps, so some versions may be missing.".to_owned())
            }
            _ if span.last_revision < self.oldest_revision.min(last) => Some(format!(
                "The backup ends at revision {}, so versions up to revision {} may be missing.",
                span.last_revision, self.oldest_revision
            )),
            _ if span.has_older_images => {
                Some(format!("The backup may contain older versions, up to revision {after}."))
            }
            _ => (after > 1).then(|| {
                format!(
                    "The backup of this cluster lineage starts after revision {after}. Run \
                     `drystone utl backup list` to look for backups from before a restore."
                )
            }),
        };
        self.older_in_backup = (span.has_older_images && !self.has_older).then_some(after);
        self.logged = Some(table);
        Ok(())
    }

    /// What may be missing, as a sentence.
    #[must_use]
    pub fn limit_of_history(&self) -> Option<String> {
        if self.logged.is_some() {
            return self.backup_limit.clone();
        }
        (self.oldest_revision > 1 && !self.has_older)
            .then(|| format!("History before revision {} is compacted.", self.oldest_revision))
    }

    /// The revision at which a history of the older versions ends, if there may be some.
    #[must_use]
    pub fn older(&self) -> Option<i64> {
        match self.revisions.front() {
            Some(first) if self.has_older => Some(first - 1),
            _ => self.older_in_backup,
        }
    }

    /// Who made one of the revisions. What is unknown is 0 or empty.
    #[must_use]
    pub fn author(&self, revision: i64) -> Authorship {
        let logged = self.logged(revision).ok().flatten().map(|change| change.author);
        logged
            .or_else(|| self.authors.get(&revision).cloned())
            .unwrap_or(Authorship { revision, ..Authorship::default() })
    }

    fn logged(&self, revision: i64) -> Result<Option<Logged>> {
        let Some(table) = &self.logged else { return Ok(None) };
        let found = table.rows.get(revision).map_err(Error::temporary)?;
        found.map(|row| Logged::decode(Bytes::copy_from_slice(row.value()))).transpose()
    }

    /// What one of the revisions did, with [`Change::kind`]. That is `changed` also if the version
    /// before is compacted.
    pub async fn change(&self, revision: i64) -> Result<(&'static str, Change)> {
        if let Some(Logged { key, before, after, .. }) = self.logged(revision)? {
            let change = Change { key, before, after };
            return Ok((change.kind(), change));
        }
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
