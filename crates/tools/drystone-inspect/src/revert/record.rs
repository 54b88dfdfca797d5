//! The file that records a revert (`docs/internals/formats/revert-record.md`).
//!
//! The keys of a transaction are synced to it with their old values before the transaction is sent, and its
//! outcome follows. So a crash at any moment leaves no write without its old value.

use super::step::Step;
use crate::error::{Error, Result};
use crate::identity::Identity;
use bytes::Bytes;
use crc32c::crc32c;
use drystone_api::mvccpb::KeyValue;
use prost::Message;
use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::{self, BufReader, Read as _, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

/// The kinds of frames.
const HEADER: u8 = 1;
const SENDING: u8 = 2;
const SETTLED: u8 = 3;
const CLOSED: u8 = 4;
/// The kind, the length and the checksum of the body, and the checksum of these.
const FRAME_HEAD_BYTES: usize = 13;

/// What a record says of its revert.
#[derive(Clone, PartialEq, Message)]
pub struct Header {
    /// 12 hexadecimal digits, which are also the name of the file.
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(fixed64, tag = "2")]
    pub(super) cluster_id: u64,
    #[prost(fixed64, tag = "3")]
    pub(super) history_id: u64,
    /// Who ran it.
    #[prost(string, tag = "4")]
    pub user: String,
    /// When it began, in milliseconds since 1970.
    #[prost(uint64, tag = "5")]
    pub time_ms: u64,
    /// All its keys have this prefix.
    #[prost(bytes = "bytes", tag = "6")]
    pub prefix: Bytes,
    /// Its keys, in words.
    #[prost(string, tag = "7")]
    pub selection: String,
    /// The state that they got, in words.
    #[prost(string, tag = "8")]
    pub target: String,
    /// The revision of its plan.
    #[prost(int64, tag = "9")]
    pub revision: i64,
    /// The id of the revert that it takes back; empty if it is no undo.
    #[prost(string, tag = "10")]
    pub undoes: String,
    #[prost(bool, tag = "11")]
    pub(super) detach_leases: bool,
    #[prost(bool, tag = "12")]
    pub(super) include_owned: bool,
    /// See [`Identity::tenant`].
    #[prost(fixed64, tag = "13")]
    pub(super) tenant: u64,
}

impl Header {
    /// The cluster that it belongs to.
    #[must_use]
    pub fn cluster(&self) -> Identity {
        Identity { id: self.cluster_id, history: self.history_id, tenant: self.tenant }
    }
}

/// One write of a revert.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Write {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) key: Bytes,
    /// Both without their key.
    #[prost(message, optional, tag = "2")]
    pub(super) old: Option<KeyValue>,
    #[prost(message, optional, tag = "3")]
    pub(super) new: Option<KeyValue>,
    /// See [`Settled`]. In a frame it is not set.
    #[prost(int64, tag = "4")]
    pub(super) revision: i64,
}

#[derive(Clone, PartialEq, Message)]
struct Sending {
    #[prost(message, repeated, tag = "1")]
    writes: Vec<Write>,
}

/// What became of the writes in the frame before.
#[derive(Clone, PartialEq, Message)]
struct Settled {
    /// For each its revision, [`NOT_WRITTEN`] or [`UNCONFIRMED`].
    #[prost(sint64, repeated, tag = "1")]
    revisions: Vec<i64>,
}

pub(super) const NOT_WRITTEN: i64 = -1;
/// The write may have been made, but no response says so.
pub(super) const UNCONFIRMED: i64 = 0;

/// Appends to a record. No other process can meanwhile.
#[derive(Debug)]
pub struct RecordWriter {
    file: File,
    path: PathBuf,
    /// Whether the record has no write yet.
    is_empty: bool,
    /// Whether the file may end with a part of a frame.
    has_failed: bool,
}

impl RecordWriter {
    /// Begins a record, or continues that of an interrupted revert. `None` if another process has it.
    pub(super) fn open(path: &Path, header: &Header) -> io::Result<Option<Self>> {
        let file = File::options().read(true).append(true).create(true).mode(0o600).open(path)?;
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => return Ok(None),
            Err(TryLockError::Error(error)) => return Err(error),
            Ok(()) => {}
        }

        // Truncate a torn last frame, which would hide the frames appended after it. Corruption
        // anywhere else is an error, and leaves the file unchanged.
        let mut frames = Frames::new(file.try_clone()?)?;
        let mut count = 0;
        while frames.next(|_| true)?.is_some() {
            count += 1;
        }
        assert!(frames.offset <= frames.length, "only whole frames are kept");
        file.set_len(frames.offset)?;

        let mut writer =
            Self { file, path: path.to_owned(), is_empty: count <= 1, has_failed: false };
        if count == 0 {
            writer.append(HEADER, header)?;
            writer.file.sync_all()?;
            File::open(path.parent().unwrap_or(path))?.sync_all()?;
        }
        Ok(Some(writer))
    }

    /// Its file.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Call it before the steps are sent.
    pub(super) fn sending(&mut self, steps: &[Step]) -> Result<()> {
        let write = |step: &Step| Write {
            key: step.key.clone(),
            old: step.current.clone(),
            new: step.wanted.clone(),
            revision: 0,
        };
        self.is_empty = false;
        let appended = self.append(SENDING, &Sending { writes: steps.iter().map(write).collect() });
        appended.and_then(|()| self.file.sync_data()).map_err(|error| self.failed(&error))
    }

    /// Without this frame the writes count as unconfirmed, so it needs no sync of its own.
    pub(super) fn settled(&mut self, revisions: Vec<i64>) -> Result<()> {
        self.append(SETTLED, &Settled { revisions }).map_err(|error| self.failed(&error))
    }

    fn append(&mut self, kind: u8, message: &impl Message) -> io::Result<()> {
        let written = self.file.write_all(&frame(kind, &message.encode_to_vec())?);
        self.has_failed |= written.is_err();
        written
    }

    fn failed(&self, error: &io::Error) -> Error {
        Error::Unreadable(format!(
            "cannot write the revert record {}: {error}. Free up space on that disk, then resume \
             the revert",
            self.path.display()
        ))
    }
}

impl Drop for RecordWriter {
    fn drop(&mut self) {
        // No failure here changes what an undo may do.
        if self.is_empty {
            drop(fs::remove_file(&self.path));
        } else if !self.has_failed {
            drop(self.append(CLOSED, &()).and_then(|()| self.file.sync_data()));
        }
    }
}

fn frame(kind: u8, body: &[u8]) -> io::Result<Vec<u8>> {
    let length = u32::try_from(body.len()).map_err(io::Error::other)?;
    let mut frame = vec![kind];
    frame.extend(length.to_le_bytes());
    frame.extend(crc32c(body).to_le_bytes());
    frame.extend(crc32c(&frame).to_le_bytes());
    frame.extend(body);
    Ok(frame)
}

/// Reads the frames of a file. Only the last one may be damaged, as a crash leaves it.
struct Frames {
    input: BufReader<File>,
    /// The end of the last whole frame.
    offset: u64,
    length: u64,
}

impl Frames {
    fn new(file: File) -> io::Result<Self> {
        Ok(Self { length: file.metadata()?.len(), input: BufReader::new(file), offset: 0 })
    }

    /// A kind and a body, which is empty and not checked unless it is wanted.
    fn next(&mut self, is_wanted: impl Fn(u8) -> bool) -> io::Result<Option<(u8, Bytes)>> {
        let body_offset = self.offset + FRAME_HEAD_BYTES as u64;
        if body_offset > self.length {
            return Ok(None);
        }
        let mut head = [0; FRAME_HEAD_BYTES];
        self.input.read_exact(&mut head)?;
        let kind = head[0];
        let [length, body_checksum, head_checksum] =
            [0, 1, 2].map(|at| u32::from_le_bytes(head[1..].as_chunks().0[at]));
        if crc32c(&head[..FRAME_HEAD_BYTES - 4]) != head_checksum {
            return self.end_if_torn();
        }
        let end = body_offset + u64::from(length);
        if end > self.length {
            return Ok(None);
        }
        let mut body = Vec::new();
        if is_wanted(kind) {
            body.resize(length as usize, 0);
            self.input.read_exact(&mut body)?;
            if crc32c(&body) != body_checksum {
                return self.end_if_torn();
            }
        } else {
            self.input.seek_relative(length.into())?;
        }
        self.offset = end;
        Ok(Some((kind, body.into())))
    }

    fn seek(&mut self, offset: u64) -> io::Result<()> {
        self.offset = self.input.seek(SeekFrom::Start(offset))?;
        Ok(())
    }

    /// The keys in the [`Sending`] frame at an earlier offset.
    fn keys_at(&mut self, offset: u64) -> io::Result<impl Iterator<Item = Bytes> + use<>> {
        let resumed = self.offset;
        self.seek(offset)?;
        let (_, body) = self.next(|_| true)?.unwrap_or_default();
        self.seek(resumed)?;

        // Copies, which do not hold on to the values.
        Ok(Sending::decode(body)?.writes.into_iter().map(|it| Bytes::copy_from_slice(&it.key)))
    }

    /// Damage is what a crash leaves if only zeros follow it, as bytes that were not synced can read.
    fn end_if_torn<T>(&mut self) -> io::Result<Option<T>> {
        for byte in self.input.by_ref().bytes() {
            if byte? != 0 {
                return Err(io::Error::other(format!(
                    "the file is corrupted at byte {}",
                    self.offset
                )));
            }
        }
        Ok(None)
    }
}

/// Reads a record.
pub(super) struct RecordReader {
    frames: Frames,
    pub(super) header: Header,
    /// The writes whose outcome is in the next frame, if anywhere.
    sending: Vec<Write>,
    last_kind: u8,
}

impl RecordReader {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let mut frames = Frames::new(File::open(path)?)?;
        let Some((HEADER, body)) = frames.next(|_| true)? else {
            return Err(io::Error::other("the file is not a revert record"));
        };
        Ok(Self { frames, header: Header::decode(body)?, sending: Vec::new(), last_kind: HEADER })
    }

    /// After the last writes: whether the revert has ended in order, and the file has all that it wrote.
    pub(super) fn is_closed(&self) -> bool {
        self.last_kind == CLOSED && self.frames.offset == self.frames.length
    }

    /// The next writes that were made or may have been; `None` at the end.
    pub(super) fn next_writes(&mut self) -> io::Result<Option<Vec<Write>>> {
        let frame = self.frames.next(|_| true)?;
        if let Some((kind, _)) = frame {
            self.last_kind = kind;
        }
        match frame {
            Some((CLOSED, _)) => Ok(Some(std::mem::take(&mut self.sending))),
            Some((SENDING, body)) => {
                Ok(Some(std::mem::replace(&mut self.sending, Sending::decode(body)?.writes)))
            }
            Some((SETTLED, body)) => {
                let settled = std::mem::take(&mut self.sending)
                    .into_iter()
                    .zip(Settled::decode(body)?.revisions);
                let writes = settled.map(|(write, revision)| Write { revision, ..write });
                Ok(Some(writes.filter(|write| write.revision != NOT_WRITTEN).collect()))
            }
            Some(_) => Err(io::Error::other("the file was written by a newer version of Drystone")),
            None => Ok(Some(std::mem::take(&mut self.sending)).filter(|writes| !writes.is_empty())),
        }
    }

    /// Whether one of the next writes has a later revision. This reads no value, and keeps the position.
    pub(super) fn has_write_after(&mut self, revision: i64) -> io::Result<bool> {
        let start = self.frames.offset;
        let mut is_found = false;
        while !is_found && let Some((kind, body)) = self.frames.next(|kind| kind == SETTLED)? {
            is_found =
                kind == SETTLED && Settled::decode(body)?.revisions.iter().any(|it| *it > revision);
        }
        self.frames.seek(start)?;
        Ok(is_found)
    }

    /// The number of keys that were reverted, and whether the last transaction has no outcome. This reads
    /// values only if the revert was continued after such a transaction.
    pub(super) fn count(&mut self) -> io::Result<(u64, bool)> {
        let mut count = 0;
        // The offset of a frame whose outcome has not followed yet.
        let mut unsettled = None;
        // A continued revert sends the keys again that still differ. For the others, only the response was lost.
        let mut lost = BTreeSet::new();
        loop {
            let offset = self.frames.offset;
            match self.frames.next(|kind| kind == SETTLED)? {
                Some((SENDING, _)) => {
                    if let Some(interrupted) = unsettled.replace(offset) {
                        lost.extend(self.frames.keys_at(interrupted)?);
                    }
                    if !lost.is_empty() {
                        for key in self.frames.keys_at(offset)? {
                            lost.remove(&key);
                        }
                    }
                }
                Some((SETTLED, body)) => {
                    unsettled = None;
                    let revisions = Settled::decode(body)?.revisions;
                    count += revisions.iter().filter(|it| **it != NOT_WRITTEN).count();
                }
                Some(_) => {}
                None => return Ok(((count + lost.len()) as u64, unsettled.is_some())),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::revert::Action;
    use proptest::prelude::*;

    fn step(key: &'static str) -> Step {
        Step {
            key: key.into(),
            action: Action::Delete,
            current: Some(KeyValue::default()),
            wanted: None,
        }
    }

    fn read(path: &Path) -> io::Result<Vec<(Bytes, i64)>> {
        let mut reader = RecordReader::open(path)?;
        let mut all = Vec::new();
        while let Some(writes) = reader.next_writes()? {
            all.extend(writes.into_iter().map(|write| (write.key, write.revision)));
        }
        Ok(all)
    }

    #[test]
    fn a_record_that_is_cut_anywhere_is_continued_and_loses_no_synced_write() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("record");
        let open = || RecordWriter::open(&path, &Header::default()).unwrap();
        let mut writer = open().unwrap();
        assert!(open().is_none());
        writer.sending(&[step("a"), step("b")]).unwrap();
        let synced = path.metadata().unwrap().len();
        writer.settled(vec![7, NOT_WRITTEN]).unwrap();
        let settled = path.metadata().unwrap().len();
        drop(writer);
        let whole = fs::read(&path).unwrap();
        for cut in 0..=whole.len() {
            fs::write(&path, &whole[..cut]).unwrap();
            open().unwrap().sending(&[step("c")]).unwrap();
            let first: &[_] = match cut {
                _ if cut as u64 >= settled => &[("a", 7)],
                _ if cut as u64 >= synced => &[("a", UNCONFIRMED), ("b", UNCONFIRMED)],
                _ => &[],
            };
            let expected = first
                .iter()
                .chain(&[("c", UNCONFIRMED)])
                .map(|(key, revision)| (Bytes::from(*key), *revision));
            assert_eq!(read(&path).unwrap(), Vec::from_iter(expected), "{cut}");
        }
    }

    #[test]
    fn writes_whose_response_was_lost_are_counted() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let count = || RecordReader::open(file.path()).unwrap().count().unwrap();
        let mut writer = RecordWriter::open(file.path(), &Header::default()).unwrap().unwrap();
        writer.sending(&[step("a"), step("b"), step("c")]).unwrap();
        writer.settled(vec![7, UNCONFIRMED, NOT_WRITTEN]).unwrap();
        assert_eq!(count(), (2, false));

        writer.sending(&[step("d"), step("e")]).unwrap();
        assert_eq!(count(), (2, true));

        // The revert is continued, and finds that `d` was written.
        writer.sending(&[step("e"), step("f")]).unwrap();
        writer.settled(vec![9, 9]).unwrap();
        assert_eq!(count(), (5, false));
    }

    #[test]
    fn no_damage_and_no_cut_passes_for_a_whole_record() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut writer = RecordWriter::open(file.path(), &Header::default()).unwrap().unwrap();
        for key in ["a", "b", "c"] {
            writer.sending(&[step(key)]).unwrap();
            writer.settled(vec![7]).unwrap();
        }
        drop(writer);
        let whole = fs::read(file.path()).unwrap();
        let is_closed = |bytes: &[u8]| {
            fs::write(file.path(), bytes).unwrap();
            let mut reader = RecordReader::open(file.path())?;
            while reader.next_writes()?.is_some() {}
            io::Result::Ok(reader.is_closed())
        };
        assert!(is_closed(&whole).unwrap());
        for at in 0..whole.len() {
            assert!(!is_closed(&whole[..at]).unwrap_or(false), "cut at {at}");
            let mut damaged = whole.clone();
            damaged[at] ^= 0x40;
            match is_closed(&damaged) {
                Ok(is_closed) => {
                    assert!(!is_closed && at >= whole.len() - FRAME_HEAD_BYTES, "{at}")
                }
                Err(error) => assert!(error.to_string().contains("corrupted"), "{at}: {error}"),
            }
        }
    }

    proptest! {
        #[test]
        fn no_frames_cause_a_panic(frames: Vec<(u8, Vec<u8>)>) {
            let file = tempfile::NamedTempFile::new().unwrap();
            for (kind, body) in [(0, Vec::new())].iter().chain(&frames) {
                file.as_file().write_all(&frame(1 + kind % 5, body).unwrap()).unwrap();
            }
            prop_assert!(read(file.path()).unwrap_or_default().len() as u64 <= file.path().metadata().unwrap().len());
        }
    }
}
