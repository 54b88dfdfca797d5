//! `du`: the space that keys take.

use crate::cluster::Cluster;
use crate::error::Result;
use crate::index::{Index, IndexWriter};
use crate::temp_table::blocking;
use crate::view::{Pages, Source, View};
use drystone_api::drystonepb::{self as pb, UsageRequest};
use drystone_api::mvccpb::KeyValue;
use drystone_common::KeySelection;
use drystone_mvcc::{Space, Usage};
use drystone_types::Revision;

impl View {
    /// The space of the selected keys and their history. Drystone counts up to its newest revision, in its
    /// key index. From etcd, and for users other than root, all versions are read.
    ///
    /// # Errors
    /// If the view cannot be read.
    pub async fn usage(&self, selection: KeySelection) -> Result<Usage> {
        let revision = self.revision;
        let cluster = match self.source.clone() {
            Source::File(file) => {
                return blocking(move || file.index.usage(&selection, revision)).await;
            }
            Source::Cluster(cluster) => cluster,
        };
        let request = UsageRequest {
            prefix: selection.prefix().clone(),
            patterns: selection.patterns().to_vec(),
            min_revision: revision,
        };
        if let Some(usage) = cluster
            .inspect(request, |mut it, request| async move { it.usage(request).await })
            .await?
        {
            return Ok(from_response(usage));
        }
        let index = self.read_versions(&cluster, &selection).await?;
        blocking(move || index.usage(&selection, revision)).await
    }

    /// The store has the keys of its oldest revision, and all events since.
    async fn read_versions(&self, cluster: &Cluster, selection: &KeySelection) -> Result<Index> {
        let oldest = self.at(cluster.oldest_revision_below(selection.prefix()).await?);
        let mut index = IndexWriter::new()?;
        let mut add = |pairs: Vec<KeyValue>| {
            for pair in pairs {
                index.add(
                    &pair,
                    Revision { main: pair.mod_revision, sub: index.versions.cast_signed() },
                )?;
            }
            self.progress.set("versions read", index.versions);
            Ok(())
        };

        let mut pages = Pages::new(&oldest, selection.range());
        while let Some(pairs) = pages.next().await? {
            add(pairs)?;
        }
        cluster.events(&selection.range(), oldest.revision + 1..=self.revision, add).await?;
        index.finish()
    }
}

fn from_response(usage: pb::UsageResponse) -> Usage {
    let one = |pb::Space { name, keys, live_bytes, history_bytes, versions }| Space {
        name,
        keys,
        live_bytes,
        history_bytes,
        versions,
    };
    let all = |list: Vec<_>| list.into_iter().map(one).collect();
    Usage {
        total: one(usage.total.unwrap_or_default()),
        prefixes: all(usage.prefixes),
        largest_keys: all(usage.largest_keys),
        most_rewritten_keys: all(usage.most_rewritten_keys),
    }
}
