//! Lists all pods, as a kube-apiserver does to fill its cache.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use drystone_api::etcdserverpb as pb;
use tonic::{Code, Status};

use super::resource::Resource;
use crate::keys::under;
use crate::load::{Budget, Recorder, drive};
use crate::progress::Progress;
use crate::scan::{Chunk, Range};
use crate::wire::{Call, Wire};
use crate::work::{Env, Outcome};

/// The size of kube-apiserver's pages.
const PAGE_KEYS: i64 = 10_000;

struct Lister {
    env: Arc<Env>,
    request: pb::RangeRequest,
    recorder: Arc<Recorder>,
    is_paged: AtomicBool,
}

pub(super) async fn run(env: &Arc<Env>, pods: &Resource) -> Outcome {
    let common = &env.common;
    let is_limited = common.total.is_some() || common.duration.is_some();
    let total = if is_limited { common.total() } else { 1 };
    let recorder = Arc::new(Recorder::new());
    let _progress = Progress::with_lines("list", total, recorder.clone());
    let (key, range_end) = under(&pods.prefix);
    let serializable = common.serializable;
    let lister = Arc::new(Lister {
        env: env.clone(),
        request: pb::RangeRequest { key, range_end, serializable, ..Default::default() },
        recorder: recorder.clone(),
        is_paged: AtomicBool::new(false),
    });
    let begun = Instant::now();
    let budget = Arc::new(Budget::new(total, common));
    let shared = lister.clone();
    drive(env.clients(), &budget, &recorder, common.errors_max, move |worker, _| async move {
        shared.list(shared.env.wire(worker)).await
    })
    .await;
    let paged = Some(lister.is_paged.load(Ordering::Relaxed));
    Outcome { paged, ..Outcome::new(recorder, begun) }
}

impl Lister {
    async fn list(&self, wire: &Wire) -> Result<(), Status> {
        let all = match self.stream(wire).await {
            // etcd has RangeStream since 3.7.
            Err(status) if status.code() == Code::Unimplemented => self.pages(wire).await?,
            streamed => streamed?,
        };
        if all.kvs != all.count {
            return Err(Status::data_loss(format!(
                "a list returned only {} of {} pods",
                all.kvs, all.count
            )));
        }
        self.recorder.items.fetch_add(all.kvs, Ordering::Relaxed);
        self.recorder.bytes.fetch_add(all.bytes, Ordering::Relaxed);
        Ok(())
    }

    async fn stream(&self, wire: &Wire) -> Result<Range, Status> {
        let mut all = Range::default();
        let add = |Chunk(chunk)| {
            all.kvs += chunk.kvs;
            all.bytes += chunk.bytes;
            all.count = chunk.count;
        };
        wire.stream(Call::RangeStream, &self.request, add).await?;
        Ok(all)
    }

    async fn pages(&self, wire: &Wire) -> Result<Range, Status> {
        self.is_paged.store(true, Ordering::Relaxed);
        let mut request = pb::RangeRequest { limit: PAGE_KEYS, ..self.request.clone() };
        let mut all: Range = wire.call(Call::Range, &request).await?;
        request.revision = all.revision;
        while all.more {
            request.key = [&all.last_key[..], b"\0"].concat().into();
            let page: Range = wire.call(Call::Range, &request).await?;
            all.kvs += page.kvs;
            all.bytes += page.bytes;
            all.more = page.more;
            all.last_key = page.last_key;
        }
        Ok(all)
    }
}
