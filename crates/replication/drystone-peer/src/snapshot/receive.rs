//! Incoming snapshots: verified and synced before the member gets them.

use super::dir::{Partial, sync_dir};
use super::frame::{Decoder, FrameError};
use crate::codec::{MessageError, decode_message, take_frame};
use crate::peer::Shared;
use crate::server::Answer;
use bytes::{Buf, Bytes, BytesMut};
use drystone_raft::Message;
use http::HeaderMap;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::mpsc::{SyncSender, sync_channel};
use tokio::sync::mpsc;
use tokio::time::timeout;

/// The largest MsgSnap, as in etcd 3.7.1.
const MESSAGE_BYTES_MAX: usize = 64 << 20;
/// The most pieces that wait for the disk.
const PIECES_WAITING: usize = 4;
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

/// The rest of a body for a blocking reader. `None` is its end.
pub(super) struct Pieces {
    waiting: mpsc::Receiver<Option<Bytes>>,
    rest: Option<Bytes>,
}

impl Pieces {
    /// The sender is for [`Reader::pass_rest`].
    pub(super) fn channel() -> (mpsc::Sender<Option<Bytes>>, Self) {
        let (sender, waiting) = mpsc::channel(PIECES_WAITING);
        (sender, Self { waiting, rest: Some(Bytes::new()) })
    }
}

impl io::Read for Pieces {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.rest.as_ref().is_some_and(Bytes::is_empty) {
            let interrupted = || io::Error::other("the transfer was interrupted");
            self.rest = self.waiting.blocking_recv().ok_or_else(interrupted)?;
        }
        self.rest.as_mut().map_or(Ok(0), |rest| rest.reader().read(out))
    }
}

/// Reads a body piece by piece.
pub(crate) struct Reader<'a> {
    shared: &'a Shared,
    headers: &'a HeaderMap,
    body: Incoming,
    buf: BytesMut,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(shared: &'a Shared, headers: &'a HeaderMap, body: Incoming) -> Self {
        Self { shared, headers, body, buf: BytesMut::new() }
    }

    /// Waits for more bytes. False at the end of the body.
    async fn more(&mut self) -> Result<bool, String> {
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
        loop {
            let message = take_frame(&mut self.buf, MESSAGE_BYTES_MAX).map_err(|_| {
                let announced = self.buf.get_u64();
                ReceiveError::Message(format!("a message of {announced} bytes is too large"))
            })?;
            if let Some(message) = message {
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

    /// Passes the rest of the body to its [`Pieces`]. Also succeeds if their reader has ended, because its own error
    /// has the reason.
    pub(super) async fn pass_rest(
        &mut self,
        pieces: mpsc::Sender<Option<Bytes>>,
    ) -> Result<(), ReceiveError> {
        while pieces.send(Some(self.buf.split().freeze())).await.is_ok() {
            let has_more = tokio::select! {
                more = self.more() => more.map_err(ReceiveError::Save)?,
                () = pieces.closed() => break,
            };
            if !has_more {
                let _ = pieces.send(None).await;
                break;
            }
        }
        Ok(())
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
    let (sender, pieces) = Pieces::channel();
    let config = &shared.config;
    let decoder = Decoder::new(pieces, config.snapshot_files_max, config.snapshot_bytes_max);
    let writer = shared
        .tasks
        .spawn_blocking_on(move || Writer::create(&parent, &stem)?.run(decoder), &shared.runtime);

    // After an error, the writer must have deleted its files before the sender is told.
    let read = reader.pass_rest(sender).await;
    let written = writer.await.map_err(|_| ReceiveError::Save("stopped".to_owned()))?;
    read?;
    Ok((message, written.map_err(|error| ReceiveError::Save(error.to_string()))?))
}

/// Writes files on a blocking thread; another one syncs them.
struct Writer {
    dir: Partial,
    dirs: BTreeSet<PathBuf>,
}

impl Writer {
    fn create(parent: &std::path::Path, stem: &str) -> io::Result<Self> {
        let dir = Partial::create(parent, stem)?;
        let dirs = BTreeSet::from([dir.path().to_owned()]);
        Ok(Self { dir, dirs })
    }

    fn run(mut self, decoder: Decoder<Pieces>) -> Result<PathBuf, FrameError> {
        let (written, unsynced) = sync_channel::<File>(UNSYNCED_MAX);
        let sync = move || unsynced.iter().try_for_each(|file| file.sync_all());
        let syncing = std::thread::Builder::new().name("snapshot-sync".to_owned()).spawn(sync)?;
        let outcome = self.write_files(decoder, written);
        let synced =
            syncing.join().map_err(|_| io::Error::other("the sync to disk was interrupted"))?;
        // Writing stops when syncing has failed, and the sync error has the reason.
        synced?;
        outcome?;
        Ok(self.complete()?)
    }

    fn write_files(
        &mut self,
        mut decoder: Decoder<Pieces>,
        written: SyncSender<File>,
    ) -> Result<(), FrameError> {
        while let Some((name, bytes)) = decoder.next_file()? {
            let mut file = self.create_file(&name)?;
            decoder.copy_file(bytes, &mut file)?;
            written.send(file).map_err(io::Error::other)?;
        }
        Ok(())
    }

    fn create_file(&mut self, name: &str) -> io::Result<File> {
        let path = self.dir.path().join(name);
        let mut parent = path.parent();
        while let Some(dir) = parent.filter(|dir| *dir != self.dir.path()) {
            std::fs::create_dir_all(dir)?;
            self.dirs.insert(dir.to_owned());
            parent = dir.parent();
        }
        File::create_new(path)
    }

    fn complete(self) -> io::Result<PathBuf> {
        // Deepest first, so that a name is durable before the directory that contains it.
        for dir in self.dirs.iter().rev() {
            sync_dir(dir)?;
        }
        self.dir.complete()
    }
}
