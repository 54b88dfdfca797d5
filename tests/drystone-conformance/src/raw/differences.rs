//! The differences that remain, each with its reason.

use super::Observed;
use super::boundaries::ALIGNED;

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
        reason: "Drystone accepts `HEAD` because `wget --spider` uses it for health checks",
    },
    Difference {
        place: "",
        case: "an HTTP/1.1 probe that half-closes the connection",
        ours: "200 OK, closed",
        reason: "On a half-closed connection, an etcd member may drop the request, and etcd's gateway does drop it",
    },
    Difference {
        place: "",
        case: "an HTTP/1.0 probe that half-closes the connection",
        ours: "200 OK, closed",
        reason: "On a half-closed connection, an etcd member may drop the request, and etcd's gateway does drop it",
    },
    Difference {
        place: "",
        case: "a WebSocket whose RPC has finished",
        ours: "text, close",
        reason: "A WebSocket carries a single RPC, so Drystone closes the WebSocket when the RPC finishes",
    },
    Difference {
        place: "",
        case: "over WebSocket",
        ours: ALIGNED,
        reason: "Over WebSocket, etcd serves only watches and lease keep-alives. Its other calls wait for the end of a request body that never ends",
    },
    Difference {
        place: "",
        case: "over JSON on HTTP/1.1",
        ours: ALIGNED,
        reason: "etcd sends the newline after a long response in a separate chunk",
    },
    Difference {
        place: "client, TLS",
        case: "boundaries",
        ours: ALIGNED,
        reason: "On a TLS port that also serves HTTP, etcd's Go HTTP server splits messages where its buffer ends. Drystone always uses the frames of etcd's other ports",
    },
    Difference {
        place: "gRPC proxy",
        case: "RangeStream",
        ours: ALIGNED,
        reason: "etcd's proxy does not support `RangeStream`",
    },
    Difference {
        place: "client, TLS",
        case: "non-status headers",
        ours: "content-type: \"application/grpc\"",
        reason: "etcd's Go HTTP server declares its trailers in advance, which HTTP/2 does not require",
    },
    Difference {
        place: "client, TLS",
        case: "",
        ours: "\", grpc-message: \"",
        reason: "On a TLS port that also serves HTTP, etcd formats the gRPC status differently than on its other ports. Drystone always uses the format of etcd's other ports, because the Erlang client eetcd requires that format",
    },
    Difference {
        place: "peer",
        case: "response headers of an HTTP probe",
        ours: "x-drystone-feature-level",
        reason: "Drystone adds a header that tells other members which [feature level](../internals/formats/feature-levels.md) it supports. Drystone also sends header names in lowercase, which makes no difference to peers",
    },
    Difference {
        place: "gRPC proxy",
        case: "response headers of an HTTP probe",
        ours: "text/plain",
        reason: "The probe requests the proxy's metrics page. Drystone's proxy sends this short page with a `Content-Length` header, and omits the content type parameters that the Prometheus library adds in etcd",
    },
    Difference {
        place: "gRPC proxy",
        case: "RangeStream",
        ours: "grpc-status",
        reason: "etcd's proxy does not support `RangeStream`",
    },
    Difference {
        place: "gRPC proxy",
        case: "a health watch",
        ours: ALIGNED,
        reason: "etcd's proxy does not serve the gRPC health service",
    },
    Difference {
        place: "gRPC proxy",
        case: "a rejected Range request",
        ours: "grpc-status: \"11\"",
        reason: "etcd's proxy does not pass on the status code that the member returned",
    },
    Difference {
        place: "gRPC proxy",
        case: "a lease keep-alive stream that the client closes",
        ours: "grpc-status: \"0\"",
        reason: "Drystone's proxy ends the stream with the status `OK`, just as a member does",
    },
    Difference {
        place: "gRPC proxy",
        case: "a watch stream that the client half-closes",
        ours: "stays open",
        reason: "Drystone's proxy keeps the stream open, just as a member does",
    },
    Difference {
        place: "gRPC proxy",
        case: "an open watch when the process receives SIGTERM",
        ours: "the connection ends",
        reason: "The stream ends differently, but clients resume the watch in both cases",
    },
    Difference {
        place: "",
        case: "an open watch when the process receives SIGTERM",
        ours: "grpc-status: \"14\"",
        reason: "A Drystone member closes its streams before it exits, so that clients immediately resume on another member",
    },
    Difference {
        place: "",
        case: "SIGQUIT",
        ours: "signal 3",
        reason: "etcd's Go runtime prints stack traces and exits. Drystone is terminated by the signal",
    },
];

pub(super) fn reason(ours: &Observed) -> Option<&'static str> {
    let is_it = |it: &&Difference| {
        ours.place.contains(it.place) && ours.case.contains(it.case) && ours.text.contains(it.ours)
    };
    DIFFERENCES.iter().find(is_it).map(|it| it.reason)
}
