//! The clock and the network of a replica: one TCP port for peers and clients, and a thread for each connection.

use super::Result;
use drystone_raft_wal::raft::StepError;
use drystone_raft_wal::{Bytes, Config, DurableReplica, Message, StateMachine};
use std::collections::BTreeMap;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::ops::Deref;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Weak};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

const TICK: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(3);
const QUEUE: usize = 1024;
const CLIENTS_MAX: usize = 500;
const LINE_BYTES_MAX: u64 = 1 << 20;

/// Takes the lines for a client. Its connection closes when this is dropped.
pub(crate) struct Client {
    lines: SyncSender<String>,
    since: Instant,
    connection: Weak<()>,
}

impl Client {
    pub(crate) fn respond(self, line: String) {
        let _ = self.lines.try_send(line);
    }

    /// Proposals can be lost, so a client only waits for a while.
    pub(crate) fn is_waiting(&self) -> bool {
        self.is_connected() && self.since.elapsed() < TIMEOUT
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.connection.strong_count() > 0
    }
}

impl Deref for Client {
    type Target = SyncSender<String>;

    fn deref(&self) -> &Self::Target {
        &self.lines
    }
}

enum Input {
    Peer(Box<Message>),
    Client(String, Client),
}

pub(crate) struct Network {
    peers: BTreeMap<u64, SyncSender<Bytes>>,
    inputs: Receiver<Input>,
    ticked: Instant,
}

impl Network {
    /// Takes the arguments `GROUP ID DIR ADDRESS…`. Also returns the replica's directory and settings.
    pub(crate) fn start(args: &[String]) -> Result<(Self, &str, Config)> {
        let [group, id, dir, addresses @ ..] = args else {
            return Err("usage: GROUP ID DIR ADDRESS…".into());
        };
        let id = id.parse().unwrap_or(0);
        let hello: &str = format!("raft {group}\n").leak();

        let mut listener = None;
        let mut peers = BTreeMap::new();
        for (member, address) in (1..).zip(addresses) {
            let address: SocketAddr =
                address.parse().map_err(|_| format!("{address} is not IP:PORT"))?;
            if id > 0 && member == position(id, addresses.len()) {
                listener = Some(TcpListener::bind(address)?);
            }
            let (peer, queue) = sync_channel(QUEUE);
            peers.insert(member, peer);
            spawn(move || queue.iter().for_each(|first| _ = dial(address, hello, first, &queue)));
        }

        let listener =
            listener.ok_or("ID must be the position of an address in the list, starting at 1")?;
        let (inbox, inputs) = sync_channel(QUEUE);
        spawn(move || accept(&listener, hello, &inbox));

        let mut config = Config::new(group, id, peers.keys().copied());
        // So that you can see snapshots at work. Remove this for real data: each snapshot copies all of it.
        config.snapshot_entries = 100;
        Ok((Self { peers, inputs, ticked: Instant::now() }, dir, config))
    }

    /// Waits for input, passes time and raft messages to the replica, and returns the requests of clients. All inputs
    /// that wait are taken together, so that they share one sync.
    pub(crate) fn receive<M: StateMachine>(
        &mut self,
        replica: &mut DurableReplica<M>,
    ) -> Result<Vec<(String, Client)>> {
        let mut requests = Vec::new();
        let first = self.inputs.recv_timeout(TICK.saturating_sub(self.ticked.elapsed()));
        for input in first.into_iter().chain(self.inputs.try_iter()).take(QUEUE) {
            match input {
                Input::Client(line, client) => requests.push((line, client)),
                Input::Peer(message) => match replica.step(*message) {
                    Err(
                        fatal @ (StepError::SecondProcess { .. } | StepError::UnknownLeader { .. }),
                    ) => return Err(fatal.into()),
                    Err(error) => eprintln!("dropped a message: {error}"),
                    Ok(()) => {}
                },
            }
        }

        if self.ticked.elapsed() >= TICK {
            self.ticked = Instant::now();
            replica.tick();
        }
        Ok(requests)
    }

    /// Raft repeats what a full queue drops.
    pub(crate) fn send(&self, message: &Message) {
        let peer = self.peers.get(&position(message.to.0, self.peers.len()));
        let _ = peer.map(|peer| peer.try_send(message.encode()));
    }
}

/// The position of a member's address, from 1. With three addresses, member 5 has that of member 2.
fn position(id: u64, addresses: usize) -> u64 {
    (id - 1) % addresses as u64 + 1
}

/// Connects to a peer, and sends each message after its length until that fails.
fn dial(peer: SocketAddr, hello: &str, first: Bytes, rest: &Receiver<Bytes>) -> io::Result<()> {
    let mut socket = TcpStream::connect_timeout(&peer, TIMEOUT)?;
    socket.set_nodelay(true)?;
    socket.set_write_timeout(Some(TIMEOUT))?;
    socket.write_all(hello.as_bytes())?;
    for message in std::iter::once(first).chain(rest) {
        socket.write_all(&[&(message.len() as u64).to_be_bytes()[..], &message].concat())?;
    }
    Ok(())
}

fn accept(listener: &TcpListener, hello: &'static str, inbox: &SyncSender<Input>) {
    // Each connection holds a reference, so the count of references is theirs.
    let connections = Arc::new(());
    loop {
        let Ok((socket, _)) = listener.accept() else {
            sleep(TICK);
            continue;
        };
        let inbox = inbox.clone();
        let connections = connections.clone();
        spawn(move || _ = serve(&socket, hello, &inbox, Arc::strong_count(&connections)));
    }
}

/// Serves a client, or a peer if the first line is `hello`.
fn serve(
    mut socket: &TcpStream,
    hello: &str,
    inbox: &SyncSender<Input>,
    connections: usize,
) -> Result<()> {
    socket.set_read_timeout(Some(TIMEOUT))?;
    let mut reader = BufReader::new(socket);
    let mut line = String::new();
    if reader.by_ref().take(LINE_BYTES_MAX).read_line(&mut line).is_err() || !line.ends_with('\n') {
        writeln!(socket, "error: send a whole line of UTF-8, up to {LINE_BYTES_MAX} bytes")?;
        return Ok(());
    }
    if line != hello && connections > CLIENTS_MAX {
        return Ok(writeln!(socket, "error: too many clients")?);
    }
    if line != hello {
        return serve_client(socket, &line, inbox);
    }

    socket.set_read_timeout(None)?;
    loop {
        let mut length = [0; 8];
        reader.read_exact(&mut length)?;
        let mut frame = reader.by_ref().take(u64::from_be_bytes(length));
        let mut message = Vec::new();
        frame.read_to_end(&mut message)?;
        if frame.limit() == 0 {
            inbox.send(Input::Peer(Message::decode(message)?.into()))?;
        }
    }
}

fn serve_client(mut socket: &TcpStream, line: &str, inbox: &SyncSender<Input>) -> Result<()> {
    let (lines, response) = sync_channel(1);
    let connection = Arc::new(());
    let client = Client { lines, since: Instant::now(), connection: Arc::downgrade(&connection) };
    inbox.send(Input::Client(line.trim_end().into(), client))?;

    let mut line = response.recv().unwrap_or("error: timeout; it may still be applied".into());
    loop {
        socket.write_all((line + "\n").as_bytes())?;
        line = match response.recv_timeout(TIMEOUT) {
            Ok(line) => line,
            // Only a write shows that a client has gone.
            Err(RecvTimeoutError::Timeout) => String::new(),
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        };
    }
}
