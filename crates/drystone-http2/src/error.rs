//! Errors of streams and connections.

/// The reason in a `RST_STREAM` or `GOAWAY` frame (RFC 9113, 7).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorCode {
    /// An orderly end.
    NoError = 0,
    /// A violation of the protocol that has no code of its own.
    Protocol = 1,
    /// The server failed.
    Internal = 2,
    /// A window was exceeded, or grew too large.
    FlowControl = 3,
    /// A frame arrived after the end of its stream.
    StreamClosed = 5,
    /// A frame has the wrong length.
    FrameSize = 6,
    /// The request was not processed, so the client may repeat it.
    RefusedStream = 7,
    /// The stream is not needed any more.
    Cancel = 8,
    /// A header block cannot be decoded.
    Compression = 9,
    /// The client causes too much load.
    EnhanceYourCalm = 11,
}

/// Why a connection must be closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("HTTP/2 error {code:?}: {reason}")]
pub struct Error {
    /// The code that the client is sent.
    pub code: ErrorCode,
    /// What was wrong. The client is sent this too.
    pub reason: &'static str,
}

impl ErrorCode {
    /// An error of the connection with this code.
    #[must_use]
    pub const fn because(self, reason: &'static str) -> Error {
        Error { code: self, reason }
    }
}
