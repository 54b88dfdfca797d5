//! The ceiling on everything that clients make a member hold. It follows the member's memory limit.
//!
//! Each kind of caller leaves room for the others. Anonymous callers have a small fixed part, a tenant gets half of
//! what is free, and any other connection gets most of it. A few small calls per connection are always admitted, so
//! logins, probes and lease renewals work even when the ceiling is reached. They are not below the ceiling, or a client
//! with many connections could fill it with them.

use super::Budget;
use crate::connection::ConnectionMemory;
use drystone_api::errors::EtcdError;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The ceiling without a memory limit: enough for two million watchers.
const BYTES_MAX: usize = 2 << 30;
/// As with all other sizes, a lower memory limit shrinks nothing further.
const MEMORY_BYTES_MIN: usize = 128 << 20;
/// The sixteenths of the memory limit that clients may use. The rest is for caches, events and the index.
const MEMORY_SIXTEENTHS: usize = 7;
/// What each connection may always hold.
const GUARANTEED_BYTES: usize = 48 << 10;
/// The part of a buffer that its call has paid for, so that an open stream can always receive a short message.
pub(super) const PREPAID_BYTES: usize = 1 << 10;
/// The most for one of several tenants, and for each kind of anonymous caller.
const TENANT_BYTES_MAX: usize = 512 << 20;
const ANONYMOUS_BYTES_MAX: usize = 32 << 20;

/// How many times the free memory a connection may hold. Its watchers leave room for its own requests.
#[derive(Clone, Copy, Debug)]
pub(super) enum Priority {
    State = 3,
    Request = 4,
}

#[derive(Debug)]
pub(super) struct Ceiling {
    pub(super) bytes: usize,
    guaranteed_bytes: usize,
    /// What all connections hold beyond their guarantees, without responses.
    held: AtomicUsize,
}

impl Ceiling {
    pub(super) fn of(memory_limit: Option<usize>) -> Self {
        let share = |limit: usize| limit.max(MEMORY_BYTES_MIN) / 16 * MEMORY_SIXTEENTHS;
        let bytes = memory_limit.map_or(BYTES_MAX, share).min(BYTES_MAX);
        Self { bytes, guaranteed_bytes: GUARANTEED_BYTES, held: AtomicUsize::new(0) }
    }

    #[cfg(test)]
    pub(super) fn none() -> Self {
        Self { guaranteed_bytes: 0, ..Self::of(None) }
    }

    pub(super) fn anonymous_max(&self) -> usize {
        ANONYMOUS_BYTES_MAX.min(self.bytes / 16)
    }

    pub(super) fn responses_max(&self) -> usize {
        self.bytes / 2
    }

    /// Less than a tenant can get, so that a request below it can succeed when it is retried.
    pub(super) fn request_max(&self) -> usize {
        (self.bytes / 5 * 2).min(TENANT_BYTES_MAX / 4)
    }
}

/// The error for received data that has no room. A client that has to log in must learn that, or it would
/// retry in the same way.
pub(super) fn refusal(connection: &ConnectionMemory) -> EtcdError {
    connection.account().and_then(|account| account.anonymous).unwrap_or(EtcdError::Busy)
}

fn held_by(connection: &ConnectionMemory) -> usize {
    connection.held.load(Ordering::Acquire)
}

impl Budget {
    /// Responses have their own limits. They count only in part, so that unread ones cannot stop all writes.
    pub(super) fn below_ceiling(&self) -> usize {
        // Threads update the sum in any order, so it can be below zero for a moment.
        let held = self.ceiling.held.load(Ordering::Acquire).cast_signed().max(0).cast_unsigned();
        held + self.usage().1.min(self.ceiling.bytes / 4)
    }

    pub(super) fn is_guaranteed(&self, connection: &ConnectionMemory, bytes: usize) -> bool {
        held_by(connection).saturating_add(bytes) <= self.ceiling.guaranteed_bytes
    }

    /// Whether a connection may hold `bytes` more.
    pub(super) fn fits(
        &self,
        connection: &ConnectionMemory,
        bytes: usize,
        priority: Priority,
    ) -> bool {
        let Some(left) = self.ceiling.bytes.checked_sub(self.below_ceiling().saturating_add(bytes))
        else {
            return false;
        };

        let most = left.saturating_mul(priority as usize);
        let (held, held_max) = match connection.account() {
            None => (held_by(connection), most),
            Some(it) if it.anonymous.is_some() => (it.held(), self.ceiling.anonymous_max()),
            Some(it) if it.is_alone() => (it.held(), most),
            Some(it) => {
                let share = left.min(TENANT_BYTES_MAX) / Priority::Request as usize;
                (it.held(), share * priority as usize)
            }
        };
        held + bytes <= held_max
    }

    /// Whether a response that did not wait for memory may be kept.
    pub(super) fn fits_response(&self, connection: &ConnectionMemory, bytes: usize) -> bool {
        connection.account().is_none_or(|account| account.anonymous.is_none())
            && self.usage().1.saturating_add(bytes) <= self.ceiling.responses_max()
    }

    /// Whether others may need the memory that a connection holds.
    pub(super) fn is_short_for(&self, connection: &ConnectionMemory) -> bool {
        connection.account().is_some_and(|account| account.anonymous.is_some())
            || self.below_ceiling() > self.ceiling.bytes / 4 * 3
            || self.used() > self.bytes_max / 4 * 3
    }

    /// Changes the size of a charge, if there is room.
    pub(super) fn recharge(
        &self,
        connection: &ConnectionMemory,
        before: usize,
        after: usize,
        priority: Priority,
    ) -> Result<(), EtcdError> {
        let more = after.saturating_sub(before);
        if more > 0
            && !self.is_guaranteed(connection, more)
            && !self.fits(connection, more, priority)
        {
            return Err(refusal(connection));
        }
        self.move_charge(connection, before, after);
        Ok(())
    }

    #[inline]
    pub(super) fn move_charge(&self, connection: &ConnectionMemory, before: usize, after: usize) {
        if before == after {
            return;
        }
        if let Some(account) = connection.account() {
            account.charged.fetch_add(after.wrapping_sub(before), Ordering::AcqRel);
        }
        self.move_held(connection, before, after);
    }

    /// Records a change in the size of a request or a charge.
    #[inline]
    pub(super) fn move_held(&self, connection: &ConnectionMemory, before: usize, after: usize) {
        let change = after.wrapping_sub(before);
        let old = connection.held.fetch_add(change, Ordering::AcqRel);

        let beyond = |bytes: usize| bytes.saturating_sub(self.ceiling.guaranteed_bytes);
        let change = beyond(old.wrapping_add(change)).wrapping_sub(beyond(old));
        if change != 0 {
            self.ceiling.held.fetch_add(change, Ordering::AcqRel);
        }
    }
}

/// Memory that counts for a client until this is dropped. It can outlive the client's call.
#[derive(Debug)]
pub struct Charge {
    bytes: usize,
    priority: Priority,
    connection: Arc<ConnectionMemory>,
    all: Arc<Budget>,
}

impl Charge {
    pub(super) fn new(
        all: Arc<Budget>,
        connection: Arc<ConnectionMemory>,
        priority: Priority,
    ) -> Self {
        Self { bytes: 0, priority, connection, all }
    }

    /// Fails only if it grows, and is unchanged then.
    pub fn resize(&mut self, bytes: usize) -> Result<(), EtcdError> {
        let bytes = match self.priority {
            Priority::Request => bytes.saturating_sub(PREPAID_BYTES),
            Priority::State => bytes,
        };
        self.all.recharge(&self.connection, self.bytes, bytes, self.priority)?;
        self.bytes = bytes;
        Ok(())
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.all.move_charge(&self.connection, self.bytes, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::account::Account;
    use crate::connection::{ConnectionInfo, PeerIdentity};
    use crate::memory::bodies::CountedRequest;
    use crate::memory::{ALL_BYTES_MAX, MemoryLimitLayer};
    use futures::{StreamExt as _, stream};
    use http_body::Frame;
    use http_body_util::{BodyExt as _, StreamBody};
    use std::time::Duration;
    use tonic::body::Body;

    const MIB: usize = 1 << 20;

    fn member_with_256_mib() -> MemoryLimitLayer {
        MemoryLimitLayer {
            all: Budget::under(Ceiling::of(Some(256 * MIB)), ALL_BYTES_MAX, 64 * MIB),
        }
    }

    fn connection(account: Option<&Arc<Account>>) -> ConnectionInfo {
        let info = ConnectionInfo::new(PeerIdentity::default());
        account.map_or(info.clone(), |account| info.for_tenant(account.clone()))
    }

    /// Takes all that the connections of an account can get.
    fn fill(layer: &MemoryLimitLayer, account: Option<&Arc<Account>>) -> Vec<Charge> {
        let take = || {
            let mut charge = layer.buffer(&connection(account));
            charge.resize(MIB).ok().map(|()| charge)
        };
        std::iter::from_fn(take).collect()
    }

    #[test]
    fn anonymous_callers_and_a_tenant_leave_room_for_large_requests_and_responses() {
        let layer = member_with_256_mib();
        let anonymous = Arc::new(Account::anonymous(EtcdError::InvalidAuthToken));
        let held = [fill(&layer, Some(&anonymous)), fill(&layer, Some(&Arc::default()))];
        assert_eq!([held[0].len(), held[1].len()], [7, 53]);

        let refused = layer.buffer(&connection(Some(&anonymous))).resize(MIB);
        assert_eq!(refused, Err(EtcdError::InvalidAuthToken));
        assert!(layer.reserve(&connection(None), 20 * MIB).unwrap().try_expect(4 * MIB));
        drop(held);
        assert_eq!((layer.client_bytes().0, anonymous.bytes()), (0, 0));
    }

    #[test]
    fn small_calls_and_logins_are_admitted_at_the_ceiling() {
        let layer = member_with_256_mib();
        let anonymous = Arc::new(Account::anonymous(EtcdError::Busy));
        let _held = [fill(&layer, Some(&anonymous)), fill(&layer, None)];
        assert!(layer.reserve(&connection(None), MIB).is_none());

        for account in [None, Some(&anonymous), Some(&Arc::default())] {
            let call = layer.reserve(&connection(account), 3_000).unwrap();
            assert!(call.keep(20_000).is_ok() && call.try_expect(100_000));
        }
    }

    #[test]
    fn the_watchers_of_a_connection_leave_room_for_its_writes() {
        for (account, watchers_min) in [(None, 80_000), (Some(&Arc::default()), 45_000)] {
            let (layer, own) = (member_with_256_mib(), connection(account));
            let stream = layer.reserve(&own, 3_000).unwrap();
            let watchers = Vec::from_iter(std::iter::from_fn(|| stream.keep(1_000).ok()));
            assert!(watchers.len() > watchers_min && layer.reserve(&own, 2 * MIB).is_some());
        }
    }

    #[test]
    fn the_guarantees_of_many_connections_take_nothing_from_others() {
        let layer = member_with_256_mib();
        let anonymous = Arc::new(Account::anonymous(EtcdError::Busy));
        let calls = (0..4_000).map(|_| layer.reserve(&connection(Some(&anonymous)), 44_000));
        let _calls = Vec::from_iter(calls.map(Option::unwrap));

        assert_eq!(layer.client_bytes().0, 0);
        assert!(layer.reserve(&connection(None), 20 * MIB).is_some());
    }

    #[test]
    fn an_open_stream_receives_short_messages_at_the_ceiling() {
        let (layer, own) = (member_with_256_mib(), connection(None));
        let stream = layer.reserve(&own, 3_000).unwrap();
        let _watchers = stream.keep(10 * MIB).unwrap();
        let _others = fill(&layer, None);

        assert!(stream.set_buffered(10_000).is_err());
        assert!(stream.set_buffered(500).is_ok() && layer.buffer(&own).resize(500).is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_upload_is_canceled_only_while_memory_is_short() {
        for (is_short, bytes_per_second, is_canceled) in
            [(false, 1, false), (true, 5_000, false), (true, 1, true)]
        {
            let layer = member_with_256_mib();
            let call = layer.reserve(&connection(None), MIB).unwrap();
            let mut others = if is_short { fill(&layer, None) } else { Vec::new() };
            others.pop();

            let frames = stream::iter(0..60).then(move |_| async move {
                tokio::time::sleep(Duration::from_secs(1)).await;
                Ok::<_, tonic::Status>(Frame::data(bytes::Bytes::from(vec![0; bytes_per_second])))
            });
            let body = CountedRequest::new(Body::new(StreamBody::new(frames)), call, true);
            assert_eq!(body.collect().await.is_err(), is_canceled, "{is_short} {bytes_per_second}");
        }
    }
}
