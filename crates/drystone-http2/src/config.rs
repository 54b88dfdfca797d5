//! Settings of a connection.

/// The window of a stream after [`Connection::narrow_windows`](crate::Connection::narrow_windows).
pub const NARROW_WINDOW_BYTES: u32 = 1 << 10;

/// The limits of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Config {
    /// Received data of one stream that the caller has not released. Raised to 65,535 when below.
    pub stream_window_bytes: u32,
    /// The same for all streams together.
    pub connection_window_bytes: u32,
    /// Concurrent streams; more are refused. `u32::MAX` for no limit.
    pub streams_max: u32,
    /// Decoded size of a request's headers, with 32 bytes added for each. More get status 431.
    pub header_bytes_max: u32,
    /// No data is added to the output while it has this size.
    pub output_bytes_max: usize,
    /// Streams that may fail by errors of the client. One more is an error of the connection.
    pub stream_errors_max: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            stream_window_bytes: 1 << 20,
            connection_window_bytes: 2 << 20,
            streams_max: 1024,
            header_bytes_max: 16 << 10,
            output_bytes_max: 128 << 10,
            stream_errors_max: 1024,
        }
    }
}
