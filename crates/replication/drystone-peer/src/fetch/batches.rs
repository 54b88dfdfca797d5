//! Renewals that wait for a leader, merged into batches.

use super::FetchError;
use crate::{LeaseRefused, RENEWALS_MAX};
use std::collections::VecDeque;
use tokio::sync::oneshot;

/// Batches that are sent to one leader at the same time. Renewals that wait meanwhile are merged.
const BATCHES_MAX: usize = 8;

pub(super) type Outcome<T> = Result<T, FetchError<LeaseRefused>>;

/// The renewals that wait for one leader.
#[derive(Default)]
pub(super) struct Batches {
    waiting: VecDeque<Waiting>,
    /// Tasks that send them.
    senders: usize,
}

pub(super) struct Waiting {
    pub(super) ids: Vec<i64>,
    /// Gets `None` if the leader takes no batches.
    pub(super) reply: oneshot::Sender<Outcome<Option<Vec<i64>>>>,
}

impl Batches {
    /// Returns whether the caller must start a sender.
    pub(super) fn add(&mut self, waiting: Waiting) -> bool {
        // Callers that have given up must not make the queue grow.
        if self.waiting.len() == self.waiting.capacity() {
            self.waiting.retain(|waiting| !waiting.reply.is_closed());
        }
        self.waiting.push_back(waiting);
        let has_turn = self.senders < BATCHES_MAX;
        self.senders += usize::from(has_turn);
        has_turn
    }

    /// The oldest renewals that fit into one request. After `None` the sender must end.
    pub(super) fn take(&mut self) -> Option<Vec<Waiting>> {
        let mut batch = Vec::new();
        let mut leases = 0;
        while let Some(next) = self.waiting.pop_front() {
            if next.reply.is_closed() {
                continue;
            }
            leases += next.ids.len();
            if leases > RENEWALS_MAX && !batch.is_empty() {
                self.waiting.push_front(next);
                break;
            }
            batch.push(next);
        }
        self.senders -= usize::from(batch.is_empty());
        (!batch.is_empty()).then_some(batch)
    }
}
