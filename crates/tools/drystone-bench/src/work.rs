//! The kinds of load.

mod fill;
mod kv;
mod mix;
mod pages;
mod watch;

pub(crate) use fill::fill;
pub(crate) use kv::compare_and_swap;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use crate::Error;
use crate::args::{Common, Work};
use crate::keys::Keys;
use crate::load::{Budget, Recorder};
use crate::progress::Progress;
use crate::report::{Load, Updates};
use crate::wire::Wire;
use crate::written::Written;

/// The input of every kind of load.
#[derive(Debug)]
pub(crate) struct Env {
    pub(crate) common: Common,
    pub(crate) keys: Keys,
    pub(crate) wires: Vec<Wire>,
    /// Which of `keys` this run has written.
    pub(crate) written: Written,
}

/// The measurements of a run.
#[derive(Clone, Debug)]
pub(crate) struct Outcome {
    pub(crate) recorder: Arc<Recorder>,
    pub(crate) load: Load,
    pub(crate) puts: Option<Load>,
    pub(crate) walks: Option<Load>,
    pub(crate) conflicts: Option<u64>,
    pub(crate) events_missing: Option<u64>,
    pub(crate) updates: Option<Updates>,
    pub(crate) paged: Option<bool>,
    /// Further recorders, whose errors are reported too.
    pub(crate) others: Vec<Arc<Recorder>>,
}

impl Env {
    pub(crate) fn clients(&self) -> usize {
        self.common.clients as usize
    }

    /// The connection of a worker.
    pub(crate) fn wire(&self, worker: usize) -> &Wire {
        &self.wires[worker % self.wires.len()]
    }
}

impl Outcome {
    pub(crate) fn new(recorder: Arc<Recorder>, begun: Instant) -> Outcome {
        let load = Load::new(&recorder, begun.elapsed());
        Outcome {
            recorder,
            load,
            puts: None,
            walks: None,
            conflicts: None,
            events_missing: None,
            updates: None,
            paged: None,
            others: Vec::new(),
        }
    }

    /// The failed requests of all recorders, by error.
    pub(crate) fn error_texts(&self) -> BTreeMap<String, u64> {
        let mut texts = self.recorder.errors();
        for (text, count) in self.others.iter().flat_map(|other| other.errors()) {
            *texts.entry(text).or_default() += count;
        }
        texts
    }
}

/// Runs a load on the keys of [`Keys`].
pub(crate) async fn run(work: &Work, env: &Arc<Env>) -> Result<Outcome, Error> {
    let recorder = Arc::new(Recorder::new());
    let total = env.common.total();
    let _progress = Progress::start(work.name(), total, recorder.clone());
    let budget = Arc::new(Budget::new(total, &env.common));
    Ok(match work {
        Work::Put => kv::put(env, budget, recorder).await,
        Work::Range | Work::List | Work::Count => kv::range(env, work, budget, recorder).await,
        Work::Txn => kv::txn(env, budget, recorder).await,
        Work::Page { page_size } => pages::page(env, *page_size, budget, recorder).await,
        Work::Mix(args) => return mix::mix(env, *args, recorder).await,
        Work::Watch(args) => return watch::watch(env, *args, recorder).await,
        Work::Pods(_) => unreachable!("pods have their own keys, and are run by `Pods`"),
    })
}
