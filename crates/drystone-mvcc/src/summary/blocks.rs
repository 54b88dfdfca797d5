//! The writer's side of the summaries.

use super::{Summary, scan_blocks, scan_records};
use crate::checksum::Checksum;
use crate::error::Error;
use bytes::Bytes;
use drystone_backend::{Backend, Batch, Read};
use drystone_probe::{mark, mutant};
use drystone_types::Revision;
use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};

/// Sorts before all blocks.
const HEADER_KEY: &[u8] = &[0];
const FORMAT: u8 = 1;
/// A block also ends when its records have so many times its size, because a start reads the records
/// that are in no block yet.
const RECORD_BYTES_PER_BYTE: u64 = 256;

/// The summaries of consecutive records.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Block {
    pub(crate) first: Revision,
    pub(crate) last: Revision,
    pub(crate) records: usize,
    /// Of all its records, once a start or a compaction has computed it.
    pub(crate) checksum: Option<Checksum>,
}

impl Block {
    pub(crate) fn read(
        &self,
        store: &dyn Read,
        mut visit: impl FnMut(&Summary<'_>),
    ) -> Result<(), Error> {
        let mut is_stored = false;
        scan_blocks(store, self.last, |summaries| {
            is_stored = summaries[0].revision() == self.first;
            if is_stored {
                summaries.iter().for_each(&mut visit);
            }
            ControlFlow::Break(())
        })?;
        if is_stored {
            return Ok(());
        }
        scan_records(store, self.first, |summary| {
            if summary.revision() > self.last {
                return ControlFlow::Break(());
            }
            visit(summary);
            ControlFlow::Continue(())
        })
    }
}

/// A block that is not written yet.
#[derive(Debug, Default)]
pub(crate) struct BlockBuilder {
    block: Block,
    encoded: Vec<u8>,
    record_bytes: u64,
}

/// All blocks of a store. If the backend keeps no summaries, a block is only a range of records.
#[derive(Debug)]
pub(crate) struct Blocks {
    by_last: BTreeMap<Revision, Block>,
    block_bytes: usize,
    is_stored: bool,
}

impl Blocks {
    /// Visits the stored summaries, or deletes them if they are outdated. `marks` are the revisions of
    /// the scheduled and the finished compaction.
    pub(crate) fn open(
        backend: &dyn Backend,
        block_bytes: usize,
        marks: (i64, i64),
        mut visit: impl FnMut(&Summary<'_>),
    ) -> Result<Self, Error> {
        let mut blocks =
            Self { by_last: BTreeMap::new(), block_bytes, is_stored: backend.keeps_summaries() };
        if !blocks.is_stored {
            return Ok(blocks);
        }
        if !are_current(backend, marks)? {
            let mut batch = Batch::new();
            backend.scan_summaries(&[], &mut |key, _| {
                batch.set_summary(Bytes::copy_from_slice(key), None);
                ControlFlow::Continue(())
            })?;
            blocks.set_marks(marks, &mut batch);
            backend.write(&batch)?;
        }
        scan_blocks(backend, Revision::default(), |summaries| {
            mark!("mvcc.opened_from_summaries");
            let mut checksum = Checksum::default();
            for summary in summaries {
                checksum.append(summary.checksum);
                visit(summary);
            }
            let records = summaries.len();
            let first = summaries[0].revision();
            let last = summaries[records - 1].revision();
            blocks.insert(Block { first, last, records, checksum: Some(checksum) });
            ControlFlow::Continue(())
        })?;
        Ok(blocks)
    }

    /// Belongs into each batch that changes one of the marks.
    pub(crate) fn set_marks(&self, marks: (i64, i64), out: &mut Batch) {
        if self.is_stored {
            out.set_summary(HEADER_KEY, Some(header(marks)));
        }
    }

    /// Adds the next summary to a block, and writes that when it is full.
    pub(crate) fn push(
        &mut self,
        builder: &mut BlockBuilder,
        summary: &Summary<'_>,
        out: &mut Batch,
    ) {
        let BlockBuilder { block, encoded, record_bytes } = builder;
        if block.records == 0 {
            block.first = summary.revision();
        }
        summary.encode(block.last.main, encoded);
        (block.last, block.records) = (summary.revision(), block.records + 1);
        *record_bytes += summary.checksum.bytes;
        if encoded.len() >= self.block_bytes
            || *record_bytes / RECORD_BYTES_PER_BYTE >= self.block_bytes as u64
        {
            self.seal(builder, out);
        }
    }

    /// Writes a block, unless it is empty.
    pub(crate) fn seal(&mut self, builder: &mut BlockBuilder, out: &mut Batch) {
        let block = std::mem::take(&mut builder.block);
        if block.records > 0 {
            self.insert(block);
            if self.is_stored {
                out.set_summary(
                    block.last.to_key(false),
                    Some(Bytes::copy_from_slice(&builder.encoded)),
                );
            }
        }
        builder.encoded.clear();
        builder.record_bytes = 0;
    }

    pub(crate) fn insert(&mut self, block: Block) {
        self.by_last.insert(block.last, block);
    }

    pub(crate) fn remove(&mut self, block: &Block, out: &mut Batch) {
        self.by_last.remove(&block.last);
        if self.is_stored && !mutant!("mvcc.summaries_not_swept") {
            out.set_summary(block.last.to_key(false), None);
        }
    }

    /// The first block that ends at `revision` or later.
    pub(crate) fn from(&self, revision: Revision) -> Option<Block> {
        self.by_last.range(revision..).next().map(|(_, block)| *block)
    }

    /// The records of the blocks that end within these main revisions.
    pub(crate) fn records_in(&self, mains: RangeInclusive<i64>) -> usize {
        let blocks = self.by_last.range(Revision::first(*mains.start())..).map(|(_, block)| block);
        blocks.take_while(|block| block.last.main <= *mains.end()).map(|block| block.records).sum()
    }

    pub(crate) fn before(&self, block: &Block) -> Option<Block> {
        self.by_last.range(..block.last).next_back().map(|(_, block)| *block)
    }
}

fn header((scheduled, finished): (i64, i64)) -> Bytes {
    [&[FORMAT][..], &scheduled.to_be_bytes(), &finished.to_be_bytes()].concat().into()
}

/// An earlier release that has run on the store has left the summaries as they were. The records that it
/// has added follow the last block, which does no harm. Its compactions show in the marks.
fn are_current(backend: &dyn Backend, marks: (i64, i64)) -> Result<bool, Error> {
    let mut is_current = marks == (-1, -1);
    backend.scan_summaries(HEADER_KEY, &mut |key, value| {
        if key == HEADER_KEY {
            is_current = value == header(marks);
        }
        ControlFlow::Break(())
    })?;
    // It may also have gone on with a compaction. If that has removed a tombstone which is in no block,
    // the key would come back.
    let mut is_covered = marks.0 <= marks.1;
    backend.scan_summaries(&Revision::first(marks.0.max(0)).to_key(false), &mut |_, _| {
        is_covered = true;
        ControlFlow::Break(())
    })?;
    Ok(is_current && is_covered)
}
