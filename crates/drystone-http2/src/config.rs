//! Settings of a connection.

/// The window of a stream after [`Connection::narrow_windows`](crate::Connection::narrow_windows).
pub const NARROW_WINDOW_BYTES: u32 = 1 << 10;

/// The limits of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Config {
    /// The per-stream limit on received data that the caller has not released. Values below 65,535
    /// are raised to 65,535.
    pub stream_window_bytes: u32,
    /// The same limit for all streams combined.
    pub connection_window_bytes: u32,
    /// The maximum number of concurrent streams. Additional streams are refused. Use `u32::MAX` for
    /// no limit.
    pub streams_max: u32,
    /// The maximum decoded size of a request's headers, counting an extra 32 bytes per header.
    /// Larger requests get status 431.
    pub header_bytes_max: u32,
    /// The output buffer limit. No data is added while the output is at this size. The last frame
    /// may exceed it.
    pub output_bytes_max: usize,
    /// The number of streams that may fail because of client errors. One more causes a connection
    /// error.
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
