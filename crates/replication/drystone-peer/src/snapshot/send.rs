//! Outgoing snapshots.

use super::frame::{is_name, put_data, put_end, put_file, put_file_end};
use crate::call::{Body, Connection, Limits, empty, refusal};
use crate::codec::encode_frame;
use crate::headers::{NATIVE_SNAPSHOT, NATIVE_SNAPSHOT_1, SNAPSHOT_BYTES, native_snapshot, value};
use crate::peer::Peer;
use crate::{CallError, EtcdSnapshots, PeerUrl, Phase, SnapshotFile, SnapshotSource, Transfer};
use bytes::{Bytes, BytesMut};
use drystone_raft::Message;
use futures::stream;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use std::fs::File;
use std::io::{self, BufWriter, Read, Write};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// The most pieces that wait for the network.
const PIECES_WAITING: usize = 2;
/// Maximum response length of a probe.
const PROBE_BYTES_MAX: usize = 4096;

type Piece = io::Result<Bytes>;

/// Sends a MsgSnap and its state in the background, and reports the result to the member in every
/// case.
pub(crate) fn start(peer: &Arc<Peer>, message: Message) {
    let permit = Arc::clone(&peer.shared.snapshot_sends).try_acquire_owned();
    let Ok(permit) = permit else {
        tracing::warn!(peer = %peer.id, "too many snapshots are being sent");
        report(peer, false);
        return;
    };
    peer.snapshots_in_flight.fetch_add(1, Ordering::Relaxed);
    let task_peer = Arc::clone(peer);
    let task = async move {
        let peer = task_peer;
        let began = Instant::now();
        let mut is_etcd = false;
        let sent = peer.stop.run_until_cancelled(send(&peer, message, &mut is_etcd)).await;
        let outcome = sent.unwrap_or(Err(CallError::Stopped));
        peer.snapshots_in_flight.fetch_sub(1, Ordering::Relaxed);
        drop(permit);
        match &outcome {
            Ok(bytes) => {
                let took = began.elapsed();
                tracing::info!(peer = %peer.id, bytes, ?took, "sent database snapshot");
                peer.health.activate();
            }
            Err(error) => {
                let error = crate::error::chain(error);
                tracing::warn!(peer = %peer.id, error, "failed to send database snapshot");
            }
        }
        let phase = match &outcome {
            Ok(_) => Phase::Done(began.elapsed()),
            Err(_) => Phase::Failed,
        };
        let transfer = Transfer { peer: Some(peer.id), incoming: false, phase };
        peer.shared.handler.snapshots.transferred(&transfer);
        if outcome.as_ref().is_err_and(|error| is_etcd || matches!(error, CallError::NoRoom(_))) {
            // After this report raft requests the next snapshot, which must be created first.
            let pause = sleep(peer.shared.config.snapshot_no_room_pause);
            peer.stop.run_until_cancelled(pause).await;
        }
        report(&peer, outcome.is_ok());
    };
    peer.shared.tasks.spawn_on(task, &peer.shared.runtime);
}

fn report(peer: &Peer, delivered: bool) {
    let counters = &peer.health.counters;
    if delivered {
        counters.snapshots_sent.add(1);
    } else {
        counters.snapshots_failed.add(1);
        peer.shared.handler.inbox.report_unreachable(peer.id);
    }
    peer.shared.handler.inbox.report_snapshot(peer.id, delivered);
}

async fn send(peer: &Arc<Peer>, message: Message, is_etcd: &mut bool) -> Result<u64, CallError> {
    let connected = peer.connect_with(&peer.shared.dialer, limits(peer)).await;
    let (url, connection) =
        connected.inspect_err(|error| peer.failed("post snapshot", None, error))?;

    let mut sent = send_to(peer, connection, &message).await;
    if let Err(CallError::NoNativeSnapshot) = sent
        && let Some(converter) = peer.shared.handler.snapshots.for_etcd()
    {
        *is_etcd = true;
        sent = send_to_etcd(peer, &url, message, converter).await;
    }
    match &sent {
        Err(CallError::Removed) => peer.shared.removed(peer.id),
        // The peer is healthy, or was not called.
        Err(CallError::NoNativeSnapshot | CallError::NoRoom(_) | CallError::SnapshotSource(_)) => {}
        Err(error) => peer.failed("post snapshot", Some(&url), error),
        Ok(_) => {}
    }
    sent
}

/// The receiver may accept nothing as long as its disk hangs.
fn limits(peer: &Peer) -> Limits {
    Limits { write: peer.shared.config.snapshot_write_timeout, ..peer.shared.limits() }
}

async fn send_to_etcd(
    peer: &Peer,
    url: &PeerUrl,
    mut message: Message,
    mut converter: Box<dyn EtcdSnapshots>,
) -> Result<u64, CallError> {
    let shared = &peer.shared;
    let plan = move || {
        let data = converter.plan(&message)?;
        if let Some(snapshot) = &mut message.snapshot {
            snapshot.data = data;
        }
        Ok((message, converter))
    };
    let planned = shared.tasks.spawn_blocking_on(plan, &shared.runtime).await;
    let (message, mut converter) =
        planned.map_err(|_| CallError::Stopped)?.map_err(CallError::SnapshotSource)?;
    let piece_bytes = shared.config.snapshot_chunk_bytes;
    let write = move |pieces: &mut Pieces| {
        let mut out = BufWriter::with_capacity(piece_bytes, pieces);
        converter.write(&mut out).and_then(|bytes| out.flush().map(|()| bytes))
    };
    // Only now, since etcd closes a connection that is silent.
    let connection = Connection::open(&shared.dialer, url, limits(peer), &shared.tasks).await?;
    post(peer, connection, shared.request_headers(), &message, write).await
}

async fn send_to(
    peer: &Peer,
    mut connection: Connection,
    message: &Message,
) -> Result<u64, CallError> {
    let shared = &peer.shared;
    let source_for = message.clone();
    let opening = Arc::clone(&shared.handler);
    let open = move || opening.snapshots.open_snapshot(&source_for);
    let opened = shared.tasks.spawn_blocking_on(open, &shared.runtime).await;
    let source = opened.map_err(|_| CallError::Stopped)?.map_err(CallError::SnapshotSource)?;
    let bytes = source.files.iter().map(|file| file.bytes).sum::<u64>();
    agree(&mut connection, bytes).await?;
    tracing::info!(peer = %peer.id, bytes, files = source.files.len(), "sending database snapshot");

    let mut headers = shared.request_headers();
    headers.insert(NATIVE_SNAPSHOT, NATIVE_SNAPSHOT_1);
    let piece_bytes = shared.config.snapshot_chunk_bytes;
    post(peer, connection, headers, message, move |out| read_files(source, piece_bytes, out)).await
}

/// The body of a request, for a blocking writer.
struct Pieces(mpsc::Sender<Piece>);

impl Pieces {
    fn send(&self, piece: Bytes) -> io::Result<()> {
        let sent = self.0.blocking_send(Ok(piece));
        sent.map_err(|_| io::Error::new(io::ErrorKind::BrokenPipe, "the connection ended"))
    }
}

impl Write for Pieces {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.send(Bytes::copy_from_slice(bytes)).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Posts `message` and what `write` makes on a blocking thread. Returns the bytes that this reports.
async fn post(
    peer: &Peer,
    mut connection: Connection,
    mut headers: HeaderMap,
    message: &Message,
    write: impl FnOnce(&mut Pieces) -> io::Result<u64> + Send + 'static,
) -> Result<u64, CallError> {
    let shared = &peer.shared;
    let config = &peer.shared.config;
    let mut head = BytesMut::new();
    encode_frame(message, &mut head);
    crate::checksum::add(&mut headers, &head[size_of::<u64>()..]);
    let (pieces, waiting) = mpsc::channel(PIECES_WAITING);
    let read = move || {
        let mut out = Pieces(pieces);
        out.send(head.freeze()).and_then(|()| write(&mut out)).inspect_err(|error| {
            // The body must not end as if it were complete. If it was dropped, it needs no error.
            let _ = out.0.blocking_send(Err(io::Error::new(error.kind(), error.to_string())));
        })
    };
    let reader = shared.tasks.spawn_blocking_on(read, &shared.runtime);

    let (all_taken, taken) = oneshot::channel();
    let body = paced(waiting, config.snapshot_bytes_per_second, all_taken);
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    let answer = connection.start(Method::POST, "/raft/snapshot", headers, body)?;
    tokio::pin!(answer);

    // While bytes are sent, the connection's write timeout applies; afterwards, this one.
    let after = config.snapshot_settle_timeout;
    let answer = tokio::select! {
        answer = &mut answer => answer,
        _ = taken => timeout(after, &mut answer).await.map_err(|_| CallError::ReadTimeout { after })?,
    };

    let answer = match answer {
        Ok(answer) => answer,
        Err(error) => {
            // A file that could not be read ends the body, which the receiver sees as a broken
            // connection.
            drop(connection);
            return match reader.await {
                Ok(Err(source)) => Err(CallError::SnapshotSource(source)),
                _ => Err(error),
            };
        }
    };
    if answer.status() != StatusCode::NO_CONTENT {
        return Err(refusal(&connection, answer).await);
    }
    drop(connection);
    reader.await.map_err(|_| CallError::Stopped)?.map_err(CallError::SnapshotSource)
}

/// Asks whether the peer supports this framing and has space for so many bytes, on the connection
/// that will carry them.
async fn agree(connection: &mut Connection, bytes: u64) -> Result<(), CallError> {
    let mut headers = HeaderMap::new();
    headers.insert(NATIVE_SNAPSHOT, NATIVE_SNAPSHOT_1);
    headers.insert(SNAPSHOT_BYTES, value(&bytes));
    let answer = connection.send(Method::GET, "/raft/probing", headers, empty(), 0).await?;
    if answer.status() == StatusCode::INSUFFICIENT_STORAGE {
        return Err(refusal(connection, answer).await);
    }
    let agreed = answer.status() == StatusCode::OK && native_snapshot(answer.headers());
    connection.body(answer, PROBE_BYTES_MAX).await?;
    if agreed { Ok(()) } else { Err(CallError::NoNativeSnapshot) }
}

/// Turns pieces into a body with a limited rate, and signals when the last one was taken.
fn paced(
    pieces: mpsc::Receiver<Piece>,
    bytes_per_second: u64,
    all_taken: oneshot::Sender<()>,
) -> Body {
    // The state is dropped after the last piece, and that wakes the receiver of `all_taken`.
    let state = (pieces, Instant::now(), all_taken);
    let frames = stream::unfold(state, move |(mut pieces, mut next_at, all_taken)| async move {
        let piece = pieces.recv().await?;
        if bytes_per_second > 0 {
            sleep_until(next_at).await;
            let bytes = piece.as_ref().map_or(0, Bytes::len) as u64;
            let nanos = u128::from(bytes) * 1_000_000_000 / u128::from(bytes_per_second);
            let pause = Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX));
            // Time that the network did not use is not caught up.
            next_at = next_at.max(Instant::now()) + pause;
        }
        Some((piece.map(Frame::data).map_err(Into::into), (pieces, next_at, all_taken)))
    });
    BodyExt::boxed_unsync(StreamBody::new(frames))
}

/// Reads all files, a piece at a time, and returns their bytes.
fn read_files(source: SnapshotSource, piece_bytes: usize, out: &Pieces) -> io::Result<u64> {
    let mut buf = vec![0; piece_bytes];
    let mut total = 0;
    for file in &source.files {
        read_file(file, &mut buf, &|piece| out.send(piece))?;
        total += file.bytes;
    }
    let files = u32::try_from(source.files.len()).map_err(io::Error::other)?;
    let mut end = BytesMut::new();
    put_end(&mut end, files, total);
    out.send(end.freeze()).map(|()| total)
}

fn read_file(
    file: &SnapshotFile,
    buf: &mut [u8],
    send: &impl Fn(Bytes) -> io::Result<()>,
) -> io::Result<()> {
    let changed = || {
        let text = format!(
            "{} does not have the expected size of {} bytes",
            file.path.display(),
            file.bytes
        );
        io::Error::new(io::ErrorKind::InvalidData, text)
    };
    if !is_name(&file.name) {
        let text = format!("{:?} is not a valid snapshot file name", file.name);
        return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
    }
    let mut input = File::open(&file.path)?;
    let mut out = BytesMut::new();
    put_file(&mut out, &file.name, file.bytes);
    let mut left = file.bytes;
    let mut crc = 0;
    while left > 0 {
        let wanted = usize::try_from(left).map_or(buf.len(), |left| left.min(buf.len()));
        let got = input.read(&mut buf[..wanted])?;
        if got == 0 {
            return Err(changed());
        }
        put_data(&mut out, &buf[..got]);
        crc = crc32c::crc32c_append(crc, &buf[..got]);
        left -= got as u64;
        send(out.split().freeze())?;
    }
    if input.read(&mut buf[..1])? != 0 {
        return Err(changed());
    }
    put_file_end(&mut out, crc);
    send(out.freeze())
}
