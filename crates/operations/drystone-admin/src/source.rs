//! Reads the newest state of a snapshot as the chunks of a restore.

use drystone_api::adminpb::{self as pb, Chunk, Record};
use drystone_api::mvccpb::KeyValue;
use drystone_backend::own::records;
use drystone_backend::{Backend, Table};
use drystone_common::lease_rule::queue_of;
use drystone_common::text::{escape, with_sources};
use drystone_machine::restore::{TABLES, fingerprint, is_valid, plan};
use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::{Auth, FeatureLevel, HistoryId};
use drystone_mvcc::{PrefixQuota, RangeQuery, Snapshot, Store};
use drystone_types::{KeyRange, Revision};
use prost::Message as _;
use std::collections::BTreeMap;
use std::error::Error;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// A chunk adds at most this to the length of each item.
const FRAMING_BYTES: usize = 6;
const NAME_CHARS_MAX: usize = 200;

/// The revision under which a pair is stored, and the numbers in its summary.
const PAIR_OVERHEAD_BYTES: u64 = 64;

/// A snapshot that has been read once, and found valid.
#[derive(Debug)]
pub struct Source {
    /// What the cluster records about the snapshot.
    pub description: pb::Source,
    /// The lineage of the cluster that it was taken from.
    pub history: HistoryId,
    /// Its users and roles.
    pub auth: Auth,
    /// Its quotas on prefixes.
    pub quotas: Vec<PrefixQuota>,
    /// The encoded length of its largest key or record.
    pub item_bytes_max: usize,
    /// The keys of each lease, except for those of locks and elections.
    pub leased_keys: BTreeMap<i64, Vec<Vec<u8>>>,
    pub(crate) leased_bytes: u64,
    /// What its pairs take in a store beyond their own size. The summary of a pair repeats its key.
    pub(crate) store_overhead_bytes: u64,
    pub(crate) keys: Snapshot,
    store: Arc<dyn Backend>,
    pub(crate) records: Vec<Record>,
    /// Where the keys are, in ascending order.
    revisions: Vec<Revision>,
}

impl Source {
    /// `progress` gets the number of keys that have been checked.
    pub fn open(
        store: Arc<dyn Backend>,
        name: &str,
        progress: impl Fn(u64),
    ) -> Result<Self, String> {
        let mut source = Self::index(store, name).map_err(|error| unreadable(name, &*error))?;

        let tenants =
            BTreeMap::from_iter(source.auth.tenants().map(|it| (it.prefix.as_bytes(), it)));
        let is_lock = |pair: &KeyValue| {
            let nearest = tenants.range(..=&pair.key[..]).next_back();
            let known = nearest.map(|(_, tenant)| tenant.translate_lease(pair.lease));
            known.into_iter().chain([pair.lease]).any(|id| queue_of(&pair.key, id).is_some())
        };

        let mut offset = 0;
        while let Some(chunk) = source.chunk(offset, 1 << 20)? {
            let description = &mut source.description;
            if let Some(pair) =
                chunk.pairs.iter().find(|pair| !is_valid(pair, description.revision))
            {
                return Err(format!(
                    "cannot read {name}: the key {} has invalid revisions",
                    escape(&pair.key)
                ));
            }
            description.fingerprint = fingerprint(description.fingerprint, &chunk);
            for pair in chunk.pairs.iter().filter(|pair| pair.lease != 0) {
                source.leased_bytes += pair.encoded_len() as u64;
                if !is_lock(pair) {
                    source.leased_keys.entry(pair.lease).or_default().push(pair.key.to_vec());
                }
            }

            source.store_overhead_bytes += chunk
                .pairs
                .iter()
                .map(|pair| pair.key.len() as u64 + PAIR_OVERHEAD_BYTES)
                .sum::<u64>();
            for bytes in chunk
                .records
                .iter()
                .map(Record::encoded_len)
                .chain(chunk.pairs.iter().map(KeyValue::encoded_len))
            {
                description.bytes += bytes as u64;
                source.item_bytes_max = source.item_bytes_max.max(bytes);
                offset += 1;
            }
            progress(offset.saturating_sub(description.records));
        }
        Ok(source)
    }

    fn index(store: Arc<dyn Backend>, name: &str) -> Result<Self, Box<dyn Error>> {
        if FeatureLevel::of(&*store)? > FeatureLevel::SUPPORTED {
            return Err(
                "it was written by a newer Drystone release; use that release to restore it".into(),
            );
        }

        let config = drystone_mvcc::Config::default().with_value_cache_bytes(0);
        let reader = Store::open(store.clone(), config)?.reader();
        let keys = reader.snapshot();
        let all = KeyRange::from_fields(vec![0], vec![0]);
        let revisions = keys.live_revisions(&all, Revision::default(), usize::MAX);

        let mut small = Vec::new();
        for (table, prefix) in TABLES {
            for (rest, value) in records(&*store, table, prefix)? {
                small.push(Record {
                    table: table.name().to_owned(),
                    key: [prefix, &rest].concat().into(),
                    value,
                });
            }
        }

        let description = pb::Source {
            name: name.chars().take(NAME_CHARS_MAX).collect(),
            records: small.len() as u64,
            keys: revisions.len() as u64,
            revision: keys.revision(),
            ..pb::Source::default()
        };
        let (history, auth) =
            (HistoryId::of(&*store)?, drystone_machine::tenancy::open_auth(&*store)?);
        Ok(Self {
            description,
            history,
            auth,
            quotas: reader.quotas(),
            item_bytes_max: 0,
            leased_keys: BTreeMap::new(),
            leased_bytes: 0,
            store_overhead_bytes: 0,
            keys,
            store,
            records: small,
            revisions,
        })
    }

    /// What a member has to know about this source to outline its restore.
    pub fn outline_request(&self) -> pb::DescribeRestoresRequest {
        pb::DescribeRestoresRequest {
            prefixes: self.auth.tenants().map(|it| it.prefix.clone()).collect(),
            kubernetes_roots: plan::kubernetes_roots(&self.keys),
            ..Default::default()
        }
    }

    /// Whether it has a key in `range`. If that cannot be read, the answer is yes.
    pub fn has_keys(&self, range: KeyRange) -> bool {
        let count = RangeQuery { count_only: true, ..RangeQuery::new(range) };
        self.keys.range(&count).map_or(true, |found| found.count > 0)
    }

    /// The items from `offset` on: as many as fit into `bytes_max`, and at least one. `None` at the end.
    pub fn chunk(&self, offset: u64, bytes_max: usize) -> Result<Option<Chunk>, String> {
        let mut chunk = Chunk { offset, ..Chunk::default() };
        let offset = usize::try_from(offset).unwrap_or(usize::MAX);
        let mut bytes = 0;
        let mut fits = |length: usize| {
            let is_first = bytes == 0;
            bytes += length + FRAMING_BYTES;
            is_first || bytes <= bytes_max
        };

        if offset < self.records.len() {
            chunk.records.extend(
                self.records[offset..].iter().take_while(|it| fits(it.encoded_len())).cloned(),
            );
            return Ok(Some(chunk));
        }
        let Some(wanted @ [first, ..]) = self.revisions.get(offset - self.records.len()..) else {
            return Ok(None);
        };

        let start = first.to_key(false);
        let scanned = self.store.scan(
            Table::Key,
            (Bound::Included(&start[..]), Bound::Unbounded),
            &mut |key, value| {
                let Some(next) = wanted.get(chunk.pairs.len()) else {
                    return ControlFlow::Break(());
                };
                if Revision::from_key(key) == Some((*next, false)) {
                    match KeyValue::decode(value) {
                        Ok(pair) if fits(value.len()) => chunk.pairs.push(pair),
                        _ => return ControlFlow::Break(()),
                    }
                }
                ControlFlow::Continue(())
            },
        );

        let name = &self.description.name;
        scanned.map_err(|error| unreadable(name, &error))?;
        if chunk.pairs.is_empty() {
            return Err(format!("cannot read {name}: it has changed since it was opened"));
        }
        Ok(Some(chunk))
    }
}

fn unreadable(name: &str, error: &dyn Error) -> String {
    format!("cannot read {name}: {}", with_sources(error))
}
