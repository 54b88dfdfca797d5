//! Queries on systems without glibc, where the client library runs too.

use super::Server;
use hickory_proto::rr::{RData, RecordType};
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{NameServerConfig, ResolverConfig};
use std::{io, thread};

/// The data of all records in the answer. Empty if the name has none of this kind. Blocks.
pub(super) fn search(name: &str, kind: RecordType, server: Server) -> io::Result<Vec<RData>> {
    let builder = server.map_or_else(TokioResolver::builder_tokio, |address| {
        let mut server = NameServerConfig::udp_and_tcp(address.ip());
        server.connections.iter_mut().for_each(|connection| connection.port = address.port());
        let config = ResolverConfig::from_parts(None, Vec::new(), vec![server]);
        Ok(TokioResolver::builder_with_config(config, Default::default()))
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let ask = move || runtime.block_on(async { builder?.build()?.lookup(name, kind).await });
    // The caller's thread may be running another runtime.
    match thread::scope(|scope| scope.spawn(ask).join()).expect("hickory does not panic") {
        Ok(found) => Ok(found.answers().iter().map(|record| record.data.clone()).collect()),
        Err(error) if error.is_no_records_found() => Ok(Vec::new()),
        Err(error) => Err(io::Error::other(error)),
    }
}
