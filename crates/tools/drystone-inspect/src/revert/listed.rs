//! Plans whose wanted pairs are listed, and are no state that the cluster had: deleting or importing a folder, and
//! restoring some deletions. They have the guards, the record and the undo of any revert.

use super::builder::PlanBuilder;
use super::newer::{KEYS_PER_READ, Newer};
use super::plan::{Options, Plan, Recreated, describe, record_id};
use super::record::Header;
use crate::diff::Change;
use crate::error::{Error, Result};
use crate::inspector::Inspector;
use crate::roots::Roots;
use crate::text::escape;
use crate::view::{Pages, View};
use drystone_api::mvccpb::KeyValue;
use drystone_common::KeySelection;

/// The [`Header::target`] of a deletion, and how that of an import begins. Records store these words.
const NO_KEYS: &str = "no keys";
const IMPORT: &str = "the import ";

impl Header {
    /// Such as `deleted` or `reverted to revision 7`.
    #[must_use]
    pub fn what_it_did(&self) -> String {
        match self.target.strip_prefix(IMPORT) {
            _ if !self.undoes.is_empty() => format!("undid {}", self.undoes),
            Some(name) => format!("imported from {}", name.trim_start()),
            None if self.target == NO_KEYS => "deleted".to_owned(),
            None => format!("reverted to {}", self.target),
        }
    }
}

/// A plan while its changes are added.
pub(super) struct Draft<'a> {
    selection: &'a KeySelection,
    pub(super) now: View,
    newer: Newer,
    /// See [`Plan::revision`].
    revision: i64,
    options: &'a Options,
    header: Header,
    builder: PlanBuilder,
    recreated: Recreated,
}

impl<'a> Draft<'a> {
    /// `goal` says in words what the keys get, and must identify that.
    pub(super) async fn new(
        inspector: &Inspector,
        selection: &'a KeySelection,
        goal: String,
        options: &'a Options,
    ) -> Result<Self> {
        let cluster = inspector.cluster()?;
        let identity = cluster.identity(selection.prefix()).await?;
        if let Some(meant) = options.cluster {
            meant.check(identity, "this plan")?;
        }

        let (newer, now) =
            Newer::since(inspector, selection, options.unchanged_since.as_ref()).await?;
        let revision =
            if let Newer::Since { revision, .. } = newer { revision } else { now.revision };

        let header = Header {
            id: record_id(identity, selection, &goal, revision, options),
            selection: describe(selection),
            target: goal,
            ..Header::new(identity, selection.prefix(), &now, options)
        };
        let builder =
            PlanBuilder::new(cluster, &now, Roots::new(vec![now.clone()], selection), options)?;
        let recreated = Recreated::default();
        Ok(Self { selection, now, newer, revision, options, header, builder, recreated })
    }

    /// Adds the writes of at most [`KEYS_PER_READ`] pairs, whose keys ascend.
    pub(super) async fn put(&mut self, wanted: Vec<KeyValue>) -> Result<()> {
        let keys = Vec::from_iter(wanted.iter().map(|pair| pair.key.clone()));
        let pairs = self.now.get_all(&keys).await?.into_iter().zip(wanted);
        let changes = pairs.map(|(before, after)| Change {
            key: after.key.clone(),
            before,
            after: Some(after),
        });
        self.add(changes.collect()).await
    }

    async fn add(&mut self, mut changes: Vec<Change>) -> Result<()> {
        changes.retain(|change| self.selection.contains(&change.key));
        self.recreated.take_from(&mut changes, self.options, self.revision);
        let newer = self.newer.among(&changes).await?;
        self.builder.add(changes, &newer).await
    }

    /// `target` is the revision that is shown as the goal, if there is one.
    pub(super) fn finish(self, target: Option<i64>) -> Result<Plan> {
        let target = target.unwrap_or(self.revision);
        let view = self.now.at(target);
        let plan = self.builder.finish(view, target.to_string(), self.revision, self.header)?;
        Ok(Plan { recreated: self.recreated, ..plan })
    }
}

impl Plan {
    /// Deletes the selected keys.
    ///
    /// # Errors
    /// If they cannot be read, or the prefix is empty.
    pub async fn delete(
        inspector: &Inspector,
        selection: &KeySelection,
        options: &Options,
    ) -> Result<Self> {
        if selection.prefix().is_empty() {
            return Err(Error::Invalid(
                "an empty prefix would delete all keys. Choose a folder".into(),
            ));
        }

        let mut draft = Draft::new(inspector, selection, NO_KEYS.to_owned(), options).await?;
        let mut pages = Pages::new(&draft.now, selection.range());
        let mut count = 0;
        while let Some(pairs) = pages.next().await? {
            count += pairs.len() as u64;
            inspector.progress().set("keys read", count);
            let changes = pairs.into_iter().map(|pair| Change {
                key: pair.key.clone(),
                before: Some(pair),
                after: None,
            });
            draft.add(changes.collect()).await?;
        }
        draft.finish(None)
    }

    /// Writes `pairs`, and leaves all other keys alone. `name` identifies them.
    ///
    /// # Errors
    /// If a key lacks the prefix or occurs twice, or the current keys cannot be read.
    pub async fn import(
        inspector: &Inspector,
        selection: &KeySelection,
        name: &str,
        mut pairs: Vec<KeyValue>,
        options: &Options,
    ) -> Result<Self> {
        pairs.sort_by(|a, b| a.key.cmp(&b.key));
        if let Some(pair) = pairs.iter().find(|pair| !pair.key.starts_with(selection.prefix())) {
            return Err(Error::Invalid(format!(
                "the file contains the key {}, which is outside the folder {}. Import the file \
                 into a folder that contains all of its keys",
                escape(&pair.key),
                escape(selection.prefix())
            )));
        }
        if let Some([pair, _]) = pairs.windows(2).find(|two| two[0].key == two[1].key) {
            return Err(Error::Invalid(format!(
                "the file contains the key {} twice",
                escape(&pair.key)
            )));
        }

        let mut draft =
            Draft::new(inspector, selection, format!("{IMPORT}{name}"), options).await?;
        draft.builder.is_import = true;
        for (number, some) in pairs.chunks(KEYS_PER_READ).enumerate() {
            inspector.progress().set("keys compared", (number * KEYS_PER_READ) as u64);
            draft.put(some.to_vec()).await?;
        }
        draft.finish(None)
    }
}
