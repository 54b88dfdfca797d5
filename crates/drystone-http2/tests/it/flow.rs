//! Flow control in both directions.

use super::*;

proptest! {
    /// Each step extends the window of the connection or of a stream, or changes the setting.
    #[test]
    fn as_much_is_sent_as_the_windows_allow(steps in vec((0_u32..5, 1_u32..90_000), 1..40)) {
        let mut server = Server::new(|config| config.output_bytes_max = 20_000);
        let data = vec![7; 200_000];
        let (mut unsent, mut windows) = ([&data[..]; 3], [65_535_i64; 3]);
        let (mut shared, mut initial) = (65_535, 65_535);
        let mut new = vec![StreamId(1), StreamId(3), StreamId(5)];
        for stream in &new {
            server.receive(&frame(HEADERS, END_HEADERS | END_STREAM, stream.0, POST)).unwrap();
        }
        for (target, bytes) in steps {
            let (payload, bytes) = (bytes.to_be_bytes(), i64::from(bytes));
            server.receive(&match target {
                3 => {
                    shared += bytes;
                    frame(WINDOW_UPDATE, 0, 0, &payload)
                }
                4 => {
                    windows = windows.map(|window| window + bytes - initial);
                    initial = bytes;
                    frame(SETTINGS, 0, 0, &[&[0, 4][..], &payload].concat())
                }
                _ => {
                    windows[target as usize] += bytes;
                    frame(WINDOW_UPDATE, 0, 2 * target + 1, &payload)
                }
            }).unwrap();
            while let Some(stream) = new.pop().or_else(|| server.connection.next_writable()) {
                let n = stream.0 as usize / 2;
                let sent = server.connection.send_data(stream, unsent[n], true);
                unsent[n] = &unsent[n][sent..];
                (windows[n], shared) = (windows[n] - sent as i64, shared - sent as i64);
                prop_assert!(sent == 0 || (windows[n] >= 0 && shared >= 0));
                // Only the last frame may exceed the output limit.
                prop_assert!(sent < 20_000 + (16 << 10));
                let frames = Vec::from_iter(server.sent().into_iter().filter(|it| it.0 == DATA));
                prop_assert_eq!(frames.iter().map(|it| it.3.len()).sum::<usize>(), sent);
                prop_assert_eq!(frames.iter().any(|it| it.1 == END_STREAM), unsent[n].is_empty());
            }
            prop_assert!(shared == 0 || (0..3).all(|n| unsent[n].is_empty() || windows[n] <= 0));
        }
    }

    /// Whatever becomes of received data, and however much an unread stream holds.
    #[test]
    fn the_connections_window_never_stays_closed(
        held in 0_usize..16_383,
        steps in vec((0..5, 1_usize..16_384), 1..300),
    ) {
        const PADDED: u8 = 8;
        let mut server = Server::new(|config| config.connection_window_bytes = 65_535);
        server.open(1, POST).unwrap();
        for _ in 0..4 {
            server.receive(&frame(DATA, 0, 1, &vec![0; held])).unwrap();
        }
        let mut window = 65_535 - 4 * held;
        for (stream, (fate, bytes)) in (3..).step_by(2).zip(steps) {
            let bytes = bytes.min(window);
            window -= bytes;
            server.open(stream, POST).unwrap();
            if fate == 0 {
                server.connection.reset(StreamId(stream), ErrorCode::Cancel);
            }
            server.receive(&frame(DATA, PADDED, stream, &vec![0; bytes])).unwrap();
            match fate {
                1 => server.connection.release(StreamId(stream), bytes - 1),
                2 => server.connection.send_headers(StreamId(stream), &ok(), true),
                3 => _ = server.receive(&frame(RST_STREAM, 0, stream, &[0; 4])).unwrap(),
                _ => assert_eq!(server.open(stream, POST), None),
            }
            let updates = server.sent().into_iter().filter(|it| (it.0, it.2) == (WINDOW_UPDATE, 0));
            window += updates.map(|it| number(&it.3) as usize).sum::<usize>();
            let free = 65_535 - 4 * held;
            prop_assert!((free / 2..=free).contains(&window), "{} of {}", window, free);
        }
    }
}

proptest! {
    /// The client sends all that it may. Each step narrows the windows, or lifts that.
    #[test]
    fn only_widened_streams_go_on_while_windows_are_narrow(
        steps in vec((any::<bool>(), 0_u32..4), 1..12),
    ) {
        const WIDE: i64 = 65_535;
        let mut server = Server::new(|config| config.stream_window_bytes = 65_535);
        let (mut initial, mut credit, mut widened) = (WIDE, [0_i64; 3], [false; 3]);
        (0..3).for_each(|n| drop(server.open(2 * n + 1, POST).unwrap()));
        for (narrow, widen) in steps {
            server.connection.narrow_windows(narrow);
            server.connection.widen_window(StreamId(2 * widen + 1));
            widened.iter_mut().skip(widen as usize).take(1).for_each(|it| *it = true);
            let mut sent = [0; 3];
            for n in (0..3).cycle().take(60) {
                for (kind, _, stream, payload) in server.sent() {
                    match (kind, stream) {
                        (SETTINGS, _) => initial = number(&payload[2..]).into(),
                        (WINDOW_UPDATE, 0) => {}
                        (WINDOW_UPDATE, _) => {
                            credit[stream as usize / 2] += i64::from(number(&payload));
                        }
                        other => prop_assert!(false, "{other:?}"),
                    }
                }
                let bytes = (initial + credit[n]).clamp(0, 16 << 10);
                (credit[n], sent[n]) = (credit[n] - bytes, sent[n] + bytes);
                let (stream, bytes) = ([1, 3, 5][n], usize::try_from(bytes).unwrap());
                server.receive(&frame(DATA, 0, stream, &vec![0; bytes])).unwrap();
                server.connection.release(StreamId(stream), bytes);
            }
            for (sent, widened) in sent.into_iter().zip(widened) {
                let expected = if narrow && !widened { 0..=1_024 } else { 3 * WIDE..=i64::MAX };
                prop_assert!(expected.contains(&sent), "{sent}");
            }
        }
    }
}

#[test]
fn data_beyond_a_window_is_refused() {
    let data = frame(DATA, 0, 1, &[0; 16 << 10]);
    let fourth = |mut server: Server| {
        server.open(1, POST).unwrap();
        (0..3).for_each(|_| assert!(matches!(server.receive(&data), Ok(Event::Data { .. }))));
        server.receive(&data).map_err(|error| error.code)
    };
    assert_eq!(fourth(Server::new(|it| it.stream_window_bytes = 0)), Ok(Event::Reset(StreamId(1))));
    assert_eq!(
        fourth(Server::new(|it| it.connection_window_bytes = 0)),
        Err(ErrorCode::FlowControl)
    );
}

#[test]
fn a_client_that_reads_no_answers_is_not_read() {
    let mut server = Server::new(|_| {});
    let ping = frame(PING, 0, 0, &[0; 8]);
    (0..10_000).for_each(|_| drop(server.receive(&ping)));
    assert!(!server.connection.wants_input());
    assert_eq!(server.sent().len(), 10_000);
    assert!(server.connection.wants_input());
}

#[test]
fn a_stream_can_wait_for_its_window_without_data() {
    let mut server = Server::new(|_| {});
    server.receive(&frame(SETTINGS, 0, 0, &[0, 4, 0, 0, 0, 0])).unwrap();
    server.open(1, POST).unwrap();
    assert!(server.connection.wait_for_window(StreamId(1)));
    assert_eq!(server.connection.next_writable(), None);
    server.receive(&frame(WINDOW_UPDATE, 0, 1, &[0, 0, 0, 1])).unwrap();
    assert_eq!(server.connection.next_writable(), Some(StreamId(1)));
    assert!(!server.connection.wait_for_window(StreamId(1)));
}

proptest! {
    /// Each step sends some data, and then the socket takes some of the output.
    #[test]
    fn shared_payloads_give_the_same_output_as_copies(steps in vec((0..25_000_usize, 0..30_000_usize), 1..8)) {
        let data = bytes::Bytes::from_iter((0..=250).cycle().take(25_000));
        let [mut copying, mut sharing] = [(); 2].map(|()| {
            let mut server = Server::new(|config| config.output_bytes_max = 40_000);
            server.open(1, POST).unwrap();
            server.connection
        });

        for (length, written) in steps {
            let sent = sharing.send_shared(StreamId(1), &data.slice(..length), false);
            prop_assert_eq!(sent, copying.send_data(StreamId(1), &data[..length], false));
            prop_assert!(sent < 8 << 10 || sharing.output_slices().any(|it| it.as_ptr() == data.as_ptr()));

            copying.consume_output(written);
            sharing.consume_output(written);
            let slices = Vec::from_iter(sharing.output_slices());
            prop_assert!(slices.concat() == copying.output());
            prop_assert_eq!(sharing.output(), slices.first().copied().unwrap_or_default());
            prop_assert_eq!(sharing.output_bytes(), copying.output().len());
        }
    }
}
