//! The one object of a timeline that is rewritten: whose it is, and how far it was complete when.

use crate::chain::Chain;
use crate::clock::Idle;
use crate::{Invalid, record};
use drystone_machine::HistoryId;
use drystone_types::LogIndex;

const MAGIC: [u8; 8] = *b"DRYHEAD\x02";
/// Of a second record, which the heads of earlier releases lack.
const PERIOD_MAGIC: [u8; 8] = *b"DRYPERI\x02";
/// Of a third record, which a head has until the first batch is written.
const ANCHOR_MAGIC: [u8; 8] = *b"DRYANCH\x02";
/// The period of a head without that record: that of the default `--backup-interval`.
const PERIOD_MS_DEFAULT: u64 = 60_000;

/// What the leader last noted about a timeline. It is not encrypted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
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
    pub(crate) anchor: Option<Anchor>,
}

/// Lets another leader continue a timeline that has no batch to compare its log with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Anchor {
    /// The chain at the first image.
    pub(crate) chain: Chain,
    /// The index and the id of the last request in that image, with any later entries hashed into the id.
    pub(crate) request: (LogIndex, u64),
}

impl Head {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let Self { history, key, index, revision, time_ms, idle, period_ms, anchor } = *self;
        let numbers = [history.0, key, index.0, revision.cast_unsigned(), time_ms];
        let mut bytes = record::encode(MAGIC, &[&numbers[..], &idle.numbers()].concat());
        bytes.extend(record::encode(PERIOD_MAGIC, &[period_ms]));
        if let Some(Anchor { chain, request: (index, id) }) = anchor {
            bytes.extend(record::encode(ANCHOR_MAGIC, &[chain.0, index.0, id]));
        }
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
        let rest = bytes.get(record::bytes(8) + record::bytes(1)..).unwrap_or_default();
        let anchor = record::decode(ANCHOR_MAGIC, rest).ok().map(|[chain, index, id]| Anchor {
            chain: Chain(chain),
            request: (LogIndex(index), id),
        });
        Ok(Self { history, key, index, revision, time_ms, idle, period_ms, anchor })
    }
}
