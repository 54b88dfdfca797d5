//! Recent deletions, in the groups in which a person would take them back.

mod groups;

pub use groups::Deleted;

use crate::authors::MemberAuthors;
use crate::backup_log::LogStart;
use crate::error::{Error, Result};
use crate::inspector::Inspector;
use crate::view::View;
use drystone_api::etcdserverpb::watch_create_request::FilterType;
use drystone_api::mvccpb::KeyValue;
use drystone_types::KeySelection;
use drystone_types::kubernetes::ObjectKey;
use drystone_values::{is_being_deleted, stored_as};
use groups::Groups;

/// Versions of an object that are looked at for the beginning of its deletion.
const VERSIONS_MAX: usize = 100;

/// The deletions below a prefix since a time.
#[derive(Clone, Debug)]
pub struct Deletions {
    /// Namespaces of Kubernetes first, and then the newest.
    pub groups: Vec<Deleted>,
    /// Whether older groups are left out.
    pub has_more: bool,
    /// Deletions up to this revision are unknown although they may be recent enough; 0 if there are none.
    pub unknown_until: i64,
    /// The newest state.
    pub now: View,
}

impl Deletions {
    /// Reads the cluster's history. `with_backup` reads the backup as well, which takes as long as a restore.
    ///
    /// # Errors
    /// If one of them cannot be read.
    pub async fn find(
        inspector: &Inspector,
        selection: &KeySelection,
        since_ms: u64,
        with_backup: bool,
    ) -> Result<Self> {
        let cluster = inspector.cluster()?;
        let members = MemberAuthors::of(inspector).await;
        let since = members.times.revision_at(since_ms).map_or(0, |(revision, _)| revision);
        let mut groups = Groups::default();
        let mut known_until = since;
        let mut unknown_until = 0;
        if with_backup {
            let read =
                inspector.read_log(selection, LogStart::TimeMs(since_ms), i64::MAX, |change| {
                    groups.add_logged(&change, change.author.time_ms >= since_ms);
                    Ok(())
                });
            let span = read.await?;
            known_until = known_until.max(span.last_revision);
        }
        let now = inspector.now(selection.prefix()).await?;
        let oldest = cluster.oldest_revision_below(selection.prefix()).await?;
        if oldest > known_until.max(1) {
            unknown_until = oldest;
        }
        let add = |pairs: Vec<KeyValue>| {
            for pair in pairs.iter().filter(|pair| selection.contains(&pair.key)) {
                groups.add_kept(
                    &pair.key,
                    pair.mod_revision,
                    members.times.of(pair.mod_revision).unwrap_or(0),
                );
            }
            Ok(())
        };
        let kept = known_until.max(oldest) + 1..=now.revision;
        cluster.filtered_events(&selection.range(), kept, Some(FilterType::Noput), add).await?;
        for group in groups.unexamined() {
            examine(&now, group).await?;
        }
        let (mut groups, has_more) = groups.finish();
        let unnamed =
            groups.iter().filter(|it| it.author.operation.is_empty()).map(|it| it.author.revision);
        let authors = members.find(unnamed.collect()).await;
        for group in &mut groups {
            if let Some(author) = authors.get(&group.author.revision) {
                group.author = author.clone();
            }
            group.exists_again = now.get(&group.first_keys[0]).await?.is_some();
        }
        Ok(Self { groups, has_more, unknown_until, now })
    }
}

/// Looks at the last versions of a group's first key, which a deletion's event does not have. Kubernetes
/// marks an object before it removes it, and the state to restore is the one before that.
async fn examine(now: &View, group: &mut Deleted) -> Result<()> {
    let key = group.first_keys[0].clone();
    for _ in 0..VERSIONS_MAX {
        let pair = match now.at(group.author.revision - 1).get(&key).await {
            Ok(Some(pair)) => pair,
            Ok(None) | Err(Error::NotKept(_)) => break,
            Err(error) => return Err(error),
        };
        group.had_lease |= pair.lease != 0;
        if stored_as(&pair.value).is_none() {
            group.namespace = None;
        }
        if ObjectKey::parse(&key).is_none() || !is_being_deleted(&pair.value) {
            break;
        }
        group.author = crate::Authorship { revision: pair.mod_revision, ..Default::default() };
    }
    Ok(())
}
