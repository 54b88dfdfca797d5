//! Where a member listens.

use crate::ports::free_ports;

/// The URLs of one member.
#[derive(Clone, Debug)]
pub struct Urls {
    /// For clients.
    pub client: String,
    /// For other members.
    pub peer: String,
}

impl Urls {
    /// Two free loopback ports, without TLS.
    ///
    /// # Panics
    /// If none are free.
    #[must_use]
    pub fn free() -> Self {
        let ports = free_ports(2).expect("two free ports");
        let url = |port| format!("http://127.0.0.1:{port}");
        Self { client: url(ports[0]), peer: url(ports[1]) }
    }

    /// `HOST:PORT` of the client URL.
    #[must_use]
    pub fn client_address(&self) -> &str {
        self.client.split_once("://").map_or(&self.client, |(_, address)| address)
    }

    /// The flags with which Drystone or etcd listens on these URLs and advertises them.
    #[must_use]
    pub fn flags(&self) -> [String; 4] {
        let Self { client, peer } = self;
        [
            format!("--listen-client-urls={client}"),
            format!("--advertise-client-urls={client}"),
            format!("--listen-peer-urls={peer}"),
            format!("--initial-advertise-peer-urls={peer}"),
        ]
    }
}
