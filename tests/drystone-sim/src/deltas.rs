//! Deltas, their bases and deferred deletes, compared with a twin that has none.
//!
//! A key-value store writes similar values through the delta layer, whose caches are tiny, and a plain backend gets
//! the same batches. The two must always read alike, through collections, rewrites, crashes and snapshots.

mod checks;

use crate::random::{Draw, Purpose, stream};
use crate::rule::{Broken, failed};
use drystone_backend::own::OwnRecord;
use drystone_backend::{Backend as _, Batch, MemBackend, Read, Table};
use drystone_delta::{Collection, Config, DeltaStore, Mode, Progress};
use drystone_machine::FeatureLevel;
use drystone_mvcc::{DeleteRange, NoLeases, PrefixQuota, Put, Store};
use drystone_types::KeyRange;
use rand::RngExt;
use rand::distr::Alphanumeric;
use rand::rngs::StdRng;
use std::fmt;
use std::sync::Arc;

const STEPS: usize = 200;
const TENANTS: [&str; 2] = ["/t/a/", "/t/a0/"];
/// The last one has no quota.
const OWNERS: [&str; 3] = [TENANTS[0], TENANTS[1], "/t/b/"];
const WORKLOADS: usize = 2;

#[derive(Clone, Copy, Debug)]
enum Step {
    Put,
    Delete,
    /// A workload gets a new template, so its bases fall out of use.
    RollOut,
    Compact,
    Collect,
    /// A whole compaction and collection run in the middle of a scan.
    Overtake,
    SetLevel,
    Flush,
    Crash,
    Snapshot,
    View,
    Corrupt,
}

const WEIGHTS: [(Step, usize); 12] = [
    (Step::Put, 60),
    (Step::Delete, 8),
    (Step::RollOut, 2),
    (Step::Compact, 12),
    (Step::Collect, 50),
    (Step::Overtake, 1),
    (Step::SetLevel, 1),
    (Step::Flush, 2),
    (Step::Crash, 1),
    (Step::Snapshot, 1),
    (Step::View, 3),
    (Step::Corrupt, 1),
];

struct Twins {
    config: Config,
    layer: Arc<DeltaStore<MemBackend>>,
    store: Store,
    model: MemBackend,
    /// The model after each number of unflushed batches in the engine.
    past: Vec<(usize, MemBackend)>,
    /// An erasure has the model at its start.
    collection: Option<(Collection<MemBackend>, Option<MemBackend>)>,
    view: Option<(Arc<dyn Read>, MemBackend)>,
    templates: [Vec<u8>; WORKLOADS],
    random: StdRng,
}

fn text(random: &mut StdRng, bytes: usize) -> Vec<u8> {
    random.sample_iter(Alphanumeric).take(bytes).collect()
}

fn open(
    engine: MemBackend,
    config: Config,
) -> Result<(Arc<DeltaStore<MemBackend>>, Store), Broken> {
    let layer = Arc::new(DeltaStore::open(engine, config).map_err(failed)?);
    let settings = drystone_mvcc::Config {
        value_cache_bytes: 0,
        delete_bytes_max: 300,
        ..drystone_mvcc::Config::default()
    };
    Ok((layer.clone(), Store::open(layer, settings).map_err(failed)?))
}

/// Runs this part of a seed. `trace` gets what happens.
pub(crate) fn run(seed: u64, mut trace: impl FnMut(fmt::Arguments<'_>)) -> Result<(), Broken> {
    let mut twins = Twins::upgraded(stream(seed, Purpose::Deltas))?;
    let steps = Vec::from_iter(WEIGHTS.into_iter().flat_map(|(step, times)| vec![step; times]));
    for _ in 0..STEPS {
        let step = twins.random.pick(&steps);
        twins.step(step)?;
        trace(format_args!("deltas: {step:?}: {} bytes", twins.layer.size().allocated_bytes));
    }

    twins.step(Step::Snapshot)?;
    twins.remove_everything()?;
    checks::has_no_bases(&twins.layer)
}

impl Twins {
    /// Begins with some values that an earlier release has written.
    fn upgraded(mut random: StdRng) -> Result<Self, Broken> {
        let config = Config {
            cache_bytes: random.pick(&[0, 4_000, 1 << 20]),
            hint_bytes: random.pick(&[2_000, 1 << 20]),
            deleted_pages_max: random.pick(&[2, 1_000]),
        };
        let (layer, store) = open(MemBackend::new(), config)?;
        let templates = [(); WORKLOADS].map(|()| text(&mut random, 1_200));
        let model = MemBackend::new();
        let mut twins = Self {
            config,
            layer,
            store,
            model,
            past: Vec::new(),
            collection: None,
            view: None,
            templates,
            random,
        };

        let mut batch = Batch::new();
        for prefix in TENANTS {
            let quota = PrefixQuota { prefix: prefix.into(), bytes: 1 << 30, is_per_folder: false };
            twins.store.set_quota(&mut batch, quota);
        }
        twins.write(&batch)?;
        (0..8).try_for_each(|_| twins.put())?;
        checks::reads_alike(twins.layer.engine(), &twins.model)?;

        twins.set_level(Some(FeatureLevel::DELTAS))?;
        twins.flush()?;
        Ok(twins)
    }

    fn step(&mut self, step: Step) -> Result<(), Broken> {
        match step {
            Step::Put => self.put(),
            Step::Delete => {
                let mut prefix = self.key().0;
                prefix.truncate(prefix.len() - self.random.random_range(0..3));
                self.delete(&prefix)
            }
            Step::RollOut => {
                self.templates[self.random.random_range(0..WORKLOADS)] =
                    text(&mut self.random, 1_200);
                Ok(())
            }
            Step::Compact => {
                let revision = self.store.revision() - self.random.random_range(0..4);
                self.compact(revision)
            }
            Step::Collect => self.collect().map(drop),
            Step::Overtake => {
                let layer = self.layer.clone();
                checks::scan_survives(&layer, &self.model.fork(), || self.remove_everything())
            }
            Step::SetLevel => {
                let level = self.random.pick(&[
                    None,
                    Some(FeatureLevel::ETCD_RULES),
                    Some(FeatureLevel::DELTAS),
                ]);
                self.set_level(level)
            }
            Step::Flush => self.flush(),
            Step::Crash => {
                let kept = self.random.random_range(0..=self.layer.engine().unflushed());
                let (_, model) = self
                    .past
                    .iter()
                    .rfind(|(batches, _)| *batches <= kept)
                    .expect("it begins at 0");
                self.model = model.fork();
                self.restart(self.layer.engine().crash(kept))
            }
            Step::Snapshot => self.restart(self.layer.engine().fork()),
            Step::View => {
                let view = (self.layer.view().map_err(failed)?, self.model.fork());
                self.view
                    .replace(view)
                    .map_or(Ok(()), |(view, model)| checks::reads_alike(&*view, &model))
            }
            Step::Corrupt => checks::corruption_is_found(
                self.layer.engine(),
                self.config,
                &self.model,
                &mut self.random,
            ),
        }
    }

    /// A key and its workload.
    fn key(&mut self) -> (String, usize) {
        let workload = self.random.random_range(0..WORKLOADS);
        (
            format!("{}{workload}{}", self.random.pick(&OWNERS), self.random.random_range(0..3)),
            workload,
        )
    }

    fn put(&mut self) -> Result<(), Broken> {
        let mut batch = Batch::new();
        for _ in 0..self.random.random_range(1..3) {
            let (key, workload) = self.key();
            let mut value = self.templates[workload].clone();
            let at = self.random.random_range(0..1_000);
            let inserted_bytes = self.random.pick(&[0, 10, 10, 20, 400]);
            value.splice(at..at + 10, text(&mut self.random, inserted_bytes));
            self.store.put(&mut batch, &Put::new(key, value), &NoLeases).map_err(failed)?;
        }
        self.write(&batch)
    }

    /// A delete of several keys reaches the engine in parts, so the model needs a store of its own for it.
    fn delete(&mut self, prefix: &str) -> Result<(), Broken> {
        let delete = DeleteRange { range: KeyRange::prefix(prefix.as_bytes()), prev_kv: false };
        let mut whole = Batch::new();
        let mut twin = Store::open(Arc::new(self.model.fork()), drystone_mvcc::Config::default())
            .map_err(failed)?;
        twin.delete_range(&mut whole, &delete).map_err(failed)?;

        let mut rest = Batch::new();
        self.store.delete_range(&mut rest, &delete).map_err(failed)?;
        if let Some((collection, _)) = &mut self.collection {
            collection.step(1).map_err(failed)?;
        }
        self.write_both(&rest, &whole)
    }

    fn compact(&mut self, revision: i64) -> Result<(), Broken> {
        let mut batch = Batch::new();
        if revision > self.store.compacted() {
            self.store.compact(&mut batch, revision).map_err(failed)?;
        }
        self.write(&batch)?;

        while let Some(batch) = self.store.sweep(self.random.pick(&[3, 100])).map_err(failed)? {
            self.write(&batch)?;
        }
        Ok(())
    }

    /// Takes one step of a collection, and returns whether it was the last.
    fn collect(&mut self) -> Result<bool, Broken> {
        let (collection, _) = self.collection.get_or_insert_with(|| {
            let mode = self.random.pick(&[Mode::Reclaim, Mode::Reclaim, Mode::Erase]);
            let began_with = (mode == Mode::Erase).then(|| self.model.fork());
            (Collection::begin(self.layer.clone(), mode, [].into()), began_with)
        });
        let progress =
            collection.step(self.random.pick(&[1_000, 8_000, 1 << 20])).map_err(failed)?;
        let Progress::Done(report) = progress else { return Ok(false) };

        if let Some((_, Some(began_with))) = self.collection.take() {
            checks::is_erased(self.layer.engine(), &began_with, &report)?;
        }
        // This engine removes only a part of the garbage, like one that is interrupted.
        if self.random.percent(70) {
            self.layer.engine().purge(report.garbage).map_err(failed)?;
        }
        self.check().map(|()| true)
    }

    fn remove_everything(&mut self) -> Result<(), Broken> {
        self.delete("/")?;
        self.compact(self.store.revision())?;
        self.collection = None;
        while !self.collect()? {}
        Ok(())
    }

    fn set_level(&mut self, level: Option<FeatureLevel>) -> Result<(), Broken> {
        let mut batch = Batch::new();
        match level {
            Some(level) => batch.put(Table::Meta, OwnRecord::FeatureLevel.key(), level.to_string()),
            None => batch.delete(Table::Meta, OwnRecord::FeatureLevel.key()),
        }
        self.write(&batch)
    }

    fn write(&mut self, batch: &Batch) -> Result<(), Broken> {
        self.write_both(batch, batch)
    }

    fn write_both(&mut self, batch: &Batch, for_model: &Batch) -> Result<(), Broken> {
        self.layer.write(batch).map_err(failed)?;
        self.store.publish();

        self.model.write(&checks::without_summaries(for_model)).map_err(failed)?;
        self.past.push((self.layer.engine().unflushed(), self.model.fork()));
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Broken> {
        self.layer.flush().map_err(failed)?;
        self.past = vec![(0, self.model.fork())];
        Ok(())
    }

    fn restart(&mut self, engine: MemBackend) -> Result<(), Broken> {
        self.collection = None;
        (self.layer, self.store) = open(engine, self.config)?;
        self.flush()?;
        self.check()
    }

    fn check(&self) -> Result<(), Broken> {
        checks::reads_alike(&*self.layer, &self.model)?;
        checks::hashes_alike(&self.store, &self.model)?;
        checks::stored_form(&self.layer, self.config, &self.model)
    }
}
