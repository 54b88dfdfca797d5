//! The load of a large Kubernetes cluster: pods and the leases of their nodes.

mod compactor;
mod list;
mod objects;
mod resource;
mod trailer;
mod update;
mod watchers;

use std::sync::Arc;
use std::time::Instant;

use tonic::Status;

use crate::Error;
use crate::args::{Common, Phase, PodsArgs};
use crate::load::{Budget, Recorder};
use crate::progress::Progress;
use crate::work::{Env, Outcome};
use objects::Objects;
use resource::Resource;

/// With more, two pods could have the same name.
const PODS_MAX: u64 = 10_000_000;

/// The objects in the store, ready for the measured load.
#[derive(Debug)]
pub(crate) struct Pods {
    env: Arc<Env>,
    args: PodsArgs,
    pods: Arc<Resource>,
    leases: Arc<Resource>,
}

impl Pods {
    pub(crate) fn new(env: &Arc<Env>, args: PodsArgs) -> Result<Pods, Error> {
        let common = &env.common;
        if common.keys > PODS_MAX {
            return Err(Error::TooManyPods { max: PODS_MAX });
        }
        let nodes = u64::from(args.nodes);
        let (mut pods, leases) = Objects::load(common.seed, nodes);
        pods.is_encrypted = args.encrypted;
        let pods = Arc::new(Resource::new(env, "pods/", pods, common.keys));
        let leases = Arc::new(Resource::new(env, "leases/", leases, nodes));
        Ok(Pods { env: env.clone(), args, pods, leases })
    }

    /// Reads the revisions of the objects, and creates those that the load needs.
    pub(crate) async fn prepare(&self) -> Result<(), Error> {
        let no_fill = self.env.common.no_fill;
        if self.args.phase == Phase::List && no_fill {
            return Ok(());
        }
        for resource in [&self.leases, &self.pods] {
            resource.read_revisions().await.map_err(Error::step("reading keys"))?;
        }
        if !no_fill {
            self.complete(&self.leases).await?;
            if self.args.phase != Phase::Fill {
                self.complete(&self.pods).await?;
            }
        }
        Ok(())
    }

    /// Deletes the pods and leases that this run has written.
    pub(crate) async fn clean(&self) -> Result<(), Error> {
        self.pods.clean().await?;
        self.leases.clean().await
    }

    /// Runs the measured load.
    pub(crate) async fn run(&self) -> Result<Outcome, Error> {
        match self.args.phase {
            Phase::Fill => Ok(create(&self.pods, &self.env.common).await),
            Phase::Update => update::run(self).await,
            Phase::List => Ok(list::run(&self.env, &self.pods).await),
        }
    }

    /// Creates the missing objects at full speed, and fails at the first error.
    async fn complete(&self, resource: &Arc<Resource>) -> Result<(), Error> {
        let common = self.env.common.clone();
        let common = Common { total: None, duration: None, rate: 0, errors_max: 0, ..common };
        match create(resource, &common).await.recorder.errors().into_keys().next() {
            Some(text) => Err(Error::step("writing keys")(Status::unknown(text))),
            None => Ok(()),
        }
    }
}

/// Creates the missing objects, one in each transaction.
async fn create(resource: &Arc<Resource>, common: &Common) -> Outcome {
    let missing: Arc<[u64]> = resource.missing().await.into();
    let total = common.total.unwrap_or(u64::MAX).min(missing.len() as u64);
    let recorder = Arc::new(Recorder::new());
    let _progress = Progress::with_lines("fill", total, recorder.clone());
    let begun = Instant::now();
    let budget = Arc::new(Budget::new(total, common));
    let pick = move |request: u64| missing[usize::try_from(request).expect("it is below a length")];
    update::write(resource, common, common.clients, &budget, &recorder, pick).await;
    Outcome::new(recorder, begun)
}
