//! The status of a call as grpc-go writes it. Some clients compare these bytes without decoding them.

use http::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode, percent_encode};
use std::fmt::Display;

const STATUS: HeaderName = HeaderName::from_static("grpc-status");
const MESSAGE: HeaderName = HeaderName::from_static("grpc-message");
/// With all bytes beyond ASCII. tonic also escapes spaces and punctuation.
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
/// How tonic refuses a large message, with the code `OUT_OF_RANGE`. Go has `RESOURCE_EXHAUSTED`.
const TOO_LARGE: &str = "Error, decoded message length too large: found ";
const RESOURCE_EXHAUSTED: HeaderValue = HeaderValue::from_static("8");
const UNIMPLEMENTED: &str = "12";
/// The services of etcd.
const SERVICES: [&str; 9] = [
    "etcdserverpb.KV",
    "etcdserverpb.Watch",
    "etcdserverpb.Lease",
    "etcdserverpb.Cluster",
    "etcdserverpb.Maintenance",
    "etcdserverpb.Auth",
    "v3lockpb.Lock",
    "v3electionpb.Election",
    "grpc.health.v1.Health",
];

/// The message of the status `RESOURCE_EXHAUSTED` for a large request.
pub fn too_large(found: impl Display, limit: impl Display) -> String {
    format!("grpc: received message larger than max ({found} vs. {limit})")
}

/// If headers or trailers have a status, it gets a message, even an empty one, with only Go's escapes. tonic's
/// refusal of a large message becomes Go's.
pub fn respell_status(headers: &mut HeaderMap) {
    if !headers.contains_key(STATUS) {
        return;
    }
    let message = headers.entry(MESSAGE).or_insert(HeaderValue::from_static(""));
    if message.as_bytes().contains(&b'%') {
        *message = escape(&Vec::from_iter(percent_decode(message.as_bytes())));
    }
    let Some(rest) = message.to_str().ok().and_then(|text| text.strip_prefix(TOO_LARGE)) else {
        return;
    };
    let mut numbers = rest.split(|c: char| !c.is_ascii_digit()).filter(|digits| !digits.is_empty());
    if let (Some(found), Some(limit)) = (numbers.next(), numbers.next()) {
        *message = escape(too_large(found, limit).as_bytes());
        headers.insert(STATUS, RESOURCE_EXHAUSTED);
    }
}

/// Gives Go's message to tonic's refusal of an unknown method, which has none. Call it after [`respell_status`].
pub fn name_unknown_method(headers: &mut HeaderMap, path: &str) {
    let has = |name, text: &str| headers.get(name).is_some_and(|value| value == text);
    if has(STATUS, UNIMPLEMENTED) && has(MESSAGE, "") {
        let message = match path.trim_start_matches('/').rsplit_once('/') {
            Some((service, method)) if SERVICES.contains(&service) => {
                format!("unknown method {method} for service {service}")
            }
            Some((service, _)) => format!("unknown service {service}"),
            None => format!("malformed method name: {path:?}"),
        };
        headers.insert(MESSAGE, escape(message.as_bytes()));
    }
}

fn escape(message: &[u8]) -> HeaderValue {
    // HTTP/2 forbids white space at the ends of a value.
    let escaped = percent_encode(message.trim_ascii(), ESCAPED).to_string();
    HeaderValue::try_from(escaped).expect("it is printable ASCII")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn respelled(pairs: &[(HeaderName, &'static str)]) -> Vec<String> {
        let pairs = pairs.iter().map(|(name, text)| (name.clone(), HeaderValue::from_static(text)));
        let mut headers = HeaderMap::from_iter(pairs);
        respell_status(&mut headers);
        headers.iter().map(|(name, value)| format!("{name}={}", value.to_str().unwrap())).collect()
    }

    #[test]
    fn a_message_that_is_too_large_is_refused_with_the_error_of_go() {
        let tonic = "Error,%20decoded%20message%20length%20too%20large:%20found%2030%20bytes,%20the%20limit%20is:%2020%20bytes";
        assert_eq!(
            respelled(&[(STATUS, "11"), (MESSAGE, tonic)]),
            ["grpc-status=8", "grpc-message=grpc: received message larger than max (30 vs. 20)"]
        );
    }

    #[test]
    fn a_status_has_a_message_with_only_the_escapes_of_go() {
        assert_eq!(respelled(&[]), [""; 0]);
        assert_eq!(respelled(&[(STATUS, "0")]), ["grpc-status=0", "grpc-message="]);
        assert_eq!(
            respelled(&[(STATUS, "2"), (MESSAGE, "a:%20%22b%22%20100%25%0A%C3%A9%7F%20")]),
            ["grpc-status=2", "grpc-message=a: \"b\" 100%25%0A%C3%A9%7F"]
        );
    }
}
