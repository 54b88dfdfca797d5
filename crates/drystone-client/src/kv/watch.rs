//! Watches as streams that go on after every failure of a member, and after compactions.

use std::ops::RangeInclusive;
use std::time::Duration;

use drystone_api::etcdserverpb::WatchCreateRequest;
use drystone_api::mvccpb::Event;
use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use futures::stream::BoxStream;

use crate::{Call, Error, EtcdError, Keys, Kv, WatchOptions};

/// How long [`Kv::wait_for_change`] relies on its watch. etcd before 3.5.16 does not report a delete
/// whose revision was just compacted.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// A stream of watch updates. Each update is delivered once, in order.
///
/// The watcher keeps reconnecting for as long as it is polled. It ends only on an error that every
/// member would return, such as a missing permission. Dropping it cancels the watch.
///
/// All watchers of a client share one gRPC stream. A watcher that is not polled buffers about
/// [`FlowControl::stream_bytes`](crate::FlowControl) bytes, and later catches up from the server's history.
pub type Watcher = BoxStream<'static, Result<Update, Error>>;

/// What a [`Watcher`] returns.
#[derive(Clone, Debug, PartialEq)]
pub enum Update {
    /// The changes from one or more complete revisions.
    Events(Vec<Event>),
    /// These revisions were compacted before the watcher received them. The watch continues after
    /// the gap. If you keep a copy of the keys, read them again.
    Missed(RangeInclusive<i64>),
}

impl Kv {
    /// Watches keys. Every change made after this call returns is reported. To continue from an
    /// earlier read, set `start_revision` to that read's header revision plus one.
    pub fn watch(&self, keys: impl Into<Keys>) -> Call<WatchCreateRequest> {
        let (key, range_end) = self.fields(keys);
        // Progress notifications keep the position of an idle watch ahead of compactions.
        self.call(WatchCreateRequest {
            key,
            range_end,
            progress_notify: true,
            fragment: true,
            ..Default::default()
        })
    }

    /// The changes after a read at `revision`. It ends with `FutureRev` if the cluster has gone back.
    pub(crate) async fn watch_after(
        &self,
        keys: impl Into<Keys>,
        revision: i64,
    ) -> Result<Watcher, Error> {
        let watch = self.watch(keys).start_revision(revision + 1);
        self.retry(|| watch.clone().open(true)).await
    }

    /// Returns when one of `keys` may have changed after `revision`.
    pub(crate) async fn wait_for_change(
        &self,
        keys: impl Into<Keys>,
        revision: i64,
    ) -> Result<(), Error> {
        let changed = async { self.watch_after(keys, revision).await?.try_next().await };
        match tokio::time::timeout(WAIT_MAX, changed).await {
            Ok(Err(error)) if !error.is(EtcdError::FutureRev) => Err(error),
            _ => Ok(()),
        }
    }
}

impl Call<WatchCreateRequest> {
    /// Starts the watch at this revision, inclusive.
    pub fn start_revision(self, revision: i64) -> Self {
        self.with(|it| it.start_revision = revision)
    }

    /// Includes the previous key-value pair in each event.
    pub fn prev_kv(self) -> Self {
        self.with(|it| it.prev_kv = true)
    }

    async fn open(self, follows_read: bool) -> Result<Watcher, Error> {
        let Call { kv, mut request } = self;
        let options = WatchOptions { created_notify: true, ..Default::default() };
        let mut watch = kv.client.watch(request.clone(), options).shared();
        watch.follows_read = follows_read;
        let mut next = kv.client.with_deadline(watch.next()).await?;
        if let Some(refusal) = next.as_ref().filter(|it| it.canceled && it.compact_revision <= 0) {
            return Err(Error::from_cancel_reason(&refusal.cancel_reason));
        }
        Ok(Box::pin(async_stream::try_stream! {
            while let Some(mut response) = next {
                if response.compact_revision > 0 {
                    // Older versions of etcd lose the deletes of the compacted revision itself.
                    let missed = watch.next_revision..=response.compact_revision;
                    request.start_revision = missed.end() + 1;
                    watch = kv.client.watch(request.clone(), options).shared();
                    yield Update::Missed(missed);
                } else if response.canceled {
                    Err(Error::from_cancel_reason(&response.cancel_reason))?;
                } else if !response.events.is_empty() {
                    for event in &mut response.events {
                        kv.strip(event.kv.iter_mut().chain(&mut event.prev_kv));
                    }
                    yield Update::Events(response.events);
                }
                next = watch.next().await?;
            }
        }))
    }
}

impl IntoFuture for Call<WatchCreateRequest> {
    type Output = Result<Watcher, Error>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.open(false))
    }
}
