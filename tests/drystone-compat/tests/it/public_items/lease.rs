//! Names and signatures of `drystone-lease`.

use bytes::Bytes;
use drystone_backend::Batch;
use drystone_lease::{Config, Error, Granted, Lessor, Renewed, TTL_SECONDS_MAX, TimeToLive};
use drystone_types::LeaseId;
use std::fmt::Debug;
use std::time::Duration;

implements! { Config: Clone + Debug + PartialEq + Eq + Default + Send + Sync }
fields! { Config {
    ttl_seconds_min: i64,
    expiry_retry: Duration,
    checkpoint_interval: Option<Duration>,
    spread_leases_min: usize,
    spread_expiries_per_second_max: usize,
} }

implements! { Error: Clone + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { Error {
    NoId,
    NotFound(LeaseId),
    Exists(LeaseId),
    TtlTooLarge { ttl_seconds: i64 },
    NotPrimary,
    Expired(LeaseId),
    Corrupt { key: Vec<u8>, reason: &'static str },
} }

implements! { Granted: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
fields! { Granted { id: LeaseId, ttl_seconds: i64 } }

implements! { Lessor: Clone + Debug + Send + Sync }
const _: fn(Config) -> Lessor = Lessor::new;
const _: fn(Vec<(Bytes, Bytes)>, Config) -> Result<Lessor, Error> = Lessor::open;
const _: fn(&mut Lessor, Vec<(LeaseId, Bytes)>) -> usize = Lessor::attach_all;
const _: fn(&mut Lessor, &mut Batch, LeaseId, i64, Duration) -> Result<Granted, Error> =
    Lessor::grant;
const _: fn(&mut Lessor, &mut Batch, LeaseId) -> Result<Vec<Bytes>, Error> = Lessor::revoke;
const _: fn(&mut Lessor, &Bytes, LeaseId, LeaseId) -> Result<(), Error> = Lessor::attach;
const _: fn(&mut Lessor, &mut Batch, &[(LeaseId, i64)]) -> Result<(), Error> = Lessor::checkpoint;
const _: fn(&Lessor, LeaseId) -> bool = Lessor::exists;
const _: fn(&Lessor) -> usize = Lessor::len;
const _: fn(&Lessor) -> bool = Lessor::is_empty;
const _: fn(&Lessor, LeaseId) -> Option<Vec<Bytes>> = Lessor::keys;
const _: fn(&Lessor, LeaseId) -> Option<usize> = Lessor::key_count;
const _: fn(&mut Lessor, Duration, Duration) = Lessor::promote;
const _: fn(&mut Lessor) = Lessor::demote;
const _: fn(&Lessor) -> bool = Lessor::is_primary;
const _: fn(&mut Lessor, LeaseId, Duration) -> Result<Renewed, Error> = Lessor::renew;
const _: fn(&mut Lessor, Duration, usize) -> Vec<LeaseId> = Lessor::expired;
const _: fn(&mut Lessor, Duration, usize) -> Vec<(LeaseId, i64)> = Lessor::due_checkpoints;
const _: fn(&Lessor) -> Option<Duration> = Lessor::next_due;
const _: fn(&Lessor, LeaseId, Duration, bool) -> Option<TimeToLive> = Lessor::time_to_live;
const _: fn(&Lessor) -> Vec<LeaseId> = Lessor::list;

implements! { Renewed: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
fields! { Renewed { ttl_seconds: i64, checkpoint_zero: bool } }

const _: i64 = TTL_SECONDS_MAX;

implements! { TimeToLive: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { TimeToLive { remaining_seconds: i64, granted_seconds: i64, keys: Vec<Bytes> } }
