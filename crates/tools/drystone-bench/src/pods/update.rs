//! Updates pods and renews leases, while they are watched and read, and their history is compacted.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Instant;

use drystone_api::etcdserverpb::RangeRequest;

use super::Pods;
use super::compactor::Compactor;
use super::resource::Resource;
use super::watchers::Watchers;
use crate::Error;
use crate::args::Common;
use crate::load::{Budget, Recorder, drive};
use crate::progress::Progress;
use crate::report::{Load, Updates};
use crate::scan::Range;
use crate::wire::Call;
use crate::work::Outcome;

/// A kubelet renews its lease so often.
const RENEWAL_SECONDS: u32 = 10;

pub(super) async fn run(load: &Pods) -> Result<Outcome, Error> {
    let Pods { env, args, pods, leases } = load;
    let common = &env.common;
    let updates = Arc::new(Recorder::new());
    let renewals = Arc::new(Recorder::new());
    let gets = Arc::new(Recorder::new());
    let compacted = Arc::new(AtomicI64::new(0));
    let watchers = Watchers::open(env, args, [pods, leases], &compacted).await;
    let watchers = watchers.map_err(Error::step("watching"))?;
    let mut compactor = Compactor::new(env, *args, &updates, &compacted).await?;

    let _progress = Progress::with_lines("update", common.total(), updates.clone());
    let begun = Instant::now();
    let budget = Arc::new(Budget::new(common.total(), common));
    let renewal_rate = if args.no_leases { 0 } else { args.nodes.div_ceil(RENEWAL_SECONDS) };
    let [renewal_budget, get_budget] = [renewal_rate, args.gets]
        .map(|rate| Arc::new(Budget::new(u64::MAX, &Common { rate, ..common.clone() })));
    // A client waits for its turn before it sees the end of the run: about a second at most.
    let clients = |rate: u32| rate.min(common.clients);
    // Without a part of the load, the figures of the rest would mislead.
    let stop_after = |part: &Recorder| {
        if part.failed() > common.errors_max {
            budget.stop();
        }
    };

    let update = async {
        let shared = env.clone();
        let pick = move |request| shared.keys.pick(request);
        write(pods, common, common.clients, &budget, &updates, pick).await;
        renewal_budget.stop();
        get_budget.stop();
        Outcome::new(updates.clone(), begun)
    };
    let renew = async {
        let nodes = u64::from(args.nodes);
        let pick = move |request| request % nodes;
        write(leases, common, clients(renewal_rate), &renewal_budget, &renewals, pick).await;
        stop_after(&renewals);
        Load::new(&renewals, begun.elapsed())
    };
    let get = async {
        read_revision(load, clients(args.gets), &get_budget, &gets).await;
        stop_after(&gets);
        (args.gets > 0).then(|| Load::new(&gets, begun.elapsed()))
    };
    let (mut outcome, renewed, got) = tokio::select! {
        all = async { tokio::join!(update, renew, get) } => all,
        never = compactor.run() => match never {},
        never = watchers.observe() => match never {},
    };
    let compactions = compactor.report(&outcome.load);
    let watched = watchers.finish([outcome.load.done, renewed.done]).await;

    let conflicts = [pods, leases].map(|it| it.conflicts.load(Ordering::Relaxed));
    outcome.conflicts = Some(conflicts.iter().sum());
    outcome.events_missing = Some(watched.missing);
    outcome.updates = Some(Updates {
        leases: renewed,
        gets: got,
        events: Load::new(&watched.events, begun.elapsed()),
        watchers_behind: watched.behind,
        compactions,
    });
    outcome.others = vec![renewals, gets, watched.events, compactor.requests];
    Ok(outcome)
}

/// As kube-apiserver does, reads a key that does not exist, for the revision in the response's header.
async fn read_revision(load: &Pods, clients: u32, budget: &Arc<Budget>, recorder: &Arc<Recorder>) {
    let env = load.env.clone();
    let (key, serializable) = (load.pods.prefix.clone().into(), env.common.serializable);
    let request = RangeRequest { key, serializable, ..Default::default() };

    drive(clients as usize, budget, recorder, env.common.errors_max, move |worker, _| async move {
        env.wire(worker).call::<Range>(Call::Range, &request).await.map(drop)
    })
    .await;
}

pub(super) async fn write(
    resource: &Arc<Resource>,
    common: &Common,
    clients: u32,
    budget: &Arc<Budget>,
    recorder: &Arc<Recorder>,
    pick: impl Fn(u64) -> u64 + Clone + Send + Sync + 'static,
) {
    let resource = resource.clone();
    let shared = recorder.clone();
    drive(clients as usize, budget, recorder, common.errors_max, move |worker, turn| {
        let index = pick(turn.request);
        async move { resource.write(worker, index, &shared).await }
    })
    .await;
}
