//! Rate limit for HTTP/2 frames that are not part of calls.
//!
//! Such frames (pings, settings, window updates, resets) cost the server work and the client
//! nothing. HTTP/2 does not limit them. Good clients send them
//! in response to data: to acknowledge settings, to extend a window, to measure the round trip. So
//! a connection earns frames by the bytes that it receives, and some more with every second.
//!
//! Each call may be reset once for free: a cancelled call costs no more than one that is answered.

use drystone_http2::PREFACE;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::{Instant, Sleep, sleep_until};

/// Size of the burst.
const AT_ONCE: i64 = 2_000;
/// Frames earned every second. Libraries ping at most once for each round trip, and only while data
/// flows.
const PER_SECOND: i64 = 1_000;
/// Sent bytes that earn one frame. The response to a ping or to settings is shorter, so that a
/// flood of them does not earn its own frames. A watch event, which Go's client answers with a
/// window update and a ping, is twice as long.
const BYTES_PER_FRAME: usize = 32;
/// Maximum number of earned frames.
const EARNED_MAX: i64 = 20_000;
/// A connection over its limit is not read until it has earned this many frames.
const AHEAD: i64 = 50;
/// How long a client may exceed the limit, while it is slowed down, before its connection is ended.
const FLOOD_MAX: Duration = Duration::from_secs(10);
/// A client that kept the limit for so long is no longer considered to flood.
const QUIET: Duration = Duration::from_secs(5);
/// Bytes of headers that are free. Normal calls have fewer, even with a token.
const HEADERS_BYTES: usize = 2 << 10;
/// Each so many bytes of headers beyond that cost one frame.
const MORE_HEADERS_BYTES: usize = 512;

/// Bytes of a frame before its payload (RFC 9113, 4.1).
const HEAD_BYTES: usize = 9;
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const WINDOW_UPDATE: u8 = 8;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 1;

/// Applies an [`Allowance`] to a connection.
#[derive(Debug)]
pub struct FrameLimit {
    allowance: Allowance,
    /// The cost of the frames since the last read.
    unpaid: i64,
    /// Calls that were opened, less the resets.
    free_resets: u64,
    /// A proxy answers even the shortest response with two window updates, so they cost one frame together.
    is_update_paid: bool,
    pause: Option<Pin<Box<Sleep>>>,
}

impl FrameLimit {
    pub fn new(now: Instant) -> Self {
        let allowance = Allowance::new(now);
        Self { allowance, unpaid: 0, free_resets: 0, is_update_paid: false, pause: None }
    }

    /// Counts one whole frame. The first may include the connection's preface.
    pub fn received(&mut self, frame: &[u8]) {
        let frame = frame.strip_prefix(PREFACE).unwrap_or(frame);
        self.unpaid += self.cost(frame[3], frame[4], frame.len() - HEAD_BYTES);
    }

    pub fn sent(&mut self, bytes: usize) {
        self.allowance.earn(bytes);
    }

    /// Ready when more may be read. Fails with [`io::ErrorKind::QuotaExceeded`] if the client keeps exceeding the limit.
    pub fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.pause.is_none() {
            match self.allowance.spend(std::mem::take(&mut self.unpaid), Instant::now) {
                Verdict::Go => {}
                Verdict::Wait(until) => self.pause = Some(Box::pin(sleep_until(until))),
                Verdict::End => {
                    let reason = "too many frames outside of calls";
                    return Poll::Ready(Err(io::Error::new(io::ErrorKind::QuotaExceeded, reason)));
                }
            }
        }
        if let Some(pause) = &mut self.pause {
            ready!(pause.as_mut().poll(cx));
            self.pause = None;
        }
        Poll::Ready(Ok(()))
    }

    /// The cost of a frame.
    fn cost(&mut self, kind: u8, flags: u8, length: usize) -> i64 {
        let more_headers = length.saturating_sub(HEADERS_BYTES) / MORE_HEADERS_BYTES;
        let of_headers = || i64::try_from(more_headers).unwrap_or(i64::MAX);
        match kind {
            DATA => i64::from(length == 0 && flags & END_STREAM == 0),
            HEADERS => {
                self.free_resets += 1;
                of_headers()
            }
            CONTINUATION => 1 + of_headers(),
            RST_STREAM if self.free_resets > 0 => {
                self.free_resets -= 1;
                0
            }
            WINDOW_UPDATE => {
                self.is_update_paid = !self.is_update_paid;
                self.is_update_paid.into()
            }
            // SETTINGS, PING, PRIORITY, further resets and unknown frames.
            _ => 1,
        }
    }
}

/// The frames that a connection may still send.
#[derive(Debug)]
struct Allowance {
    left: i64,
    /// Sent bytes that have not earned a frame yet.
    bytes: usize,
    /// When frames were last added for elapsed time.
    given: Instant,
    /// Set while the client exceeds the limit.
    flooding: Option<Flooding>,
}

#[derive(Clone, Copy, Debug)]
struct Flooding {
    since: Instant,
    last: Instant,
}

/// What to do with a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// Read on.
    Go,
    /// Do not read before this time.
    Wait(Instant),
    /// End the connection.
    End,
}

impl Allowance {
    fn new(now: Instant) -> Self {
        Self { left: AT_ONCE, bytes: 0, given: now, flooding: None }
    }

    /// Adds frames for bytes that were sent to the client.
    fn earn(&mut self, bytes: usize) {
        self.bytes += bytes;
        if self.bytes >= BYTES_PER_FRAME {
            let frames = i64::try_from(self.bytes / BYTES_PER_FRAME).unwrap_or(EARNED_MAX);
            self.bytes %= BYTES_PER_FRAME;
            self.left = self.left.saturating_add(frames).min(EARNED_MAX);
        }
    }

    /// Subtracts the cost of received frames. The clock is read only if the limit is reached.
    fn spend(&mut self, cost: i64, now: impl FnOnce() -> Instant) -> Verdict {
        self.left = self.left.saturating_sub(cost);
        if self.left >= 0 {
            return Verdict::Go;
        }
        let now = now();
        let millis = i64::try_from((now - self.given).as_millis()).unwrap_or(i64::MAX);
        let frames = millis.saturating_mul(PER_SECOND) / 1_000;
        // Elapsed time refills the allowance up to the burst.
        self.left = self.left.saturating_add(frames).min(self.left.max(AT_ONCE));
        self.given = now;
        if self.left >= 0 {
            return Verdict::Go;
        }
        let since = self.flooding.filter(|it| now - it.last < QUIET).map_or(now, |it| it.since);
        if now - since >= FLOOD_MAX {
            return Verdict::End;
        }
        let millis = (AHEAD - self.left).saturating_mul(1_000) / PER_SECOND;
        let until = now + Duration::from_millis(millis.unsigned_abs());
        self.flooding = Some(Flooding { since, last: until });
        Verdict::Wait(until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PING: u8 = 6;

    fn frame(kind: u8, flags: u8, length: usize) -> Vec<u8> {
        let [.., a, b, c] = length.to_be_bytes();
        let mut bytes = vec![a, b, c, kind, flags, 0, 0, 0, 1];
        bytes.resize(HEAD_BYTES + length, 0xff);
        bytes
    }

    fn cost<'a>(limit: &mut FrameLimit, frames: impl IntoIterator<Item = &'a Vec<u8>>) -> i64 {
        frames.into_iter().for_each(|frame| limit.received(frame));
        std::mem::take(&mut limit.unpaid)
    }

    #[test]
    fn only_frames_outside_of_calls_and_long_headers_have_a_cost() {
        let all = [
            [PREFACE.to_vec(), frame(PING, 0, 8)].concat(),
            frame(DATA, 0, 300),
            frame(DATA, 0, 0),
            frame(DATA, END_STREAM, 0),
            frame(HEADERS, 4, 70),
            frame(HEADERS, 4, 16 << 10),
            frame(RST_STREAM, 0, 4),
            frame(CONTINUATION, 0, 0),
            frame(200, 0, 0),
        ];
        assert_eq!(cost(&mut FrameLimit::new(Instant::now()), &all), 1 + 1 + 28 + 1 + 1);
    }

    /// Simulates a client that sends `cost` every `step`, and obeys [`Verdict::Wait`].
    fn spent(cost: i64, step: Duration, time: Duration) -> (i64, Verdict) {
        let begun = Instant::now();
        let mut now = begun;
        let mut taken = 0;
        let mut allowance = Allowance::new(now);
        loop {
            match allowance.spend(cost, || now) {
                Verdict::Wait(until) => now = until,
                Verdict::Go => {}
                Verdict::End => return (taken, Verdict::End),
            }
            taken += cost;
            now += step;
            if now - begun > time {
                return (taken, Verdict::Go);
            }
        }
    }

    #[test]
    fn a_flood_is_slowed_down_and_then_ended() {
        let (taken, verdict) = spent(900, Duration::from_micros(50), Duration::from_secs(60));
        assert_eq!(verdict, Verdict::End);
        let most = AT_ONCE + 900 + PER_SECOND * 12;
        assert!(taken < most, "{taken} frames");
    }

    #[test]
    fn a_client_that_keeps_to_its_rate_is_never_stopped() {
        let (_, verdict) = spent(9, Duration::from_millis(10), Duration::from_secs(600));
        assert_eq!(verdict, Verdict::Go);
    }

    #[test]
    fn each_call_is_reset_once_for_free() {
        let mut frames = FrameLimit::new(Instant::now());
        assert_eq!(cost(&mut frames, &vec![frame(HEADERS, 4, 70); 50_000]), 0);
        assert_eq!(cost(&mut frames, &vec![frame(RST_STREAM, 0, 4); 50_003]), 3);
    }

    /// Go's library answers each event with a window update and a ping while it measures the round
    /// trip.
    #[test]
    fn a_client_that_answers_every_event_is_never_made_to_wait() {
        let now = Instant::now();
        let mut allowance = Allowance::new(now);
        let answer = [frame(WINDOW_UPDATE, 0, 4), frame(PING, 0, 8)];
        let mut frames = FrameLimit::new(Instant::now());
        for _ in 0..1_000_000 {
            // A frame's header, a message's header, a response's header and a small event.
            allowance.earn(HEAD_BYTES + 5 + 25 + 30);
            let received = cost(&mut frames, &answer);
            // No time passes, so only earned frames count.
            assert_eq!(allowance.spend(received, || now), Verdict::Go);
        }
    }

    /// HAProxy extends the stream's window and the connection's after each frame of data.
    #[test]
    fn a_proxy_that_answers_every_short_response_is_never_made_to_wait() {
        let now = Instant::now();
        let mut frames = FrameLimit::new(now);
        let answer = vec![frame(WINDOW_UPDATE, 0, 4); 2];
        for _ in 0..100_000 {
            // A response with nothing but its header.
            frames.sent(HEAD_BYTES + 5 + 25);
            let received = cost(&mut frames, &answer);
            assert_eq!(frames.allowance.spend(received, || now), Verdict::Go);
        }
        assert_eq!(cost(&mut frames, &vec![frame(WINDOW_UPDATE, 0, 4); 1_000]), 500);
    }

    #[test]
    fn the_answers_to_a_flood_do_not_pay_for_it() {
        let now = Instant::now();
        let mut allowance = Allowance::new(now);
        let mut taken = 0;
        while allowance.spend(1, || now) == Verdict::Go {
            taken += 1;
            assert!(taken < 3 * AT_ONCE, "it goes on for ever");
            allowance.earn(HEAD_BYTES + 8);
        }
    }
}
