//! Takes back a revert by its record.
//!
//! Only keys in the record are written, and each only if the revert's write is still its last change. A put
//! shows that by its revision. A missing key has none, so the kept history is searched for a later deletion.

use super::builder::PlanBuilder;
use super::newer::KEYS_PER_READ;
use super::plan::{Options, Plan, record_id};
use super::record::{Header, RecordReader, UNCONFIRMED, Write};
use super::records::unreadable;
use crate::diff::Change;
use crate::error::{Error, Result};
use crate::identity::Identity;
use crate::index::Index;
use crate::inspector::Inspector;
use crate::roots::Roots;
use crate::temp_table::{Messages, TableWriter};
use bytes::Bytes;
use drystone_api::mvccpb::KeyValue;
use drystone_common::KeySelection;
use prost::Message as _;
use std::collections::BTreeSet;

impl Plan {
    /// The plan that takes back the revert with this id, but for the `excluded` keys. It needs no history, and
    /// changes nothing.
    ///
    /// # Errors
    /// If there is no such record, it is of another cluster, or the cluster has no quorum.
    pub async fn undo(
        inspector: &Inspector,
        id: &str,
        excluded: &BTreeSet<Bytes>,
        options: &Options,
    ) -> Result<Self> {
        let cluster = inspector.cluster()?;
        let mut reader = options.records.read(id)?;
        let revert = reader.header.clone();
        let selection = KeySelection::new(revert.prefix.clone(), Vec::new());

        // The record contains values, so the user must be allowed to read those keys.
        cluster.check_readable(&selection.range()).await?;
        let identity = cluster.identity(&revert.prefix).await?;
        check_origin(&revert, id, identity, options)?;

        let options = Options {
            undo: true,
            include_owned: options.include_owned || revert.include_owned,
            ..options.clone()
        };
        let writes = last_writes(&mut reader)?;
        let now = inspector.confirmed(&revert.prefix).await?;
        let deletions = cluster.deletions(&selection, revert.revision, now.revision).await?;

        let mut builder =
            PlanBuilder::new(cluster, &now, Roots::new(vec![now.clone()], &selection), &options)?;
        if !reader.is_closed() {
            builder.warnings.insert(
                "The revert record is incomplete: the revert was killed or is still running, or \
                 the file is truncated. Only the writes listed in the file will be undone.",
            );
        }
        let is_recorded = |key: &Bytes| matches!(writes.get::<Write>(key), Ok(Some(_)));
        builder.note_unknown("--except", excluded.iter().find(|key| !is_recorded(key)));

        // The rows are sorted by key, as `get_all` requires.
        let oldest = cluster.oldest_revision_below(&revert.prefix).await?;
        let mut rows = writes.all::<Write>()?;
        let mut compared = 0;
        loop {
            let some = rows.by_ref().take(KEYS_PER_READ).collect::<Result<Vec<_>>>()?;
            let keys = Vec::from_iter(some.iter().map(|write| write.key.clone()));
            if keys.is_empty() {
                break;
            }

            let current = now.get_all(&keys).await?;
            let (changes, newer) =
                invert(some, current, excluded, &deletions, oldest, &mut builder)?;
            builder.add(changes, &newer).await?;
            compared += keys.len() as u64;
            inspector.progress().set("keys compared", compared);
        }

        // The undo gets a record of its own, so it can be undone too.
        let undone =
            KeySelection::new(id.to_owned(), Vec::new()).without_keys(excluded.iter().cloned());
        let header = Header {
            id: record_id(identity, &undone, "undo", now.revision, &options),
            selection: revert.selection,
            target: format!("before {id}"),
            undoes: id.to_owned(),
            ..Header::new(identity, &revert.prefix, &now, &options)
        };
        builder.finish(now.at(revert.revision), revert.revision.to_string(), now.revision, header)
    }
}

/// Fails if the record `id` is from another cluster or tenant, whose keys may have the same names.
fn check_origin(revert: &Header, id: &str, identity: Identity, options: &Options) -> Result<()> {
    // An operator can give the id without the history, where the endpoints do not show that.
    let meant =
        options.cluster.filter(|given| given.id == revert.cluster_id).unwrap_or(revert.cluster());
    meant.check(identity, "this revert record")?;

    if revert.tenant != identity.tenant {
        return Err(Error::Invalid(format!(
            "the keys in revert record {id} may belong to a different tenant. Run the undo as \
             the user who made the revert, and use the same endpoints"
        )));
    }
    options.cluster.map_or(Ok(()), |given| given.check(identity, "this command"))
}

/// Returns the changes that undo `writes`, and the keys that somebody else has written since.
/// `oldest` is the oldest revision that the cluster still has.
fn invert(
    writes: Vec<Write>,
    current: Vec<Option<KeyValue>>,
    excluded: &BTreeSet<Bytes>,
    deletions: &Index,
    oldest: i64,
    builder: &mut PlanBuilder,
) -> Result<(Vec<Change>, BTreeSet<Bytes>)> {
    assert_eq!(writes.len(), current.len(), "each write is compared with its own key");

    let mut changes = Vec::new();
    let mut newer = BTreeSet::new();
    for (write, current) in writes.into_iter().zip(current) {
        if excluded.contains(&write.key) {
            continue;
        }
        if !is_last_change(&write, current.as_ref(), deletions.last_revision(&write.key)?) {
            newer.insert(write.key.clone());
        } else if write.revision == UNCONFIRMED {
            builder.warnings.insert(
                "Some of the revert's writes were never confirmed. Such a write will be undone \
                 if its key currently matches what the revert tried to write.",
            );
        } else if current.is_none() && write.revision < oldest {
            builder.warnings.insert(
                "Revisions after the revert have been compacted. Keys that the revert deleted \
                 will be restored, even if someone has since re-created them and deleted them \
                 again.",
            );
        }
        changes.push(Change { key: write.key, before: current, after: write.old });
    }
    Ok((changes, newer))
}

/// A revert that was continued may have sent a key twice.
fn last_writes(reader: &mut RecordReader) -> Result<Messages> {
    let table = TableWriter::<&[u8], &[u8]>::new()?;
    while let Some(writes) =
        reader.next_writes().map_err(|error| unreadable(&reader.header.id, &error))?
    {
        let encoded = Vec::from_iter(writes.iter().map(Write::encode_to_vec));
        table.insert(
            writes.iter().zip(&encoded).map(|(write, encoded)| (&write.key[..], &encoded[..])),
        )?;
    }
    table.finish()
}

/// `deleted_at` is the key's last deletion since the revert's plan that is still kept, or 0.
fn is_last_change(write: &Write, current: Option<&KeyValue>, deleted_at: i64) -> bool {
    let old_revision = write.old.as_ref().map_or(0, |old| old.mod_revision);
    match (&write.new, current, write.revision) {
        (Some(new), Some(current), UNCONFIRMED) => {
            current.value == new.value && current.mod_revision > old_revision
        }
        (Some(_), Some(current), revision) => current.mod_revision == revision,
        (None, None, UNCONFIRMED) => true,
        (None, None, revision) => deleted_at <= revision,
        (Some(_), None, _) | (None, Some(_), _) => false,
    }
}
