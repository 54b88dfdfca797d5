//! Errors, grouped by what the caller can do about them.

use std::error::Error as _;
use std::io;
use std::sync::Arc;

use drystone_api::errors::EtcdError;
use tonic::{Code, Status};

use crate::EndpointError;

/// How gRPC's Go library begins the refusal of a large request, in a server and in a proxy.
const TOO_LARGE_PREFIXES: [&str; 2] =
    ["grpc: received message larger than max (", "trying to send message larger than max ("];

/// An error of the system or of another library. See [`Error::caused_by`].
pub type Cause = Arc<dyn std::error::Error + Send + Sync>;

/// Why a call failed. The message includes the underlying errors, which [`Error::caused_by`] returns.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The configuration contains no server.
    #[error("etcdclient: no available endpoints")]
    NoEndpoints,
    /// An endpoint of the configuration is invalid.
    #[error(transparent)]
    Endpoint(#[from] EndpointError),
    /// The configured certificates or CAs are invalid.
    #[error("{message}")]
    #[non_exhaustive]
    Tls {
        /// The file and its error.
        message: String,
        /// See [`Error::caused_by`].
        cause: Option<Cause>,
    },
    /// The server returned an error. The message is passed through unchanged.
    #[error("{message}")]
    Server {
        /// gRPC's code.
        code: Code,
        /// The server's text, for example `etcdserver: key is not provided`.
        message: String,
    },
    /// No response arrived within [`Timeouts::call`](crate::Timeouts::call). A write may or may not
    /// have been applied. If a [`Kv`](crate::Kv) request runs out of time between attempts, it
    /// returns the error from its last attempt instead.
    #[error("context deadline exceeded")]
    Deadline,
    /// No server could be reached, so nothing was sent: retrying is safe.
    #[error("no connection: {message}{}", if *is_deadline { " (retried until the deadline)" } else { "" })]
    #[non_exhaustive]
    Unreachable {
        /// The last error, with the endpoint.
        message: String,
        /// Whether the call kept trying until its timeout expired.
        is_deadline: bool,
        /// See [`Error::caused_by`].
        cause: Option<Cause>,
    },
    /// The connection was lost during the call. A write may or may not have happened.
    #[error("connection lost: {message}")]
    #[non_exhaustive]
    Lost {
        /// The error of the connection.
        message: String,
        /// See [`Error::caused_by`].
        cause: Option<Cause>,
    },
    /// The auth token contains bytes that are invalid in metadata.
    #[error("the auth token contains bytes that are not allowed in gRPC metadata")]
    Token,
    /// The request is larger than [`Config::request_bytes_max`](crate::Config), or than the gRPC
    /// message limit of the server or a proxy. A request that is only slightly too large for the
    /// server fails with [`EtcdError::RequestTooLarge`] instead.
    #[error("{message}")]
    #[non_exhaustive]
    RequestTooLarge {
        /// Bytes of the encoded request.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
        /// The text of the side that refused the request.
        message: String,
    },
    /// The lease of a [`Session`](crate::Session) was revoked, or not renewed in time.
    #[error("the session has ended; start a new one")]
    SessionLost,
    /// The key of a lock holder or election candidate was deleted.
    #[error("the lock or leadership was lost because its key was deleted; acquire it again")]
    LockLost,
    /// A [`DoubleBarrier`](crate::DoubleBarrier) is already full.
    #[error("the barrier is already full")]
    BarrierFull,
    /// A write was executed, but its response is larger than
    /// [`Config::response_bytes_max`](crate::Config).
    #[error("{message}")]
    #[non_exhaustive]
    ResponseTooLarge {
        /// The size and the limit.
        message: String,
    },
    /// A condition passed to [`Stm::require`](crate::Stm::require) was false. Nothing was written.
    #[error("a required condition was false, so the transaction was not committed")]
    ConditionFailed,
    /// A downloaded snapshot is incomplete or corrupted.
    #[error("{message}")]
    #[non_exhaustive]
    Snapshot {
        /// What is wrong with it.
        message: String,
    },
    /// A value could not be converted to or from JSON.
    #[error("cannot convert the value of {key:?} to or from JSON: {message}")]
    #[non_exhaustive]
    Json {
        /// The key, with invalid UTF-8 replaced by U+FFFD.
        key: String,
        /// The error from serde.
        message: String,
        /// See [`Error::caused_by`].
        cause: Option<Cause>,
    },
}

/// What to do about an [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The call had no effect. Try again later.
    Unavailable,
    /// A write may have been applied, or may still be applied. Retry it only if a comparison guards
    /// it.
    Indeterminate,
    /// The revision has been compacted. Read again at the current revision.
    Compacted,
    /// A lease, session or lock is gone. Stop the work that it protected.
    Expired,
    /// The credentials or permissions must be corrected.
    Denied,
    /// The request will keep failing until you change it, the configuration or the cluster's state.
    Rejected,
}

impl ErrorKind {
    pub(crate) fn label(self) -> &'static str {
        match self {
            ErrorKind::Unavailable => "unavailable",
            ErrorKind::Indeterminate => "indeterminate",
            ErrorKind::Compacted => "compacted",
            ErrorKind::Expired => "expired",
            ErrorKind::Denied => "denied",
            ErrorKind::Rejected => "rejected",
        }
    }
}

impl Error {
    /// The gRPC code that etcd's own client would report.
    pub fn code(&self) -> Code {
        match self {
            Error::Server { code, .. } => *code,
            Error::SessionLost | Error::LockLost | Error::BarrierFull | Error::ConditionFailed => {
                Code::FailedPrecondition
            }
            Error::Deadline => Code::DeadlineExceeded,
            Error::Unreachable { is_deadline: true, .. } => Code::DeadlineExceeded,
            Error::ResponseTooLarge { .. } => Code::OutOfRange,
            Error::RequestTooLarge { .. } => Code::ResourceExhausted,
            Error::NoEndpoints | Error::Unreachable { .. } | Error::Lost { .. } => {
                Code::Unavailable
            }
            Error::Endpoint(_) | Error::Tls { .. } | Error::Token | Error::Json { .. } => {
                Code::InvalidArgument
            }
            Error::Snapshot { .. } => Code::DataLoss,
        }
    }

    /// Whether this is a server error with exactly this message.
    pub fn is_server(&self, text: &str) -> bool {
        matches!(self, Error::Server { message, .. } if message == text)
    }

    /// Whether this is the given etcd error.
    pub fn is(&self, error: EtcdError) -> bool {
        self.is_server(error.message())
    }

    /// The error's category, which tells you how to handle it.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Error::Server { code, message } => server_kind(*code, message),
            Error::Unreachable { .. } => ErrorKind::Unavailable,
            Error::Deadline | Error::Lost { .. } | Error::ResponseTooLarge { .. } => {
                ErrorKind::Indeterminate
            }
            Error::SessionLost | Error::LockLost => ErrorKind::Expired,
            Error::Token => ErrorKind::Denied,
            Error::NoEndpoints
            | Error::Endpoint(_)
            | Error::Tls { .. }
            | Error::RequestTooLarge { .. }
            | Error::ConditionFailed
            | Error::Json { .. }
            | Error::Snapshot { .. }
            | Error::BarrierFull => ErrorKind::Rejected,
        }
    }

    /// Whether a read, or a write that is safe to repeat, may succeed later.
    pub fn is_transient(&self) -> bool {
        matches!(self.kind(), ErrorKind::Unavailable | ErrorKind::Indeterminate)
            && !matches!(self, Error::ResponseTooLarge { .. })
    }

    /// Whether [`Timeouts::call`](crate::Timeouts::call) expired, regardless of whether the request
    /// was sent.
    pub fn is_deadline(&self) -> bool {
        matches!(self, Error::Deadline | Error::Unreachable { is_deadline: true, .. })
    }

    /// The first underlying error of type `T`, such as the [`io::Error`] of a refused connection.
    pub fn caused_by<T: std::error::Error + 'static>(&self) -> Option<&T> {
        let (Error::Tls { cause, .. }
        | Error::Unreachable { cause, .. }
        | Error::Lost { cause, .. }
        | Error::Json { cause, .. }) = self
        else {
            return None;
        };

        let mut error: &(dyn std::error::Error + 'static) = cause.as_deref()?;
        loop {
            if let Some(found) = error.downcast_ref() {
                return Some(found);
            }
            // The `source` of an I/O error skips the error that it wraps.
            error = match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
                Some(wrapped) => wrapped,
                None => error.source()?,
            };
        }
    }

    /// Creates an [`Error::Unreachable`].
    pub fn unreachable(message: impl Into<String>) -> Error {
        Error::Unreachable { message: message.into(), is_deadline: false, cause: None }
    }

    /// Creates an [`Error::Lost`].
    pub fn lost(message: impl Into<String>) -> Error {
        Error::Lost { message: message.into(), cause: None }
    }

    /// Creates the [`Error::RequestTooLarge`] of a request that the client itself refuses.
    pub fn request_too_large(bytes: usize, bytes_max: usize) -> Error {
        let message = format!("trying to send message larger than max ({bytes} vs. {bytes_max})");
        Error::RequestTooLarge { bytes, bytes_max, message }
    }

    /// The error of a call that found no connection in its time.
    pub(crate) fn never_sent(failures: Option<Vec<Failure>>) -> Error {
        let failures = failures.unwrap_or_else(|| vec![Failure::text("still connecting")]);
        let messages = Vec::from_iter(failures.iter().map(|failure| failure.message.as_str()));
        let message = messages.join("; ");
        let cause = failures.into_iter().find_map(|failure| failure.cause);
        Error::Unreachable { message, is_deadline: true, cause }
    }

    /// Whether a learner or a quarantined member refused what another member may serve.
    pub(crate) fn is_of_member(&self) -> bool {
        self.is(EtcdError::NotSupportedForLearner) || self.is(EtcdError::Corrupt)
    }

    /// The same error for a write. tonic reports its limit on responses as if the server had, so
    /// only the text tells them apart.
    pub(crate) fn of_write(self) -> Error {
        match self {
            Error::Server { code: Code::OutOfRange, message }
                if message.starts_with("Error, decoded message length too large") =>
            {
                Error::ResponseTooLarge { message }
            }
            other => other,
        }
    }

    /// The error of a cancelled watch. Its reason may be a whole status, as Go prints it.
    pub(crate) fn from_cancel_reason(reason: &str) -> Error {
        let message = reason.split_once(" desc = ").map_or(reason, |(_, message)| message);
        let known = EtcdError::from_message(message).map(|error| Status::from(error).code());
        let code = known.filter(|code| *code != Code::Unknown).unwrap_or(Code::FailedPrecondition);
        Error::Server { code, message: message.to_owned() }
    }

    pub(crate) fn from_status(status: &Status) -> Error {
        let mut source = status.source();
        let local = source.is_some();
        while let Some(cause) = source {
            if let Some(NotSent(failure)) = cause.downcast_ref::<NotSent>() {
                return failure.clone().into_unreachable();
            }
            source = cause.source();
        }
        if local {
            return Error::Lost { message: chain(status), cause: Some(Arc::new(status.clone())) };
        }
        if let Some((bytes, bytes_max)) = refused_sizes(status) {
            return Error::RequestTooLarge {
                bytes,
                bytes_max,
                message: status.message().to_owned(),
            };
        }
        Error::Server { code: status.code(), message: status.message().to_owned() }
    }
}

/// The size and the limit, if the status refuses a large request. Its code is also that of a full store, so only
/// the text tells them apart.
fn refused_sizes(status: &Status) -> Option<(usize, usize)> {
    if status.code() != Code::ResourceExhausted {
        return None;
    }
    let sizes =
        TOO_LARGE_PREFIXES.iter().find_map(|prefix| status.message().strip_prefix(prefix))?;
    let (bytes, bytes_max) = sizes.strip_suffix(')')?.split_once(" vs. ")?;
    Some((bytes.parse().ok()?, bytes_max.parse().ok()?))
}

fn server_kind(code: Code, message: &str) -> ErrorKind {
    use EtcdError as Etcd;
    match (Etcd::from_message(message), code) {
        (Some(Etcd::NoLeader | Etcd::Busy | Etcd::RequestTooManyRequests), _) => {
            ErrorKind::Unavailable
        }
        (Some(Etcd::Compacted), _) => ErrorKind::Compacted,
        (Some(Etcd::LeaseNotFound), _) => ErrorKind::Expired,
        (Some(Etcd::AuthFailed | Etcd::UserEmpty), _)
        | (_, Code::PermissionDenied | Code::Unauthenticated) => ErrorKind::Denied,
        (
            Some(
                Etcd::MemberNotEnoughStarted
                | Etcd::PasswordTooLong
                | Etcd::PasswordForNoPasswordUser
                | Etcd::VerifyOnlyKey,
            ),
            _,
        ) => ErrorKind::Rejected,
        (
            _,
            Code::Unavailable
            | Code::DeadlineExceeded
            | Code::Cancelled
            | Code::Unknown
            | Code::Internal,
        ) => ErrorKind::Indeterminate,
        _ => ErrorKind::Rejected,
    }
}

fn chain(status: &Status) -> String {
    let mut text = status.message().to_owned();
    let mut source = status.source();
    while let Some(cause) = source {
        let next = cause.to_string();
        if !text.ends_with(&next) {
            text = format!("{text}: {next}");
        }
        source = cause.source();
    }
    text
}

/// Why a connection could not be opened, or has ended.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) message: String,
    pub(crate) cause: Option<Cause>,
}

impl Failure {
    pub(crate) fn new(cause: impl std::error::Error + Send + Sync + 'static) -> Failure {
        Failure { message: cause.to_string(), cause: Some(Arc::new(cause)) }
    }

    pub(crate) fn text(message: impl Into<String>) -> Failure {
        Failure { message: message.into(), cause: None }
    }

    pub(crate) fn into_unreachable(self) -> Error {
        Error::Unreachable { message: self.message, is_deadline: false, cause: self.cause }
    }
}

/// Marks a status that was created here: the request was never sent.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}", .0.message)]
pub(crate) struct NotSent(Failure);

impl NotSent {
    pub(crate) fn status(failure: Failure) -> Status {
        let mut status = Status::unavailable(failure.message.clone());
        status.set_source(Arc::new(NotSent(failure)));
        status
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_refusal_of_a_large_request_keeps_its_text_and_code() {
        for prefix in TOO_LARGE_PREFIXES {
            let text = format!("{prefix}30 vs. 20)");
            let error = Error::from_status(&Status::resource_exhausted(&text));
            assert!(matches!(error, Error::RequestTooLarge { bytes: 30, bytes_max: 20, .. }));
            assert_eq!((error.code(), error.to_string()), (Code::ResourceExhausted, text));
        }

        let large_response = "grpc: trying to send message larger than max (30 vs. 20)";
        for text in [large_response, EtcdError::NoSpace.message()] {
            assert!(Error::from_status(&Status::resource_exhausted(text)).is_server(text));
        }
    }

    #[test]
    fn a_cause_is_found_inside_an_io_error() {
        let error = Failure::new(io::Error::other(std::fmt::Error)).into_unreachable();
        assert!(error.caused_by::<io::Error>().is_some());
        assert!(error.caused_by::<std::fmt::Error>().is_some());
        assert!(error.caused_by::<Status>().is_none());
    }
}
