//! A program that uses `drystone-http2`.

use drystone_http2::{
    Config, Connection, Error, ErrorCode, Event, Head, HeaderBlock, StreamId, Timeout,
};

fields! { Config { streams_max: u32, header_bytes_max: u32, output_bytes_max: usize } }
fields! { Head { method: http::Method, uri: http::Uri, headers: http::HeaderMap } }

fn echo(mut input: &[u8]) -> Result<Vec<u8>, Error> {
    let mut connection = Connection::new(Config::default());
    while connection.wants_input()
        && let Some(event) = connection.receive(&mut input, |head| head.headers)?
    {
        match event {
            Event::Request { stream, head, timeout, end } => {
                let _: Option<std::time::Duration> = timeout.map(Timeout::duration);
                connection.send_headers(
                    stream,
                    &HeaderBlock::response(http::StatusCode::OK).with(&head),
                    end,
                );
            }
            Event::Data { stream, data, end } => {
                let sent = connection.send_data(stream, data, end);
                connection.release(stream, sent);
            }
            Event::Reset(stream) => connection.reset(stream, ErrorCode::Internal),
            Event::Pong => connection.shut_down(),
            Event::Handled => connection.ping(),
        }
    }
    let _: (Option<StreamId>, bool) = (connection.next_writable(), connection.is_finished());
    let output = connection.output().to_vec();
    connection.consume_output(output.len());
    Ok(output)
}
