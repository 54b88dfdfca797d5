//! Former names of public items. Released programs use them.

use crate::connection::PeerIdentity;
use std::net::SocketAddr;

impl PeerIdentity {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `plaintext`")]
    #[must_use]
    pub fn in_clear(address: Option<SocketAddr>) -> Self {
        Self::plaintext(address)
    }
}
