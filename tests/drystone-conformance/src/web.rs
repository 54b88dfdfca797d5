//! GET requests over plain HTTP, to programs on this machine.

use anyhow::{Context as _, ensure};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Limit on one request.
const REQUEST_MAX: Duration = Duration::from_secs(10);

/// The body of the answer to a GET.
///
/// # Errors
/// No answer within ten seconds, or one that is not 200.
pub(crate) async fn get(address: &str, path: &str) -> anyhow::Result<String> {
    let ask = async {
        let mut connection = TcpStream::connect(address).await?;
        // With HTTP/1.0 the answer ends with the connection, and is not chunked.
        let request = format!("GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n");
        connection.write_all(request.as_bytes()).await?;
        let mut answer = Vec::new();
        connection.read_to_end(&mut answer).await?;
        std::io::Result::Ok(answer)
    };
    let answer = timeout(REQUEST_MAX, ask)
        .await
        .with_context(|| format!("{address} did not answer {path} within {REQUEST_MAX:?}"))?
        .with_context(|| format!("{address} cannot be reached for {path}"))?;
    let text = String::from_utf8(answer).context("an answer is no text")?;
    let (head, body) = text.split_once("\r\n\r\n").context("an answer has no head")?;
    let status = head.split_whitespace().nth(1).unwrap_or_default();
    ensure!(status == "200", "{address}{path} answered {status}: {}", body.trim());
    Ok(body.to_owned())
}
