//! What a request's headers tell about the memory of its call.

use super::Kind;
use http::{HeaderMap, header};

/// Fixed cost of a call beside its headers: its future, its stream and their buffers.
const CALL_BYTES: usize = 2 << 10;
/// The state of the layer that converts its messages.
const CONVERTER_BYTES: usize = 4 << 10;
/// What a header takes in a map, beside its text.
const HEADER_BYTES: usize = 128;
/// Ends of paths in gRPC and JSON.
const WATCHES: [&str; 2] = ["/etcdserverpb.Watch/Watch", "/watch"];
const RENEWALS: [&str; 2] = ["/LeaseKeepAlive", "/lease/keepalive"];
/// Other calls that may stay open for any time.
const LASTING: [&str; 7] =
    ["/Lock", "/Campaign", "/Observe", "/Health/Watch", "/lock/lock", "/campaign", "/observe"];

/// Whether a call stays open until the client ends it or a lock is released.
pub fn is_lasting(path: &str) -> bool {
    [&WATCHES[..], &RENEWALS, &LASTING].iter().any(|ends| is_among(path, ends))
}

pub fn is_json(path: &str) -> bool {
    path.starts_with("/v3/") || path.starts_with("/v3beta/")
}

fn is_among(path: &str, ends: &[&str]) -> bool {
    ends.iter().any(|end| path.ends_with(end))
}

/// See the module.
#[derive(Clone, Copy, Debug)]
pub struct Demand {
    /// What the call itself and its requests count as.
    pub(super) kind: Kind,
    pub(super) head_bytes: usize,
    /// Whether the client sends any number of requests in the call.
    pub has_request_stream: bool,
    /// Whether its messages are copied into another form: JSON, gzip, gRPC-web, or that of an election.
    pub is_converted: bool,
    /// Whether its body begins with the length of its first message.
    pub(super) is_framed: bool,
    pub(super) is_watch: bool,
}

impl Demand {
    pub fn of(path: &str, headers: &HeaderMap) -> Self {
        let is_watch = is_among(path, &WATCHES);
        let kind = match is_among(path, &RENEWALS) {
            true => Kind::Renewal,
            false if is_lasting(path) => Kind::State,
            false => Kind::Call,
        };

        let content_type = headers.get(header::CONTENT_TYPE).map_or(&[][..], |it| it.as_bytes());
        let is_converted = is_json(path)
            || content_type.starts_with(b"application/grpc-web")
            || headers.get("grpc-encoding").is_some_and(|name| name != "identity")
            || path.ends_with("/Observe");

        let sizes = headers.iter().map(|(name, value)| name.as_str().len() + value.len());
        let fixed_bytes = CALL_BYTES + if is_converted { CONVERTER_BYTES } else { 0 };
        let head_bytes = fixed_bytes + path.len() + headers.len() * HEADER_BYTES;
        Self {
            kind,
            head_bytes: head_bytes + sizes.sum::<usize>(),
            has_request_stream: is_watch || kind == Kind::Renewal,
            is_converted,
            is_framed: !is_json(path) && !content_type.starts_with(b"application/grpc-web-text"),
            is_watch,
        }
    }

    /// The memory for a message of this length, in both of its forms.
    pub(super) fn of_message(&self, length: usize) -> usize {
        length.saturating_mul(1 + usize::from(self.is_converted))
    }
}
