//! A client that sends the same body on many streams, keeps them open, and reads no response bodies.

use std::collections::{HashMap, HashSet};
use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

/// A member that takes nothing for this long is holding the client back.
const PATIENCE: Duration = Duration::from_millis(500);
const FRAME_BYTES: usize = 16 << 10;
/// The member's window for a new stream. This client ignores requests to send less.
const STREAM_WINDOW_BYTES: usize = 1 << 20;

pub(super) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
pub(super) const DATA: u8 = 0;
pub(super) const HEADERS: u8 = 1;
pub(super) const RST_STREAM: u8 = 3;
pub(super) const SETTINGS: u8 = 4;
const WINDOW_UPDATE: u8 = 8;
pub(super) const END_STREAM: u8 = 1;
pub(super) const END_HEADERS: u8 = 4;

fn connect(address: &str) -> TcpStream {
    let socket = TcpStream::connect(address).unwrap();
    socket.set_nodelay(true).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    socket.set_write_timeout(Some(PATIENCE)).unwrap();
    socket
}

/// Sends an HTTP/1 request, as far as the member takes it.
pub(super) fn http1(address: &str, head: &str, body: &[u8]) -> TcpStream {
    let mut socket = connect(address);
    let _ = socket.write_all(head.as_bytes());
    if head.contains("Upgrade") {
        let _ = socket.read(&mut [0; 1024]);
    }
    let _ = socket.write_all(body);
    socket
}

/// Lets the member send all that it has on a connection from [`http2`].
pub(super) fn open_windows(mut socket: &TcpStream) {
    socket.write_all(&large_windows()).unwrap();
}

pub(super) fn large_windows() -> Vec<u8> {
    let initial = frame(SETTINGS, 0, 0, &[0, 4, 0x40, 0, 0, 0]);
    [initial, frame(WINDOW_UPDATE, 0, 0, &[0x40, 0, 0, 0])].concat()
}

/// All that a client with open windows sends on a new HTTP/2 connection for one short request, which stays open.
pub(super) fn http2_bytes(headers: &[(&str, &str)], body: &[u8]) -> Vec<u8> {
    let head = frame(HEADERS, END_HEADERS, 1, &header_block(headers));
    [PREFACE.into(), large_windows(), head, frame(DATA, 0, 1, body)].concat()
}

pub(super) fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

pub(super) fn header_block(headers: &[(&str, &str)]) -> Vec<u8> {
    let mut block = Vec::new();
    for (name, value) in headers {
        block.push(0);
        for text in [name, value] {
            block.push(text.len().try_into().unwrap());
            block.extend(text.as_bytes());
        }
    }
    block
}

/// Sends `streams` requests on one HTTP/2 connection, as far as the member takes them.
pub(super) fn http2(
    address: &str,
    headers: &[(&str, &str)],
    body: &[u8],
    ends: bool,
    streams: u32,
) -> TcpStream {
    let block = header_block(headers);
    let mut link = Link {
        socket: connect(address),
        windows: HashMap::from([(0, 65_535)]),
        ended: HashSet::new(),
    };
    link.socket.write_all(PREFACE).unwrap();
    link.send(SETTINGS, 0, 0, &[]).unwrap();
    let _ = (0..streams).try_for_each(|n| link.request(2 * n + 1, &block, body, ends));
    link.socket
}

struct Link {
    socket: TcpStream,
    windows: HashMap<u32, usize>,
    ended: HashSet<u32>,
}

impl Link {
    fn request(&mut self, stream: u32, head: &[u8], mut body: &[u8], ends: bool) -> io::Result<()> {
        self.windows.insert(stream, STREAM_WINDOW_BYTES);
        self.send(HEADERS, END_HEADERS, stream, head)?;
        while !body.is_empty() && !self.ended.contains(&stream) {
            let length = FRAME_BYTES.min(self.windows[&0]).min(self.windows[&stream]);
            if length == 0 {
                self.receive()?;
                continue;
            }

            let data = body.split_off(..length.min(body.len())).unwrap();
            self.send(DATA, if ends && body.is_empty() { END_STREAM } else { 0 }, stream, data)?;
            for window in [0, stream] {
                *self.windows.get_mut(&window).unwrap() -= data.len();
            }
        }

        // The member stops reading when nobody takes its refusals.
        self.socket.set_nonblocking(true)?;
        while self.socket.peek(&mut [0]).is_ok() {
            self.socket.set_nonblocking(false)?;
            self.receive()?;
            self.socket.set_nonblocking(true)?;
        }
        self.socket.set_nonblocking(false)
    }

    fn send(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) -> io::Result<()> {
        self.socket.write_all(&frame(kind, flags, stream, payload))
    }

    fn receive(&mut self) -> io::Result<()> {
        let mut head = [0; 9];
        self.socket.read_exact(&mut head)?;
        let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        self.socket.read_exact(&mut payload)?;

        let stream = u32::from_be_bytes(*head.last_chunk().unwrap());
        match (head[3], head[4] & END_STREAM) {
            (WINDOW_UPDATE, _) => {
                let more = u32::from_be_bytes(payload.try_into().unwrap());
                *self.windows.entry(stream).or_default() += more as usize;
            }
            (RST_STREAM, _) | (HEADERS | DATA, END_STREAM) => _ = self.ended.insert(stream),
            _ => {}
        }
        Ok(())
    }
}
