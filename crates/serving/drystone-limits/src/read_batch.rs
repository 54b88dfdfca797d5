//! One confirmation for linearizable reads that arrive together.

use drystone_api::errors::EtcdError;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::OnceCell;

/// Reads that all arrived before the first of them asked for a confirmation. So that confirmation
/// covers every write that was acknowledged before any of them.
#[derive(Debug, Default)]
pub struct ReadBatch {
    is_started: AtomicBool,
    outcome: OnceCell<Result<(), EtcdError>>,
}

impl ReadBatch {
    /// The batch for a read that has arrived. Replaces `newest` if that has started.
    pub fn join(newest: &mut Arc<Self>) -> Arc<Self> {
        if newest.is_started.load(Ordering::SeqCst) {
            *newest = Arc::default();
        }
        newest.clone()
    }

    /// The first read runs `confirm`, and the others get its result. If that read is cancelled, the
    /// next one runs it.
    pub async fn confirm<F>(&self, confirm: impl FnOnce() -> F) -> Result<(), EtcdError>
    where
        F: Future<Output = Result<(), EtcdError>>,
    {
        let start = || {
            self.is_started.store(true, Ordering::SeqCst);
            confirm()
        };
        *self.outcome.get_or_init(start).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;
    use std::future::{pending, ready};

    #[test]
    fn a_read_never_uses_a_confirmation_that_began_before_it_arrived() {
        let mut newest = Arc::default();
        let [first, second, third] = [(); 3].map(|()| ReadBatch::join(&mut newest));
        let mut cancelled = Box::pin(first.confirm(pending));
        assert_eq!(cancelled.as_mut().now_or_never(), None);
        let late = ReadBatch::join(&mut newest);
        drop(cancelled);
        assert_eq!(second.confirm(|| ready(Ok(()))).now_or_never(), Some(Ok(())));
        assert_eq!(third.confirm(pending).now_or_never(), Some(Ok(())));
        assert_eq!(late.confirm(pending).now_or_never(), None);
    }
}
