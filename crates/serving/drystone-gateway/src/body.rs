//! Splits a request's body into JSON values as it is received.

use crate::decode::to_protobuf;
use crate::scan::{Progress, Scanner, SyntaxError};
use bytes::{Buf, Bytes};
use futures::future::BoxFuture;
use http::Extensions;
use http_body::Body as _;
use http_body_util::BodyExt;
use prost_reflect::MessageDescriptor;
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;
use tonic::body::Body;

/// How much longer a request may be as JSON than as a protobuf message: base64 makes four bytes of
/// three, the rest is for field names and punctuation.
pub const BODY_GROWTH: usize = 2;

/// A conversion cannot be interrupted, and a list of short elements can take milliseconds for so many bytes.
const INLINE_BYTES_MAX: usize = 8 << 10;
const DISCARDED_BYTES_MAX: u64 = 256 << 20;
const DISCARD_MAX: Duration = Duration::from_secs(5);

/// A request extension that is told how many bytes the gateway holds of a request's body. It may refuse them.
#[derive(Clone)]
pub struct Meter(pub Arc<dyn Fn(usize) -> Result<(), Status> + Send + Sync>);

impl std::fmt::Debug for Meter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Meter")
    }
}

/// The work of converting one JSON value to an encoded message.
pub type Conversion = Box<dyn FnOnce() -> Converted + Send>;

type Converted = Result<Vec<u8>, Status>;

/// A request extension that runs the conversion of a long value on another thread. It is told the value's length.
#[derive(Clone)]
pub struct Offload(
    pub Arc<dyn Fn(usize, Conversion) -> BoxFuture<'static, Converted> + Send + Sync>,
);

impl std::fmt::Debug for Offload {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Offload")
    }
}

impl From<SyntaxError> for Status {
    fn from(error: SyntaxError) -> Self {
        Self::invalid_argument(error.to_string())
    }
}

/// Splits a body into JSON values.
#[derive(Debug)]
pub(crate) struct Values {
    body: Body,
    scanner: Scanner,
    /// Received bytes after the last returned value.
    rest: Bytes,
    /// The received part of the current value.
    value: Vec<u8>,
    bytes_max: usize,
    meter: Option<Meter>,
    offload: Option<Offload>,
    /// Set once the connection has failed, or the meter has refused memory.
    pub(crate) is_broken: bool,
}

impl Values {
    /// Values of at most this many bytes.
    pub(crate) fn new(body: Body, bytes_max: usize, extensions: &mut Extensions) -> Self {
        Self {
            body,
            scanner: Scanner::new(),
            rest: Bytes::new(),
            value: Vec::new(),
            bytes_max,
            meter: extensions.remove(),
            offload: extensions.remove(),
            is_broken: false,
        }
    }

    /// Converts a value from [`Self::next`] to an encoded message.
    pub(crate) async fn convert(
        &mut self,
        input: &'static MessageDescriptor,
        json: Vec<u8>,
    ) -> Converted {
        let bytes = json.len();
        let allocated_bytes = json.capacity();
        let conversion = move || {
            to_protobuf(input, &json).map_err(|error| Status::invalid_argument(error.to_string()))
        };

        match self.offload.clone() {
            Some(Offload(run)) if bytes > INLINE_BYTES_MAX => {
                self.report(allocated_bytes)?;
                run(bytes, Box::new(conversion)).await
            }
            _ => conversion(),
        }
    }

    /// Reports the memory of the received bytes, and `more`.
    pub(crate) fn report(&mut self, more: usize) -> Result<(), Status> {
        let bytes = self.value.capacity() + self.rest.len() + more;
        let outcome = self.meter.as_ref().map_or(Ok(()), |Meter(report)| report(bytes));
        self.is_broken |= outcome.is_err();
        outcome
    }

    /// The next value; none at the end of the body.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<u8>>, Status> {
        loop {
            if self.rest.is_empty() {
                // An empty remainder would keep the whole frame.
                self.rest = Bytes::new();
                self.report(0)?;
                let Some(frame) = self.body.frame().await else {
                    let ends = self.scanner.finish()?;
                    return Ok(ends.then(|| std::mem::take(&mut self.value)));
                };
                self.is_broken |= frame.is_err();
                // Trailers are ignored.
                self.rest = frame?.into_data().unwrap_or_default();
            }
            if let Some(value) = self.scan()? {
                return Ok(Some(value));
            }
        }
    }

    /// Reads the rest of a refused body of known length. A client that sends all of it before it reads would
    /// otherwise get a broken pipe in place of the error.
    pub(crate) async fn discard_rest(&mut self) {
        if self.body.size_hint().exact().is_some_and(|bytes| bytes <= DISCARDED_BYTES_MAX) {
            self.value = Vec::new();
            let discard = async { while let Some(Ok(_)) = self.body.frame().await {} };
            let _ = tokio::time::timeout(DISCARD_MAX, discard).await;
        }
    }

    /// Continues with the received bytes.
    fn scan(&mut self) -> Result<Option<Vec<u8>>, Status> {
        if !self.scanner.has_begun() {
            let is_space = |byte: &u8| matches!(byte, b' ' | b'\t' | b'\r' | b'\n');
            let spaces = self.rest.iter().take_while(|byte| is_space(byte)).count();
            self.rest.advance(spaces);
        }
        let progress = self.scanner.feed(&self.rest)?;
        let taken = match progress {
            Progress::Ends(end) => end,
            Progress::More => self.rest.len(),
        };
        let found = self.value.len() + taken;
        if found > self.bytes_max {
            return Err(Status::resource_exhausted(format!(
                "grpc: received message larger than max ({found} vs. {})",
                self.bytes_max
            )));
        }
        self.value.extend_from_slice(&self.rest[..taken]);
        self.rest.advance(taken);
        let ends = matches!(progress, Progress::Ends(_));
        Ok(ends.then(|| std::mem::take(&mut self.value)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::stream;
    use http_body::Frame;
    use http_body_util::StreamBody;
    use std::convert::Infallible;

    fn body(pieces: &[&str]) -> Body {
        let frames: Vec<Result<_, Infallible>> = pieces
            .iter()
            .map(|piece| Ok(Frame::data(Bytes::copy_from_slice(piece.as_bytes()))))
            .collect();
        Body::new(StreamBody::new(stream::iter(frames)))
    }

    async fn values(pieces: &[&str], bytes_max: usize) -> (Vec<String>, Option<String>) {
        let mut values = Values::new(body(pieces), bytes_max, &mut Extensions::new());
        let mut found = Vec::new();
        loop {
            match values.next().await {
                Ok(Some(value)) => found.push(String::from_utf8(value).unwrap()),
                Ok(None) => return (found, None),
                Err(error) => return (found, Some(error.message().to_owned())),
            }
        }
    }

    #[tokio::test]
    async fn values_are_cut_wherever_pieces_end() {
        let all = (vec!["{\"a\":1}".to_owned(), "[ ]".to_owned(), "12".to_owned()], None);
        assert_eq!(values(&[" {\"a\":1}\n[ ]12"], 10).await, all);
        assert_eq!(values(&["", " ", "{\"a", "\":1", "}[", " ]1", "2", "  "], 10).await, all);
        assert_eq!(values(&[], 10).await, (vec![], None));
        assert_eq!(values(&["  \n"], 10).await, (vec![], None));
    }

    #[tokio::test]
    async fn a_value_is_refused_when_it_is_wrong_unfinished_or_long() {
        let refused = |text: &str| (vec!["{}".to_owned()], Some(text.to_owned()));
        let wrong = "invalid character 'x' looking for beginning of value";
        assert_eq!(values(&["{} ", "x"], 10).await, refused(wrong));
        assert_eq!(values(&["{} {\"a\""], 10).await, refused("unexpected EOF"));
        let long = "grpc: received message larger than max (11 vs. 10)";
        assert_eq!(values(&["{} ", "\"45678", "90123"], 10).await, refused(long));
        // Spaces between values do not count.
        assert_eq!(values(&[&" ".repeat(100), "{}"], 10).await.1, None);
    }
}
