//! An HTTP server that records requests and can misbehave.

use drystone_tls::Acceptor;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

#[derive(Clone, Debug)]
pub(super) struct Request {
    /// Method and target.
    pub(super) line: String,
    pub(super) headers: BTreeMap<String, String>,
    pub(super) body: String,
    /// Counts from 0.
    pub(super) connection: usize,
}

pub(super) enum Answer {
    Whole(u16, String),
    /// Answers, and closes the connection when the next request comes.
    Last,
    /// A head and the first byte of the body.
    Stalled,
    /// A byte of the body after each pause.
    Slow(&'static str, Duration),
    /// Does not read the request's body.
    Deaf,
    /// Reads a MiB of the request's body after each of so many pauses, and then the rest.
    SlowToRead(u64, Duration),
    /// Says that the bucket is in this region.
    Moved(&'static str),
    /// Joins the connection with this port.
    Tunnel(u16),
}

impl Answer {
    pub(super) fn ok(body: &str) -> Self {
        Self::Whole(200, body.to_owned())
    }
}

struct Shared {
    answer: Box<dyn Fn(&Request) -> Answer + Send + Sync>,
    requests: Mutex<Vec<Request>>,
}

/// It ends with the test's runtime.
pub(super) struct Mock {
    pub(super) url: String,
    pub(super) port: u16,
    shared: Arc<Shared>,
}

impl Mock {
    pub(super) fn start(answer: impl Fn(&Request) -> Answer + Send + Sync + 'static) -> Self {
        Self::with_tls(None, answer)
    }

    pub(super) fn with_tls(
        tls: Option<Acceptor>,
        answer: impl Fn(&Request) -> Answer + Send + Sync + 'static,
    ) -> Self {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let listener = TcpListener::from_std(listener).unwrap();
        let port = listener.local_addr().unwrap().port();
        let url = format!("{}://127.0.0.1:{port}", if tls.is_some() { "https" } else { "http" });
        let shared = Arc::new(Shared { answer: Box::new(answer), requests: Mutex::default() });
        let mock = Self { url, port, shared: shared.clone() };
        tokio::spawn(async move {
            for number in 0..1000 {
                let (stream, _) = listener.accept().await.unwrap();
                let shared = shared.clone();
                let tls = tls.clone();
                tokio::spawn(async move {
                    let Some(tls) = tls else { return serve(stream, number, &shared).await };
                    let accepted = tls.accept(stream, None).await.map_err(io::Error::other)?;
                    serve(accepted.stream, number, &shared).await
                });
            }
        });
        mock
    }

    pub(super) fn requests(&self) -> Vec<Request> {
        self.shared.requests.lock().clone()
    }
}

async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    connection: usize,
    shared: &Shared,
) -> io::Result<()> {
    let head = |status, bytes| {
        format!(
            "HTTP/1.1 {status} -\r\nContent-Length: {bytes}\r\nETag: \"e\"\r\n\
             Last-Modified: Thu, 01 Jan 2026 00:00:00 GMT\r\n\r\n"
        )
    };
    let mut stream = BufReader::new(stream);
    loop {
        let mut request = read_head(&mut stream, connection).await?;
        let answer = (shared.answer)(&request);
        if !matches!(answer, Answer::Deaf) {
            let bytes = request.headers.get("content-length").map_or(0, |it| it.parse().unwrap());
            let mut body = (&mut stream).take(bytes);
            if let Answer::SlowToRead(pauses, pause) = answer {
                for _ in 0..pauses {
                    tokio::time::sleep(pause).await;
                    (&mut body).take(1 << 20).read_to_string(&mut request.body).await?;
                }
            }
            body.read_to_string(&mut request.body).await?;
        }
        shared.requests.lock().push(request);
        match answer {
            Answer::Whole(status, body) => {
                stream.write_all((head(status, body.len()) + &body).as_bytes()).await?;
            }
            Answer::Last => {
                stream.write_all(head(200, 0).as_bytes()).await?;
                let next = read_head(&mut stream, connection).await?;
                let bytes = next.headers["content-length"].parse().unwrap();
                return stream.read_exact(&mut vec![0; bytes]).await.map(drop);
            }
            Answer::Stalled => stream.write_all((head(200, 2) + "<").as_bytes()).await?,
            Answer::Slow(body, pause) => {
                stream.write_all(head(200, body.len()).as_bytes()).await?;
                for byte in body.bytes() {
                    tokio::time::sleep(pause).await;
                    stream.write_u8(byte).await?;
                }
            }
            Answer::SlowToRead(..) => stream.write_all(head(200, 0).as_bytes()).await?,
            Answer::Moved(region) => {
                let header = format!("\r\nx-amz-bucket-region: {region}\r\n");
                stream.write_all(head(301, 0).replacen("\r\n", &header, 1).as_bytes()).await?;
            }
            Answer::Deaf => std::future::pending().await,
            Answer::Tunnel(port) => {
                let mut other = TcpStream::connect(("127.0.0.1", port)).await?;
                stream.write_all(b"HTTP/1.1 200 -\r\n\r\n").await?;
                return tokio::io::copy_bidirectional(&mut stream, &mut other).await.map(drop);
            }
        }
        stream.flush().await?;
    }
}

async fn read_head(
    stream: &mut BufReader<impl AsyncRead + Unpin>,
    connection: usize,
) -> io::Result<Request> {
    let mut lines = stream.lines();
    let line = lines.next_line().await?.ok_or(io::ErrorKind::UnexpectedEof)?;
    let line = line.trim_end_matches(" HTTP/1.1").to_owned();
    let mut headers = BTreeMap::new();
    while let Some((name, value)) = lines.next_line().await?.unwrap_or_default().split_once(':') {
        headers.insert(name.to_ascii_lowercase(), value.trim().to_owned());
    }
    Ok(Request { line, headers, body: String::new(), connection })
}
