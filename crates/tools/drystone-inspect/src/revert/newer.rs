//! The keys that a plan leaves as they are, because somebody else has written them.

use crate::diff::Change;
use crate::error::{Error, Result};
use crate::index::Index;
use crate::inspector::Inspector;
use crate::point::Point;
use crate::view::View;
use bytes::Bytes;
use drystone_common::KeySelection;
use std::collections::BTreeSet;

/// The values of so many keys are in memory at a time.
pub(super) const KEYS_PER_READ: usize = 32;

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
    /// Those that are not as a revert to this state has left them. An undo without a record guesses so.
    Unlike(View),
}

impl Newer {
    /// Without a point, no key is newer. Also returns the newest state, up to which deletions are known.
    pub(super) async fn since(
        inspector: &Inspector,
        selection: &KeySelection,
        point: Option<&Point>,
    ) -> Result<(Self, View)> {
        let Some(point) = point else {
            return Ok((Self::None, inspector.confirmed(selection.prefix()).await?));
        };

        let (revision, view) = match (inspector.view(point, selection).await, point) {
            (Ok(view), _) => (view.revision, Some(view)),
            (Err(Error::NotKept(_)), Point::Revision(revision)) => (*revision, None),
            (Err(error), _) => return Err(error),
        };
        let now = inspector.confirmed(selection.prefix()).await?;
        let deletions = inspector.cluster()?.deletions(selection, revision, now.revision).await?;
        let compacted =
            (revision < now.oldest_revision_below(selection.prefix()).await?).then_some(view);
        Ok((Self::Since { revision, deletions, compacted }, now))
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
            let is_written = current.as_ref().is_some_and(|pair| pair.mod_revision > revision);
            if is_written || deletions.last_revision(key)? > 0 {
                newer.insert(key.clone());
            }
        }
        Ok(newer)
    }
}

/// The keys whose current state is not that in `view`, with its lease or detached from it.
async fn unlike(view: &View, changes: &[Change]) -> Result<BTreeSet<Bytes>> {
    let mut unlike = BTreeSet::new();
    for changes in changes.chunks(KEYS_PER_READ) {
        let keys = Vec::from_iter(changes.iter().map(|change| change.key.clone()));
        for (change, then) in changes.iter().zip(view.get_all(&keys).await?) {
            let is_alike = match (&change.before, then) {
                (Some(now), Some(then)) => {
                    now.value == then.value && [0, then.lease].contains(&now.lease)
                }
                (now, then) => now.is_none() && then.is_none(),
            };
            unlike.extend((!is_alike).then(|| change.key.clone()));
        }
    }
    Ok(unlike)
}
