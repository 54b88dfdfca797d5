//! Whose call it is, and what is passed on of a call's metadata.

use tonic::metadata::{Ascii, MetadataMap, MetadataValue};
use tonic::{Extensions, Request, Status};

/// The metadata of a client that servers get: its token, its deadline, what etcd's client sends, and
/// its trace. Other headers could change how a server reads the request.
const PASSED_ON: [&str; 8] = [
    // The listener has replaced any value of the client.
    drystone_go::origin::HEADER,
    "token",
    "authorization",
    "grpc-timeout",
    "hasleader",
    "client-api-version",
    "traceparent",
    "tracestate",
];

/// What decides about the rights of a call. The servers know the proxy's certificate only, so that a
/// client without a token has no user.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Identity {
    token: Option<String>,
    /// Whether the call shall fail when there is no leader.
    has_leader: bool,
}

impl Identity {
    pub(crate) fn of(metadata: &MetadataMap) -> Self {
        let text = |name: &str| metadata.get(name).and_then(|value| value.to_str().ok());
        // The second name is that of HTTP clients.
        let token = text("token").or_else(|| text("authorization")).map(str::to_owned);
        Self { token, has_leader: text("hasleader") == Some("true") }
    }

    /// A request with this identity.
    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        let token = self.token.as_ref().and_then(|token| token.parse().ok());
        if let Some(mut token) = token {
            let value: &mut MetadataValue<Ascii> = &mut token;
            value.set_sensitive(true);
            request.metadata_mut().insert("token", token);
        }
        if self.has_leader {
            request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
        }
        request
    }
}

impl std::fmt::Debug for Identity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let has_token = self.token.is_some();
        f.debug_struct("Identity").field("has_token", &has_token).finish_non_exhaustive()
    }
}

/// The metadata for the same call to a server.
pub(crate) fn passed_on(metadata: &MetadataMap) -> MetadataMap {
    let mut passed = MetadataMap::new();
    for name in PASSED_ON {
        if let Some(value) = metadata.get(name) {
            passed.insert(name, value.clone());
        }
    }
    passed
}

/// The same call for a server.
pub(crate) fn forwarded<T>(request: Request<T>) -> Request<T> {
    Request::from_parts(passed_on(request.metadata()), Extensions::new(), request.into_inner())
}

/// A server's error for the client: code, text and details, without the headers of the answer.
pub(crate) fn relayed(status: &Status) -> Status {
    Status::with_details(status.code(), status.message(), status.details().to_vec().into())
}

/// The message of a server's response without its headers, or its error for the client.
pub(crate) fn message<T>(response: Result<tonic::Response<T>, Status>) -> Result<T, Status> {
    response.map(tonic::Response::into_inner).map_err(|status| relayed(&status))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_deadline_and_leader_are_passed_on() {
        let mut metadata = MetadataMap::new();
        for (name, value) in
            [("token", "t"), ("hasleader", "true"), ("grpc-timeout", "5S"), ("grpc-encoding", "x")]
        {
            metadata.insert(name, value.parse().unwrap());
        }
        let passed = passed_on(&metadata);
        assert_eq!(passed.get("grpc-timeout").unwrap(), "5S");
        assert!(passed.get("grpc-encoding").is_none());
        let identity = Identity::of(&metadata);
        assert_eq!(Identity::of(identity.request(()).metadata()), identity);
    }
}
