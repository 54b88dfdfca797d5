//! Flow control of received data.

/// The window of a stream or of the connection.
#[derive(Debug)]
pub(super) struct ReceiveWindow {
    /// Bytes that the client may send.
    open: usize,
    /// Received bytes that are not released.
    held: usize,
    /// Released bytes that the client does not know of.
    released: usize,
}

impl ReceiveWindow {
    pub(super) fn new(bytes: u32) -> Self {
        Self { open: bytes as usize, held: 0, released: 0 }
    }

    pub(super) fn held(&self) -> usize {
        self.held
    }

    pub(super) fn grow(&mut self, bytes: u32) {
        self.open += bytes as usize;
    }

    /// Counts received bytes; false if they exceed the window.
    pub(super) fn take(&mut self, bytes: usize) -> bool {
        let Some(open) = self.open.checked_sub(bytes) else { return false };
        self.open = open;
        self.held += bytes;
        true
    }

    /// Releases held bytes. Returns the increment to send to the client, or 0.
    pub(super) fn release(&mut self, bytes: usize) -> u32 {
        self.held -= bytes;
        self.released += bytes;
        // Compared with the open part, not with the whole window: streams that are not read may hold
        // most of that for ever.
        if self.released < self.open / 2 {
            return 0;
        }
        self.open += self.released;
        u32::try_from(std::mem::take(&mut self.released)).expect("a window is below 2 GiB")
    }
}
