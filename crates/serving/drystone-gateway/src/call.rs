//! One call of the gRPC service, from decoded requests to encoded answers.

use crate::answers::{Answers, Part};
use crate::encode;
use crate::metadata;
use crate::routes::Binding;
use crate::split::Split;
use bytes::Bytes;
use futures::stream::{self, StreamExt, TryStreamExt};
use http::header::{CONTENT_TYPE, TE};
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, Uri, Version};
use http_body::Frame;
use http_body_util::{Full, StreamBody};
use prost_reflect::DynamicMessage;
use std::convert::Infallible;
use std::future::{Future, poll_fn};
use tokio::time::{Instant, timeout_at};
use tonic::body::Body;
use tonic::client::GrpcService;
use tonic::metadata::MetadataMap;
use tonic::{Code, Request, Status};

pub(crate) const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// The deadline of the caller, if it sent one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline(pub(crate) Option<Instant>);

impl Deadline {
    pub(crate) async fn hold<T>(
        self,
        answer: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let late = || Status::deadline_exceeded("context deadline exceeded");
        match self.0 {
            None => answer.await,
            // Do not call the service when the deadline has passed already.
            Some(instant) if instant <= Instant::now() => Err(late()),
            Some(instant) => timeout_at(instant, answer).await.unwrap_or_else(|_| Err(late())),
        }
    }
}

/// Calls the method and converts the result to an HTTP response. An error is returned as a single
/// error response.
pub(crate) async fn call<S>(
    grpc: S,
    binding: &'static Binding,
    request: Request<Body>,
    deadline: Deadline,
) -> Result<Response<Body>, Status>
where
    S: GrpcService<Body>,
    S::ResponseBody: http_body::Body<Data = Bytes> + Send + 'static,
    <S::ResponseBody as http_body::Body>::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let opened = deadline.hold(open(grpc, binding, request)).await;
    if binding.answers_stream {
        lines(opened, deadline).await
    } else {
        single(opened?, deadline).await
    }
}

/// A response whose head has been received.
struct Opened {
    headers: HeaderMap,
    answers: Answers,
}

/// This does without tonic's client, which keeps its largest buffers for as long as a stream is open.
async fn open<S>(
    mut grpc: S,
    binding: &'static Binding,
    request: Request<Body>,
) -> Result<Opened, Status>
where
    S: GrpcService<Body>,
    S::ResponseBody: http_body::Body<Data = Bytes> + Send + 'static,
    <S::ResponseBody as http_body::Body>::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let (metadata, extensions, body) = request.into_parts();
    let mut request = http::Request::new(body);
    *request.method_mut() = Method::POST;
    *request.version_mut() = Version::HTTP_2;
    *request.uri_mut() = Uri::from_static(binding.method);
    *request.extensions_mut() = extensions;
    *request.headers_mut() = metadata.into_headers();
    request.headers_mut().insert(TE, HeaderValue::from_static("trailers"));
    request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));

    let failed = |error: S::Error| Status::from_error(error.into());
    poll_fn(|context| grpc.poll_ready(context).map_err(failed)).await?;
    let (head, body) = grpc.call(request).await.map_err(failed)?.into_parts();

    let body = match Status::from_header_map(&head.headers) {
        Some(status) if status.code() != Code::Ok => return Err(status),
        Some(_) => None,
        None if binding.answers_stream => Some(Body::new(body)),
        None => Some(Body::new(Split::new(body, binding.output.clone()))),
    };
    let headers = metadata::of_answer(MetadataMap::from_headers(head.headers));
    Ok(Opened { headers, answers: Answers::new(body, binding.output.clone()) })
}

/// A response that was not split.
fn whole(part: Part) -> Result<DynamicMessage, Status> {
    match part {
        Part::Fields(message) => Ok(message),
        Part::Open(_) | Part::Close => {
            Err(Status::internal("the service sent an invalid response"))
        }
    }
}

async fn next_whole(answers: &mut Answers) -> Result<Option<DynamicMessage>, Status> {
    answers.next().await?.map(whole).transpose()
}

/// The response of a unary call: its one message, once the service has reported success. A long one
/// is converted in parts, and sent as they arrive.
async fn single(opened: Opened, deadline: Deadline) -> Result<Response<Body>, Status> {
    let Opened { headers, mut answers } = opened;
    let first = deadline.hold(answers.next()).await?;
    let first =
        first.ok_or_else(|| Status::internal("the service ended the call without a response"))?;
    let body = match deadline.hold(answers.next()).await? {
        None => Body::new(Full::new(Bytes::from(encode::message(&whole(first)?)))),
        Some(second) => Body::new(StreamBody::new(joined([first, second], answers, deadline))),
    };
    Ok(answer(StatusCode::OK, headers, Some(JSON), body))
}

/// Joins the parts of one message to one object. When the service fails meanwhile, the body is
/// aborted.
fn joined(
    first: [Part; 2],
    answers: Answers,
    deadline: Deadline,
) -> impl stream::Stream<Item = Result<Frame<Bytes>, Status>> + Send {
    let rest = stream::try_unfold(answers, move |mut answers| async move {
        let part = deadline.hold(answers.next()).await?;
        Ok(part.map(|part| (part, answers)))
    });
    // The end of the object follows the last part.
    let parts = stream::iter(first).map(Ok).chain(rest);
    let parts = parts.chain(stream::iter([Ok(Part::Close)]));
    let mut object = encode::Parts::default();
    parts.map_ok(move |part| {
        Frame::data(match part {
            Part::Fields(fields) => object.next(&fields),
            Part::Open(field) => object.open(&field),
            Part::Close => object.end(),
        })
    })
}

/// The response of a stream: a line for each message. Its HTTP status depends on the first message,
/// or the error in its place.
async fn lines(
    opened: Result<Opened, Status>,
    deadline: Deadline,
) -> Result<Response<Body>, Status> {
    let refusal = |headers: HeaderMap, status: &Status| {
        let line = Body::new(Full::new(encode::error_line(status)));
        answer(encode::http_status(status.code()), headers, Some(JSON), line)
    };
    let Opened { headers, mut answers } = match opened {
        Ok(opened) => opened,
        Err(status) => return Ok(refusal(HeaderMap::new(), &status)),
    };
    match deadline.hold(next_whole(&mut answers)).await {
        Err(status) => Ok(refusal(headers, &status)),
        // Like Go's library, drop the metadata of a stream without a message.
        Ok(None) => Ok(answer(StatusCode::OK, HeaderMap::new(), None, Body::empty())),
        Ok(Some(first)) => {
            let first = encode::result_line(&first);
            let lines = stream::iter([first]).chain(more_lines(answers, deadline));
            let frames = lines.map(|line| Ok::<_, Infallible>(Frame::data(line)));
            Ok(answer(StatusCode::OK, headers, Some(JSON), Body::new(StreamBody::new(frames))))
        }
    }
}

/// The lines after the first. An error is the last one.
fn more_lines(answers: Answers, deadline: Deadline) -> impl stream::Stream<Item = Bytes> + Send {
    stream::unfold(Some(answers), move |answers| async move {
        let mut answers = answers?;
        match deadline.hold(next_whole(&mut answers)).await {
            Ok(Some(message)) => Some((encode::result_line(&message), Some(answers))),
            Ok(None) => None,
            Err(status) => Some((encode::error_line(&status), None)),
        }
    })
}

/// An HTTP response.
pub(crate) fn answer(
    status: StatusCode,
    headers: HeaderMap,
    content_type: Option<HeaderValue>,
    body: Body,
) -> Response<Body> {
    let mut answer = Response::new(body);
    *answer.status_mut() = status;
    *answer.headers_mut() = headers;
    if let Some(content_type) = content_type {
        answer.headers_mut().insert(CONTENT_TYPE, content_type);
    }
    answer
}
