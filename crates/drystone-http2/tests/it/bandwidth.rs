//! When grpc-go's bandwidth pings are answered.

use super::*;

const BANDWIDTH: [u8; 8] = [2, 4, 16, 16, 9, 14, 7, 7];

impl Server {
    fn kinds(&mut self) -> Vec<u8> {
        let mut kinds = Vec::from_iter(self.sent().into_iter().map(|frame| frame.0));
        kinds.dedup_by(|a, b| (*a, *b) == (DATA, DATA));
        kinds
    }

    fn ping(&mut self, payload: [u8; 8]) -> Vec<u8> {
        self.receive(&frame(PING, 0, 0, &payload)).unwrap();
        self.kinds()
    }

    fn respond(&mut self, bytes: usize) -> Vec<u8> {
        self.connection.send_data(StreamId(1), &vec![0; bytes], false);
        self.kinds()
    }
}

fn holding() -> Server {
    let mut server = Server::new(|_| {});
    server.connection.hold_bandwidth_pings();
    server.open(1, POST).unwrap();
    assert!((0..10).all(|_| server.ping(BANDWIDTH) == [PING]));
    assert_eq!(server.ping(BANDWIDTH), [0; 0]);
    server
}

#[test]
fn a_held_answer_never_makes_the_client_widen_its_windows() {
    let mut server = holding();
    assert_eq!(server.respond(42_000), [DATA]);
    assert_eq!(server.respond(1_000), [PING, DATA]);
}

#[test]
fn a_transfer_that_needs_wider_windows_is_answered_at_once() {
    for bytes in [50_000, 500_000] {
        let mut server = holding();
        assert_eq!(server.respond(bytes), [PING, DATA]);
        assert_eq!(server.ping(BANDWIDTH), [PING]);
    }
}

#[test]
fn keepalives_are_answered_at_once_and_so_is_every_ping_by_default() {
    assert_eq!(holding().ping([0; 8]), [PING, PING]);
    let mut server = Server::new(|_| {});
    assert!((0..20).all(|_| server.ping(BANDWIDTH) == [PING]));
}
