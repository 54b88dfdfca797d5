//! The differences that remain, each with its reason.

use super::Observed;

struct Difference {
    /// A part of the name of the listener or the process.
    place: &'static str,
    /// A part of the name of the case.
    case: &'static str,
    /// A part of what Drystone must do all the same.
    ours: &'static str,
    reason: &'static str,
}

const DIFFERENCES: &[Difference] = &[
    Difference {
        place: "",
        case: "HEAD",
        ours: "200 OK",
        reason: "`wget --spider` probes with `HEAD`",
    },
    Difference {
        place: "",
        case: "closes its sending half",
        ours: "200 OK, closed",
        reason: "etcd may drop such a request, and its gateway does",
    },
    Difference {
        place: "",
        case: "the same in HTTP/1.0",
        ours: "200 OK, closed",
        reason: "etcd may drop such a request, and its gateway does",
    },
    Difference {
        place: "",
        case: "a WebSocket whose call ends",
        ours: "text, close",
        reason: "A WebSocket has one call, so Drystone closes it when that has ended",
    },
    Difference {
        place: "client, TLS",
        case: "other headers",
        ours: "content-type: \"application/grpc\"",
        reason: "Go's HTTP server announces its trailers, which HTTP/2 does not need",
    },
    Difference {
        place: "client, TLS",
        case: "",
        ours: "\", grpc-message: \"",
        reason: "On a TLS port that also has HTTP, etcd writes the status in another form than on all others. Drystone keeps the usual one, which Erlang's client needs",
    },
    Difference {
        place: "peer",
        case: "headers of a probe",
        ours: "x-drystone-feature-level",
        reason: "Members learn each other's feature level, and peers ignore the case of names",
    },
    Difference {
        place: "gRPC proxy",
        case: "headers of a probe",
        ours: "text/plain",
        reason: "The proxy's short page has a length, and no parameters of Prometheus' library",
    },
    Difference {
        place: "gRPC proxy",
        case: "list in chunks",
        ours: "grpc-status",
        reason: "etcd's proxy has no `RangeStream`",
    },
    Difference {
        place: "gRPC proxy",
        case: "a refused get",
        ours: "grpc-status: \"11\"",
        reason: "etcd's proxy loses the member's code",
    },
    Difference {
        place: "gRPC proxy",
        case: "a renewal that the client ends",
        ours: "grpc-status: \"0\"",
        reason: "Drystone's proxy ends it as a member does",
    },
    Difference {
        place: "gRPC proxy",
        case: "a watch whose requests end",
        ours: "stays open",
        reason: "Drystone's proxy keeps it, as a member does",
    },
    Difference {
        place: "gRPC proxy",
        case: "a watch at SIGTERM",
        ours: "the connection ends",
        reason: "Clients resume a watch after either ending",
    },
    Difference {
        place: "",
        case: "a watch at SIGTERM",
        ours: "grpc-status: \"14\"",
        reason: "A member ends its streams first, so that clients resume at once on another",
    },
    Difference {
        place: "",
        case: "SIGQUIT",
        ours: "signal 3",
        reason: "Go's runtime prints its stacks and exits. Drystone ends by the signal, with a core dump if those are on",
    },
];

pub(super) fn reason(ours: &Observed) -> Option<&'static str> {
    let is_it = |it: &&Difference| {
        ours.place.contains(it.place) && ours.case.contains(it.case) && ours.text.contains(it.ours)
    };
    DIFFERENCES.iter().find(is_it).map(|it| it.reason)
}
