//! The bytes of a table. A small revert must work also where no directory is writable.

use parking_lot::Mutex;
use redb::{BackendError, StorageBackend};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

/// More than this is written to a file.
const MEMORY_BYTES_MAX: u64 = 8 << 20;

#[derive(Debug, Default)]
pub(super) struct Storage(Mutex<Contents>);

#[derive(Debug, Default)]
struct Contents {
    length: u64,
    /// Up to the last byte that was written. The others are zero.
    memory: Vec<u8>,
    file: Option<File>,
}

fn in_memory(offset: u64) -> usize {
    usize::try_from(offset).unwrap_or(usize::MAX)
}

impl StorageBackend for Storage {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.lock().length)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let contents = self.0.lock();
        if let Some(file) = &contents.file {
            return Ok(file.read_exact_at(out, offset)?);
        }
        let written = contents.memory.get(in_memory(offset)..).unwrap_or_default();
        let (known, zeros) = out.split_at_mut(written.len().min(out.len()));
        known.copy_from_slice(&written[..known.len()]);
        zeros.fill(0);
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        let mut contents = self.0.lock();
        contents.length = length;
        contents.memory.truncate(in_memory(length));
        Ok(contents.file.as_ref().map_or(Ok(()), |file| file.set_len(length))?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let mut contents = self.0.lock();
        let end = offset + data.len() as u64;
        if end > MEMORY_BYTES_MAX && contents.file.is_none() {
            contents.move_to_file()?;
        }
        if let Some(file) = &contents.file {
            return Ok(file.write_all_at(data, offset)?);
        }
        if contents.memory.len() < in_memory(end) {
            contents.memory.resize(in_memory(end), 0);
        }
        contents.memory[in_memory(offset)..in_memory(end)].copy_from_slice(data);
        Ok(())
    }
}

impl Contents {
    fn move_to_file(&mut self) -> io::Result<()> {
        let file = tempfile::tempfile()?;
        file.set_len(self.length)?;
        file.write_all_at(&self.memory, 0)?;
        (self.file, self.memory) = (Some(file), Vec::new());
        Ok(())
    }
}
