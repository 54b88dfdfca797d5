//! A name server on UDP and TCP. It ignores names below `silent.test`.

use hickory_proto::op::{Message, OpCode, ResponseCode};
use hickory_proto::rr::rdata::{PTR, SRV};
use hickory_proto::rr::{Name, RData, Record, RecordType};
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

/// The address of `m1.corp.test`.
pub(crate) const ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);
/// The names of every address, and the targets of the services.
pub(crate) const NAMES: [&str; 2] = ["m1.corp.test.", "m1.xn--bcher-kva.test."];
/// The number of targets of `_several._tcp.corp.test`, which needs EDNS0 over UDP.
pub(crate) const SEVERAL: u16 = 20;
/// The number of targets of `_many._tcp.corp.test`, which is too large for UDP.
pub(crate) const MANY: u16 = 300;

/// Runs until the process exits.
pub(crate) struct NameServer(Arc<AtomicUsize>);

impl NameServer {
    /// Responds with `code`, or not at all. With `NoError`, it serves its records.
    pub(crate) fn start(address: &str, code: Option<ResponseCode>) -> Self {
        Self::hanging(address, code, 0)
    }

    /// Like [`Self::start`], but the first TCP connections stay open without a response.
    pub(crate) fn hanging(address: &str, code: Option<ResponseCode>, connections: usize) -> Self {
        let udp = UdpSocket::bind(address).expect("a free address");
        let tcp = TcpListener::bind(address).expect("a free address");
        let queries = Arc::new(AtomicUsize::new(0));
        let server = Self(queries.clone());
        thread::spawn(move || {
            let mut bytes = [0; 1500];
            while let Ok((length, from)) = udp.recv_from(&mut bytes) {
                queries.fetch_add(1, Ordering::Relaxed);
                if let Some(response) = respond(&bytes[..length], code, 10) {
                    udp.send_to(&response, from).expect("loopback works");
                }
            }
        });
        thread::spawn(move || {
            for (number, stream) in tcp.incoming().flatten().enumerate() {
                let code = if number < connections { None } else { code };
                thread::spawn(move || serve(stream, code));
            }
        });
        server
    }

    /// The number of queries over UDP.
    pub(crate) fn queries(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

fn serve(mut stream: TcpStream, code: Option<ResponseCode>) -> io::Result<()> {
    loop {
        let mut length = [0; 2];
        stream.read_exact(&mut length)?;
        let mut request = vec![0; u16::from_be_bytes(length).into()];
        stream.read_exact(&mut request)?;
        if let Some(response) = respond(&request, code, usize::MAX) {
            let length = u16::try_from(response.len()).map_err(io::Error::other)?;
            stream.write_all(&[&length.to_be_bytes()[..], &response].concat())?;
        }
    }
}

fn respond(request: &[u8], code: Option<ResponseCode>, records_max: usize) -> Option<Vec<u8>> {
    let request = Message::from_vec(request).ok()?;
    let query = request.queries.first()?;
    let records_max = records_max.max(request.edns.as_ref().map_or(0, |_| SEVERAL.into()));
    let asked = query.name().to_ascii();
    let code = code.filter(|_| !asked.ends_with(".silent.test."))?;
    let names = NAMES.map(|name| Name::from_ascii(name).expect("a valid name"));
    let service = |name, port| RData::SRV(SRV::new(1, 0, port, name));
    let records = match (asked.as_str(), query.query_type()) {
        _ if code != ResponseCode::NoError => Err(code),
        ("m1.corp.test.", RecordType::A) => Ok(vec![RData::A(ADDRESS.into())]),
        ("m1.corp.test.", _) => Ok(Vec::new()),
        ("_etcd._tcp.corp.test." | "_etcd._tcp.xn--bcher-kva.test.", RecordType::SRV) => {
            Ok(names.map(|name| service(name, 2379)).into())
        }
        ("_several._tcp.corp.test.", RecordType::SRV) => {
            Ok((0..SEVERAL).map(|port| service(names[0].clone(), port)).collect())
        }
        ("_many._tcp.corp.test.", RecordType::SRV) => {
            Ok((0..MANY).map(|port| service(names[0].clone(), port)).collect())
        }
        (_, RecordType::PTR) => Ok(names.map(|name| RData::PTR(PTR(name))).into()),
        _ => Err(ResponseCode::NXDomain),
    };

    let mut response = Message::response(request.metadata.id, OpCode::Query);
    response.metadata.recursion_available = true;
    response.add_query(query.clone());
    match records {
        Ok(records) if records.len() > records_max => response.metadata.truncation = true,
        Ok(records) => {
            let record = |data| Record::from_rdata(query.name().clone(), 1, data);
            response.add_answers(records.into_iter().map(record));
        }
        Err(code) => response.metadata.response_code = code,
    }
    response.to_vec().ok()
}
