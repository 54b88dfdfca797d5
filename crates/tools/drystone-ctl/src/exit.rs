//! The result of a command: etcdctl's exit codes, and the error message.

use drystone_api::errors::EtcdError;
use drystone_client::{Code, Error};

/// etcd's errors for a user who lacks a permission, and for a request without a user.
pub(crate) const DENIALS: [&str; 2] =
    [EtcdError::PermissionDenied.message(), EtcdError::UserEmpty.message()];

/// The exit code of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exit(pub u8);

impl Exit {
    /// Success.
    pub const SUCCESS: Exit = Exit(0);
    /// The server refused, the command line is invalid, or a part of the command failed.
    pub const ERROR: Exit = Exit(1);
    /// No client could be created.
    pub const BAD_CONNECTION: Exit = Exit(2);
    /// The text on standard input is invalid.
    pub const BAD_INPUT: Exit = Exit(3);
    /// The command does not support the requested feature.
    pub const BAD_FEATURE: Exit = Exit(4);
    /// The server ended the watch.
    pub const INTERRUPTED: Exit = Exit(5);
    /// Arguments are missing, too many, or invalid.
    pub const BAD_ARGUMENTS: Exit = Exit(128);
}

impl From<Exit> for std::process::ExitCode {
    fn from(exit: Exit) -> std::process::ExitCode {
        std::process::ExitCode::from(exit.0)
    }
}

/// Why a command failed, and its output on standard error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) exit: Exit,
    /// Printed after `Error: `; nothing is printed if it is empty.
    pub(crate) message: String,
    /// Text after the message: suggestions, usage.
    pub(crate) after: String,
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::call(&error)
    }
}

impl From<drystone_inspect::Error> for Failure {
    fn from(error: drystone_inspect::Error) -> Self {
        match error {
            drystone_inspect::Error::Call(error) => error.into(),
            drystone_inspect::Error::Invalid(message) => Self::arguments(message),
            other => Self::new(Exit::ERROR, other.to_string()),
        }
    }
}

/// The procedures of `drystone-admin` fail with a text for the operator.
impl From<String> for Failure {
    fn from(message: String) -> Self {
        Self::new(Exit::ERROR, message)
    }
}

impl From<drystone_transfer::Error> for Failure {
    fn from(error: drystone_transfer::Error) -> Self {
        Self::new(Exit::ERROR, error.to_string())
    }
}

impl Failure {
    pub(crate) fn new(exit: Exit, message: impl Into<String>) -> Failure {
        Failure { exit, message: message.into(), after: String::new() }
    }

    /// Only sets the exit code; everything has been printed.
    pub(crate) fn silent(exit: Exit) -> Failure {
        Failure::new(exit, "")
    }

    pub(crate) fn arguments(message: impl Into<String>) -> Failure {
        Failure::new(Exit::BAD_ARGUMENTS, message)
    }

    pub(crate) fn input(message: impl Into<String>) -> Failure {
        Failure::new(Exit::BAD_INPUT, message)
    }

    pub(crate) fn feature(message: impl Into<String>) -> Failure {
        Failure::new(Exit::BAD_FEATURE, message)
    }

    /// Adds what the command requires to a permission error that has no explanation yet.
    pub(crate) fn requiring(mut self, needed: &str) -> Failure {
        if DENIALS.into_iter().any(|denial| self.message.ends_with(denial)) {
            self.message.extend([". This command requires ", needed]);
        }
        self
    }

    pub(crate) fn call(error: &Error) -> Failure {
        let exit = match error {
            Error::NoEndpoints | Error::Endpoint(_) => Exit::BAD_CONNECTION,
            _ => Exit::ERROR,
        };
        Failure::new(exit, call_message(error))
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Failure {
        // The reader has closed the pipe, such as `head`: this is no error.
        if error.kind() == std::io::ErrorKind::BrokenPipe {
            return Failure::silent(Exit::ERROR);
        }
        Failure::new(Exit::ERROR, error.to_string())
    }
}

/// The text of etcd's client for an error: etcd's own texts alone, others in gRPC's format.
pub(crate) fn call_message(error: &Error) -> String {
    match error {
        Error::Server { message, .. } if is_etcd_text(message) => message.clone(),
        Error::Server { code: Code::DeadlineExceeded, .. } => Error::Deadline.to_string(),
        Error::Unreachable { is_deadline: true, .. } => Error::Deadline.to_string(),
        Error::Server { code, message } => grpc_text(*code, message),
        Error::Deadline
        | Error::NoEndpoints
        | Error::Endpoint(_)
        | Error::Tls { .. }
        | Error::Snapshot { .. } => error.to_string(),
        other => grpc_text(other.code(), &other.to_string()),
    }
}

/// Whether etcd's client recognises a text as one of its errors. All but one share a prefix.
fn is_etcd_text(message: &str) -> bool {
    message.starts_with("etcdserver: ") || message == "Peer URLs already exists"
}

fn grpc_text(code: Code, message: &str) -> String {
    let name = match code {
        // The only code for which Go uses the American spelling.
        Code::Cancelled => "Canceled".to_owned(),
        code => format!("{code:?}"),
    };
    format!("rpc error: code = {name} desc = {message}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_of_errors() {
        let server = |code, message: &str| {
            call_message(&Error::Server { code, message: message.to_owned() })
        };
        assert_eq!(
            server(Code::NotFound, "etcdserver: requested lease not found"),
            "etcdserver: requested lease not found"
        );
        assert_eq!(server(Code::Unimplemented, "no"), "rpc error: code = Unimplemented desc = no");
        assert_eq!(server(Code::Cancelled, "x"), "rpc error: code = Canceled desc = x");
        assert_eq!(server(Code::DeadlineExceeded, "x"), "context deadline exceeded");
        assert_eq!(
            call_message(&Error::request_too_large(2_200_009, 2_097_152)),
            "rpc error: code = ResourceExhausted desc = \
             trying to send message larger than max (2200009 vs. 2097152)"
        );
    }
}
