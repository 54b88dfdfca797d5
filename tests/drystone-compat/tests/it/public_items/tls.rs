//! Names and signatures of `drystone-tls`.

use drystone_tls::{
    Accepted, Acceptor, Connector, Error, Expiry, FarEnd, HANDSHAKE_MAX, Names, Pair, Rejected,
    SelfSigned, Settings, SystemNames, Version, self_signed, testing,
};
use std::fmt::{Debug, Display};
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

/// A program's own implementation of a trait, around another one.
#[derive(Debug)]
struct Mine<T>(T);

implements! { Accepted<TcpStream>: Debug + Send + Sync }
fields! { Accepted<TcpStream> { far_end: FarEnd } }
fn accepted_stream(it: Accepted<TcpStream>) -> impl AsyncRead + AsyncWrite + Unpin + Send {
    it.stream
}

implements! { Acceptor: Clone + Debug + Send + Sync }
const _: fn(&Settings) -> Result<Acceptor, Error> = Acceptor::new;
const _: fn(&Settings, Arc<dyn Names>) -> Result<Acceptor, Error> = Acceptor::with_names;
async fn acceptor_accept<S>(
    it: &Acceptor,
    stream: S,
    remote: Option<IpAddr>,
) -> Result<Accepted<S>, Rejected>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    Acceptor::accept(it, stream, remote).await
}
const _: fn(&Acceptor) -> Vec<Expiry> = Acceptor::expiries;

implements! { FarEnd: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { FarEnd {
    http2: bool,
    server_name: Option<String>,
    verified: bool,
    common_name: Option<String>,
} }

const _: Duration = HANDSHAKE_MAX;

implements! { Rejected: Debug + std::error::Error + Send + Sync }
variants! { Rejected {
    Closed,
    Late,
    Handshake { reason: String, server_name: Option<String> },
    Files(Error),
    Address { reason: String, ip_addresses: Vec<IpAddr>, dns_names: Vec<String> },
} }

implements! { SelfSigned: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { SelfSigned { pair: Pair, made_until: Option<String> } }

const _: fn(&Path, &[String], u64) -> Result<SelfSigned, Error> = self_signed;

implements! { Connector: Clone + Debug + Send + Sync }
const _: fn(&Settings, &[&str]) -> Result<Connector, Error> = Connector::new;
async fn connector_connect<S>(
    it: &Connector,
    stream: S,
    host: &str,
) -> io::Result<impl AsyncRead + AsyncWrite + Unpin>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    Connector::connect(it, stream, host).await
}
const _: fn(&Connector) -> Vec<Expiry> = Connector::expiries;

implements! { Error: Clone + Debug + std::error::Error + Send + Sync }
variants! { Error {
    HalfPair { key: String, cert: String },
    HalfClientPair { key: String, cert: String },
    NoPair,
    TwoLists { cns: Vec<String>, hostnames: Vec<String> },
    Version { word: String },
    Versions { min: Version, max: Version },
    Suite { name: String },
    SuitesOfTls13,
    NoSuite { names: Vec<String> },
    Read { path: PathBuf, source: Arc<io::Error> },
    TooLong { path: PathBuf, bytes_max: u64 },
    Content { path: PathBuf, what: &'static str, reason: String },
    Mismatch { key: PathBuf, cert: PathBuf },
    NoAuthorities,
    NoValidity,
    Validity { years: u64 },
    Make { reason: String },
    Write { path: PathBuf, source: Arc<io::Error> },
    Refused { reason: String },
} }

implements! { Expiry: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
fields! { Expiry { of: &'static str, at: SystemTime } }

implements! {
    Version: Clone + Copy + Debug + PartialEq + Eq + PartialOrd + Ord + Display + FromStr + Send
        + Sync
}
variants! { Version { Tls12, Tls13 } }

impl<T: Names> Names for Mine<T> {
    fn names_of(&self, address: IpAddr) -> io::Result<Vec<String>> {
        self.0.names_of(address)
    }

    fn addresses_of(&self, name: &str) -> io::Result<Vec<IpAddr>> {
        self.0.addresses_of(name)
    }
}

implements! { SystemNames: Clone + Copy + Debug + Default + Names + Send + Sync }

implements! { Pair: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { Pair { cert: PathBuf, key: PathBuf } }
const _: fn(&str, &str) -> Result<Option<Pair>, Error> = Pair::of;
const _: fn(&str, &str) -> Result<Option<Pair>, Error> = Pair::for_dialling;

implements! { Settings: Clone + Debug + PartialEq + Eq + Default + Send + Sync }
fields! { Settings {
    pair: Option<Pair>,
    client_pair: Option<Pair>,
    trusted_ca: Option<PathBuf>,
    client_cert_auth: bool,
    allowed_cns: Vec<String>,
    allowed_hostnames: Vec<String>,
    crl: Option<PathBuf>,
    check_remote_address: bool,
    version_min: Version,
    version_max: Option<Version>,
    suites: Vec<String>,
    skip_verify: bool,
    server_name: Option<String>,
} }
const _: fn(&Settings) -> bool = Settings::wants_client_certs;
const _: fn(&Settings) -> Result<(), Error> = Settings::check;

implements! { testing::Authority: Debug + Send + Sync }
fields! { testing::Authority { pem: String } }
const _: fn(&str) -> testing::Authority = testing::Authority::new;
const _: fn(&testing::Authority, &testing::Order<'_>) -> testing::Issued =
    testing::Authority::issue;
const _: fn(&testing::Authority, &testing::Order<'_>) -> testing::Authority =
    testing::Authority::delegate;
const _: fn(&testing::Authority, &[u64]) -> Vec<u8> = testing::Authority::revoke;

implements! { testing::Order<'_>: Clone + Debug + Default + Send + Sync }
fields! { testing::Order<'_> {
    common_name: &'_ str,
    hosts: &'_ [&'_ str],
    serial: u64,
    days: i64,
    for_servers: bool,
    for_clients: bool,
    for_anything: bool,
    is_authority: bool,
    is_for_handshakes: bool,
    is_version_1: bool,
} }

implements! { testing::Issued: Clone + Debug + Send + Sync }
fields! { testing::Issued { cert: String, key: String } }
const _: fn(&testing::Issued, &Path, &str) -> Pair = testing::Issued::write;

const _: fn(&Path, &[u8]) -> PathBuf = testing::write;
