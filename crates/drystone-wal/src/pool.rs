//! Spare files, and how one becomes a segment.

use crate::Error;
use crate::buffer::{Buffer, Place};
use crate::config::Config;
use crate::disk::{Disk, DiskFile};
use crate::format::{Kind, SEGMENT_HEADER, SegmentHeader, free_name, segment_name};
use crate::recover::Named;
use crate::state::Base;
use drystone_probe::mark;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// How many zeros are written at once.
const ZERO_BYTES: usize = 4 << 10;
/// Zeros are synced in pieces of this size. Appends wait meanwhile, and one sync of a whole segment
/// would take a tenth of a second on a cloud disk.
const SYNC_BYTES: u64 = 512 << 10;
/// A spare file longer than this many segments, because of one oversized batch, is truncated.
const LONG_SEGMENTS: u64 = 2;

/// A new file whose blocks are being written for the first time.
#[derive(Debug)]
struct Preallocation {
    number: u64,
    file: Box<dyn DiskFile>,
    zeroed: u64,
}

/// The spare files of one directory.
#[derive(Debug)]
pub(crate) struct Pool {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    ready: Vec<u64>,
    preallocation: Option<Preallocation>,
    next: u64,
}

/// A segment that has just been created.
#[derive(Debug)]
pub(crate) struct NewSegment {
    pub(crate) named: Named,
    pub(crate) path: PathBuf,
    pub(crate) file: Box<dyn DiskFile>,
    pub(crate) end: u32,
    pub(crate) chain: u32,
}

impl Pool {
    pub(crate) fn new(disk: Arc<dyn Disk>, dir: &Path, found: Vec<u64>) -> Self {
        let next = found.iter().max().map_or(0, |max| max.saturating_add(1));
        Self { disk, dir: dir.to_owned(), ready: found, preallocation: None, next }
    }

    pub(crate) fn disk(&self) -> Arc<dyn Disk> {
        Arc::clone(&self.disk)
    }

    fn path(&self, number: u64) -> PathBuf {
        self.dir.join(free_name(number))
    }

    fn sync_dir(&self) -> Result<(), Error> {
        self.disk.sync_dir(&self.dir).map_err(Error::io("sync the directory", &self.dir))
    }

    /// How many spare files are ready.
    pub(crate) fn ready(&self) -> usize {
        self.ready.len()
    }

    /// Removes spare files beyond `keep`. Not durable yet.
    pub(crate) fn trim(&mut self, keep: usize) -> Result<(), Error> {
        while self.ready.len() > keep
            && let Some(number) = self.ready.pop()
        {
            let path = self.path(number);
            self.disk.remove(&path).map_err(Error::io("remove", &path))?;
        }
        Ok(())
    }

    /// Makes sure that a new, empty file can become the next segment. Returns false if the disk refuses one.
    pub(crate) fn reserve_new(&mut self, config: &Config) -> bool {
        if self.preallocation.is_none() {
            self.preallocation = self.begin_preallocation(config).ok();
        }
        self.preallocation.is_some()
    }

    /// Recycles dropped segments, or removes them when there are `keep` spare files already.
    /// Durable when it returns: a file must not be overwritten while a crash could restore its old
    /// name.
    pub(crate) fn take_in(&mut self, dropped: &[Named], keep: usize) -> Result<(), Error> {
        if dropped.is_empty() {
            return Ok(());
        }
        for named in dropped {
            let path = self.dir.join(named.name());
            if self.ready.len() < keep {
                mark!("wal.segment_recycled");
                let number = self.next;
                self.next += 1;
                let free = self.path(number);
                self.disk.rename(&path, &free).map_err(Error::io("recycle", &path))?;
                self.ready.push(number);
            } else {
                mark!("wal.segment_removed");
                self.disk.remove(&path).map_err(Error::io("remove", &path))?;
            }
        }
        self.sync_dir()
    }

    pub(crate) fn is_tended(&self, config: &Config) -> bool {
        !self.ready.is_empty() || config.recycle_segments_max == 0
    }

    /// Prepares one spare file for the next segment, writing at most `budget_bytes`. True when one
    /// is ready. The file is not part of the log yet, so a failure is harmless.
    pub(crate) fn tend(&mut self, config: &Config, budget_bytes: u64) -> Result<bool, Error> {
        if self.is_tended(config) {
            return Ok(true);
        }
        let mut preallocation = match self.preallocation.take() {
            Some(preallocation) => preallocation,
            None => self.begin_preallocation(config)?,
        };
        match self.preallocate(&mut preallocation, config, budget_bytes) {
            Ok(false) => {
                self.preallocation = Some(preallocation);
                Ok(false)
            }
            Ok(true) => {
                self.ready.push(preallocation.number);
                Ok(true)
            }
            Err(error) => {
                // Best effort: a file that stays is reused when the log is opened next.
                let _ = self.disk.remove(&self.path(preallocation.number));
                Err(error)
            }
        }
    }

    fn begin_preallocation(&mut self, config: &Config) -> Result<Preallocation, Error> {
        let number = self.next;
        self.next += 1;
        let path = self.path(number);
        let mut file = self.disk.create(&path).map_err(Error::io("create", &path))?;
        if let Err(error) = file.lay_out(u64::from(config.segment_bytes)) {
            let _ = self.disk.remove(&path);
            return Err(Error::io("preallocate", &path)(error));
        }
        Ok(Preallocation { number, file, zeroed: 0 })
    }

    /// Writes zeros: with blocks that were written before, a later sync changes no metadata.
    fn preallocate(
        &self,
        preallocation: &mut Preallocation,
        config: &Config,
        budget: u64,
    ) -> Result<bool, Error> {
        let path = self.path(preallocation.number);
        let end = u64::from(config.segment_bytes);
        let goal = end.min(preallocation.zeroed.saturating_add(budget));
        let zeros = vec![0; ZERO_BYTES.min(config.segment_bytes as usize)];
        while preallocation.zeroed < goal {
            let left = usize::try_from(goal - preallocation.zeroed).unwrap_or(usize::MAX);
            let piece = left.min(zeros.len());
            let written = preallocation.file.write_at(preallocation.zeroed, &zeros[..piece]);
            written.map_err(Error::io("preallocate", &path))?;
            preallocation.zeroed += piece as u64;
            if preallocation.zeroed == end || preallocation.zeroed % SYNC_BYTES < piece as u64 {
                preallocation.file.sync_data().map_err(Error::io("sync", &path))?;
            }
        }
        Ok(preallocation.zeroed == end)
    }

    /// A spare file, or a new one.
    fn take(&mut self) -> Result<(PathBuf, Box<dyn DiskFile>), Error> {
        if let Some(number) = self.ready.pop() {
            let path = self.path(number);
            let file = self.disk.open(&path).map_err(Error::io("open", &path))?;
            return Ok((path, file));
        }
        // A partly zeroed file can be used too; only its first syncs are slower.
        if let Some(preallocation) = self.preallocation.take() {
            mark!("wal.segment_taken_half_laid");
            return Ok((self.path(preallocation.number), preallocation.file));
        }
        let path = self.path(self.next);
        self.next += 1;
        let file = self.disk.create(&path).map_err(Error::io("create", &path))?;
        Ok((path, file))
    }

    /// Creates a segment: header and base are synced before the file gets its name, and the name is
    /// durable before this returns. So a file with a segment's name always has both.
    pub(crate) fn make_segment(
        &mut self,
        config: &Config,
        header: SegmentHeader,
        base: &Base,
    ) -> Result<NewSegment, Error> {
        let (free, mut file) = self.take()?;
        let size = u64::from(config.segment_bytes);
        if file.len().map_err(Error::io("measure", &free))? > size * LONG_SEGMENTS {
            file.truncate(size).map_err(Error::io("cut", &free))?;
        }
        file.lay_out(size).map_err(Error::io("preallocate", &free))?;

        let mut head = Buffer::default();
        head.push(Kind::Base, 0, base.last, &[&base.head(), &base.conf]);
        let offset = u32::try_from(SEGMENT_HEADER).expect("the header is short");
        let chain = head.seal(Place {
            segment: header.segment,
            salt: header.salt,
            generation: header.generation,
            offset,
            synced: 0,
            chain: header.chain(),
        });
        let mut bytes = header.encode().to_vec();
        bytes.extend_from_slice(head.bytes());
        file.write_at(0, &bytes).map_err(Error::io("write", &free))?;
        file.sync_data().map_err(Error::io("sync", &free))?;

        let named = Named { segment: header.segment, first_index: header.first_index };
        let path = self.dir.join(segment_name(named.segment, named.first_index));
        self.disk.rename(&free, &path).map_err(Error::io("name", &path))?;
        self.sync_dir()?;
        let end = u32::try_from(bytes.len()).expect("a configuration is at most 1 MiB");
        Ok(NewSegment { named, path, file, end, chain })
    }
}
