//! The bytes that wait for the socket: a buffer, and payloads that are inserted into it without a copy.

use bytes::{Buf as _, Bytes};
use std::collections::VecDeque;

#[derive(Debug, Default)]
pub(super) struct Output {
    pub(super) buffer: Vec<u8>,
    /// Each with the offset in the buffer at which it belongs.
    shared: VecDeque<(usize, Bytes)>,
    shared_bytes: usize,
}

impl Output {
    pub(super) fn len(&self) -> usize {
        self.buffer.len() + self.shared_bytes
    }

    pub(super) fn push_shared(&mut self, payload: Bytes) {
        self.shared_bytes += payload.len();
        self.shared.push_back((self.buffer.len(), payload));
    }

    /// The first of [`Self::slices`], or nothing.
    pub(super) fn first(&self) -> &[u8] {
        match self.shared.front() {
            None => &self.buffer,
            Some((0, payload)) => payload,
            Some((at, _)) => &self.buffer[..*at],
        }
    }

    pub(super) fn slices(&self) -> impl Iterator<Item = &[u8]> {
        let mut start = 0;
        let pairs = self.shared.iter().flat_map(move |(at, payload)| {
            [&self.buffer[std::mem::replace(&mut start, *at)..*at], &payload[..]]
        });
        let rest = &self.buffer[self.shared.back().map_or(0, |(at, _)| *at)..];
        pairs.chain([rest]).filter(|slice| !slice.is_empty())
    }

    pub(super) fn consume(&mut self, mut bytes: usize) {
        while let Some((at, payload)) = self.shared.front_mut()
            && bytes > *at
        {
            let taken = payload.len().min(bytes - *at);
            payload.advance(taken);
            bytes -= taken;
            self.shared_bytes -= taken;
            if payload.is_empty() {
                self.shared.pop_front();
            }
        }

        self.buffer.drain(..bytes.min(self.buffer.len()));
        self.shared.iter_mut().for_each(|(at, _)| *at -= bytes);
    }
}
