//! One member with a runtime of its own. Nothing here may be called on another runtime's thread.

use drystone_server::{Config, Server, Storage};
use std::net::Ipv4Addr;
use std::sync::Arc;
use tokio::net::TcpSocket;
use tokio::runtime::Runtime;

/// A free port of loopback. Its socket is bound but does not listen: the member can bind the port too,
/// and the system gives it to nobody else, even while the member is down.
#[derive(Debug)]
pub(crate) struct Port {
    pub(crate) url: String,
    _socket: TcpSocket,
}

impl Port {
    pub(crate) fn reserve() -> std::io::Result<Port> {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
        Ok(Port { url: format!("http://{}", socket.local_addr()?), _socket: socket })
    }
}

#[derive(Debug)]
pub(crate) struct Member {
    config: Config,
    /// `None` for the disk.
    storage: Option<Arc<dyn Storage>>,
    running: Option<(Runtime, Server)>,
}

impl Member {
    pub(crate) fn new(config: Config, storage: Option<Arc<dyn Storage>>) -> Member {
        Member { config, storage, running: None }
    }

    pub(crate) fn server(&self) -> Option<&Server> {
        self.running.as_ref().map(|(_, server)| server)
    }

    pub(crate) fn start(&mut self) -> anyhow::Result<()> {
        self.kill();
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let config = self.config.clone();
        let server = match self.storage.clone() {
            Some(storage) => runtime.block_on(Server::start_with(config, storage))?,
            None => runtime.block_on(Server::start(config))?,
        };
        self.running = Some((runtime, server));
        Ok(())
    }

    pub(crate) fn kill(&mut self) {
        if let Some((runtime, server)) = self.running.take() {
            drop(runtime);
            server.abort();
        }
    }
}
