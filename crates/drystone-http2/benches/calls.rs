//! Unary calls, from received bytes to bytes to send.

#[path = "../tests/it/wire.rs"]
mod wire;

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use drystone_http2::{Config, Connection, Event, HeaderBlock};
use wire::{DATA, END_HEADERS, END_STREAM, HEADERS, POST, field, frame, hello};

const CALLS: u32 = 1_000;

fn calls(criterion: &mut Criterion) {
    let headers = HeaderBlock::response(http::StatusCode::OK);
    let status = (http::HeaderName::from_static("grpc-status"), 0.into());
    let trailers = HeaderBlock::trailers(&[status].into_iter().collect());
    let mut group = criterion.benchmark_group("calls");
    group.throughput(Throughput::Elements(CALLS.into()));
    for changing in [None, Some("grpc-timeout"), Some("traceparent")] {
        let mut received = hello();
        for call in 0..CALLS {
            let mut block = [POST, &field("content-type", "application/grpc", false)].concat();
            block.extend(changing.iter().flat_map(|name| field(name, &format!("{call}m"), true)));
            received.extend(frame(HEADERS, END_HEADERS, 2 * call + 1, &block));
            received.extend(frame(DATA, END_STREAM, 2 * call + 1, &[0; 300]));
        }
        group.bench_function(format!("changing {}", changing.unwrap_or("nothing")), |bencher| {
            bencher.iter(|| {
                let (mut connection, mut input) =
                    (Connection::new(Config::default()), &received[..]);
                while let Some(event) = connection.receive(&mut input, drop).expect("valid frames")
                {
                    if let Event::Data { stream, .. } = event {
                        connection.send_headers(stream, &headers, false);
                        assert_eq!(connection.send_data(stream, &[0; 40], false), 40);
                        connection.send_headers(stream, &trailers, true);
                    }
                }
                connection
            });
        });
    }
}

criterion_group!(benches, calls);
criterion_main!(benches);
