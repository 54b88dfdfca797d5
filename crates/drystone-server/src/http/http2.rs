//! Drives an HTTP/2 connection: its socket, its timers and all its calls, in one task.
//!
//! A turn reads the frames that have arrived, polls the calls that are ready, and writes all their
//! output at once. Calls have no tasks of their own, so they must not block.
//!
//! The thread that has applied a write may run a short turn, which only sends results and events.

mod backpressure;
mod body;
mod buffers;
mod call;
mod held_ping;
mod keepalive;
mod route;
mod wake;

pub(super) use keepalive::keepalive;

pub(super) use route::Router;

use backpressure::Backpressure;
use call::Call;
use drystone_config::Config;
use drystone_http2::{ErrorCode, Event, StreamId};
use drystone_limits::connection::{CLOSE_MAX, close};
use drystone_limits::frames::FrameLimit;
use drystone_limits::memory::{Backlog, Upload};
use drystone_limits::turn;
use futures::stream::{FuturesUnordered, StreamExt as _};
use held_ping::HeldPing;
use keepalive::{Keepalive, SlowUpload};
use route::Route;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::ops::ControlFlow;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};
use tokio::time::{Instant, Sleep, sleep, timeout};
use wake::ReadyCalls;

/// The window of a connection: enough for 44 MB/s with a round trip of 40 ms. With the buffers for
/// input and output, a client can make the server hold 2 MiB.
const CONNECTION_WINDOW_BYTES: u32 = (2 << 20) - (320 << 10);
/// Size of the input buffer: two frames.
const INPUT_BYTES: usize = 32 << 10;
/// The most that is written at once. It fits into two of the kernel's largest packets, which have a little less than
/// 64 KiB. A third, small packet would cost almost as much as a full one.
const BATCH_BYTES_MAX: usize = OUTPUT_BYTES + 512;
/// Size of the output. Its last frame may exceed it, because a short message is never split.
const OUTPUT_BYTES: usize = 127 << 10;
/// How often a turn fills and writes the output. Each end of a turn may move the task to another
/// worker, whose cache does not have its data.
const TURN_WRITES: usize = 8;
/// Frames that a turn reads, and calls that it polls. Then other connections run.
const TURN_STEPS: usize = 256;
/// The same for a short turn, during which nobody's writes are applied.
const SHORT_TURN_STEPS: usize = 16;
/// So many bytes count as one more frame: long headers take long to decode.
const STEP_BYTES: usize = 256;
/// The same for the keys that a read examines.
const STEP_KEYS: usize = 4;
/// Limits for calls that wait for the end of their request. They count as the connection's buffers,
/// and their deadlines do not run. Beyond a limit they start, and read the rest as a stream.
const COLLECT_MAX: Duration = Duration::from_millis(250);
const COLLECTING_CALLS_MAX: usize = 256;
const COLLECTED_BYTES_MAX: usize = 256 << 10;

/// etcd's client resumes a watch after this code, but not after CANCEL.
const RESUMABLE: ErrorCode = ErrorCode::Internal;

type Protocol = drystone_http2::Connection<Arc<Route>>;

/// Why a connection ended early.
#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Protocol(#[from] drystone_http2::Error),
    #[error("the client did not respond to a keepalive ping")]
    Keepalive,
}

/// Serves a connection until the client closes it, or until its calls have ended after `stopped`.
// An `async fn` would keep the memory of its arguments beside that of the driver.
pub(super) fn serve<S: AsyncRead + AsyncWrite + Unpin, F: Future<Output = ()>>(
    socket: S,
    router: Router,
    config: &Config,
    stopped: F,
) -> impl Future<Output = Result<(), Error>> + use<S, F> {
    let mut driver = Driver::new(socket, router, config);
    // This polls it only when it was woken, not in each turn.
    let mut stopped = FuturesUnordered::from_iter([stopped]);
    async move {
        let outcome = loop {
            let turn = poll_fn(|cx| {
                if drystone_peer::is_polled_by_sender() {
                    driver.short_turn(cx)?;
                    return Poll::Pending;
                }
                if stopped.poll_next_unpin(cx) == Poll::Ready(Some(())) {
                    driver.protocol.shut_down();
                }
                driver.turn(cx)
            });
            // A turn has its own limit. With tokio's, its last calls would be polled without effect.
            match tokio::task::unconstrained(turn).await {
                Ok(ControlFlow::Continue(())) => tokio::task::yield_now().await,
                ended => break ended.map(drop),
            }
        };
        driver.calls.clear();
        let _ = Box::pin(timeout(CLOSE_MAX, driver.close(&outcome))).await;
        outcome
    }
}

struct Driver<S> {
    socket: S,
    protocol: Protocol,
    router: Router,
    backpressure: Backpressure,
    frame_limit: FrameLimit,
    /// Received bytes that are not decoded yet.
    input: Vec<u8>,
    calls: BTreeMap<StreamId, Box<Call>>,
    ready: ReadyCalls,
    backlog: Backlog,
    /// Calls that wait for the end of their request, and when they start without it.
    collecting: Vec<StreamId>,
    collect_timer: Option<Pin<Box<Sleep>>>,
    keepalive: Option<Keepalive>,
    slow_upload: SlowUpload,
    held_ping: HeldPing,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Driver<S> {
    fn new(socket: S, router: Router, config: &Config) -> Self {
        let mut limits = drystone_http2::Config::default();
        limits.connection_window_bytes = CONNECTION_WINDOW_BYTES;
        limits.output_bytes_max = OUTPUT_BYTES;
        // 0 is no limit, as in etcd.
        limits.streams_max = match config.max_concurrent_streams {
            0 => u32::MAX,
            streams => streams,
        };
        let mut protocol = Protocol::new(limits);
        protocol.hold_bandwidth_pings();

        Self {
            socket,
            backlog: Backlog::new(router.memory()),
            backpressure: Backpressure::new(router.memory().clone()),
            frame_limit: FrameLimit::new(Instant::now()),
            protocol,
            router,
            input: Vec::new(),
            calls: BTreeMap::new(),
            ready: ReadyCalls::default(),
            collecting: Vec::new(),
            collect_timer: None,
            keepalive: Keepalive::new(config),
            slow_upload: SlowUpload::default(),
            held_ping: HeldPing::default(),
        }
    }

    /// Breaks when the connection has ended, and continues when there is more to do at once.
    fn turn(&mut self, cx: &mut Context<'_>) -> Poll<Result<ControlFlow<()>, Error>> {
        self.begin_turn();
        let has_input = match self.poll_frames(cx)? {
            Poll::Ready(ControlFlow::Break(())) => return Poll::Ready(Ok(ControlFlow::Break(()))),
            received => received.is_ready(),
        };
        if let Some(keepalive) = &mut self.keepalive
            && keepalive.poll_dead(cx, || self.protocol.ping()).is_ready()
        {
            return Poll::Ready(Err(Error::Keepalive));
        }
        self.held_ping.poll(cx, &mut self.protocol);
        if self.poll_close_signal(cx).is_ready() {
            return Poll::Ready(Ok(ControlFlow::Break(())));
        }
        self.backpressure.adjust(&mut self.protocol);
        self.limit_collecting(cx);
        crate::wakeups::batch(|| self.poll_calls(cx))?;
        if let Some(refused) = self.backpressure.take_refused(cx) {
            refused.iter().for_each(|stream| self.calls[stream].refuse());
        }
        self.backpressure.adjust(&mut self.protocol);

        let is_written = self.poll_write(cx)?.is_ready();
        if is_written && self.is_finished() {
            return Poll::Ready(Ok(ControlFlow::Break(())));
        }
        self.end_turn(cx, is_written)?;
        let has_work = (has_input && self.protocol.wants_input()) || self.protocol.has_writable();
        if has_work || !self.ready.suspend(cx.waker()) {
            return Poll::Ready(Ok(ControlFlow::Continue(())));
        }
        Poll::Pending
    }

    /// Whether the connection can be closed once its output is written.
    fn is_finished(&self) -> bool {
        self.protocol.is_finished()
            || self.calls.is_empty() && self.router.tenants().must_not_idle()
    }

    fn begin_turn(&mut self) {
        self.ready.resume();
        buffers::borrow([&mut self.input, self.protocol.output_buffer()]);
        self.protocol.set_output_bytes_max(self.output_bytes_max());
    }

    fn output_bytes_max(&self) -> usize {
        self.router.memory().memory.write_bytes_max().min(OUTPUT_BYTES)
    }

    /// Counts the buffers that the connection keeps between turns. Fails if it has stalled and must be closed.
    fn end_turn(&mut self, cx: &Context<'_>, is_written: bool) -> io::Result<()> {
        buffers::give_back([&mut self.input, self.protocol.output_buffer()]);
        let bytes = self.input.capacity() + self.protocol.output_buffer().capacity();
        let is_blocked = !is_written || self.protocol.has_waiting_data();
        self.backlog.update(cx, is_blocked, bytes + self.collected_bytes())
    }

    fn collected_bytes(&self) -> usize {
        self.collecting.iter().map(|stream| self.calls[stream].collected_bytes()).sum()
    }

    /// Sends results of writes and watch events, and at most one output of them. Leaves all other work to the
    /// connection's task, because it may compress, encode JSON or read from the disk.
    fn short_turn(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        self.begin_turn();
        self.held_ping.poll(cx, &mut self.protocol);

        let mut steps = 0;
        while steps < SHORT_TURN_STEPS
            && let Some(stream) = self.ready.peek()
            && self.calls.get(&stream).is_none_or(|call| call.fits_short_turn())
        {
            self.ready.pop();
            steps += self.poll_call(stream);
        }

        let was_full = !self.protocol.wants_input();
        let is_written = self.poll_write(cx)?.is_ready();
        let is_finished = is_written && self.is_finished();
        let has_work = was_full || is_finished || self.protocol.has_writable();
        if has_work || !self.ready.suspend(cx.waker()) {
            cx.waker().wake_by_ref();
        }
        self.end_turn(cx, is_written)
    }

    /// Handles frames until the socket has no more. Continues if it stops earlier, and breaks at the
    /// end of the input.
    fn poll_frames(&mut self, cx: &mut Context<'_>) -> Poll<Result<ControlFlow<()>, Error>> {
        let mut steps = 0;
        loop {
            let mut input = std::mem::take(&mut self.input);
            let mut rest = input.as_slice();
            while steps < TURN_STEPS && self.protocol.wants_input() {
                let before = rest;
                let event = self.protocol.receive(&mut rest, |head| {
                    steps += head.bytes / STEP_BYTES;
                    self.router.route(head)
                })?;
                let Some(event) = event else { break };
                let frame = &before[..before.len() - rest.len()];
                self.frame_limit.received(frame);
                steps += 1 + frame.len() / STEP_BYTES;
                self.handle(event);
            }
            input.drain(..input.len() - rest.len());
            self.input = input;
            if steps >= TURN_STEPS || !self.protocol.wants_input() {
                return Poll::Ready(Ok(ControlFlow::Continue(())));
            }
            ready!(self.frame_limit.poll_ready(cx))?;
            self.input.reserve_exact(INPUT_BYTES - self.input.len());
            if ready!(pin!(self.socket.read_buf(&mut self.input)).poll(cx))? == 0 {
                return Poll::Ready(Ok(ControlFlow::Break(())));
            }
            if let Some(keepalive) = &mut self.keepalive {
                keepalive.received();
            }
        }
    }

    fn handle(&mut self, event: Event<'_, Arc<Route>>) {
        match event {
            Event::Request { stream, head, timeout, end } => {
                let is_collected = head.is_collected && !end;
                let identity = self.router.tenants().identify(&head.head.uri, &head.head.headers);
                let mut call = Box::new(Call::new(stream, head, identity, timeout, &self.ready));
                if is_collected {
                    self.collecting.push(stream);
                } else {
                    call.start(end, &mut self.router, &mut self.protocol);
                    self.ready.push(stream);
                }
                self.calls.insert(stream, call);
            }
            Event::Data { stream, data, end } => {
                let Some(call) = self.calls.get_mut(&stream) else { return };
                if !end && self.slow_upload.needs_ping() {
                    self.protocol.ping();
                }
                self.backpressure.received(stream, data.len());
                call.receive(data, end);
                if end && self.collecting.extract_if(.., |it| *it == stream).next().is_some() {
                    call.start(true, &mut self.router, &mut self.protocol);
                    self.ready.push(stream);
                }
            }
            Event::Reset(stream) => self.cancel(stream),
            Event::Pong | Event::Handled => {}
        }
    }

    /// Drains a tenant's connection and cancels its calls when told to. Ready if nothing is left to serve:
    /// a hung client never completes the graceful shutdown.
    fn poll_close_signal(&mut self, cx: &Context<'_>) -> Poll<()> {
        let Some(signal) = self.router.tenants().subscribe(cx) else { return Poll::Pending };
        let has_canceled = signal.take_canceled();
        let is_draining = signal.is_draining();
        if is_draining {
            self.protocol.shut_down();
        }
        if !has_canceled {
            return Poll::Pending;
        }

        let canceled = self.calls.iter().filter(|(_, call)| call.identity.is_canceled());
        let canceled = Vec::from_iter(canceled.map(|(stream, _)| *stream));
        if is_draining && canceled.len() == self.calls.len() {
            return Poll::Ready(());
        }
        for stream in canceled {
            self.protocol.reset(stream, RESUMABLE);
            self.cancel(stream);
        }
        Poll::Pending
    }

    /// Starts the calls that wait for the end of their request, if they exceed a limit.
    fn limit_collecting(&mut self, cx: &mut Context<'_>) {
        if self.collecting.is_empty() {
            // A running timer is kept, so that it is set rarely.
            self.collect_timer.take_if(|timer| timer.is_elapsed());
            return;
        }
        let timer = self.collect_timer.get_or_insert_with(|| Box::pin(sleep(COLLECT_MAX)));
        // With a narrow window, a request does not end until it is admitted.
        if !self.backpressure.is_narrowed
            && timer.as_mut().poll(cx).is_pending()
            && self.collecting.len() <= COLLECTING_CALLS_MAX
            && self.collected_bytes() <= COLLECTED_BYTES_MAX
        {
            return;
        }
        self.collect_timer = None;
        for stream in std::mem::take(&mut self.collecting) {
            if let Some(call) = self.calls.get_mut(&stream) {
                call.start(false, &mut self.router, &mut self.protocol);
                self.ready.push(stream);
            }
        }
    }

    /// Calls are polled also while nothing can be written: they may hold permits that others need.
    fn poll_calls(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        let mut writable_steps = 0;
        let mut ready_steps = 0;
        for _ in 0..TURN_WRITES {
            while writable_steps < TURN_STEPS
                && let Some(stream) = self.protocol.next_writable()
            {
                self.poll_call(stream);
                writable_steps += 1;
            }
            while ready_steps < TURN_STEPS
                && let Some(stream) = self.ready.pop()
            {
                ready_steps += self.poll_call(stream);
            }
            // What one batch leaves over goes out with the next output.
            if self.protocol.output_bytes() < self.output_bytes_max()
                || self.poll_write_batch(cx)?.is_pending()
            {
                break;
            }
        }
        Ok(())
    }

    /// Returns the number of steps that this counts as.
    fn poll_call(&mut self, stream: StreamId) -> usize {
        let Some(call) = self.calls.get_mut(&stream) else { return 1 };
        // What earlier tasks of this thread have examined is not this call's work.
        turn::take_examined();
        let is_pending = call.poll(&mut self.protocol).is_pending();
        if let Some(upload) = call.take_upload_change() {
            self.backpressure.set(stream, upload, &mut self.protocol);
        }
        let steps = 1 + turn::take_examined() / STEP_KEYS;
        if is_pending {
            return steps + call.work_bytes() / STEP_BYTES;
        }
        self.remove(stream);
        steps
    }

    fn cancel(&mut self, stream: StreamId) {
        self.remove(stream);
        self.collecting.retain(|it| *it != stream);
    }

    fn remove(&mut self, stream: StreamId) {
        if self.calls.remove(&stream).is_some_and(|call| call.upload != Upload::Idle) {
            self.backpressure.set(stream, Upload::Idle, &mut self.protocol);
        }
    }

    fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.protocol.output_bytes() > 0 {
            ready!(self.poll_write_batch(cx))?;
        }
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    /// Writes the first [`BATCH_BYTES_MAX`] of the output.
    fn poll_write_batch(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut left = self.protocol.output_bytes().min(BATCH_BYTES_MAX);
        while left > 0 {
            self.slow_upload.answered();
            let socket = Pin::new(&mut self.socket);
            let written = if let Some(batch) = self.protocol.output().get(..left) {
                socket.poll_write(cx, batch)
            } else {
                let slices = self.protocol.output_slices().scan(left, |room, slice| {
                    let part = &slice[..slice.len().min(*room)];
                    *room -= part.len();
                    (!part.is_empty()).then(|| io::IoSlice::new(part))
                });
                socket.poll_write_vectored(cx, &Vec::from_iter(slices))
            };

            match ready!(written)? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => {
                    left -= written;
                    self.protocol.consume_output(written);
                    self.backlog.transfer.moved(written);
                    self.frame_limit.sent(written);
                }
            }
        }
        Poll::Ready(Ok(()))
    }

    async fn close(&mut self, outcome: &Result<(), Error>) -> io::Result<()> {
        match outcome {
            Err(Error::Io(_) | Error::Keepalive) => return Ok(()),
            Err(Error::Protocol(error)) => self.protocol.fail(*error),
            // This names the last request that was read, so that the client repeats later ones on a new connection.
            Ok(()) if self.router.tenants().must_not_idle() => {
                self.protocol.fail(ErrorCode::NoError.because(""));
            }
            Ok(()) => {}
        }
        poll_fn(|cx| self.poll_write(cx)).await?;
        close(&mut self.socket).await
    }
}
