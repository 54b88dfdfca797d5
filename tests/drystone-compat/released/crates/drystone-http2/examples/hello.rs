//! Serves one connection, and answers each request with its path.

use drystone_http2::{Config, Connection, Event, HeaderBlock};
use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    eprintln!("try: curl --http2-prior-knowledge http://{}/hello", listener.local_addr()?);
    let (mut socket, _) = listener.accept()?;

    let mut connection = Connection::new(Config::default());
    let ok = HeaderBlock::response(http::StatusCode::OK);
    let (mut input, mut unsent) = (Vec::new(), BTreeMap::new());
    loop {
        let (mut rest, mut new) = (input.as_slice(), Vec::new());
        while let Some(event) =
            connection.receive(&mut rest, |head| format!("{}\n", head.uri.path()))?
        {
            match event {
                Event::Request { stream, head, .. } => {
                    connection.send_headers(stream, &ok, false);
                    unsent.insert(stream, head.into_bytes());
                    new.push(stream);
                }
                Event::Reset(stream) => _ = unsent.remove(&stream),
                _ => {}
            }
        }
        input = rest.to_vec();
        while let Some(stream) = new.pop().or_else(|| connection.next_writable()) {
            let Some(body) = unsent.remove(&stream) else { continue };
            let sent = connection.send_data(stream, &body, true);
            if sent < body.len() {
                unsent.insert(stream, body[sent..].to_vec());
            }
        }
        socket.write_all(connection.output())?;
        connection.consume_output(connection.output().len());
        if !connection.has_writable() {
            let mut buffer = [0; 4096];
            match socket.read(&mut buffer)? {
                0 => return Ok(()),
                read => input.extend_from_slice(&buffer[..read]),
            }
        }
    }
}
