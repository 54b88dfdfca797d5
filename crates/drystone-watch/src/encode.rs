//! Encodes events as `mvccpb.Event`, at most once in each form, and shares the bytes.

use crate::watcher::Watcher;
use crate::{EventMeter, History, HistoryError};
use bytes::Bytes;
use drystone_common::varint;
use drystone_types::{Event, EventKind, Revision, RevisionEvents};

const TAG_TYPE: u8 = 0x08;
const TAG_KV: u8 = 0x12;
const TAG_PREV_KV: u8 = 0x1a;
/// Tags, type and two lengths.
const OVERHEAD_BYTES_MAX: usize = 2 + 2 * (1 + 10);

/// Replaced pairs are read for so many events together, and for events of so many bytes.
const READ_AHEAD_EVENTS_MAX: usize = 64;
const READ_AHEAD_BYTES_MAX: usize = 256 << 10;

/// The encoded events of one revision, built on first use.
#[derive(Debug, Default)]
pub(crate) struct Encoder {
    forms: Vec<Forms>,
    /// Replaced pairs that were read before their events were encoded.
    read_ahead: Vec<(Revision, Result<Option<Bytes>, HistoryError>)>,
    /// The size of the replaced pair that was encoded last.
    prev_bytes: usize,
    pub(crate) meter: Option<Box<dyn EventMeter>>,
}

#[derive(Clone, Debug, Default)]
struct Forms {
    plain: Option<Bytes>,
    with_prev: Option<Result<Bytes, HistoryError>>,
}

impl Encoder {
    /// Drops the previous revision and starts one with `events` events.
    pub(crate) fn begin(&mut self, events: usize) {
        self.forms.clear();
        self.forms.resize(events, Forms::default());
    }

    /// Event `place` of `batch` without the replaced pair.
    #[inline]
    pub(crate) fn plain(&mut self, batch: &RevisionEvents, place: usize) -> &Bytes {
        let meter = self.meter.as_deref();
        self.forms[place].plain.get_or_insert_with(|| encode(&batch.events[place], None, meter))
    }

    /// Event `place` of `batch`, including the replaced pair when `prev_kv` is set. History is read
    /// at most once per event, and not at all when there was no pair or the revision before is
    /// below the compacted one.
    pub(crate) fn event(
        &mut self,
        batch: &RevisionEvents,
        place: usize,
        prev_kv: bool,
        compacted: i64,
        history: &dyn History,
    ) -> Result<Bytes, HistoryError> {
        if !prev_kv {
            return Ok(self.plain(batch, place).clone());
        }
        if let Some(with_prev) = &self.forms[place].with_prev {
            return with_prev.clone();
        }
        let prev = replaced(batch, place, compacted).map(|prev| self.read(prev, history));
        let with_prev = match prev {
            Some(Ok(Some(prev))) => {
                self.prev_bytes = prev.len();
                Ok(encode(&batch.events[place], Some(&prev), self.meter.as_deref()))
            }
            Some(Err(error @ HistoryError::Failed { .. })) => Err(error),
            // Compacted meanwhile: send the event without it.
            None | Some(Ok(None) | Err(HistoryError::Compacted { .. })) => {
                Ok(self.plain(batch, place).clone())
            }
        };
        self.forms[place].with_prev = Some(with_prev.clone());
        with_prev
    }

    fn read(
        &mut self,
        prev: Revision,
        history: &dyn History,
    ) -> Result<Option<Bytes>, HistoryError> {
        match self.read_ahead.iter().position(|(revision, _)| *revision == prev) {
            Some(at) => self.read_ahead.swap_remove(at).1,
            None => history.value_at(prev),
        }
    }

    /// Before `watcher` gets event `place` of the first batch: reads the replaced pair together with those
    /// that it wants next. Call [`Encoder::end`] after the last batch.
    pub(crate) fn read_ahead(
        &mut self,
        batches: &[RevisionEvents],
        place: usize,
        watcher: &Watcher,
        compacted: i64,
        history: &dyn History,
    ) {
        let is_read = |prev: &Revision| self.read_ahead.iter().any(|(read, _)| read == prev);
        if !watcher.wants.prev_kv
            || self.forms[place].with_prev.is_some()
            || replaced(&batches[0], place, compacted).is_none_or(|prev| is_read(&prev))
        {
            return;
        }
        let places = batches.iter().enumerate().flat_map(|(number, batch)| {
            let first = if number == 0 { place } else { 0 };
            (first..batch.events.len()).map(move |place| (batch, place))
        });
        let mut wanted = Vec::new();
        let mut bytes = 0;
        for (batch, place) in places.take(READ_AHEAD_EVENTS_MAX) {
            if bytes >= READ_AHEAD_BYTES_MAX {
                break;
            }
            let event = &batch.events[place];
            if watcher.passes(event.kind) && watcher.wants.range.contains(&event.key) {
                wanted.extend(replaced(batch, place, compacted).filter(|prev| !is_read(prev)));
                // A value is usually as large as the one that replaces it, or as the last deleted one.
                bytes += match event.kind {
                    EventKind::Put => event.kv.len(),
                    EventKind::Delete => self.prev_bytes,
                };
            }
        }
        if wanted.len() < 2 || self.read_ahead.len() >= READ_AHEAD_EVENTS_MAX {
            return;
        }
        let pairs: Vec<_> = match history.values_at(&wanted) {
            Ok(pairs) => pairs.into_iter().map(Ok).collect(),
            Err(error) => vec![Err(error); wanted.len()],
        };
        self.read_ahead.extend(wanted.into_iter().zip(pairs));
    }

    /// Lets go of all events and pairs.
    pub(crate) fn end(&mut self) {
        self.forms.clear();
        // One revision can have millions of events.
        self.forms.shrink_to(READ_AHEAD_EVENTS_MAX);
        self.read_ahead.clear();
    }
}

/// The revision of the pair before the whole revision, unless the change created the key or that
/// pair is compacted. A transaction can change a key more than once; etcd sends the pair before the
/// transaction, also with the later changes.
fn replaced(batch: &RevisionEvents, place: usize, compacted: i64) -> Option<Revision> {
    let event = &batch.events[place];
    if batch.revision <= compacted {
        return None;
    }
    let prev = event.prev?;
    if prev.main < batch.revision {
        return Some(prev);
    }
    let first = batch.events[..place].iter().find(|earlier| earlier.key == event.key)?;
    first.prev.filter(|prev| prev.main < batch.revision)
}

fn encode(event: &Event, prev: Option<&Bytes>, meter: Option<&dyn EventMeter>) -> Bytes {
    let bytes = event.kv.len() + prev.map_or(0, Bytes::len) + OVERHEAD_BYTES_MAX;
    let mut out = Vec::with_capacity(bytes);
    if event.kind == EventKind::Delete {
        out.extend([TAG_TYPE, event.kind as u8]);
    }
    field(&mut out, TAG_KV, &event.kv);
    if let Some(prev) = prev {
        field(&mut out, TAG_PREV_KV, prev);
    }
    match meter {
        Some(meter) => meter.count(out),
        None => out.into(),
    }
}

fn field(out: &mut Vec<u8>, tag: u8, bytes: &[u8]) {
    out.push(tag);
    varint::put(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

#[cfg(test)]
mod tests;
