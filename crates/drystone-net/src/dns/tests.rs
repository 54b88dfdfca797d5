use super::*;
use hickory_resolver::proto::op::{Message, OpCode, ResponseCode};
use hickory_resolver::proto::rr::Record;
use hickory_resolver::proto::rr::rdata::{PTR, SRV};
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::net::UdpSocket;

const NAMES: [&str; 2] = ["pod.clients.test.", "m0.peers.test."];

/// Starts a name server that responds with `code`, or not at all. Returns its address and a count of its queries.
async fn start(code: Option<ResponseCode>) -> (SocketAddr, Arc<AtomicUsize>) {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let server = (socket.local_addr().unwrap(), Arc::new(AtomicUsize::new(0)));
    let queries = server.1.clone();
    tokio::spawn(async move {
        let mut bytes = [0; 1500];
        while let Ok((length, from)) = socket.recv_from(&mut bytes).await {
            queries.fetch_add(1, Ordering::Relaxed);
            let Some(code) = code else { continue };
            let response = respond(&Message::from_vec(&bytes[..length]).unwrap(), code);
            socket.send_to(&response.to_vec().unwrap(), from).await.unwrap();
        }
    });
    server
}

fn respond(request: &Message, code: ResponseCode) -> Message {
    let query = &request.queries[0];
    let mut response = Message::response(request.metadata.id, OpCode::Query);
    response.metadata.response_code = code;
    response.add_query(query.clone());
    if code == ResponseCode::NoError {
        for name in NAMES.map(|name| name.parse().unwrap()) {
            let data = match query.query_type() {
                RecordType::PTR => RData::PTR(PTR(name)),
                _ => RData::SRV(SRV::new(0, 0, 2379, name)),
            };
            response.add_answer(Record::from_rdata(query.name().clone(), 1, data));
        }
    }
    response
}

#[tokio::test]
async fn the_second_name_server_is_asked_only_if_the_first_fails_or_is_silent() {
    for (first_code, records, asks_second) in [
        (Some(ResponseCode::NoError), 2, false),
        (Some(ResponseCode::NXDomain), 0, false),
        (Some(ResponseCode::ServFail), 2, true),
        (Some(ResponseCode::Refused), 2, true),
        (None, 2, true),
    ] {
        let (first, _) = start(first_code).await;
        let (second, queries) = start(Some(ResponseCode::NoError)).await;
        let mut servers = NameServers { addresses: vec![first, second], ..NameServers::at(first) };
        if first_code.is_none() {
            servers.options.timeout = Duration::from_secs(1);
        }

        let services = servers.services("_etcd-client._tcp.corp.test").await.unwrap();
        let names = servers.names_of(Ipv4Addr::LOCALHOST.into()).await.unwrap();
        assert_eq!(services.len(), records, "{first_code:?}");
        assert_eq!(names, NAMES[..records], "{first_code:?}");
        assert_eq!(queries.load(Ordering::Relaxed) > 0, asks_second, "{first_code:?}");
    }
}

#[test]
fn search_domains_come_first_for_names_with_few_dots() {
    let mut servers = NameServers::at((Ipv4Addr::LOCALHOST, 0).into());
    servers.search = vec!["x.test".parse().unwrap(), "y.test".parse().unwrap()];
    servers.options.ndots = 2;
    let of = |name: &str| {
        Vec::from_iter(servers.candidates(name.parse().unwrap()).iter().map(Name::to_ascii))
    };
    assert_eq!(of("a.b"), ["a.b.x.test.", "a.b.y.test.", "a.b."]);
    assert_eq!(of("a.b.c"), ["a.b.c.", "a.b.c.x.test.", "a.b.c.y.test."]);
    assert_eq!(of("a."), ["a."]);
}
