//! Reads the records of a long scan on another thread, while the caller works on earlier ones.

use drystone_backend::{BackendError, Visit};
use std::ops::ControlFlow;
use std::sync::mpsc;
use std::thread;

/// Size of a chunk. Its last record may exceed it.
const CHUNK_BYTES: usize = 256 << 10;
/// Chunks that wait for the caller.
const CHUNKS_MAX: usize = 4;

#[derive(Default)]
struct Chunk {
    bytes: Vec<u8>,
    /// The length of each key and value.
    lengths: Vec<(usize, usize)>,
}

impl Chunk {
    fn push(&mut self, key: &[u8], value: &[u8]) {
        if self.bytes.is_empty() {
            self.bytes.reserve(2 * CHUNK_BYTES);
        }
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value);
        self.lengths.push((key.len(), value.len()));
    }

    fn visit(&self, visit: &mut Visit<'_>) -> ControlFlow<()> {
        let mut rest = self.bytes.as_slice();
        self.lengths.iter().try_for_each(|&(key, value)| {
            let record;
            (record, rest) = rest.split_at(key + value);
            visit(&record[..key], &record[key..])
        })
    }
}

/// The same as `scan(visit)`.
pub(crate) fn scan(
    scan: impl Fn(&mut Visit<'_>) -> Result<(), BackendError> + Sync,
    visit: &mut Visit<'_>,
) -> Result<(), BackendError> {
    let (sender, chunks) = mpsc::sync_channel(CHUNKS_MAX);
    let scan = &scan;
    let read = move || {
        let mut chunk = Chunk::default();
        let outcome = scan(&mut |key, value| {
            chunk.push(key, value);
            if chunk.bytes.len() >= CHUNK_BYTES && sender.send(std::mem::take(&mut chunk)).is_err()
            {
                return ControlFlow::Break(());
            }
            ControlFlow::Continue(())
        });
        let _ = sender.send(chunk);
        outcome
    };
    thread::scope(|scope| {
        let reader = thread::Builder::new().name("store scan".to_owned()).spawn_scoped(scope, read);
        let Ok(reader) = reader else { return scan(visit) };
        // This drops the receiver, which stops the reader.
        let visited = chunks.into_iter().try_for_each(|chunk| chunk.visit(visit));
        let outcome = reader.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        // An error behind the last visited record does not concern the caller.
        if visited.is_break() { Ok(()) } else { outcome }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORDS: usize = 5_000;

    fn fails_at_its_end(visit: &mut Visit<'_>) -> Result<(), BackendError> {
        match (0..RECORDS).try_for_each(|at| visit(&at.to_be_bytes(), &vec![7; at])) {
            ControlFlow::Continue(()) => Err(BackendError::Poisoned),
            ControlFlow::Break(()) => Ok(()),
        }
    }

    #[test]
    fn records_come_in_order_until_a_break_or_an_error() {
        for wanted in [1, 1_000, RECORDS, RECORDS + 1] {
            let mut seen = 0_usize;
            let outcome = scan(fails_at_its_end, &mut |key, value| {
                assert!(key == seen.to_be_bytes() && value == vec![7; seen]);
                seen += 1;
                if seen == wanted { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            });
            assert_eq!((seen, outcome.is_err()), (wanted.min(RECORDS), wanted > RECORDS));
        }
    }
}
