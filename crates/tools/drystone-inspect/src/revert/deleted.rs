//! Restores exactly the keys that some revisions have deleted, each as it was before its own deletion.

use super::listed::Draft;
use super::newer::KEYS_PER_READ;
use super::plan::{Options, Plan};
use crate::backup_log::{LogStart, Logged};
use crate::deletions::{Revisions, earlier_version};
use crate::error::{Error, Result};
use crate::events::Wanted;
use crate::inspector::Inspector;
use crate::temp_table::{Messages, TableWriter};
use crate::view::View;
use drystone_api::mvccpb::KeyValue;
use drystone_types::KeySelection;
use drystone_values::is_being_deleted;
use prost::Message as _;

type PairWriter = TableWriter<&'static [u8], &'static [u8]>;

impl Plan {
    /// Restores the selected keys that were deleted in `revisions` and are still missing. Kubernetes marks an object
    /// before it deletes it, and `before` is a revision before the first such mark.
    ///
    /// # Errors
    /// If neither the cluster nor the backup has those revisions.
    #[doc(hidden)]
    pub async fn restore_deleted(
        inspector: &Inspector,
        selection: &KeySelection,
        before: i64,
        revisions: &Revisions,
        options: &Options,
    ) -> Result<Self> {
        let options = Options { only_deleted: true, ..options.clone() };
        let span = &revisions.span;
        let goal = match (span.start(), span.end()) {
            (first, last) if first == last => format!("before the deletion in revision {first}"),
            (first, last) => format!("before the deletions in revisions {first} to {last}"),
        };
        let mut draft = Draft::new(inspector, selection, goal, &options).await?;
        if span.is_empty()
            || *span.end() > draft.now.revision
            || !(1..*span.start()).contains(&before)
        {
            return Err(Error::Invalid(
                "this deletion does not exist in this cluster. Choose one on the Recently deleted page".into(),
            ));
        }

        let (deleted, unmarked) = read_deletions(inspector, selection, before, revisions).await?;
        let mut rows = deleted.all::<KeyValue>()?;
        let mut count = 0;
        loop {
            let mut pairs = rows.by_ref().take(KEYS_PER_READ).collect::<Result<Vec<_>>>()?;
            if pairs.is_empty() {
                return draft.finish(Some(before));
            }

            for pair in &mut pairs {
                unmark(pair, &unmarked, &draft.now).await?;
            }
            count += pairs.len() as u64;
            inspector.progress().set("keys compared", count);
            draft.put(pairs).await?;
        }
    }
}

/// The deleted pairs, and what the backup has of objects before they were marked.
async fn read_deletions(
    inspector: &Inspector,
    selection: &KeySelection,
    before: i64,
    revisions: &Revisions,
) -> Result<(Messages, Messages)> {
    let cluster = inspector.cluster()?;
    let oldest = cluster.oldest_revision_below(selection.prefix()).await?;
    let deleted = PairWriter::new()?;
    let unmarked = PairWriter::new()?;

    let mut read_until = revisions.span.start() - 1;
    if before < oldest && inspector.backup().is_some() {
        let add = |change: Logged| match (change.before, change.after) {
            (Some(pair), None) if revisions.contains(change.author.revision) => {
                insert(&deleted, [pair])
            }
            (Some(pair), Some(after))
                if is_being_deleted(&after.value) && !is_being_deleted(&pair.value) =>
            {
                insert(&unmarked, [pair])
            }
            _ => Ok(()),
        };
        let span = inspector
            .read_log(selection, LogStart::Revision(before + 1), *revisions.span.end(), add)
            .await?;
        if span.after_revision <= read_until {
            read_until = read_until.max(span.last_revision);
        }
    }

    let rest = read_until + 1..=*revisions.span.end();
    if !rest.is_empty() && read_until < oldest {
        return Err(Error::NotKept(format!(
            "revision {read_until} is compacted and is not available from a backup. Use --backup \
             URL with a backup that covers it"
        )));
    }
    let mut events = cluster.read_events(&selection.range(), rest, Wanted::DeletedPairs).await?;
    while let Some(events) = events.next().await? {
        let events = events.into_iter().filter(|event| revisions.contains(event.revision()));
        let pairs = events.map(|event| event.prev_kv).collect::<Option<Vec<_>>>();
        let pairs = pairs
            .ok_or_else(|| Error::NotKept("the deleted values have just been compacted".into()))?;
        insert(&deleted, pairs.into_iter().filter(|pair| selection.contains(&pair.key)))?;
    }
    Ok((deleted.finish()?, unmarked.finish()?))
}

/// Goes back to the last version without a deletion mark, as far as the history reaches.
async fn unmark(pair: &mut KeyValue, unmarked: &Messages, now: &View) -> Result<()> {
    const VERSIONS_MAX: usize = 100;
    for _ in 0..VERSIONS_MAX {
        if !is_being_deleted(&pair.value) {
            break;
        }

        let logged = unmarked.get::<KeyValue>(&pair.key)?;
        let logged = logged.filter(|it| it.create_revision == pair.create_revision);
        let earlier = match logged {
            Some(logged) => Some(logged),
            None => earlier_version(now, &pair.key, pair.mod_revision).await?,
        };
        let Some(earlier) = earlier else { break };
        *pair = earlier;
    }
    Ok(())
}

fn insert(table: &PairWriter, pairs: impl IntoIterator<Item = KeyValue>) -> Result<()> {
    let rows = Vec::from_iter(pairs.into_iter().map(|pair| (pair.encode_to_vec(), pair.key)));
    table.insert(rows.iter().map(|(encoded, key)| (&key[..], &encoded[..])))
}
