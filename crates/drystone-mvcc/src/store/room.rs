//! Whether a write fits into the quotas of its keys.
//!
//! History counts towards a quota, and often only an operator may compact. So a write that does not fit compacts its
//! prefix, in the same entry, if that makes enough room.
//!
//! Kubernetes updates an object before it deletes it, and renews its leases with updates. New keys may fill the
//! whole quota, so such updates get a reserve on top of it.

use super::Store;
use crate::codec::field_length;
use crate::error::OpError;
use crate::quota::{Count, put_cost};
use crate::request::Put;
use bytes::Bytes;
use drystone_backend::Batch;
use drystone_probe::{mark, mutant};
use drystone_types::KeyRange;
use std::collections::BTreeMap;

/// A write compacts its prefix only while live data leaves this share of the quota free. With less, nearly
/// every write would have to, and each compaction visits all keys of the prefix.
const FREE_SHARE_MIN: u64 = 10;
/// Small updates may exceed an elastic quota by this share of it.
const RESERVE_SHARE: u64 = 10;
/// The most that a small update adds. It covers the status conditions of a terminating namespace.
const GROWTH_BYTES_MAX: u64 = 2 << 10;

/// The compactions of prefixes that must follow a write.
pub(super) type Room = Vec<(Bytes, i64)>;

#[derive(Debug)]
struct Full;

impl Store {
    /// Decides whether puts fit into the quotas of their keys. Changes nothing that an entry depends on.
    pub(super) fn find_room(&mut self, puts: &[&Put]) -> Result<Room, OpError> {
        let mut costs = BTreeMap::<(&[u8], u64), u64>::new();
        for put in puts {
            let Some(limit) = self.shared.quotas.lock().limit_of(&put.key) else { continue };
            let kept = put.ignore_value.then(|| self.tree.get(&put.key)).flatten();
            let value_bytes = kept.map_or(put.value.len(), |entry| entry.newest_pair().1);
            *costs.entry(limit).or_default() += put_cost(put.key.len(), value_bytes);
        }

        let mut room = Room::new();
        for ((prefix, limit), cost) in costs {
            let mut found = self.compaction_for(prefix, limit, cost, limit / FREE_SHARE_MIN);
            if found.is_err() && self.may_use_reserve(prefix, limit, puts) {
                let ceiling = limit.saturating_add(limit / RESERVE_SHARE);
                found = self.compaction_for(prefix, ceiling, cost, 0);
            }
            let Ok(revision) = found else {
                mark!("mvcc.prefix_full");
                return Err(OpError::PrefixFull);
            };
            room.extend(revision.map(|revision| (Bytes::copy_from_slice(prefix), revision)));
        }
        Ok(room)
    }

    /// Compacts after the write, since its transaction may read the revisions that go.
    pub(super) fn make_room(&mut self, out: &mut Batch, room: Room) {
        for (prefix, revision) in room {
            mark!("mvcc.prefix_compacted_at_its_quota");
            self.compact_prefix(out, &prefix, revision).expect("the prefix has history there");
        }
    }

    /// Compacts a prefix whose history exceeds `free` bytes.
    pub(super) fn trim_history(&mut self, out: &mut Batch, prefix: &[u8], free: u64) {
        if let Some(revision) = self.cutoff(prefix, free, false) {
            // This is refused if only the tombstones of the newest revision are left.
            let _ = self.compact_prefix(out, prefix, revision.min(self.revision));
        }
    }

    /// Whether the puts below `prefix` only update existing keys, and add little enough for the reserve.
    fn may_use_reserve(&self, prefix: &[u8], limit: u64, puts: &[&Put]) -> bool {
        if !self.shared.quotas.lock().are_elastic || mutant!("mvcc.quota_without_reserve") {
            return false;
        }

        let mut growth = 0;
        for put in puts.iter().filter(|put| put.key.starts_with(prefix)) {
            let Some(entry) = self.tree.get(&put.key).filter(|entry| entry.is_live()) else {
                return false;
            };
            // Only the old length includes the pair's numbers, so a few more bytes count as no growth.
            let length = field_length(put.key.len()) + field_length(put.value.len());
            growth += length.saturating_sub(entry.newest_pair().1) as u64;
        }

        // Renewals outlast the updates that grow. The last quarter is for history, so that compactions stay rare.
        let quarters = if growth == 0 { 3 } else { 2 };
        let live_max = limit.saturating_add(limit / RESERVE_SHARE / 4 * quarters);
        growth <= GROWTH_BYTES_MAX && self.last_count(prefix).live_bytes + growth <= live_max
    }

    /// The revision at which a prefix must be compacted to take `cost` more bytes, if any.
    fn compaction_for(
        &mut self,
        prefix: &[u8],
        limit: u64,
        cost: u64,
        free_min: u64,
    ) -> Result<Option<i64>, Full> {
        let mut count = self.last_count(prefix);
        if count.used_bytes + cost <= limit {
            return Ok(None);
        }
        let free = limit.checked_sub(count.live_bytes + cost).ok_or(Full)?;

        // Members count again at different times after a compaction, so only an exact count may refuse.
        let compacted = self.view().compacted_in(&KeyRange::prefix(prefix));
        if count.compacted < compacted && !mutant!("mvcc.quota_judged_by_old_count") {
            count = self.view().count_of(prefix, &mut |_, _| {});
            self.replace_count(prefix, count);
            if count.used_bytes + cost <= limit {
                return Ok(None);
            }
        }

        // History that the tenant has compacted never blocks a write. Reaching the floor ends this exception.
        let is_tight = limit - count.live_bytes < free_min;
        if is_tight && self.floors.of_key(prefix) <= compacted {
            return Err(Full);
        }
        Ok(self.cutoff(prefix, free, is_tight))
    }

    /// Where to compact a prefix whose history exceeds `free` bytes. It passes the floor only if it has to.
    fn cutoff(&self, prefix: &[u8], free: u64, must_reach_floor: bool) -> Option<i64> {
        let mut history = Vec::<(i64, u64)>::new();
        self.view().count_of(prefix, &mut |removed_at, bytes| history.push((removed_at, bytes)));
        history.sort_unstable();

        // The newest history stays, up to half of the free bytes: watchers that lag a little need it.
        let mut kept: u64 = history.iter().map(|(_, bytes)| bytes).sum();
        let mut revision = None;
        for removed in history.chunk_by(|one, other| one.0 == other.0) {
            // The tombstones of the newest revision go only with a compaction at that of this write.
            let kept_max = if removed[0].0 > self.revision { free } else { free / 2 };
            if kept <= kept_max {
                break;
            }
            kept -= removed.iter().map(|(_, bytes)| bytes).sum::<u64>();
            revision = Some(removed[0].0);
        }
        let revision = revision?;

        let floor = self.floors.of_key(prefix);
        let (hidden, visible) = history.split_at(history.partition_point(|(at, _)| *at <= floor));
        let is_enough =
            !hidden.is_empty() && visible.iter().map(|(_, bytes)| bytes).sum::<u64>() <= free;
        Some(if is_enough && (must_reach_floor || floor < revision) { floor } else { revision })
    }

    fn last_count(&self, prefix: &[u8]) -> Count {
        self.shared.quotas.lock().counts.get(prefix).copied().unwrap_or_default()
    }
}
