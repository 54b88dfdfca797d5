//! The one object of a timeline that is rewritten: whose it is, and how far it was complete when.

use crate::clock::Idle;
use crate::{Invalid, record};
use drystone_machine::HistoryId;
use drystone_types::LogIndex;

const MAGIC: [u8; 8] = *b"DRYHEAD\x02";
/// Of a second record, which earlier releases neither write nor read.
const PERIOD_MAGIC: [u8; 8] = *b"DRYPERI\x02";
/// The period of a head without that record: that of the default `--backup-interval`.
const PERIOD_MS_DEFAULT: u64 = 60_000;

/// What the leader last noted about a timeline. It is not encrypted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Head {
    /// The history that the timeline belongs to.
    pub history: HistoryId,
    /// The [id](crate::Key::id) of its key; 0 if it is not encrypted.
    pub key: u64,
    /// The last archived entry. Later batches may exist.
    pub index: LogIndex,
    /// The revision after that entry.
    pub revision: i64,
    /// When that state was last known to be current, in milliseconds since 1970.
    pub time_ms: u64,
    pub(crate) idle: Idle,
    /// Its writer rewrites it at least so often, while it runs.
    pub(crate) period_ms: u64,
}

impl Head {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let Self { history, key, index, revision, time_ms, idle, period_ms } = *self;
        let numbers = [history.0, key, index.0, revision.cast_unsigned(), time_ms];
        let mut bytes = record::encode(MAGIC, &[&numbers[..], &idle.numbers()].concat());
        bytes.extend(record::encode(PERIOD_MAGIC, &[period_ms]));
        bytes
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, Invalid> {
        let [history, key, index, revision, time_ms, idle @ ..] =
            record::decode::<8>(MAGIC, bytes)?;
        if index == u64::MAX {
            return Err(Invalid("its index is too large"));
        }
        let history = HistoryId(history);
        let index = LogIndex(index);
        let revision = revision.cast_signed();
        let idle = Idle::from_numbers(idle);
        let period = record::decode(PERIOD_MAGIC, &bytes[record::bytes(8)..]);
        let [period_ms] = period.unwrap_or([PERIOD_MS_DEFAULT]);
        Ok(Self { history, key, index, revision, time_ms, idle, period_ms })
    }
}
