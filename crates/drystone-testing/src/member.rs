//! One member with a runtime of its own. Nothing here may be called on another runtime's thread.

use crate::link::Link;
use drystone_server::{Server, Settings, Storage};
use std::net::Ipv4Addr;
use std::sync::{Arc, mpsc};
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
    settings: Settings,
    /// `None` for the disk.
    storage: Option<Arc<dyn Storage>>,
    pub(crate) link: Link,
    /// The runtime's only worker waits until this is dropped.
    pause: Option<mpsc::Sender<()>>,
    running: Option<(Runtime, Server)>,
}

impl Member {
    pub(crate) fn new(settings: Settings, storage: Option<Arc<dyn Storage>>) -> Member {
        Member { settings, storage, link: Link::default(), pause: None, running: None }
    }

    /// The server, if it runs and its peers can reach it.
    pub(crate) fn server(&self) -> Option<&Server> {
        if self.link.is_cut() { None } else { self.running.as_ref().map(|(_, server)| server) }
    }

    pub(crate) fn start(&mut self) -> anyhow::Result<()> {
        self.kill();
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let mut builder = Server::builder(self.settings.clone()).wrap(self.link.wrap());
        if let Some(storage) = &self.storage {
            builder = builder.storage(storage.clone());
        }
        let server = runtime.block_on(builder.start())?;
        self.running = Some((runtime, server));
        Ok(())
    }

    pub(crate) fn pause(&mut self) {
        let (Some((runtime, _)), None) = (&self.running, &self.pause) else { return };
        // Its other threads write to the sockets of peers too.
        self.link.cut();
        let ((pause, resumed), (stops, stopped)) = (mpsc::channel(), mpsc::channel::<()>());
        runtime.spawn(async move {
            drop(stops);
            resumed.recv()
        });
        let _ = stopped.recv();
        self.pause = Some(pause);
    }

    pub(crate) fn resume(&mut self) {
        self.link.restore();
        self.pause = None;
    }

    pub(crate) fn kill(&mut self) {
        if let Some((runtime, server)) = self.running.take() {
            if let Some(pause) = self.pause.take() {
                // Its threads end first, or it would execute the requests that wait.
                server.abort();
                drop((pause, runtime));
            } else {
                drop(runtime);
                server.abort();
            }
        }
        self.link.restore();
    }
}
