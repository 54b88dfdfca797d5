//! Summaries: what they save, and stores in which they are missing, outdated or damaged.

use crate::rig::Rig;
use bytes::Bytes;
use drystone_backend::{
    Backend, BackendError, Batch, Change, Garbage, KeyBounds, MemBackend, Read, Size, Table, Visit,
};
use drystone_mvcc::{Config, Put, RangeQuery, Store};
use drystone_types::{Applied, KeyRange, Revision};
use proptest::prelude::*;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// Counts reads. Without summaries, a store on it does to the data what an earlier release does.
#[derive(Debug)]
struct Counted {
    store: MemBackend,
    has_summaries: bool,
    records: AtomicUsize,
    blocks: AtomicUsize,
}

impl Counted {
    /// Records and blocks since the last call.
    fn reads(&self) -> (usize, usize) {
        (self.records.swap(0, Relaxed), self.blocks.swap(0, Relaxed))
    }
}

impl Read for Counted {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, BackendError> {
        self.records.fetch_add((table == Table::Key).into(), Relaxed);
        self.store.get(table, key)
    }

    fn scan(
        &self,
        table: Table,
        bounds: KeyBounds<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<(), BackendError> {
        self.store.scan(table, bounds, &mut |key, value| {
            self.records.fetch_add(1, Relaxed);
            visit(key, value)
        })
    }

    fn scan_summaries(&self, from: &[u8], visit: &mut Visit<'_>) -> Result<(), BackendError> {
        self.store.scan_summaries(
            if self.has_summaries { from } else { &[0xff] },
            &mut |key, value| {
                self.blocks.fetch_add(1, Relaxed);
                visit(key, value)
            },
        )
    }
}

impl Backend for Counted {
    fn keeps_summaries(&self) -> bool {
        self.has_summaries
    }
    fn view(&self) -> Result<Arc<dyn Read>, BackendError> {
        self.store.view()
    }
    fn write(&self, batch: &Batch) -> Result<(), BackendError> {
        self.store.write(batch)
    }
    fn purge(&self, garbage: Garbage) -> Result<(), BackendError> {
        self.store.purge(garbage)
    }
    fn applied(&self) -> Applied {
        self.store.applied()
    }
    fn durable(&self) -> Applied {
        self.store.durable()
    }
    fn flush(&self) -> Result<Applied, BackendError> {
        self.store.flush()
    }
    fn size(&self) -> Size {
        self.store.size()
    }
    fn checkpoint(&self, dir: &Path) -> Result<Applied, BackendError> {
        self.store.checkpoint(dir)
    }
}

fn open(backend: MemBackend, has_summaries: bool, block_bytes: usize) -> (Rig, Arc<Counted>) {
    let counted = Arc::new(Counted {
        store: backend.clone(),
        has_summaries,
        records: 0.into(),
        blocks: 0.into(),
    });
    let config =
        Config { value_cache_bytes: 0, summary_block_bytes: block_bytes, ..Config::default() };
    let store = Store::open(counted.clone(), config).unwrap();
    (Rig { index: backend.applied().index.0, backend, store }, counted)
}

fn fill(rig: &mut Rig, keys: usize, value_bytes: usize) {
    for key in 0..keys {
        rig.put_with(&Put::new(format!("{}/{key}", key % 10), vec![7; value_bytes])).unwrap();
    }
}

#[test]
fn an_empty_standby_state_opens_without_reading_the_live_state() {
    let (mut rig, counted) = open(MemBackend::new(), true, 1024);
    fill(&mut rig, 5_000, 10);
    counted.reads();

    rig.store.open_standby((1_000_000..2_000_000).into()).unwrap();
    assert_eq!(counted.reads(), (0, 0));
}

#[test]
fn starts_hashes_watches_and_compactions_read_only_the_values_that_they_need() {
    let (mut rig, _) = open(MemBackend::new(), true, 1024);
    rig.put("quiet/a", "1");
    fill(&mut rig, 5_000, 10);
    let (mut rig, counted) = open(rig.backend, true, 1024);
    let (newest, blocks) = counted.reads();
    assert!(newest < 64 && blocks > 64, "{newest} {blocks}");
    rig.snapshot().hash_kv_as_written(0, &|| true).unwrap();
    assert_eq!(counted.reads().0, newest);

    let events = |start: &'static str, end: &'static str, revisions_max| {
        let range = KeyRange::from_fields(start, end);
        let changes =
            rig.snapshot().changes_of(&range, true, 1, i64::MAX, revisions_max, 1 << 20).unwrap();
        (changes.revisions.len(), counted.reads())
    };
    assert_eq!(events("quiet/", "quiet0", 10), (1, (1, 0)));
    assert_eq!(events("absent", "", 10), (0, (0, 0)));
    assert_eq!(events("3/", "30", 1_000), (500, (500, 0)));
    assert_eq!(events("3/", "30", 10), (10, (10, 2)));
    let deletions = rig.snapshot().changes_of(&KeyRange::all(), false, 1, i64::MAX, 1_000, 1 << 20);
    assert_eq!((deletions.unwrap().revisions.len(), counted.reads().0), (0, 0));

    let hash = rig.snapshot().hash_kv(0).unwrap();
    counted.reads();
    rig.compact(rig.store.revision()).unwrap();
    rig.sweep(100);
    assert!(counted.reads() <= (0, 2));
    assert_eq!(rig.store.reader().compaction_hashes()[0], hash);
    let revision = rig.put_with(&Put::new("0/2500", "new")).unwrap().revision;
    let hash = rig.snapshot().hash_kv(0).unwrap();
    rig.compact(revision).unwrap();
    let steps = std::iter::from_fn(|| {
        rig.store.sweep(100).unwrap().inspect(|it| rig.backend.write(it).unwrap())
    });
    let steps = Vec::from_iter(steps);
    let deletes =
        steps.iter().flat_map(Batch::changes).filter(|it| matches!(it, Change::Delete { .. }));
    assert_eq!(deletes.count(), 1);
    assert!(steps.len() <= 5 && counted.reads() <= (0, 8), "{} steps", steps.len());
    assert_eq!(rig.store.reader().compaction_hashes()[0], hash);
}

#[test]
fn an_interrupted_migration_goes_on_where_it_stopped() {
    let (mut old, _) = open(MemBackend::new(), false, 1024);
    fill(&mut old, 200, 64 << 10);
    for (batches, left) in [(0, 200), (1, 136), (3, 8)] {
        let backend = old.backend.fork();
        backend.fail_write_after(batches);
        assert!(
            Store::open(
                Arc::new(backend.clone()),
                Config { summary_block_bytes: 1024, ..Config::default() }
            )
            .is_err()
        );
        let (rig, counted) = open(backend.crash(batches), true, 1024);
        assert_eq!(counted.reads().0, left);
        assert_eq!(
            rig.snapshot().hash_kv_as_written(0, &|| true).unwrap(),
            old.snapshot().hash_kv(0).ok()
        );
        assert_eq!(
            open(rig.backend.crash(0), true, 1024).1.reads().0,
            if left > 64 { 0 } else { left }
        );
    }
}

#[test]
fn a_record_that_has_changed_or_is_missing_counts_as_damage() {
    for value in [Some("other"), None] {
        let (mut rig, mut batch, key) =
            (Rig::new(), Batch::new(), Revision::first(9).to_key(false));
        fill(&mut rig, 50, 10);
        match value {
            Some(value) => batch.put(Table::Key, key, value),
            None => batch.delete(Table::Key, key),
        }
        rig.commit(batch);
        assert_eq!(rig.snapshot().verify(Revision::first(8), 1).unwrap(), Some(Revision::first(9)));
        assert_eq!(rig.store.reader().damage(), None);
        let error = rig.snapshot().verify(Revision::first(9), 1).unwrap_err();
        assert_eq!(rig.store.reader().damage(), Some(error.to_string()));
    }
}

#[test]
fn the_cache_keeps_what_is_used_and_lists_fill_it_again() {
    let mut rig = Rig::new();
    rig.put("a", "1");
    let (reader, full) = (rig.store.reader(), rig.store.reader().cached_bytes());
    for (reads, bytes) in [(false, full), (true, full), (false, 0)] {
        reads.then(|| rig.get("a"));
        reader.shrink_cache();
        assert_eq!(reader.cached_bytes(), bytes);
    }
    rig.snapshot().page(&RangeQuery::new(KeyRange::all()), 9, 99).unwrap();
    assert_eq!(reader.cached_bytes(), full);
}

proptest! {
    #[test]
    fn releases_with_and_without_summaries_can_take_turns_at_any_step(
        block_bytes in 0..150_usize,
        steps in prop::collection::vec((0..16, 0..4_usize), 0..250),
    ) {
        let (mut rig, mut plain) = (open(MemBackend::new(), true, block_bytes).0, Rig::new());
        for (step, number) in steps {
            let (key, revision) = (["a", "b", "c", "d"][number], rig.store.revision());
            match step {
                0 => rig = open(rig.backend, number % 2 == 0, block_bytes).0,
                1 if number < 2 => assert_eq!(rig.compact(revision).is_ok(), plain.compact(revision).is_ok()),
                1..=8 => rig.store.sweep(number).unwrap().iter().for_each(|it| rig.backend.write(it).unwrap()),
                9 | 10 => assert_eq!(rig.delete(key, ""), plain.delete(key, "")),
                _ => assert_eq!(rig.put(key, "v"), plain.put(key, "v")),
            }
            assert_eq!(rig.snapshot().hash_kv_as_written(0, &|| true).unwrap(), plain.snapshot().hash_kv(0).ok());
        }
        rig.sweep(1);
        plain.sweep(1_000);
        assert_eq!(rig.raw_records(), plain.raw_records());
        assert_eq!(rig.restarted().store.live_bytes(), plain.store.live_bytes());
    }

    #[test]
    fn a_block_of_any_bytes_is_read_or_refused(bytes in prop::collection::vec(prop_oneof![0..3_u8, any::<u8>()], 0..40)) {
        let (backend, mut batch) = (MemBackend::new(), Batch::new());
        batch.set_summary(Revision::first(2).to_key(false), Some(bytes.into()));
        backend.write(&batch).unwrap();
        match Store::open(Arc::new(backend), Config::default()) {
            Ok(store) => assert_eq!(store.revision(), 2),
            Err(error) => assert!(error.to_string().contains("malformed")),
        }
    }
}

#[test]
fn a_history_of_large_revisions_is_read_once_in_pieces_of_any_size() {
    for bytes_max in [1, 4 << 10, 64 << 10, 1 << 30] {
        let (mut rig, counted) = open(MemBackend::new(), true, 1024);
        for round in 0..100 {
            let keys =
                Vec::from_iter((0..100).map(|key| Bytes::from(format!("{round}/{key:030}"))));
            let puts =
                keys.iter().map(|key| drystone_mvcc::Op::Put(Put::new(key.clone(), "value")));
            rig.txn(&crate::rig::then(puts.collect())).unwrap();
            rig.delete_keys(&keys);
        }
        rig.snapshot().hash_kv_as_written(0, &|| true).unwrap();
        let (_, all_blocks) = counted.reads();
        for puts in [true, false] {
            let (mut next, mut events) = (1, 0);
            while next <= rig.store.revision() {
                let all = KeyRange::all();
                let piece = rig.snapshot().changes_of(&all, puts, next, i64::MAX, 1_000, bytes_max);
                let piece = piece.unwrap();
                events += piece.revisions.iter().map(|it| it.events.len()).sum::<usize>();
                next = piece.next;
            }
            assert_eq!(events, if puts { 20_000 } else { 10_000 });
            // A piece may begin in the block in which the one before it has ended.
            let (_, blocks) = counted.reads();
            assert!(blocks <= all_blocks + 2 * 200, "{bytes_max}: {blocks} of {all_blocks}");
        }
    }
}
