//! Priorities in the queue of the member's thread.

use drystone_api::errors::EtcdError;
use drystone_api::limits::{APPLY_LAG_ENTRIES_MAX, APPLY_LAG_ENTRIES_MAX_URGENT};
use drystone_machine::command::Command;
use std::time::Duration;
use tokio::time::Instant;

/// Inputs that may wait for the member's thread.
pub(crate) const INBOX_MAX: usize = 32_768;
/// Pause before a request is offered again to a full queue.
const ROOM_PAUSE: Duration = Duration::from_millis(5);

/// The priority of an input. Messages of other members have none and may fill the whole queue:
/// without them nothing would be committed, and the queue would never drain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    /// Lease renewals and expiries. If they are late, clients lose keys that they should keep.
    Lease,
    /// All other requests of clients. They may use half of the queue.
    Client,
}

impl Class {
    /// The class of a command.
    pub(crate) fn of(command: &Command) -> Self {
        let is_lease = matches!(command, Command::LeaseRevoke(_) | Command::LeaseCheckpoint(_));
        if is_lease { Self::Lease } else { Self::Client }
    }

    /// How many inputs may be queued when one of this class is added.
    pub(crate) fn waiting_max(self) -> usize {
        match self {
            Self::Lease => INBOX_MAX / 4 * 3,
            Self::Client => INBOX_MAX / 2,
        }
    }

    /// How many committed entries may be unapplied when a command of this class is proposed (etcd's
    /// limits).
    pub(crate) fn lag_max(self) -> u64 {
        match self {
            Self::Lease => APPLY_LAG_ENTRIES_MAX_URGENT,
            Self::Client => APPLY_LAG_ENTRIES_MAX,
        }
    }
}

/// Waits before an input is offered again to a full queue.
///
/// # Errors
/// [`EtcdError::Busy`] when the deadline has passed.
pub(crate) async fn wait_for_room(deadline: Instant) -> Result<(), EtcdError> {
    if Instant::now() >= deadline {
        return Err(EtcdError::Busy);
    }
    tokio::time::sleep(ROOM_PAUSE).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_api::etcdserverpb::{LeaseCheckpointRequest, LeaseRevokeRequest, PutRequest};

    #[test]
    fn revokes_and_remainders_are_about_the_lives_of_leases() {
        let put = Command::Put(PutRequest::default());
        let revoke = Command::LeaseRevoke(LeaseRevokeRequest::default());
        let left = Command::LeaseCheckpoint(LeaseCheckpointRequest::default());
        assert_eq!(
            [&put, &revoke, &left].map(Class::of),
            [Class::Client, Class::Lease, Class::Lease]
        );
        assert!((Class::Client.waiting_max() + 1..INBOX_MAX).contains(&Class::Lease.waiting_max()));
        assert!(Class::Lease.lag_max() > Class::Client.lag_max());
    }
}
