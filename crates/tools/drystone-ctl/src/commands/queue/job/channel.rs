//! The messages between `lock` and its guard.

use std::io::{self, Read as _, Write as _};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use nix::unistd::Pid;

#[derive(Clone, Copy)]
pub(super) enum Message {
    // From `lock`.
    Renewed(Instant),
    Forward(Signal),
    /// The cluster no longer has the lock. The guard sends this back once it has stopped the command.
    Lost,
    // From the guard: first `Started`, and finally how the command has ended.
    /// Carries the command's process group.
    Started(Pid),
    Exited(ExitStatus),
    Expired,
}

/// One end of a connection. A message is sent as a byte for its kind, and a number.
pub(super) struct Channel {
    socket: UnixStream,
    /// Times are sent as milliseconds since this instant.
    epoch: Instant,
}

impl Channel {
    pub(super) fn pair() -> io::Result<[Channel; 2]> {
        let epoch = Instant::now();
        Ok(<[_; 2]>::from(UnixStream::pair()?).map(|socket| Channel { socket, epoch }))
    }

    pub(super) fn stop_blocking(&self) -> io::Result<()> {
        self.socket.set_nonblocking(true)
    }

    pub(super) fn send(&mut self, message: Message) {
        let (kind, number) = match message {
            Message::Renewed(at) => {
                (0, i64::try_from(at.duration_since(self.epoch).as_millis()).unwrap_or(i64::MAX))
            }
            Message::Forward(signal) => (1, signal as i64),
            Message::Lost => (2, 0),
            Message::Started(group) => (3, group.as_raw().into()),
            Message::Exited(status) => (4, status.into_raw().into()),
            Message::Expired => (5, 0),
        };

        let mut bytes = [kind; 9];
        bytes[1..].copy_from_slice(&number.to_ne_bytes());
        // Each side has its own way to notice that the other is gone.
        let _ = self.socket.write_all(&bytes);
    }

    pub(super) fn receive(&mut self) -> io::Result<Message> {
        let mut bytes = [0; 9];
        self.socket.read_exact(&mut bytes)?;
        let [kind, number @ ..] = bytes;
        let number = i64::from_ne_bytes(number);

        Ok(match (kind, i32::try_from(number)) {
            (0, _) => Message::Renewed(self.epoch + Duration::from_millis(number.unsigned_abs())),
            (1, Ok(signal)) => Message::Forward(signal.try_into()?),
            (2, _) => Message::Lost,
            (3, Ok(group)) => Message::Started(Pid::from_raw(group)),
            (4, Ok(status)) => Message::Exited(ExitStatus::from_raw(status)),
            (5, _) => Message::Expired,
            _ => return Err(io::ErrorKind::InvalidData.into()),
        })
    }
}

impl AsFd for Channel {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}
