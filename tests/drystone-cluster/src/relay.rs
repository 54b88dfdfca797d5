//! A TCP relay that delays all bytes: a network between processes of one machine, without root.
//!
//! Each direction of a connection has a thread that reads and one that writes. Threads, because
//! tokio's timers would add up to a millisecond or two to a delay of two, and because they leave
//! all work to the kernel, which is as fast under a debug build.

use crate::free_ports;
use socket2::SockRef;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// The most that one read takes.
const CHUNK_BYTES: usize = 64 << 10;
/// Reads that wait in one direction: 8 MiB, or 400 MB a second at a delay of 20 ms.
const CHUNKS_MAX: usize = 128;
/// Connections that wait to be accepted. Thousands of clients may connect at once.
const BACKLOG: i32 = 4096;
/// How often a write that cannot go on checks whether its connection was reset.
const WRITE_POLL: Duration = Duration::from_millis(200);
/// With longer delays, members elect no leader within the default timeout.
const DELAY_MS_MAX: u64 = 200;

/// Reads a delay from a command line: whole milliseconds, as `2` or `2ms`.
///
/// # Errors
/// A text for the user.
pub fn parse_delay(text: &str) -> Result<Duration, String> {
    match text.strip_suffix("ms").unwrap_or(text).parse() {
        Ok(millis @ ..=DELAY_MS_MAX) => Ok(Duration::from_millis(millis)),
        _ => Err(format!("use whole milliseconds from 0 to {DELAY_MS_MAX}, such as 2ms")),
    }
}

/// Passes connections on to a target. Bytes, half-closes and resets arrive in order, after a delay.
/// A side that does not read stops the other. If the target refuses, the connection is reset.
///
/// When it is dropped it stops listening. Open connections last until one side ends them.
#[derive(Debug)]
pub struct Relay {
    listener: Arc<TcpListener>,
    acceptor: Option<JoinHandle<()>>,
    target: SocketAddr,
}

impl Relay {
    /// Relays the connections of `listener`, with `delay` in each direction.
    ///
    /// # Errors
    /// The system has no thread for it.
    pub fn start(listener: TcpListener, target: SocketAddr, delay: Duration) -> io::Result<Relay> {
        SockRef::from(&listener).listen(BACKLOG)?;
        let listener = Arc::new(listener);
        let shared = Arc::clone(&listener);
        let acceptor = spawn(move || accept(&shared, target, delay))?;
        Ok(Relay { listener, acceptor: Some(acceptor), target })
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        // On Linux this ends a blocked `accept`.
        if SockRef::from(&*self.listener).shutdown(Shutdown::Both).is_ok() {
            let _ = self.acceptor.take().map(JoinHandle::join);
        }
    }
}

/// The relays in front of servers, by the address that others connect to. They outlast restarts.
#[derive(Debug, Default)]
pub(crate) struct Relays(BTreeMap<String, Relay>);

impl Relays {
    /// Where a server must listen to get the connections to `address` with a delay.
    pub(crate) fn behind(&mut self, address: &str, delay: Duration) -> io::Result<String> {
        if delay.is_zero() {
            return Ok(address.to_owned());
        }
        if !self.0.contains_key(address) {
            let target = (Ipv4Addr::LOCALHOST, free_ports(1)?[0]).into();
            let relay = Relay::start(TcpListener::bind(address)?, target, delay)?;
            self.0.insert(address.to_owned(), relay);
        }
        Ok(self.0[address].target.to_string())
    }
}

fn spawn(work: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    thread::Builder::new().stack_size(128 << 10).spawn(work)
}

fn accept(listener: &TcpListener, target: SocketAddr, delay: Duration) {
    loop {
        match listener.accept() {
            Ok((near, _)) => {
                if let Err(error) = spawn(move || connect(near, target, delay)) {
                    eprintln!("the relay to {target} dropped a connection: {error}");
                }
            }
            Err(error) if error.kind() == ErrorKind::InvalidInput => return,
            // Out of descriptors: the connection stays in the backlog.
            Err(_) => thread::sleep(WRITE_POLL),
        }
    }
}

fn connect(near: TcpStream, target: SocketAddr, delay: Duration) {
    let Ok(far) = TcpStream::connect(target) else { return reset(&near) };
    let link = Arc::new(Link { sockets: [near, far], delay, is_reset: AtomicBool::new(false) });
    for from in 0..2 {
        if link.start(from).is_err() {
            return link.reset();
        }
    }
}

/// Ends the socket's reader, and has its close send a reset.
fn reset(socket: &TcpStream) {
    // Both fail only if the connection is gone already.
    let _ = SockRef::from(socket).set_linger(Some(Duration::ZERO));
    let _ = socket.shutdown(Shutdown::Read);
}

/// What one read gave, and when it is due: bytes, none for a half-close, or an error for a reset.
type Chunk = (Instant, io::Result<Vec<u8>>);

/// One relayed connection. Its sockets close when its last thread ends.
struct Link {
    sockets: [TcpStream; 2],
    delay: Duration,
    is_reset: AtomicBool,
}

impl Link {
    fn start(self: &Arc<Link>, from: usize) -> io::Result<()> {
        self.sockets[1 - from].set_nodelay(true)?;
        self.sockets[1 - from].set_write_timeout(Some(WRITE_POLL))?;
        let (sender, receiver) = sync_channel(CHUNKS_MAX);
        let reader = Arc::clone(self);
        let writer = Arc::clone(self);
        spawn(move || reader.read(&reader.sockets[from], &sender))?;
        spawn(move || writer.write(&writer.sockets[1 - from], &receiver))?;
        Ok(())
    }

    fn read(&self, mut source: &TcpStream, chunks: &SyncSender<Chunk>) {
        let mut buffer = vec![0; CHUNK_BYTES];
        loop {
            let read = match source.read(&mut buffer) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                read => read.map(|count| buffer[..count].to_vec()),
            };
            let is_last = !read.as_ref().is_ok_and(|bytes| !bytes.is_empty());
            if chunks.send((Instant::now() + self.delay, read)).is_err() || is_last {
                return;
            }
        }
    }

    fn write(&self, sink: &TcpStream, chunks: &Receiver<Chunk>) {
        for (due, read) in chunks {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            match read {
                Ok(bytes) if !bytes.is_empty() => {
                    if self.write_all(sink, &bytes).is_err() {
                        // This write has taken the socket's error, so its reader sees a plain end.
                        self.is_reset.store(true, Ordering::Relaxed);
                        // What that side sent before its reset is still on its way.
                        thread::sleep(self.delay);
                        return self.reset();
                    }
                }
                Ok(_) if !self.is_reset.load(Ordering::Relaxed) => {
                    let _ = sink.shutdown(Shutdown::Write);
                }
                Ok(_) | Err(_) => return self.reset(),
            }
        }
    }

    fn write_all(&self, mut sink: &TcpStream, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            match sink.write(bytes) {
                Ok(count) => bytes = &bytes[count..],
                Err(error)
                    if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted)
                        && !self.is_reset.load(Ordering::Relaxed) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn reset(&self) {
        self.is_reset.store(true, Ordering::Relaxed);
        self.sockets.iter().for_each(reset);
    }
}

#[cfg(test)]
mod tests;
