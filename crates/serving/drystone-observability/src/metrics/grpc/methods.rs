//! How metrics name and treat gRPC methods and status codes.

use drystone_api::methods::{Form, Method};

/// Names of gRPC's status codes in Go, by number.
pub(crate) const CODES: [&str; 17] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];

pub(super) fn form_label(method: Method) -> &'static str {
    match method.form() {
        Form::Unary => "unary",
        Form::ServerStream => "server_stream",
        Form::BidiStream => "bidi_stream",
    }
}

/// Whether a method's series exist before its first call, as in etcd.
pub(super) fn exists_at_start(method: Method) -> bool {
    method.service().starts_with("etcdserverpb.") || matches!(method, Method::Health(_))
}

/// Whether a long call means that the cluster is slow. Locks and elections wait on purpose, and so do
/// maintenance calls and those of Drystone's own tools.
pub(crate) fn shows_latency(method: Method) -> bool {
    use Method::{Auth, Cluster, Health, KV, Lease};
    method.is_unary() && matches!(method, KV(_) | Lease(_) | Cluster(_) | Auth(_) | Health(_))
}

#[test]
fn as_many_methods_exist_at_start_as_in_etcd() {
    assert_eq!(Method::ALL.iter().filter(|it| exists_at_start(**it)).count(), 45);
}
