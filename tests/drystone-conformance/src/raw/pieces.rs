//! Reads a response in the pieces that its transport delivers: DATA frames, HTTP/1 chunks or WebSocket frames.

use super::http::{self, CLOSE, HANDSHAKE, TEXT};
use super::site::{Listener, Site, Stream};
use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};

/// So large that flow control splits no message.
const WINDOW_BYTES: u32 = 1 << 30;
/// The bits in the first byte of a WebSocket frame that mark the end of a message, and a control frame.
const FINAL: u8 = 0x80;
const CONTROL: u8 = 0x08;

pub(super) type Pieces = BoxStream<'static, anyhow::Result<Bytes>>;

/// A POST request, whose body is sent at once.
pub(super) struct Post<'a> {
    pub(super) path: &'a str,
    pub(super) headers: &'a [(&'a str, &'a str)],
    pub(super) body: Vec<u8>,
}

/// The DATA frames of the response. `is_complete` says whether the request ends after its body.
pub(super) async fn frames(
    site: &Site,
    listener: &Listener,
    post: Post<'_>,
    is_complete: bool,
) -> anyhow::Result<Pieces> {
    let (client, connection) = h2::client::Builder::new()
        .initial_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .handshake(site.connect(listener, "h2").await?)
        .await?;
    tokio::spawn(connection);

    let mut request = ::http::Request::post(format!("http://localhost{}", post.path));
    for (name, value) in post.headers {
        request = request.header(*name, *value);
    }
    let (response, mut upload) = client.ready().await?.send_request(request.body(())?, false)?;
    upload.send_data(Bytes::from(post.body), is_complete)?;

    let body = response.await?.into_body();
    let frames = stream::try_unfold((body, upload), async |(mut body, upload)| {
        Ok(body.data().await.transpose()?.map(|frame| (frame, (body, upload))))
    });
    Ok(frames.boxed())
}

/// The chunks of the response in HTTP/1.
pub(super) async fn chunks(
    site: &Site,
    listener: &Listener,
    post: Post<'_>,
) -> anyhow::Result<Pieces> {
    let headers = post.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n"));
    let headers = format!("{}Content-Length: {}\r\n", String::from_iter(headers), post.body.len());
    let mut stream = site.connect(listener, "http/1.1").await?;
    let head = http::request("POST", post.path, &headers);
    stream.write_all(&[head.as_bytes(), &post.body].concat()).await?;

    let head = http::head(&mut stream).await?;
    ensure!(head.to_lowercase().contains("transfer-encoding: chunked"), "no chunks: {head}");
    let chunks = stream::try_unfold(BufReader::new(stream), async |mut stream| {
        Ok(chunk(&mut stream).await?.map(|chunk| (chunk, stream)))
    });
    Ok(chunks.boxed())
}

async fn chunk(stream: &mut BufReader<Box<dyn Stream>>) -> anyhow::Result<Option<Bytes>> {
    let mut line = String::new();
    stream.read_line(&mut line).await?;
    let length = usize::from_str_radix(line.trim_end(), 16).context("a chunk has no length")?;

    let mut chunk = vec![0; length];
    stream.read_exact(&mut chunk).await?;
    stream.read_line(&mut line).await?;
    Ok((length > 0).then(|| chunk.into()))
}

/// Decodes each piece of `grpc-web-text` by itself, as browsers do.
pub(super) fn without_base64(pieces: Pieces) -> Pieces {
    pieces.and_then(async |piece| Ok(STANDARD.decode(piece)?.into())).boxed()
}

/// The data frames of a WebSocket. The last frame of each message gets a newline, as over HTTP.
pub(super) async fn socket_frames(
    site: &Site,
    listener: &Listener,
    path: &str,
    requests: &[String],
) -> anyhow::Result<Pieces> {
    let mut stream = site.connect(listener, "http/1.1").await?;
    stream.write_all(http::request("GET", path, HANDSHAKE).as_bytes()).await?;
    http::head(&mut stream).await?;
    for request in requests {
        http::write_frame(&mut stream, TEXT, request.as_bytes()).await?;
    }

    let frames = stream::try_unfold(stream, async |mut stream| {
        loop {
            let (kind, mut payload) = http::read_frame(&mut stream).await?;
            if kind == CLOSE {
                return Ok(None);
            }
            if kind & CONTROL == 0 {
                payload.extend((kind & FINAL != 0).then_some(b'\n'));
                return Ok(Some((payload.into(), stream)));
            }
        }
    });
    Ok(frames.boxed())
}
