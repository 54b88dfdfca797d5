//! Lists keys, watches them, and lists them again when changes were missed.

use futures::stream::BoxStream;
use futures::{Stream, TryStreamExt as _};

use crate::client::Backoff;
use crate::{Error, ErrorKind, EtcdError, Event, KeyValue, Keys, Kv, Update};

/// Keys that are listed at a time.
const PAGE_KEYS: u32 = 256;

/// What [`Kv::list_watch`] returns: `Begin`, pages, `Listed`, then events. `Begin` may come again at any time.
#[derive(Clone, Debug, PartialEq)]
pub enum ListUpdate {
    /// A new list begins. Drop the pages of an unfinished one.
    Begin,
    /// The next keys of the list, in ascending order.
    Page(Vec<KeyValue>),
    /// The pages since `Begin` are all keys at this revision. They replace your copy.
    Listed(i64),
    /// The changes of one or more whole revisions since then.
    Events(Vec<Event>),
}

impl Kv {
    /// All that is needed to keep a copy of `keys`. It waits while the cluster is unavailable, and lists again
    /// after a compaction that it fell behind, or a restore to a lower revision. It ends only with an error
    /// that will stay, such as a missing permission.
    pub fn list_watch(
        &self,
        keys: impl Into<Keys>,
    ) -> BoxStream<'static, Result<ListUpdate, Error>> {
        let kv = self.clone();
        let keys = keys.into();
        Box::pin(async_stream::try_stream! {
            let mut backoff = Backoff::new(kv.client.config());
            loop {
                for await update in kv.until_missed(&keys) {
                    match update {
                        Err(error) if needs_new_list(&error) => backoff.wait(&error).await,
                        update => yield update?,
                    }
                }
            }
        })
    }

    fn until_missed(&self, keys: &Keys) -> impl Stream<Item = Result<ListUpdate, Error>> {
        async_stream::try_stream! {
            let mut pages = self.range(keys.clone()).pages(PAGE_KEYS);
            let mut listed = 0;
            while let Some(page) = pages.try_next().await? {
                if std::mem::replace(&mut listed, page.revision()) == 0 {
                    yield ListUpdate::Begin;
                }
                yield ListUpdate::Page(page.kvs);
            }
            yield ListUpdate::Listed(listed);
            let mut watcher = self.watch_after(keys.clone(), listed).await?;
            while let Some(Update::Events(events)) = watcher.try_next().await? {
                yield ListUpdate::Events(events);
            }
        }
    }
}

fn needs_new_list(error: &Error) -> bool {
    error.is_transient() || error.kind() == ErrorKind::Compacted || error.is(EtcdError::FutureRev)
}
