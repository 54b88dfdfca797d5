//! Incoming snapshots: verified and synced before the member gets them.

use super::dir::{Partial, sync_dir};
use super::frame::{Decoder, Event, FrameError};
use crate::codec::{MessageError, decode_message};
use crate::peer::Shared;
use crate::server::Answer;
use bytes::{Buf, Bytes, BytesMut};
use drystone_raft::Message;
use http::HeaderMap;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::mpsc::{SyncSender, sync_channel};
use tokio::sync::mpsc;
use tokio::time::timeout;

/// The largest MsgSnap, as in etcd 3.7.1.
const MESSAGE_BYTES_MAX: usize = 64 << 20;
/// The most pieces that wait for the disk.
pub(super) const PIECES_WAITING: usize = 4;
/// The most written files that wait to be synced. A disk with slow syncs delays the sender only
/// when it is this many files behind.
const UNSYNCED_MAX: usize = 4;

/// Why receiving a snapshot failed. Nothing of it is left.
#[derive(Debug)]
pub(crate) enum ReceiveError {
    /// The message was refused.
    Refused(Answer),
    /// The message does not match its checksum.
    Damaged,
    /// The message is missing or invalid.
    Message(String),
    /// The files are damaged or incomplete, or could not be written.
    Save(String),
}

impl From<MessageError> for ReceiveError {
    fn from(error: MessageError) -> Self {
        Self::Message(crate::error::chain(&error))
    }
}

impl From<FrameError> for ReceiveError {
    fn from(error: FrameError) -> Self {
        Self::Save(error.to_string())
    }
}

/// Reads a body piece by piece.
pub(crate) struct Reader<'a> {
    shared: &'a Shared,
    headers: &'a HeaderMap,
    body: Incoming,
    pub(super) buf: BytesMut,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(shared: &'a Shared, headers: &'a HeaderMap, body: Incoming) -> Self {
        Self { shared, headers, body, buf: BytesMut::new() }
    }

    /// Waits for more bytes. False at the end of the body.
    pub(super) async fn more(&mut self) -> Result<bool, String> {
        let after = self.shared.config.snapshot_read_timeout;
        loop {
            let frame = timeout(after, self.body.frame()).await;
            let Some(frame) = frame.map_err(|_| format!("received nothing for {after:?}"))? else {
                return Ok(false);
            };
            if let Ok(data) = frame.map_err(|error| error.to_string())?.into_data() {
                self.shared.large_message_bytes.add(data.len() as u64);
                self.buf.extend_from_slice(&data);
                return Ok(true);
            }
        }
    }

    pub(super) async fn message(&mut self) -> Result<Message, ReceiveError> {
        let mut length = None;
        loop {
            if length.is_none() && self.buf.len() >= 8 {
                let announced = self.buf.get_u64();
                let fits = usize::try_from(announced).ok().filter(|n| *n <= MESSAGE_BYTES_MAX);
                let too_long = || {
                    ReceiveError::Message(format!("a message of {announced} bytes is too large"))
                };
                length = Some(fits.ok_or_else(too_long)?);
            }
            if let Some(length) = length.filter(|length| self.buf.len() >= *length) {
                let message = self.buf.split_to(length).freeze();
                if !crate::checksum::matches(self.headers, &message) {
                    return Err(ReceiveError::Damaged);
                }
                return Ok(decode_message(message)?);
            }
            if !self.more().await.map_err(ReceiveError::Message)? {
                return Err(ReceiveError::Message("unexpected EOF".to_owned()));
            }
        }
    }
}

/// Receives a snapshot into a new directory under the handler's. `admit` gets the message before
/// any file is written. When the future is dropped, everything is deleted.
pub(crate) async fn receive(
    shared: &Shared,
    mut reader: Reader<'_>,
    mut admit: impl FnMut(&Message) -> Result<(), Answer>,
) -> Result<(Message, PathBuf), ReceiveError> {
    let message = reader.message().await?;
    admit(&message).map_err(ReceiveError::Refused)?;
    let meta = message.snapshot.as_ref();
    let (index, term) = meta.map_or((0, 0), |meta| (meta.index.0, meta.term.0));
    let parent = shared.handler.snapshots.snapshot_dir();
    let stem = format!("{term:016x}-{index:016x}");
    let (pieces, waiting) = mpsc::channel(PIECES_WAITING);
    let writer = shared
        .tasks
        .spawn_blocking_on(move || Writer::create(&parent, &stem)?.run(waiting), &shared.runtime);
    let read = read_files(&mut reader, &pieces).await;
    // Without an end item, the writer deletes what it has written.
    drop(pieces);
    let written = writer.await.map_err(|_| ReceiveError::Save("stopped".to_owned()))?;
    match (read, written) {
        (Err(error), _) => Err(error),
        (Ok(()), Ok(dir)) => Ok((message, dir)),
        (Ok(()), Err(error)) => Err(ReceiveError::Save(error.to_string())),
    }
}

/// Passes the pieces to the writer. Succeeds if the writer has ended: its own error has the reason.
async fn read_files(
    reader: &mut Reader<'_>,
    pieces: &mpsc::Sender<Event>,
) -> Result<(), ReceiveError> {
    let config = &reader.shared.config;
    let mut decoder = Decoder::new(config.snapshot_files_max, config.snapshot_bytes_max);
    loop {
        while let Some(event) = decoder.next(&mut reader.buf)? {
            let end = event == Event::End;
            if end {
                // Bytes after the end are an error.
                let clean =
                    reader.buf.is_empty() && !reader.more().await.map_err(ReceiveError::Save)?;
                if !clean {
                    return Err(ReceiveError::Save(
                        "unexpected data after the end of the snapshot".to_owned(),
                    ));
                }
            }
            if pieces.send(event).await.is_err() || end {
                return Ok(());
            }
        }
        if !reader.more().await.map_err(ReceiveError::Save)? {
            return Err(ReceiveError::Save("unexpected EOF".to_owned()));
        }
    }
}

/// Writes files on a blocking thread; another one syncs them.
struct Writer {
    dir: Partial,
    dirs: BTreeSet<PathBuf>,
    file: Option<File>,
}

impl Writer {
    fn create(parent: &std::path::Path, stem: &str) -> io::Result<Self> {
        let dir = Partial::create(parent, stem)?;
        let dirs = BTreeSet::from([dir.path().to_owned()]);
        Ok(Self { dir, dirs, file: None })
    }

    fn run(mut self, pieces: mpsc::Receiver<Event>) -> io::Result<PathBuf> {
        let (written, unsynced) = sync_channel::<File>(UNSYNCED_MAX);
        let sync = move || unsynced.iter().try_for_each(|file| file.sync_all());
        let syncing = std::thread::Builder::new().name("snapshot-sync".to_owned()).spawn(sync)?;
        let outcome = self.write_files(pieces, written);
        let synced =
            syncing.join().map_err(|_| io::Error::other("the sync to disk was interrupted"))?;
        // Writing stops when syncing has failed, and the sync error has the reason.
        synced.and(outcome)?;
        self.complete()
    }

    fn write_files(
        &mut self,
        mut pieces: mpsc::Receiver<Event>,
        written: SyncSender<File>,
    ) -> io::Result<()> {
        while let Some(event) = pieces.blocking_recv() {
            match event {
                Event::File(name) => self.open(&name)?,
                Event::Data(data) => self.write(&data)?,
                Event::FileEnd => {
                    if let Some(file) = self.file.take() {
                        written.send(file).map_err(io::Error::other)?;
                    }
                }
                Event::End => return Ok(()),
            }
        }
        Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the transfer was interrupted"))
    }

    fn open(&mut self, name: &str) -> io::Result<()> {
        let path = self.dir.path().join(name);
        let mut parent = path.parent();
        while let Some(dir) = parent.filter(|dir| *dir != self.dir.path()) {
            std::fs::create_dir_all(dir)?;
            self.dirs.insert(dir.to_owned());
            parent = dir.parent();
        }
        self.file = Some(File::create_new(path)?);
        Ok(())
    }

    fn write(&mut self, data: &Bytes) -> io::Result<()> {
        let file = self.file.as_mut().ok_or_else(|| io::Error::other("no file is open"))?;
        file.write_all(data)
    }

    fn complete(self) -> io::Result<PathBuf> {
        // Deepest first, so that a name is durable before the directory that contains it.
        for dir in self.dirs.iter().rev() {
            sync_dir(dir)?;
        }
        self.dir.complete()
    }
}
