use super::*;

const DELAY: Duration = Duration::from_millis(5);

fn listener() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

/// Both ends of a connection through a relay, which is dropped: the connection outlasts it.
fn ends() -> [TcpStream; 2] {
    let ((front, address), (server, target)) = (listener(), listener());
    let _relay = Relay::start(front, target, DELAY).unwrap();
    let ends = [TcpStream::connect(address).unwrap(), server.accept().unwrap().0];
    for end in &ends {
        end.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    }
    ends
}

fn rest(mut socket: &TcpStream) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    socket.read_to_end(&mut bytes).map(|_| bytes)
}

#[test]
fn an_answer_follows_a_half_close_and_neither_comes_early() {
    let [mut client, mut server] = ends();
    let begun = Instant::now();
    client.write_all(b"question").unwrap();
    client.shutdown(Shutdown::Write).unwrap();
    assert_eq!(rest(&server).unwrap(), b"question");
    server.write_all(b"answer").unwrap();
    drop(server);
    assert_eq!(rest(&client).unwrap(), b"answer");
    // A lower bound, which no load on the machine can break.
    assert!(begun.elapsed() >= 2 * DELAY);
}

#[test]
fn a_reset_of_either_side_arrives_as_a_reset() {
    for side in 0..2 {
        let mut ends = ends();
        ends.rotate_left(side);
        let [resetting, other] = ends;
        reset(&resetting);
        drop(resetting);
        assert_eq!(rest(&other).unwrap_err().kind(), ErrorKind::ConnectionReset);
    }
}

#[test]
fn a_side_that_does_not_read_stops_the_other_and_loses_nothing() {
    let [mut client, server] = ends();
    client.set_write_timeout(Some(Duration::from_millis(500))).unwrap();
    let block: Vec<u8> = (0..=250).cycle().take(251 * 1000).collect();
    let mut sent = Vec::new();
    while let Ok(count) = client.write(&block) {
        sent.extend_from_slice(&block[..count]);
        // The relay's 8 MiB, and the kernel's buffers of four sockets.
        assert!(sent.len() < 128 << 20, "nothing stops the writer");
    }
    drop(client);
    assert!(rest(&server).unwrap() == sent);
}

#[test]
fn a_delay_is_whole_milliseconds() {
    assert_eq!(parse_delay("20ms"), Ok(Duration::from_millis(20)));
    assert_eq!(parse_delay("0"), Ok(Duration::ZERO));
    for wrong in ["", "2s", "-1", "0.5ms", "201"] {
        assert!(parse_delay(wrong).unwrap_err().contains("such as 2ms"), "{wrong}");
    }
}
