//! What a snapshot holds for one tenant.

use super::site::to_transfer;
use crate::backup::open_snapshot;
use crate::error::{Error, Result};
use crate::file::{StoreFile, for_each_record, read_failed};
use crate::progress::Progress;
use crate::view::{Pages, Source, View};
use bytes::Bytes;
use drystone_api::leasepb::Lease;
use drystone_backend::Table;
use drystone_backend::own::{OwnRecord, meta_records};
use drystone_common::text::escape;
use drystone_common::text::shell_word;
use drystone_machine::tenancy::Origin;
use drystone_mvcc::live_cost;
use drystone_transfer::{Keys, Page, Snapshot};
use drystone_types::KeyRange;
use prost::Message as _;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

const PAGE_KEYS_MAX: usize = 10_000;
/// Every Kubernetes cluster has this key below its `--etcd-prefix`.
const KUBERNETES_KEY: &[u8] = b"namespaces/kube-system";

/// The selected keys of a snapshot.
#[derive(Debug)]
pub(super) struct FileKeys {
    view: View,
    range: KeyRange,
    leases: BTreeSet<i64>,
}

impl Keys for FileKeys {
    async fn page(&self, start: &[u8]) -> drystone_transfer::Result<Page> {
        let start = Bytes::copy_from_slice(start).max(self.range.start.clone());
        let range = KeyRange { start, ..self.range.clone() };
        let mut page = self.view.page(range, PAGE_KEYS_MAX, false).await.map_err(to_transfer)?;

        // etcd never deletes a key whose lease it does not have, so the key gets none.
        for pair in page.pairs.iter_mut().filter(|it| !self.leases.contains(&it.lease)) {
            pair.lease = 0;
        }
        Ok((page.pairs, page.next.is_some()))
    }
}

/// A snapshot that was read to its end.
#[derive(Debug)]
pub struct Contents {
    pub(super) snapshot: Snapshot<FileKeys>,
    /// The quota that the keys need.
    pub(super) bytes: u64,
    /// How many keys it has.
    pub keys: u64,
    /// Where the export was made, if the file records that.
    pub origin: Option<Origin>,
}

impl Contents {
    /// Reads the keys in `folder` for a tenant with `prefix`. Without a folder, the file must have only one customer.
    ///
    /// # Errors
    /// If the file is unreadable, has several customers, or has nothing in that folder.
    pub async fn read(
        path: &Path,
        folder: Option<&str>,
        prefix: &str,
        progress: &Progress,
    ) -> Result<Self> {
        let file = Arc::new(open_snapshot(path, progress).await?);
        let selected = folder.filter(|it| !it.is_empty());
        let range = selected.map_or_else(KeyRange::all, |it| KeyRange::prefix(it.as_bytes()));
        refuse_tenants(&file, selected.unwrap_or_default())?;

        let view = View::new(Source::File(file.clone()), file.revision, progress);
        let leases = lease_ttls(&file)?;
        let keys = FileKeys {
            view: view.clone(),
            range: range.clone(),
            leases: leases.keys().copied().collect(),
        };
        let mut contents = Self {
            snapshot: Snapshot { keys, leases, revision: file.revision },
            bytes: 0,
            keys: 0,
            origin: Origin::of(&file.records).map_err(read_failed(&file.name))?,
        };

        // An export has one customer, whatever its keys look like.
        let mut customers = (folder.is_none() && contents.origin.is_none())
            .then(|| Customers::of(&file))
            .transpose()?;
        let mut used_leases = BTreeSet::new();
        let mut pages = Pages::new(&view, range);
        while let Some(pairs) = pages.next().await? {
            for pair in pairs {
                customers.iter_mut().try_for_each(|it| it.add(&pair.key))?;
                used_leases.insert(pair.lease);
                contents.keys += 1;
                contents.bytes +=
                    live_cost(prefix.len() + pair.key.len(), prefix.len() + pair.encoded_len());
            }
            progress.set("keys measured", contents.keys);
        }

        if let Some(folder) = selected {
            contents.snapshot.leases.retain(|id, _| used_leases.contains(id));
            if contents.keys == 0 {
                let (folder, name) = (escape(folder.as_bytes()), &file.name);
                return Err(Error::Invalid(format!(
                    "{name} has no keys in {folder}. List its folders with `drystone ctl du \
                     --snapshot {}`",
                    shell_word(name)
                )));
            }
        }
        Ok(contents)
    }

    /// The revision of the snapshot.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.snapshot.revision
    }
}

/// Notices when a snapshot has the folders of more than one customer.
struct Customers<'a> {
    file: &'a str,
    /// The prefixes that have a quota per folder.
    shared: Vec<Bytes>,
    first: Option<Bytes>,
}

impl<'a> Customers<'a> {
    fn of(file: &'a StoreFile) -> Result<Self> {
        let quotas =
            meta_records(&file.records, OwnRecord::Quota.key()).map_err(read_failed(&file.name))?;
        let shared = quotas
            .into_iter()
            .filter(|(_, value)| value.last() == Some(&1))
            .map(|(prefix, _)| prefix);
        // One Kubernetes cluster may have a quota per resource or per namespace.
        let shared = shared.filter(|prefix| !prefix.starts_with(b"/registry/")).collect();
        Ok(Self { file: &file.name, shared, first: None })
    }

    fn add(&mut self, key: &Bytes) -> Result<()> {
        let folder_below = |prefix: &[u8]| {
            let slash = key.strip_prefix(prefix)?.iter().position(|byte| *byte == b'/')?;
            Some(key.slice(..=prefix.len() + slash))
        };
        let by_quota = self.shared.iter().find_map(|prefix| folder_below(prefix));
        let of_kubernetes = || folder_below(b"/").filter(|it| key[it.len()..] == *KUBERNETES_KEY);
        let Some(folder) = by_quota.or_else(of_kubernetes) else { return Ok(()) };

        let first = self.first.get_or_insert(folder.clone());
        if *first == folder {
            return Ok(());
        }
        Err(Error::Invalid(format!(
            "{} contains data for several customers, such as {} and {}. Select one with \
             --folder, or use --all-folders to import everything",
            self.file,
            escape(first),
            escape(&folder)
        )))
    }
}

/// A tenant's keys and lease IDs must be translated, which an export does.
fn refuse_tenants(file: &StoreFile, folder: &str) -> Result<()> {
    if file
        .tenants()?
        .iter()
        .any(|it| it.prefix.starts_with(folder) || folder.starts_with(&it.prefix))
    {
        return Err(Error::Invalid(format!(
            "{0} is a snapshot of a whole cluster with tenants. Extract one tenant with \
             `drystone ctl tenant export NAME FILE --snapshot {1}`",
            file.name,
            shell_word(&file.name)
        )));
    }
    Ok(())
}

/// The granted TTLs of a snapshot's leases, by lease ID.
fn lease_ttls(file: &StoreFile) -> Result<BTreeMap<i64, i64>> {
    let mut ttls = BTreeMap::new();
    for_each_record(&file.records, &file.name, Table::Lease, |_, record| {
        let lease = Lease::decode(record).map_err(read_failed(&file.name))?;
        ttls.insert(lease.id, lease.ttl.max(1));
        Ok(())
    })?;
    Ok(ttls)
}
