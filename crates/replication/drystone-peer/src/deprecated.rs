//! Former names of public items. Released programs use them.

use crate::io::{AcceptedStream, Stream};

pub use crate::handler::ForwardedClient as PassedOn;
pub use crate::io::{AcceptedStream as Opened, PendingStream as Opening};

impl AcceptedStream {
    #[doc(hidden)]
    #[must_use]
    pub fn by_anybody(stream: impl Stream + 'static) -> Self {
        Self::unauthenticated(stream)
    }
}
