//! Which timeline a member's log continues.

use super::position::{COMPARED_MAX, Position};
use super::secrets::without_token;
use super::{Source, round::Archiver};
use crate::chain::Chain;
use crate::store::TIMELINES_MAX;
use crate::{BaseName, Batch, Error, Invalid, Listing, LogName};
use drystone_machine::{HistoryId, decode_request};
use drystone_probe::{mark, mutant};
use drystone_types::{Entry, EntryKind, LogIndex, Term};
use std::collections::VecDeque;

/// The newest image, if the timeline can be restored up to its end at `index`.
fn usable_image(listing: &Listing, index: LogIndex, chain: Chain) -> Option<BaseName> {
    // Nothing shows that objects of format 1 belong together, so those are followed by an image.
    let is_whole =
        chain != Chain::UNKNOWN && listing.restorable(index).is_some_and(|it| it.index == index);
    if is_whole { listing.timeline.bases.last().map(|base| base.name) } else { None }
}

/// The last entries of a batch, and the chain after them.
fn tail(batch: &Batch) -> Result<(VecDeque<Entry>, Chain), Invalid> {
    let mut entries = VecDeque::new();
    let mut chain = batch.header.map(|it| it.link.chain);
    for logged in batch.entries() {
        let entry = logged?.entry;
        chain = chain.map(|chain| chain.after(&entry));
        if entries.len() == COMPARED_MAX {
            entries.pop_front();
        }
        entries.push_back(entry);
    }
    Ok((entries, chain.unwrap_or(Chain::UNKNOWN)))
}

impl<S: Source> Archiver<S> {
    /// The end of the timeline that this member's log continues, if there is one.
    pub(super) async fn find(&self) -> Result<Option<Position>, Error> {
        match self.find_or_fail().await {
            // Any other error, such as a denied read, may pass. Until then, the log is kept.
            Err(error) if error.is_damage() => {
                tracing::warn!(%error, "cannot find the last entry in the backup archive");
                Ok(None)
            }
            found => found,
        }
    }

    /// The newest timeline that is not known to be of another history, from its newest image on.
    pub(super) async fn own_timeline(&self) -> Result<Option<Listing>, Error> {
        let (archive, cluster) = (&self.archive, self.config.cluster);
        let histories = [HistoryId::NONE, self.source.history()];
        for id in archive.timeline_ids(cluster).await?.into_iter().rev().take(TIMELINES_MAX) {
            let head = archive.head(cluster, id).await?;
            if head.is_none_or(|head| histories.contains(&head.history))
                || mutant!("archive.continued_by_index_and_term")
            {
                // A file system keeps the directory of a timeline whose objects are all deleted.
                let timeline = archive.timeline(cluster, id, true).await?;
                if head.is_some() || timeline.end().is_some() {
                    return Ok(Some(Listing { timeline, head }));
                }
            }
        }
        Ok(None)
    }

    async fn find_or_fail(&self) -> Result<Option<Position>, Error> {
        let archive = &self.archive;
        let history = self.source.history();
        let Some(Listing { mut timeline, head }) = self.own_timeline().await? else {
            return Ok(None);
        };
        let id = timeline.id;

        // A change of the encryption key starts a new timeline.
        let has_other_key = head.is_some_and(|head| head.key != archive.key_id());
        if has_other_key && !mutant!("archive.timeline_continued_with_another_key") {
            mark!("archive.key_changed");
            return Ok(None);
        }

        // The entries to compare may be in the batches that lead up to the newest image.
        if timeline.logs.is_empty() || head.is_none() {
            let from = |it: &Listing| it.image_before(it.last().index).unwrap_or_default();
            timeline = archive.listing(self.config.cluster, id, None, from).await?.timeline;
        }
        let mut logs: Vec<LogName> = timeline.logs.iter().map(|log| log.name).collect();
        logs.sort_by_key(|log| std::cmp::Reverse(log.last));
        let Some((index, term)) = timeline.end() else { return Ok(None) };
        if logs.first().is_some_and(|last| (last.last, last.term) != (index, term)) {
            return Ok(None);
        }

        // Continue only if the timeline ends with this member's own entries. Without a batch to
        // compare, the request ID in the head's anchor is the evidence.
        let head_at_end = head.filter(|head| head.index == index);
        let anchor = head_at_end.and_then(|head| head.anchor);
        let is_own = history != HistoryId::NONE && head.is_some_and(|head| head.history == history);
        let chain = if has_other_key {
            Some(Chain(u64::MAX))
        } else if logs.is_empty() {
            let own = self.last_request(index, term).await;
            anchor.filter(|anchor| Some(anchor.request) == own).map(|anchor| anchor.chain)
        } else {
            self.compare(id, &logs, is_own).await?
        };
        let Some(chain) = chain else { return Ok(None) };
        mark!("archive.timeline_continued");

        let revision = timeline.revision();
        let listing = Listing { timeline, head };
        let image = usable_image(&listing, index, chain);
        let idle = head_at_end.map(|head| head.idle).unwrap_or_default();
        Ok(Some(Position {
            timeline: id,
            index,
            revision,
            chain,
            idle,
            image,
            period_ms: head.map_or(0, |head| head.period_ms),
            anchor,
            ..Position::default()
        }))
    }

    /// The chain at the end of `logs`, which are newest first, if the log has the same entries.
    ///
    /// The history id is not enough: copies of a data directory have the same one. Nor are index and
    /// term: every restored cluster begins with the same ones. But a request has an id of its own.
    async fn compare(
        &self,
        id: u64,
        logs: &[LogName],
        is_own: bool,
    ) -> Result<Option<Chain>, Error> {
        let mut newest = None;
        for name in logs.iter().take(COMPARED_MAX) {
            let batch = self.archive.log(self.config.cluster, id, *name).await?;
            // The head, which would have said so, may be missing.
            let histories = [HistoryId::NONE, self.source.history()];
            if batch.header.is_some_and(|header| !histories.contains(&header.link.history))
                && !mutant!("archive.continued_by_index_and_term")
            {
                return Ok(None);
            }

            let damaged = |Invalid(reason)| Error::damaged(name.to_string(), reason);
            let read = self.source.compute(move || tail(&batch)).await.ok_or(Error::Cancelled)?;
            let (entries, chain) = read.map_err(damaged)?;
            let found = *newest.get_or_insert(chain);
            for entry in entries.iter().rev() {
                let Some(own) = self.own_entry(entry.index).await else {
                    return Ok((is_own && entry.index < logs[0].last).then_some(found));
                };
                if mutant!("archive.continued_by_index_and_term") {
                    return Ok((own.term == entry.term).then_some(found));
                }
                // Version 0.3 archived logins with their tokens.
                if without_token(&own) != without_token(entry) {
                    mark!("archive.log_differs");
                    return Ok(None);
                }
                // Only a request proves the match: other entries can be equal in two clusters.
                if entry.kind == EntryKind::Normal && !entry.data.is_empty() {
                    return Ok(Some(found));
                }
            }
        }
        Ok(if is_own { newest } else { None })
    }

    /// The index and the id of the last request up to the entry `end`, which must be of `term`.
    ///
    /// The id proves nothing about later entries without one, such as the expiry of a lease. Two copies of a cluster
    /// can differ in those alone, so they are hashed into it.
    pub(super) async fn last_request(&self, end: LogIndex, term: Term) -> Option<(LogIndex, u64)> {
        let mut later = Vec::new();
        for index in (1..=end.0).rev().take(COMPARED_MAX).map(LogIndex) {
            let entry = self.own_entry(index).await?;
            if index == end && entry.term != term {
                return None;
            }
            if entry.kind == EntryKind::Normal
                && let Ok(request) = decode_request(&entry.data)
                && let Some(header) = request.header.filter(|header| header.id != 0)
            {
                return Some((index, later.iter().rfold(Chain(header.id), Chain::after).0));
            }
            if !entry.data.is_empty() {
                later.push(entry);
            }
        }
        None
    }

    /// The applied entry at `index`.
    async fn own_entry(&self, index: LogIndex) -> Option<Entry> {
        if index > self.source.applied() {
            return None;
        }
        match self.source.recent().next(index, index) {
            Some(mut next) => next.entries.pop().map(|logged| logged.entry),
            None => self.source.committed(index, index).await.pop(),
        }
    }
}
