//! Recent deletions, in the groups in which a person would take them back.

mod groups;
mod namespace;

pub use groups::{Deleted, Revisions};

use crate::authors::MemberAuthors;
use crate::backup_log::LogStart;
use crate::error::{Error, Result};
use crate::events::Wanted;
use crate::inspector::Inspector;
use crate::revert::{RecordedDeletions, Records};
use crate::roots::Roots;
use crate::temp_table::blocking;
use crate::view::View;
use drystone_api::activitypb::Authorship;
use drystone_api::mvccpb::KeyValue;
use drystone_common::KeySelection;
use drystone_values::{is_being_deleted, is_encrypted};
use groups::{Groups, VERSIONS_MAX};

/// The deletions below a prefix since a time.
#[derive(Clone, Debug)]
pub struct Deletions {
    /// Namespaces of Kubernetes first, and then the newest.
    pub groups: Vec<Deleted>,
    /// Whether some groups are left out.
    pub has_more: bool,
    /// Deletions up to this revision are unknown although they may be recent enough; 0 if there are none.
    pub unknown_until: i64,
    /// The newest state.
    pub now: View,
}

impl Deletions {
    /// Reads the cluster's history. `with_backup` reads the backup as well, which takes as long as a restore.
    /// The transactions that one of the `records` lists are one group.
    ///
    /// # Errors
    /// If one of them cannot be read.
    pub async fn find(
        inspector: &Inspector,
        records: &Records,
        selection: &KeySelection,
        since_ms: u64,
        with_backup: bool,
    ) -> Result<Self> {
        let cluster = inspector.cluster()?;
        let members = MemberAuthors::of(inspector).await;
        let since = members.times.revision_at(since_ms).map_or(0, |(revision, _)| revision);

        // Without times, as with etcd, the whole history is listed.
        let listed_ms = if since == 0 { 0 } else { since_ms };
        let compacted =
            if with_backup { 0 } else { cluster.oldest_revision_below(selection.prefix()).await? };
        let identity = cluster.identity(selection.prefix()).await?;
        let (records, selected) = (records.clone(), selection.clone());
        let recorded = blocking(move || {
            Ok(RecordedDeletions::since(&records, identity, &selected, listed_ms, compacted))
        });
        let mut groups = Groups::new(recorded.await?);

        let mut unread = Vec::from_iter(std::iter::once(since + 1..=i64::MAX));
        if with_backup {
            let read =
                inspector.read_log(selection, LogStart::TimeMs(since_ms), i64::MAX, |change| {
                    groups.add_logged(&change, change.author.time_ms >= since_ms);
                    Ok(())
                });
            let span = read.await?;

            // The backup may have begun later than the period.
            unread = Vec::from_iter((!span.has_older_images).then_some(1..=span.after_revision));
            unread.extend(span.gaps);
            unread.push(span.last_revision.max(span.after_revision) + 1..=i64::MAX);
        }

        let now = inspector.now(selection.prefix()).await?;
        let oldest = if with_backup {
            cluster.oldest_revision_below(selection.prefix()).await?
        } else {
            compacted
        };
        let mut unknown_until = 0;
        let mut count = 0;
        for revisions in unread {
            // Revision 1 is the empty store.
            let first = (*revisions.start()).max(since + 1).max(2);
            let last = (*revisions.end()).min(now.revision);
            if first <= last.min(oldest) {
                unknown_until = last.min(oldest);
            }
            let kept = first.max(oldest + 1)..=last;
            if kept.is_empty() {
                continue;
            }

            groups.interrupt();
            let mut events =
                cluster.read_events(&selection.range(), kept, Wanted::DeletedPairs).await?;
            while let Some(events) = events.next().await? {
                let deletions =
                    events.into_iter().filter_map(|event| Some((event.kv?, event.prev_kv)));
                let deletions = Vec::from_iter(
                    deletions.filter(|(deleted, _)| selection.contains(&deleted.key)),
                );
                // Routines are told apart by their authors, so those are looked up first.
                let authors =
                    members.find(deletions.iter().map(|(it, _)| it.mod_revision).collect()).await;
                for (deleted, before) in &deletions {
                    groups.add(&authors[&deleted.mod_revision], &deleted.key, before.as_ref());
                }
                count += deletions.len() as u64;
                inspector.progress().set("deletions read", count);
            }
        }

        let mut roots = Roots::new(vec![now.clone()], selection);
        for group in groups.namespaces() {
            find_marks(&now, group).await?;
            let key = group.first_keys[0].clone();
            if let Some(object) = roots.parse(&key).await?.filter(|it| it.is_namespace()) {
                group.prefix = key.slice_ref(object.root);
                group.namespace = Some(key.slice_ref(object.name));
            }
        }

        let (mut groups, has_more) = groups.finish();
        for group in groups.iter_mut().filter(|it| it.namespace.is_none()) {
            find_marks(&now, group).await?;
            group.begin_at(
                group.marks.first().filter(|_| !group.is_encrypted).map(|mark| mark.revision),
            );
        }

        let unnamed =
            groups.iter().filter(|it| it.author.operation.is_empty()).map(|it| it.author.revision);
        let authors = members.find(unnamed.collect()).await;
        for group in &mut groups {
            if let Some(author) = authors.get(&group.author.revision) {
                group.author = author.clone();
            }
            for key in &group.first_keys {
                group.recreated.extend(now.get(key).await?.map(|_| key.clone()));
            }
        }
        Ok(Self { groups, has_more, unknown_until, now })
    }
}

/// Adds the writes of a group's first key that may have marked it for deletion, as far as the cluster has them.
async fn find_marks(now: &View, group: &mut Deleted) -> Result<()> {
    if !std::mem::take(&mut group.may_be_marked) {
        return Ok(());
    }

    let mut revision = group.last_write;
    let mut writes = Vec::new();
    // Nothing is marked as it is created.
    while writes.len() < VERSIONS_MAX && revision > group.created {
        writes.push(revision);
        match earlier_version(now, &group.first_keys[0], revision).await? {
            Some(pair) if is_being_deleted(&pair.value) || is_encrypted(&pair.value) => {
                revision = pair.mod_revision
            }
            _ => break,
        }
    }

    writes.retain(|revision| group.marks.iter().all(|mark| mark.revision != *revision));
    group.marks.extend(
        writes.into_iter().map(|revision| Authorship { revision, ..Authorship::default() }),
    );
    group.marks.sort_by_key(|mark| mark.revision);
    Ok(())
}

/// The pair that the write at `revision` has replaced. `None` if there was none, or it is compacted.
pub(crate) async fn earlier_version(
    now: &View,
    key: &[u8],
    revision: i64,
) -> Result<Option<KeyValue>> {
    match now.at(revision - 1).get(key).await {
        Err(Error::NotKept(_)) => Ok(None),
        found => found,
    }
}
