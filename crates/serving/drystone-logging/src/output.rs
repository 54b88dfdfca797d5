//! Outputs of the log: standard streams, files, systemd's journal.

use super::line::Line;
use super::rotation::LogFile;
use drystone_common::text::io_error;
use drystone_config::{LogOutput, LogRotation};
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileTypeExt as _;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};

/// The socket of systemd's journal.
const JOURNAL: &str = "/run/systemd/journal/socket";

/// An output that cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// A file, named or rotated.
    #[error("couldn't open sink {path:?}: open {}: {}", path.display(), io_error(.error))]
    File {
        /// Which.
        path: PathBuf,
        /// Why.
        #[source]
        error: io::Error,
    },
    /// The thread that writes could not be started.
    #[error("cannot start a logging thread")]
    Thread(#[source] io::Error),
    /// The journal's socket.
    #[error("can't find journal (dial unixgram {}: connect: {})", path.display(), io_error(.error))]
    Journal {
        /// Where it should be.
        path: PathBuf,
        /// Why.
        #[source]
        error: io::Error,
    },
}

/// An open output.
pub(crate) enum Output {
    Stream(Box<dyn Write + Send>),
    File(LogFile),
    /// A named pipe before its first write. Opening it waits for a reader, which only the log's thread may do.
    Fifo(PathBuf),
    Journal(Journal),
}

impl Output {
    pub(crate) fn stderr() -> Self {
        Self::Stream(Box::new(io::stderr()))
    }

    /// Opens an output. `mode` is that of a new file without rotation.
    ///
    /// # Errors
    /// It cannot be opened.
    pub(crate) fn open(
        output: &LogOutput,
        rotation: Option<&LogRotation>,
        mode: u32,
    ) -> Result<Self, OpenError> {
        match output {
            LogOutput::Stderr => Ok(Self::stderr()),
            LogOutput::Stdout => Ok(Self::Stream(Box::new(io::stdout()))),
            LogOutput::Journal => Journal::open(Path::new(JOURNAL)).map(Self::Journal),
            LogOutput::File(path) if is_writable_fifo(path) => Ok(Self::Fifo(path.clone())),
            LogOutput::File(path) => {
                let file = LogFile::open(path, rotation.cloned(), mode);
                let fail = |error| OpenError::File { path: path.clone(), error };
                file.map(Self::File).map_err(fail)
            }
        }
    }

    /// Writes lines. On an error some may be written.
    pub(crate) fn write(&mut self, lines: &[Line]) -> io::Result<()> {
        match self {
            Self::Stream(stream) => {
                stream.write_all(&joined(lines))?;
                stream.flush()
            }
            Self::File(file) => file.write(&joined(lines)),
            Self::Fifo(path) => {
                *self = Self::Stream(Box::new(File::options().append(true).open(path)?));
                self.write(lines)
            }
            Self::Journal(journal) => lines.iter().try_for_each(|line| journal.write(line)),
        }
    }
}

fn is_writable_fifo(path: &Path) -> bool {
    path.metadata().is_ok_and(|found| found.file_type().is_fifo())
        && rustix::fs::access(path, rustix::fs::Access::WRITE_OK).is_ok()
}

fn joined(lines: &[Line]) -> Vec<u8> {
    let parts: Vec<&[u8]> = lines.iter().map(|line| line.bytes.as_slice()).collect();
    parts.concat()
}

/// The socket of systemd's journal.
pub(crate) struct Journal {
    socket: UnixDatagram,
    program: String,
}

impl Journal {
    pub(crate) fn open(path: &Path) -> Result<Self, OpenError> {
        let connect = || {
            let socket = UnixDatagram::unbound()?;
            socket.connect(path)?;
            Ok(socket)
        };
        let fail = |error| OpenError::Journal { path: path.to_path_buf(), error };
        let program = std::env::args_os().next().unwrap_or_default();
        let program = Path::new(&program).file_name().unwrap_or_default();
        let program = program.to_string_lossy().replace('\n', " ");
        Ok(Self { socket: connect().map_err(fail)?, program })
    }

    /// Sends an entry. If that fails, writes it to stderr, as in etcd.
    pub(crate) fn write(&self, line: &Line) -> io::Result<()> {
        let text = line.bytes.strip_suffix(b"\n").unwrap_or(&line.bytes);
        let mut entry = Vec::with_capacity(text.len() + 128);
        write!(entry, "PRIORITY={}\nSYSLOG_IDENTIFIER={}\n", line.level.priority(), self.program)?;
        entry.extend_from_slice(b"PACKAGE=");
        entry.extend_from_slice(&line.bytes[line.package.clone()]);
        // Lines contain no newlines, so the journal's simple field format is sufficient.
        entry.extend_from_slice(b"\nMESSAGE=");
        entry.extend_from_slice(text);
        entry.push(b'\n');
        match self.socket.send(&entry) {
            Ok(_) => Ok(()),
            Err(_) => io::stderr().write_all(&line.bytes),
        }
    }
}
