//! The file of a [`super::MemBackend`] checkpoint.
//!
//! `dir/store`: the magic, then records `table u8 | key length u32 | value length u32 | key |
//! value` with numbers in little-endian, then one byte [`END`], then the CRC-32C of all before
//! it as u32. The applied mark is among the records, in table meta.

use super::State;
use crate::{BackendError, Table, applied_of};
use bytes::{Buf as _, Bytes};
use crc32c::Crc32cWriter;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

const MAGIC: &[u8; 8] = b"drymem01";
const END: u8 = 0xff;

fn file(dir: &Path) -> PathBuf {
    dir.join("store")
}

pub(super) fn write(state: &State, dir: &Path) -> Result<(), BackendError> {
    fs::create_dir(dir).map_err(|error| BackendError::file("create a checkpoint", dir, &error))?;
    let result = write_file(state, &file(dir)).and_then(|()| File::open(dir)?.sync_all());
    result.map_err(|error| BackendError::file("write a checkpoint", dir, &error))?;
    let parent = match dir.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };
    File::open(parent)
        .and_then(|parent| parent.sync_all())
        .map_err(|error| BackendError::file("write a checkpoint", dir, &error))
}

fn write_file(state: &State, path: &Path) -> io::Result<()> {
    encode(state, BufWriter::new(File::create_new(path)?))?.into_inner()?.sync_all()
}

pub(super) fn encode<W: Write>(state: &State, inner: W) -> io::Result<W> {
    let mut out = Crc32cWriter::new(inner);
    out.write_all(MAGIC)?;
    for table in Table::ALL {
        let position = u8::try_from(table.position()).expect("there are ten tables");
        for (key, value) in &state.tables[table.position()] {
            out.write_all(&[position])?;
            out.write_all(&length(key)?.to_le_bytes())?;
            out.write_all(&length(value)?.to_le_bytes())?;
            out.write_all(key)?;
            out.write_all(value)?;
        }
    }
    out.write_all(&[END])?;
    let sum = out.crc32c();
    out.write_all(&sum.to_le_bytes())?;
    Ok(out.into_inner())
}

fn length(bytes: &Bytes) -> io::Result<u32> {
    u32::try_from(bytes.len()).map_err(io::Error::other)
}

pub(super) fn read(dir: &Path) -> Result<State, BackendError> {
    let path = file(dir);
    let content =
        fs::read(&path).map_err(|error| BackendError::file("open a checkpoint", &path, &error))?;
    decode(&content, &path.display().to_string())
}

/// `place` names the content in errors.
pub(super) fn decode(content: &[u8], place: &str) -> Result<State, BackendError> {
    let corrupt = |reason: &str| BackendError::corrupt(place, reason);
    let Some((body, sum)) = content.split_last_chunk::<4>() else {
        return Err(corrupt("the file is too short to contain a checksum"));
    };
    if crc32c::crc32c(body) != u32::from_le_bytes(*sum) {
        return Err(corrupt("the checksum does not match"));
    }
    let mut state = parse(Bytes::copy_from_slice(body)).ok_or_else(|| corrupt("malformed"))?;
    state.applied = applied_of(&state)?;
    Ok(state)
}

/// The state that `body` describes, or `None` when it describes none. Keys and values share
/// `body`'s memory.
fn parse(mut body: Bytes) -> Option<State> {
    let mut state = State::default();
    if take(&mut body, MAGIC.len())? != MAGIC[..] {
        return None;
    }
    loop {
        let position = body.try_get_u8().ok()?;
        if position == END {
            return body.is_empty().then_some(state);
        }
        let table = *Table::ALL.get(usize::from(position))?;
        let key_len = body.try_get_u32_le().ok()?;
        let value_len = body.try_get_u32_le().ok()?;
        let key = take(&mut body, key_len as usize)?;
        let value = take(&mut body, value_len as usize)?;
        state.put(table, key, value);
    }
}

fn take(body: &mut Bytes, len: usize) -> Option<Bytes> {
    (len <= body.len()).then(|| body.split_to(len))
}
