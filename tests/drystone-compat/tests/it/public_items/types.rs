//! Names and signatures of `drystone-types`.

use bytes::Bytes;
use drystone_types::{
    Applied, ClusterId, ConfState, Entry, EntryKind, Event, EventKind, HardState, KeyRange,
    LeaseId, LogIndex, MemberId, RangeEnd, Revision, RevisionEvents, Term, prefix_end,
};
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::ops::Bound;

implements! { Event: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { Event {
    kind: EventKind,
    key: Bytes,
    revision: Revision,
    kv: Bytes,
    prev: Option<Revision>,
} }

implements! { EventKind: Clone + Copy + Debug + PartialEq + Eq + Hash + Send + Sync }
variants! { EventKind { Put, Delete } }

implements! { RevisionEvents: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { RevisionEvents { revision: i64, events: Vec<Event> } }

implements! {
    ClusterId: Clone + Copy + Default + PartialEq + Eq + PartialOrd + Ord + Hash + Display + Debug
        + From<u64> + Send + Sync
}
fields! { ClusterId { 0: u64 } }

implements! {
    LeaseId: Clone + Copy + Default + PartialEq + Eq + PartialOrd + Ord + Hash + Display + Debug
        + From<i64> + Send + Sync
}
fields! { LeaseId { 0: i64 } }
const _: fn(LeaseId) -> bool = LeaseId::is_none;

implements! {
    LogIndex: Clone + Copy + Default + PartialEq + Eq + PartialOrd + Ord + Hash + Display + Debug
        + From<u64> + Send + Sync
}
fields! { LogIndex { 0: u64 } }
const _: fn(LogIndex) -> LogIndex = LogIndex::next;

implements! {
    MemberId: Clone + Copy + Default + PartialEq + Eq + PartialOrd + Ord + Hash + Display + Debug
        + From<u64> + Send + Sync
}
fields! { MemberId { 0: u64 } }
const _: fn(MemberId) -> bool = MemberId::is_none;

implements! {
    Term: Clone + Copy + Default + PartialEq + Eq + PartialOrd + Ord + Hash + Display + Debug
        + From<u64> + Send + Sync
}
fields! { Term { 0: u64 } }

implements! {
    Applied: Clone + Copy + Debug + Default + PartialEq + Eq + PartialOrd + Ord + Send + Sync
}
fields! { Applied { index: LogIndex, term: Term } }

implements! { ConfState: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { ConfState { voters: Vec<MemberId>, learners: Vec<MemberId> } }

implements! { Entry: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { Entry { term: Term, index: LogIndex, kind: EntryKind, data: Bytes } }

implements! { EntryKind: Clone + Copy + Debug + Default + PartialEq + Eq + Hash + Send + Sync }
variants! { EntryKind { Normal, ConfChange, ConfChangeV2 } }
const _: fn(u8) -> Option<EntryKind> = EntryKind::from_number;

implements! { HardState: Clone + Copy + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { HardState { term: Term, vote: MemberId, commit: LogIndex } }

implements! { KeyRange: Clone + Debug + PartialEq + Eq + PartialOrd + Ord + Hash + Send + Sync }
fields! { KeyRange { start: Bytes, end: RangeEnd } }
const _: fn(&'static str) -> KeyRange = KeyRange::key;
const _: fn() -> KeyRange = KeyRange::all;
const _: fn(&'static str, &'static str) -> KeyRange = KeyRange::from_fields;
const _: fn(&[u8]) -> KeyRange = KeyRange::prefix;
const _: fn(&KeyRange) -> bool = KeyRange::is_single;
const _: fn(&KeyRange) -> bool = KeyRange::is_empty;
const _: fn(&KeyRange, &[u8]) -> bool = KeyRange::contains;
const _: fn(&KeyRange) -> (Bound<&[u8]>, Bound<&[u8]>) = KeyRange::bounds;

implements! { RangeEnd: Clone + Debug + PartialEq + Eq + PartialOrd + Ord + Hash + Send + Sync }
variants! { RangeEnd { Single, Unbounded, Before(Bytes) } }

const _: fn(&[u8]) -> Option<Vec<u8>> = prefix_end;

implements! {
    Revision: Clone + Copy + Default + PartialEq + Eq + PartialOrd + Ord + Hash + Display + Debug
        + Send + Sync
}
fields! { Revision { main: i64, sub: i64 } }
const _: fn(i64) -> Revision = Revision::first;
const _: fn(Revision, bool) -> Vec<u8> = Revision::to_key;
const _: fn(&[u8]) -> Option<(Revision, bool)> = Revision::from_key;
