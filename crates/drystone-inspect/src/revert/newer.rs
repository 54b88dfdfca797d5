//! The keys that a plan leaves as they are, because somebody else has written them.

use crate::diff::Change;
use crate::error::{Error, Result};
use crate::index::{Index, IndexWriter};
use crate::inspector::Inspector;
use crate::point::Point;
use crate::view::View;
use bytes::Bytes;
use drystone_api::etcdserverpb::watch_create_request::FilterType;
use drystone_types::{KeyRange, KeySelection, RangeEnd, Revision};
use std::collections::BTreeSet;

pub(super) enum Newer {
    None,
    /// Those that changed after a revision.
    Since {
        revision: i64,
        /// The later deletions that the cluster still has. A missing key has no revision of its own.
        deletions: Index,
        /// If some are compacted: the backup's state at the revision, or nothing.
        compacted: Option<Option<View>>,
    },
    /// Those that are not as a revert to this state has left them.
    Unlike(View),
}

impl Newer {
    /// Also returns the newest state, up to which deletions are known.
    pub(super) async fn since(
        inspector: &Inspector,
        selection: &KeySelection,
        point: &Point,
    ) -> Result<(Self, View)> {
        let (revision, view) = match (inspector.view(point, selection).await, point) {
            (Ok(view), _) => (view.revision, Some(view)),
            (Err(Error::NotKept(_)), Point::Revision(revision)) => (*revision, None),
            (Err(error), _) => return Err(error),
        };
        let now = inspector.confirmed(selection.prefix()).await?;
        let oldest = now.oldest_revision(selection.prefix()).await?;
        let (mut deletions, kept) = (IndexWriter::new()?, revision.max(oldest) + 1..=now.revision);
        let add = |pairs: Vec<_>| {
            pairs.iter().try_for_each(|pair| deletions.add(pair, Revision { main: 0, sub: 0 }))
        };
        inspector
            .cluster()?
            .filtered_events(&selection.range(), kept, Some(FilterType::Noput), add)
            .await?;
        let compacted = (revision < oldest).then_some(view);
        Ok((Self::Since { revision, deletions: deletions.finish()?, compacted }, now))
    }

    pub(super) fn misses_deletions(&self) -> bool {
        matches!(self, Self::Since { compacted: Some(None), .. })
    }

    /// Takes the changes from the current state to the wanted one, in the order of keys.
    pub(super) async fn among(&self, changes: &[Change]) -> Result<BTreeSet<Bytes>> {
        let (revision, deletions, compacted) = match self {
            Self::None => return Ok(BTreeSet::new()),
            Self::Unlike(view) => return unlike(view, changes).await,
            Self::Since { revision, deletions, compacted } => (*revision, deletions, compacted),
        };
        let mut newer = match compacted {
            Some(Some(view)) => unlike(view, changes).await?,
            _ => BTreeSet::new(),
        };
        for Change { key, before: current, .. } in changes {
            newer.extend(
                current.iter().filter(|it| it.mod_revision > revision).map(|_| key.clone()),
            );
            deletions.versions(&KeyRange::key(key.clone()), 0, |_, _, _| {
                Ok(newer.insert(key.clone()))
            })?;
        }
        Ok(newer)
    }
}

/// The keys whose current state is not that in `view`, with its lease or detached from it.
async fn unlike(view: &View, mut changes: &[Change]) -> Result<BTreeSet<Bytes>> {
    let mut keys = BTreeSet::new();
    while let (Some(first), Some(last)) = (changes.first(), changes.last()) {
        let end = RangeEnd::Before([&last.key, &b"\0"[..]].concat().into());
        let page =
            view.page(KeyRange { start: first.key.clone(), end }, changes.len(), false).await?;
        let read =
            changes.partition_point(|it| page.next.as_ref().is_none_or(|next| it.key < next));
        for Change { key, before: current, .. } in &changes[..read] {
            let found = page.pairs.binary_search_by_key(&key, |pair| &pair.key);
            let is_alike = match (current, found.ok().map(|at| &page.pairs[at])) {
                (Some(now), Some(then)) => {
                    now.value == then.value && [0, then.lease].contains(&now.lease)
                }
                (now, then) => now.is_none() && then.is_none(),
            };
            keys.extend((!is_alike).then(|| key.clone()));
        }
        changes = &changes[read..];
    }
    Ok(keys)
}
