//! Resumes the streams whose events had no memory.

use super::Hub;
use crate::{EventMeter, QueueMeter, StreamId};
use std::time::Duration;

const RETRY: Duration = Duration::from_millis(50);
/// The events that the streams of one retry read again.
const RESUMED_BYTES_MAX: usize = 8 << 20;

#[doc(hidden)]
impl Hub {
    pub fn meter_events(&mut self, meter: Box<dyn EventMeter>) {
        self.encoder.meter = Some(meter);
    }

    /// The caller must then call [`Hub::set_time`] regularly while any watcher is unsynced.
    pub fn meter_queue(&mut self, stream: StreamId, meter: Box<dyn QueueMeter>) {
        if let Some(&slot) = self.stream_slots.get(&stream) {
            self.streams[slot].queue.meter = Some(meter);
        }
    }

    /// Reports a drained queue. The caller first counts what it took, so that the events are never uncounted.
    pub fn report_queue(&mut self, stream: StreamId) {
        self.stream_slots.get(&stream).map(|slot| self.streams[*slot].queue.report([0; 2], None));
    }

    /// Each stream that resumes reads history, and may be refused again. So only a few resume at a time.
    pub(super) fn resume_starved(&mut self) {
        if self.starved.is_empty() || self.now < self.retry_at {
            return;
        }
        self.retry_at = self.now.saturating_add(RETRY);

        let mut resumed_bytes = 0;
        for _ in 0..self.starved.len() {
            let stream = self.starved.pop_front().expect("it was counted");
            let Some(&slot) = self.stream_slots.get(&stream) else { continue };

            // It will read and encode the events again, so they count as its own.
            let (bytes, queue) = (self.streams[slot].refused_bytes, &mut self.streams[slot].queue);
            let has_room = queue.has_room(&self.config)
                && queue.report([0, bytes], Some(&mut Default::default()));
            queue.report([0; 2], None);
            if has_room {
                self.unstall(slot);
                resumed_bytes += bytes;
            } else {
                self.starved.push_back(stream);
            }
            if resumed_bytes >= RESUMED_BYTES_MAX {
                break;
            }
        }
    }
}
