//! Plans a revert by comparing the current keys with an earlier state.

use super::builder::PlanBuilder;
use super::newer::{KEYS_PER_READ, Newer};
use super::plan::{Options, Plan, Recreated, describe, record_id};
use super::record::Header;
use super::step::Action;
use crate::diff::Diff;
use crate::error::{Error, Result};
use crate::inspector::Inspector;
use crate::point::Point;
use crate::roots::Roots;
use crate::text::escape;
use crate::view::{Source, View};
use bytes::Bytes;
use drystone_common::KeySelection;
use std::collections::BTreeSet;

impl Plan {
    /// Compares the selected keys with their state at `to`. Changes nothing.
    ///
    /// # Errors
    /// If either state cannot be read, or the cluster has no quorum.
    pub async fn new(
        inspector: &Inspector,
        selection: KeySelection,
        to: &Point,
        options: &Options,
    ) -> Result<Self> {
        let cluster = inspector.cluster()?;
        if matches!(options.unchanged_since, Some(Point::File(_) | Point::Backup(_))) {
            return Err(Error::Invalid("--unchanged-since must be a revision or a time".into()));
        }
        let identity = cluster.identity(selection.prefix()).await?;
        if let Some(meant) = options.cluster {
            meant.check(identity, "this command")?;
        }

        // Prefer the revert's record, which lists exactly what it wrote. Without one, an undo has
        // to guess from the values.
        if let (true, Some(Point::Revision(since))) = (options.undo, &options.unchanged_since) {
            let id = record_id(identity, &selection, &to.pinned(), *since, options);
            if options.records.find(&id).is_some() {
                return Self::undo(inspector, &id, selection.excluded(), options).await;
            }
        }

        let mut target = inspector.view(to, &selection).await?;
        let snapshot = match (to, &target.source) {
            (Point::File(_), Source::File(file)) => Some(file.clone()),
            _ => None,
        };
        let to = target.pin(to);
        let (newer, now) = find_newer(inspector, &selection, options, &mut target).await?;
        let revision = match newer {
            Newer::None => now.revision,
            Newer::Since { revision, .. } => revision,
            Newer::Unlike(_) => target.revision,
        };

        // An undo without a record has no record to continue either.
        let recorded_since = if options.undo { -now.revision } else { revision };
        let header = Header {
            id: record_id(identity, &selection, &to, recorded_since, options),
            selection: describe(&selection),
            target: target.name(),
            ..Header::new(identity, selection.prefix(), &now, options)
        };

        let mut builder = PlanBuilder::new(
            cluster,
            &now,
            Roots::new(vec![now.clone(), target.clone()], &selection),
            options,
        )?;
        if let Some(snapshot) = snapshot {
            builder.note(snapshot.doubt_origin(identity, now.revision)?);
        }
        builder.note(other_root(&selection, &target).await?);
        for (flag, keys) in [("--only", selection.keys()), ("--except", selection.excluded())] {
            let unknown = first_unknown(keys, selection.prefix(), [&now, &target]).await?;
            builder.note_unknown(flag, unknown);
        }

        // Both views are fixed at a revision, so concurrent writes do not disturb the comparison.
        // `apply` skips the keys that change after `now`.
        let mut diff = Diff::new(now, target.clone(), selection.clone());
        let mut recreated = Recreated::default();
        while let Some(mut changes) = diff.next_page().await? {
            recreated.take_from(&mut changes, options, revision);
            let newer = newer.among(&changes).await?;
            builder.add(changes, &newer).await?;
        }

        if builder.counts.is_empty()
            && options.unchanged_since.is_none()
            && !target.has_any(&selection).await?
        {
            return Err(Error::Invalid(format!(
                "the selection matches no keys, either now or at {target}: {}",
                Self::hint(&selection)
            )));
        }
        if newer.misses_deletions() && builder.counts.contains_key(&Action::Create) {
            builder.warnings.insert(
                "The --unchanged-since revision has been compacted. If someone deleted a key \
                 between that revision and the compaction, this revert will re-create the key.",
            );
        }
        if options.undo {
            builder.warnings.insert(
                "No record of the original revert was found on this machine. This undo cannot \
                 tell the revert's changes from identical changes that others made later, so it \
                 will reverse both. Check each key in the plan.",
            );
        }
        Ok(Self { recreated, ..builder.finish(target, to, revision, header)? })
    }
}

/// Returns the keys that the plan must leave alone, and the current state. For an undo, `target`
/// becomes the state before the revert.
async fn find_newer(
    inspector: &Inspector,
    selection: &KeySelection,
    options: &Options,
    target: &mut View,
) -> Result<(Newer, View)> {
    let since = options.unchanged_since.as_ref();
    if !options.undo {
        return Newer::since(inspector, selection, since).await;
    }

    let since = since.ok_or_else(|| {
        Error::Invalid("--undo requires --record with the ID that the revert printed".into())
    })?;
    let before = inspector.view(since, selection).await?;
    let newer = Newer::Unlike(std::mem::replace(target, before));
    Ok((newer, inspector.confirmed(selection.prefix()).await?))
}

/// OpenShift keeps a namespace's objects below two roots, and a selection has only one.
async fn other_root(selection: &KeySelection, target: &View) -> Result<Option<String>> {
    let (Some(name), Some(parent)) =
        (selection.namespace(), selection.prefix().strip_suffix(b"/kubernetes.io/"))
    else {
        return Ok(None);
    };

    let root = [parent, b"/openshift.io/"].concat();
    let has_objects = match target
        .has_any(&KeySelection::new(root.clone(), Vec::new()).in_namespace(name.clone()))
        .await
    {
        Err(error) if error.is_denied() => false,
        has_objects => has_objects?,
    };
    Ok(has_objects.then(|| {
        format!(
            "This namespace also has objects under {}. Run a second revert with that prefix.",
            escape(&root)
        )
    }))
}

/// The first of some keys that has not the prefix, or that none of the views has.
async fn first_unknown<'a>(
    keys: &'a BTreeSet<Bytes>,
    prefix: &[u8],
    views: [&View; 2],
) -> Result<Option<&'a Bytes>> {
    if let Some(key) = keys.iter().find(|key| !key.starts_with(prefix)) {
        return Ok(Some(key));
    }
    let mut unknown = Vec::from_iter(keys.iter().cloned());
    for view in views {
        let mut missing = Vec::new();
        for some in unknown.chunks(KEYS_PER_READ) {
            let pairs = some.iter().zip(view.get_all(some).await?);
            missing.extend(pairs.filter(|(_, pair)| pair.is_none()).map(|(key, _)| key.clone()));
        }
        unknown = missing;
    }
    Ok(unknown.first().and_then(|key| keys.get(key)))
}
