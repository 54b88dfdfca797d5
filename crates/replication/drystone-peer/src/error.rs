//! Errors of calls to a peer.

use std::time::Duration;

/// Why a call to a peer failed.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The peer has no URL.
    #[error("the peer has no URL")]
    NoUrl,
    /// The connection failed.
    #[error("cannot connect to {url}")]
    Dial {
        /// The address.
        url: String,
        /// The cause.
        source: std::io::Error,
    },
    /// The connection timed out.
    #[error("the connection to {url} timed out after {after:?}")]
    DialTimeout {
        /// The address.
        url: String,
        /// The timeout.
        after: Duration,
    },
    /// The peer sent nothing although a response or a heartbeat was due.
    #[error("read timeout: the peer sent nothing for {after:?}")]
    ReadTimeout {
        /// The timeout.
        after: Duration,
    },
    /// The connection broke, or the response is no valid HTTP.
    #[error("the connection to the peer was lost")]
    Http(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// A stream contains invalid data.
    #[error("cannot read the peer's stream")]
    Codec(#[from] crate::codec::CodecError),
    /// A body was damaged on its way.
    #[error("the body does not match its checksum")]
    Checksum,
    /// The peer belongs to another cluster.
    #[error("cluster ID mismatch")]
    ClusterMismatch,
    /// The versions of the two members are incompatible.
    #[error("incompatible version: the peer runs {0:?}")]
    Incompatible(String),
    /// The peer reports that this member was removed.
    #[error("the member has been permanently removed from the cluster")]
    Removed,
    /// The peer is new and does not belong to a cluster yet.
    #[error("the member is new and does not belong to a cluster yet")]
    NewMember,
    /// Another HTTP error.
    #[error("the peer responded with {status}: {text}")]
    Status {
        /// The HTTP status.
        status: u16,
        /// The beginning of the body, if there was one.
        text: String,
    },
    /// The response is too long.
    #[error("the peer's response exceeds {bytes_max} bytes")]
    TooLong {
        /// The bound.
        bytes_max: usize,
    },
    /// The response has an unexpected content.
    #[error("malformed peer request or response: {0}")]
    Malformed(&'static str),
    /// The peer is an etcd that this member refuses.
    #[error("rejected a member that runs etcd: {0}")]
    RefusedEtcd(String),
    /// The peer is no Drystone, and does not support native snapshots.
    #[error("the peer does not support native snapshots")]
    NoNativeSnapshot,
    /// The peer has too little disk space.
    #[error("the peer does not have enough disk space for the snapshot: {0}")]
    NoRoom(String),
    /// The state to be sent could not be read.
    #[error("cannot read the snapshot")]
    SnapshotSource(#[source] std::io::Error),
    /// The transport is stopping.
    #[error("the transport is stopping")]
    Stopped,
}

impl CallError {
    pub(crate) fn http(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Self::Http(error.into())
    }
}

/// rustls' names of the alerts for which Go's TLS only sends `bad certificate`.
const CERTIFICATE_REFUSED: [&str; 3] = [
    "received fatal alert: BadCertificate",
    "received fatal alert: CertificateUnknown",
    "received fatal alert: UnsupportedCertificate",
];

/// The error with all its causes on one line, for logs. Where a peer refused this member's
/// certificate, etcd's text is added, because monitoring tools search for it.
pub(crate) fn chain(error: &dyn std::error::Error) -> String {
    let mut text = drystone_types::text::with_sources(error);
    if CERTIFICATE_REFUSED.iter().any(|refused| text.contains(refused)) {
        text.push_str(" (remote error: tls: bad certificate)");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_certificate_has_etcds_error_text_too() {
        let refused = std::io::Error::other("received fatal alert: CertificateUnknown");
        assert_eq!(
            chain(&CallError::http(refused)),
            "the connection to the peer was lost: received fatal alert: CertificateUnknown (remote \
             error: tls: bad certificate)"
        );
    }
}
