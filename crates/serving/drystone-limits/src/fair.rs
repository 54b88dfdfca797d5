//! A queue in which clients wait for a scarce resource, and share it by the cost of their requests.
//!
//! Nobody waits while there is room. Otherwise each request gets a tag: the cost that its client will
//! have been served once it is done. The lowest tag goes first (self-clocked fair queueing), so a
//! client with many or large requests delays only its own.
//!
//! In a login storm, serving the oldest first would give every turn to a caller that is about to time
//! out. So once a waiter has given up, equal tags are served newest first until the queue is empty. And
//! because many callers may share a certificate or a proxy, a client's next request takes the place of
//! one that gave up. A patient caller does not starve: once its tag is being served, new clients get
//! higher tags.
//!
//! The queue has no bound of its own: each waiter is a call, whose memory is counted.

use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

/// Who shares with others: a user, else a certificate, else a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ClientId(u64);

impl ClientId {
    /// The client with this user name or common name.
    pub fn named(name: &str) -> Self {
        let mut hasher = DefaultHasher::new();
        name.hash(&mut hasher);
        Self(hasher.finish())
    }

    /// A client that is no other one.
    pub(crate) fn anonymous() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        Self(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

/// See the module.
#[derive(Debug)]
pub struct FairQueue {
    capacity: usize,
    state: Mutex<State>,
}

/// A waiter's tag, and its number, which orders equal tags.
type Position = (u64, i64);

#[derive(Debug, Default)]
struct State {
    used: usize,
    /// The tag that was served last.
    clock: u64,
    arrivals: i64,
    served_at: Option<Instant>,
    /// Whether a waiter has given up since the queue was last empty.
    is_overloaded: bool,
    waiters: BTreeMap<Position, Waiter>,
    /// Only the clients that wait.
    clients: HashMap<ClientId, Backlog>,
}

#[derive(Debug)]
struct Waiter {
    client: ClientId,
    size: usize,
    cost: u64,
    permit: oneshot::Sender<Permit>,
}

#[derive(Debug, Default)]
struct Backlog {
    waiters: usize,
    last_tag: u64,
    /// The tag of a waiter that gave up, until the client's next request takes it.
    vacated_tag: Option<u64>,
}

/// A part of the resource, until it is dropped.
#[derive(Debug)]
pub struct Permit {
    queue: Arc<FairQueue>,
    size: usize,
}

/// Takes a cancelled waiter out of the queue.
struct Waiting<'a>(&'a Arc<FairQueue>, Position);

impl FairQueue {
    pub fn new(capacity: usize) -> Arc<Self> {
        Arc::new(Self { capacity, state: Mutex::default() })
    }

    /// What is in use, and the number of waiters.
    pub fn load(&self) -> (usize, usize) {
        let state = self.state.lock();
        (state.used, state.waiters.len())
    }

    /// Takes `size` of the resource if it is free and nobody waits.
    pub fn try_acquire(self: &Arc<Self>, size: usize) -> Option<Permit> {
        let mut state = self.state.lock();
        (state.waiters.is_empty() && state.used + size <= self.capacity).then(|| {
            state.used += size;
            Permit { queue: self.clone(), size }
        })
    }

    /// Waits for `size` of the resource, or for all of it if that is less.
    pub async fn acquire(self: &Arc<Self>, client: ClientId, size: usize, cost: usize) -> Permit {
        let size = size.min(self.capacity);
        let (permit, granted) = oneshot::channel();
        let position = self.state.lock().insert(Waiter { client, size, cost: cost as u64, permit });
        let _waiting = Waiting(self, position);
        self.grant();
        granted.await.expect("a waiter is removed only for its permit")
    }

    /// [`Self::acquire`] at a cost of `size`. `None` if nobody is served for `patience`.
    pub async fn acquire_while_moving(
        self: &Arc<Self>,
        client: ClientId,
        size: usize,
        patience: Duration,
    ) -> Option<Permit> {
        let mut permit = pin!(self.acquire(client, size, size));
        let mut since = Instant::now();
        loop {
            if let Ok(permit) = timeout_at(since + patience, &mut permit).await {
                return Some(permit);
            }
            since = self.state.lock().served_at.filter(|at| *at > since)?;
        }
    }

    /// Serves waiters in order, as long as the next one has room.
    fn grant(self: &Arc<Self>) {
        // A permit that nobody receives any more is dropped, which needs the lock.
        let next = || self.state.lock().pop(self.capacity);
        while let Some(Waiter { size, permit, .. }) = next() {
            let _ = permit.send(Permit { queue: self.clone(), size });
        }
    }
}

impl State {
    fn insert(&mut self, waiter: Waiter) -> Position {
        let backlog = self.clients.entry(waiter.client).or_default();
        backlog.waiters += 1;
        backlog.last_tag = backlog.last_tag.max(self.clock).saturating_add(waiter.cost);
        self.arrivals += 1;
        self.is_overloaded &= !self.waiters.is_empty();
        let number = if self.is_overloaded { -self.arrivals } else { self.arrivals };
        let position = (backlog.vacated_tag.take().unwrap_or(backlog.last_tag), number);
        self.waiters.insert(position, waiter);
        position
    }

    fn pop(&mut self, capacity: usize) -> Option<Waiter> {
        let first =
            self.waiters.first_entry().filter(|it| self.used + it.get().size <= capacity)?;
        let ((tag, _), waiter) = first.remove_entry();
        self.used += waiter.size;
        self.served_at = Some(Instant::now());
        self.clock = if self.waiters.is_empty() { 0 } else { self.clock.max(tag) };
        self.leave(waiter.client, 0);
        Some(waiter)
    }

    fn leave(&mut self, client: ClientId, refund: u64) {
        let backlog = self.clients.get_mut(&client).expect("it has a waiter");
        backlog.waiters -= 1;
        backlog.last_tag = backlog.last_tag.saturating_sub(refund);
        if backlog.waiters == 0 {
            self.clients.remove(&client);
        }
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        let Some(waiter) = state.waiters.remove(&self.1) else { return };
        // Without the refund, a client that gives up and retries would fall ever further behind.
        state.leave(waiter.client, waiter.cost);
        state.is_overloaded = true;
        state.clients.entry(waiter.client).and_modify(|it| it.vacated_tag = Some(self.1.0));
        drop(state);
        self.0.grant();
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut state = self.queue.state.lock();
        state.used -= self.size;
        if !state.waiters.is_empty() {
            drop(state);
            self.queue.grant();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;
    use futures::future::{BoxFuture, join_all};
    use tokio::time::{sleep, timeout};

    type Request<'a> = (&'static str, BoxFuture<'a, Permit>);

    fn wait<'a>(queue: &'a Arc<FairQueue>, name: &'static str, cost: usize) -> Request<'a> {
        let mut permit = queue.acquire(ClientId::named(name), 1, cost).boxed();
        assert!(permit.as_mut().now_or_never().is_none());
        (name, permit)
    }

    fn take(queue: &Arc<FairQueue>, size: usize) -> Option<Permit> {
        queue.acquire(ClientId::anonymous(), size, 1).now_or_never()
    }

    /// The clients in the order in which they are served.
    fn order(mut requests: Vec<Request<'_>>) -> String {
        let mut names = String::new();
        while !requests.is_empty() {
            let is_served = |request: &mut Request<'_>| request.1.as_mut().now_or_never().is_some();
            let served = requests.iter_mut().position(is_served).unwrap();
            names += requests.remove(served).0;
        }
        names
    }

    #[test]
    fn clients_share_by_cost_however_many_requests_they_have() {
        let queue = FairQueue::new(1);
        let held = take(&queue, 1).unwrap();
        let mut requests: Vec<_> = (0..4).map(|_| wait(&queue, "G", 30)).collect();
        requests.extend((0..6).map(|_| wait(&queue, "l", 11)));
        drop(held);
        assert_eq!(order(requests), "llGlllGlGG");
        assert_eq!(queue.load(), (0, 0));
        assert!(queue.state.lock().clients.is_empty());
    }

    #[test]
    fn a_client_is_not_charged_for_what_it_cancelled() {
        let queue = FairQueue::new(1);
        let held = take(&queue, 1).unwrap();
        let mut requests: Vec<_> = (0..3).map(|_| wait(&queue, "a", 10)).collect();
        requests.push(wait(&queue, "b", 11));
        (0..100).for_each(|_| drop(wait(&queue, "b", 11)));
        requests.push(wait(&queue, "b", 11));
        drop(held);
        assert_eq!(order(requests), "ababa");
    }

    /// Every 10 ms for a minute, a login arrives that gives up after 2 s. Returns how many of the 600
    /// that one thread can hash reach their caller, and how long a caller without a timeout waits.
    async fn storm(client: fn() -> ClientId) -> (usize, Duration) {
        let queue = FairQueue::new(1);
        let login = |client, limit| {
            let queue = queue.clone();
            tokio::spawn(timeout(limit, async move {
                let began = Instant::now();
                let permit = queue.acquire(client, 1, 1).await;
                // Hashing cannot be canceled.
                let hash = sleep(Duration::from_millis(100)).map(|()| drop(permit));
                tokio::spawn(hash).await.unwrap();
                began.elapsed()
            }))
        };
        let mut logins = Vec::new();
        let mut patient = Vec::new();
        for number in 0..6_000 {
            logins.push(login(client(), Duration::from_secs(2)));
            if number % 1_000 == 999 {
                patient.push(login(ClientId::anonymous(), Duration::MAX));
            }
            sleep(Duration::from_millis(10)).await;
        }
        let served = join_all(logins).await.into_iter().flatten().flatten().count();
        (served, join_all(patient).await.into_iter().flatten().flatten().max().unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn a_storm_of_callers_with_a_timeout_does_not_starve_itself() {
        // Each on its own connection, or all with one certificate.
        for client in [ClientId::anonymous, || ClientId::named("shared")] {
            let (served, longest_wait) = storm(client).await;
            assert!(served > 500, "{served}");
            assert!(longest_wait < Duration::from_secs(10), "{longest_wait:?}");
        }
    }

    #[test]
    fn equal_requests_are_served_oldest_first_while_nobody_gives_up() {
        let queue = FairQueue::new(1);
        for (gives_up, expected) in [(false, "abc"), (true, "cba"), (false, "abc")] {
            let held = take(&queue, 1).unwrap();
            let mut requests = vec![wait(&queue, "a", 1)];
            if gives_up {
                drop(wait(&queue, "x", 1));
            }
            requests.extend(["b", "c"].map(|name| wait(&queue, name, 1)));
            drop(held);
            assert_eq!(order(requests), expected);
        }
    }

    #[test]
    fn nobody_waits_while_there_is_room_and_no_permit_is_lost() {
        let queue = FairQueue::new(10);
        let held = [4, 6].map(|size| take(&queue, size).unwrap());
        assert!(take(&queue, 1).is_none());
        let never_polled_again = wait(&queue, "a", 1);
        drop(held);
        assert_eq!(queue.load(), (1, 0));
        drop(never_polled_again);
        assert!(take(&queue, 1_000).is_some(), "more than there is takes all");
        assert_eq!(queue.load(), (0, 0));
    }
}
