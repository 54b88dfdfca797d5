//! The inputs that wait for the consensus loop.
//!
//! A batch of proposals costs the cluster some twenty wake-ups and a sync on each member, whatever its
//! size. So, as in Nagle's algorithm, proposals collect while the batch before them is under way. A
//! single client never waits, and batches grow with the load.

use super::{Input, Replies};
use drystone_probe::mark;
use drystone_raft::MessageKind;
use drystone_types::LogIndex;
use std::collections::VecDeque;
use std::time::Duration;

/// The next batch waits at most so long for each proposal of the one before. So distant members have
/// several batches under way, and at a low rate hardly any delay.
const DELAY_PER_PROPOSAL: Duration = Duration::from_millis(1);
const DELAY_MAX: Duration = Duration::from_millis(10);
/// A batch of this size does not wait.
const BYTES_ENOUGH: usize = 256 << 10;

/// A queue in which proposals wait for their batch. The caller limits its length.
#[derive(Debug)]
pub struct Inbox<C: Replies> {
    inputs: VecDeque<Input<C>>,
    /// Of this member's clients, and forwarded ones.
    proposals: Vec<Input<C>>,
    proposal_bytes: usize,
    /// What `proposals` will allow the batch after them.
    delay: Duration,
    next_batch: Duration,
    /// When the last batch left, if it was large enough for [`DELAY_MAX`].
    large_batch: Option<Duration>,
    settled: LogIndex,
}

impl<C: Replies> Default for Inbox<C> {
    fn default() -> Self {
        Self {
            inputs: VecDeque::new(),
            proposals: Vec::new(),
            proposal_bytes: 0,
            delay: Duration::ZERO,
            next_batch: Duration::ZERO,
            large_batch: None,
            settled: LogIndex(0),
        }
    }
}

impl<C: Replies> Inbox<C> {
    /// The number of inputs.
    #[must_use]
    pub fn len(&self) -> usize {
        self.inputs.len() + self.proposals.len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Adds an input.
    pub fn push(&mut self, input: Input<C>) {
        let mut count = |data: &[u8]| {
            self.proposal_bytes += data.len();
            self.delay = DELAY_MAX.min(self.delay + DELAY_PER_PROPOSAL);
        };
        match &input {
            Input::Propose { data, .. } => count(data),
            Input::Peer(message) if message.kind == MessageKind::Propose => {
                message.entries.iter().for_each(|entry| count(&entry.data));
            }
            Input::Wake if !self.inputs.is_empty() => return,
            _ => return self.inputs.push_back(input),
        }
        self.proposals.push(input);
        if self.proposal_bytes >= BYTES_ENOUGH {
            self.next_batch = Duration::ZERO;
        }
    }

    /// From when on [`Inbox::pop`] returns an input.
    #[must_use]
    pub fn due_at(&self) -> Duration {
        match (self.inputs.is_empty(), self.proposals.is_empty()) {
            (false, _) => Duration::ZERO,
            (true, false) => self.next_batch,
            (true, true) => Duration::MAX,
        }
    }

    /// The next input for a round at the time `now`.
    pub fn pop(&mut self, now: Duration) -> Option<Input<C>> {
        if !self.proposals.is_empty() && now >= self.next_batch {
            self.large_batch = (self.delay == DELAY_MAX).then_some(now);
            self.inputs.extend(self.proposals.drain(..));
            (self.proposal_bytes, self.next_batch) = (0, now + std::mem::take(&mut self.delay));
        }
        self.inputs.pop_front()
    }

    /// Takes [`Node::settled`](crate::Node::settled) after each round.
    pub fn settled(&mut self, index: Option<LogIndex>, leads: bool, now: Duration) {
        if index.is_some_and(|index| std::mem::replace(&mut self.settled, index) != index) {
            if !self.proposals.is_empty() {
                mark!("member.proposals_waited_for_commit");
            }
            // Many writers would form two groups that take turns. If the leader waits as long again as the
            // batch took, they form one, with the same latency and half as many batches.
            let left_at = match self.large_batch.take() {
                Some(left_at) if leads => left_at,
                _ => now,
            };
            self.next_batch = self.next_batch.min(now + now.saturating_sub(left_at));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct NoReplies;

    impl Replies for NoReplies {
        type Reply<T: std::fmt::Debug> = ();
    }

    #[test]
    fn only_proposals_wait_and_only_for_a_commit_a_full_batch_or_the_delay() {
        let mut inbox = Inbox::<NoReplies>::default();
        let start = Duration::from_secs(1);
        let proposal = |bytes| Input::Propose { id: 1, data: vec![0; bytes].into() };
        let mut round = |committed, input, now| {
            inbox.settled(Some(LogIndex(committed)), true, now);
            inbox.push(input);
            (std::iter::from_fn(|| inbox.pop(now)).count(), inbox.due_at())
        };
        let never = Duration::MAX;
        let after = |proposals| start + DELAY_PER_PROPOSAL * proposals;
        assert_eq!(round(0, proposal(1), start), (1, never));
        assert_eq!(round(0, proposal(1), start), (0, after(1)));
        assert_eq!(round(0, Input::Read(()), start), (1, after(1)));
        assert_eq!(round(1, proposal(1), start), (2, never));
        (0..99).for_each(|_| assert_eq!(round(1, proposal(1), start), (0, after(2))));
        assert_eq!(round(1, proposal(BYTES_ENOUGH), start), (100, never));
        assert_eq!(round(1, proposal(1), start), (0, start + DELAY_MAX));
        assert_eq!(round(2, proposal(1), after(3)), (0, after(6)));
        assert_eq!(round(2, proposal(1), after(6)), (3, never));
    }
}
