//! Sends responses whose pairs the store has deferred: transactions, `prev_kv`, and sorted or filtered
//! lists. The pairs are read page by page as the client receives them.

use crate::member::reader::Reader;
use crate::range::budget::too_large;
use crate::range::layout::{self, KvResponse, Measure, Part};
use crate::range::pieces::{FRAME_HEADER_BYTES, Pieces, error_trailers, ok_trailers};
use crate::range::read_error;
use crate::range::streamed::{PAGE_BYTES, Pages, framed_bytes};
use bytes::Bytes;
use drystone_access::{Authority, Caller};
use drystone_limits::memory::Kind;
use drystone_machine::tenancy::pairs_to_tenant;
use drystone_mvcc::deferred::{DeferredPairs, is_omitted, is_placeholder};
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio_stream::{Empty, Stream, StreamExt as _};
use tonic::body::Body;
use tonic::{Extensions, Response, Status};

/// A response as the caller gets it.
pub(crate) enum KvReply<T> {
    Whole(T),
    Paged(Body),
}

/// Carries a paged body through tonic's generated service, which only takes whole messages.
#[derive(Clone)]
struct PagedBody(Arc<Mutex<Option<Body>>>);

impl<T: KvResponse> KvReply<T> {
    /// Prepares a response of the store for its caller.
    pub(crate) async fn new(
        reader: &Arc<Reader>,
        caller: &Caller,
        authority: Authority,
        mut response: T,
    ) -> Result<Self, Status> {
        let placeholders = response.sum(|element| is_placeholder(element).into());
        if placeholders == 0 {
            authority.translate(&mut response)?;
            return charge(caller, &response, Kind::Applied).map(|_| Self::Whole(response));
        }
        Box::pin(body(reader, caller, authority, response)).await.map(Self::Paged)
    }

    /// A paged response has an empty message. Pass it to [`send_body`] or [`into_message`].
    pub(crate) fn into_response(self) -> Response<T> {
        match self {
            Self::Whole(message) => Response::new(message),
            Self::Paged(body) => with_body(T::default(), body),
        }
    }
}

/// A response for the generated service, whose message [`send_body`] replaces.
fn with_body<T>(message: T, body: Body) -> Response<T> {
    let mut response = Response::new(message);
    response.extensions_mut().insert(PagedBody(Arc::new(Mutex::new(Some(body)))));
    response
}

/// A stream of messages for the generated service, each of which `encode` turns into pieces.
pub(crate) fn streamed<
    T: Send + 'static,
    P: IntoIterator<Item = Bytes, IntoIter: Send> + Send + 'static,
>(
    messages: impl Stream<Item = Result<T, Status>> + Send + 'static,
    encode: impl Fn(T) -> Result<P, Status> + Send + 'static,
) -> Response<Empty<Result<T, Status>>> {
    let frames = async_stream::stream! {
        for await pieces in messages.map(move |message| message.and_then(&encode)) {
            match pieces {
                Ok(pieces) => for piece in pieces {
                    yield Ok(Frame::data(piece));
                },
                Err(error) => {
                    yield error_trailers(&error);
                    return;
                }
            }
        }
        yield Ok(Frame::trailers(ok_trailers()));
    };
    with_body(tokio_stream::empty(), Body::new(StreamBody::new(frames)))
}

pub(crate) fn send_body(mut response: http::Response<Body>) -> http::Response<Body> {
    if let Some(body) = take_body(response.extensions_mut()) {
        *response.body_mut() = body;
    }
    response
}

fn take_body(extensions: &mut Extensions) -> Option<Body> {
    extensions.remove::<PagedBody>()?.0.lock().take()
}

/// The whole message, for internal requests that ask for a few keys.
pub(crate) async fn into_message<T: KvResponse>(mut response: Response<T>) -> Result<T, Status> {
    let Some(body) = take_body(response.extensions_mut()) else { return Ok(response.into_inner()) };
    let framed = body.collect().await?.to_bytes();
    T::decode(framed.slice(FRAME_HEADER_BYTES..))
        .map_err(|error| Status::internal(error.to_string()))
}

/// Charges the caller for a whole response, and returns its size. Fails if it is far larger than was expected, and
/// has no room.
pub(crate) fn charge(
    caller: &Caller,
    response: &impl KvResponse,
    kind: Kind,
) -> Result<usize, Status> {
    let bytes = response.sum(<[u8]>::len);
    caller.memory().map_or(Ok(()), |memory| memory.answer(bytes, kind))?;
    Ok(bytes)
}

/// Refuses a response whose pairs the store could not even defer.
pub(crate) fn check_fits(response: &impl KvResponse) -> Result<(), Status> {
    if response.sum(|element| is_omitted(element).into()) > 0 { Err(too_large()) } else { Ok(()) }
}

/// The body of a response with deferred pairs.
pub(crate) async fn body(
    reader: &Arc<Reader>,
    caller: &Caller,
    authority: Authority,
    response: impl KvResponse,
) -> Result<Body, Status> {
    check_fits(&response)?;
    if let Some(memory) = caller.memory() {
        let page_bytes = response.sum(deferred_bytes).min(2 * PAGE_BYTES);
        memory.expect(response.sum(<[u8]>::len) + page_bytes).await?;
    }

    let client = authority.client();
    let own = reader.clone();
    let prepare = move || {
        let pages = Pages::new(own, authority)?;
        let parts = layout::parts(response, &pages)?;
        Ok(Body::new(StreamBody::new(frames(Arc::new(pages), parts))))
    };
    reader.range_pool.run(client, PAGE_BYTES, prepare).await?
}

/// The size of the pairs that an element stands for.
fn deferred_bytes(element: &[u8]) -> usize {
    let pairs = DeferredPairs::of(element).unwrap_or_default();
    pairs.lengths().map(|length| length.unwrap_or(2 * PAGE_BYTES)).sum()
}

fn frames(
    pages: Arc<Pages>,
    parts: Vec<Part>,
) -> impl Stream<Item = Result<Frame<Bytes>, Status>> + Send {
    async_stream::try_stream! {
        for part in parts {
            let (key, mut page, mut rest) = match part {
                Part::Encoded(bytes) => {
                    yield Frame::data(bytes);
                    continue;
                }
                Part::Pairs(key, pairs) => (key, pairs, DeferredPairs::default()),
                Part::Deferred(key, rest) => (key, Vec::new(), rest),
            };
            loop {
                for piece in Pieces::new(None, key, page) {
                    yield Frame::data(piece);
                }
                if rest.is_empty() {
                    break;
                }
                (page, rest) = pages.next(rest).await?;
            }
        }
        yield Frame::trailers(ok_trailers());
    }
}

impl Pages {
    /// The response must still exist, since it protects its pairs from compactions until now.
    pub(crate) fn new(reader: Arc<Reader>, authority: Authority) -> Result<Self, Status> {
        let snapshot = reader.snapshot_for_rest(&authority)?;
        Self::of(reader, authority, &snapshot)
    }

    /// The next pairs as they are stored. Blocks.
    pub(crate) fn stored(&self, rest: &mut DeferredPairs) -> Result<Vec<Bytes>, Status> {
        self.snapshot()?.read_deferred(rest, PAGE_BYTES).map_err(read_error)
    }

    fn translated(&self, rest: &mut DeferredPairs) -> Result<Vec<Bytes>, Status> {
        let mut page = self.stored(rest)?;
        page.iter_mut().try_for_each(|pair| self.translate(pair))?;
        Ok(page)
    }

    async fn next(
        self: &Arc<Self>,
        mut rest: DeferredPairs,
    ) -> Result<(Vec<Bytes>, DeferredPairs), Status> {
        let pages = self.clone();
        let read = move || Ok((pages.translated(&mut rest)?, rest));
        self.reader.range_pool.run(self.authority.client(), PAGE_BYTES, read).await?
    }
}

impl Measure for Pages {
    fn translate(&self, pair: &mut Bytes) -> Result<(), Status> {
        Ok(self.authority.tenant().map_or(Ok(()), |tenant| pairs_to_tenant([pair], tenant))?)
    }

    fn framed_bytes(&self, pairs: &DeferredPairs) -> Result<usize, Status> {
        let known: Option<usize> = pairs.lengths().map(|length| length.map(framed_bytes)).sum();
        // A tenant's pairs differ from the stored ones.
        if let (Some(bytes), None) = (known, self.authority.tenant()) {
            return Ok(bytes);
        }

        let mut rest = pairs.clone();
        let mut bytes = 0;
        while !rest.is_empty() {
            bytes += self
                .translated(&mut rest)?
                .iter()
                .map(|pair| framed_bytes(pair.len()))
                .sum::<usize>();
        }
        Ok(bytes)
    }
}
