//! The examples under `kill -9`.

use crate::group::{Group, ask};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::time::Duration;

/// The lines of a watch, after its confirmation.
fn watch(address: &str, words: &str) -> impl Iterator<Item = String> + use<> {
    for _ in 0..100 {
        let mut socket = TcpStream::connect(address).unwrap();
        socket.write_all(format!("watch {words}\n").as_bytes()).unwrap();
        let mut lines = BufReader::new(socket).lines().map(Result::unwrap);
        if lines.next().unwrap() == "watching" {
            // An idle watch gets an empty line every three seconds.
            let mut idle = 0;
            let is_awake = move |line: &String| {
                idle += usize::from(line.is_empty());
                idle < 30
            };
            return lines.take_while(is_awake).filter(|line| !line.is_empty());
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    panic!("{address} does not start the watch")
}

#[test]
fn the_store_keeps_keys_history_and_leases_through_kills() {
    let group = Group::new("the_store_keeps", |args| crate::store::run(args, None));
    let at = &group.at;
    let start = |n| Some(group.start(n));
    let put = |n: usize, key: usize| ask(&at[n], &format!("put k/{key} v{key}"));
    let mut members = [0, 1, 2].map(start);

    let long = ask(&at[0], "grant 600");
    ask(&at[0], &format!("put owned x {long}"));
    let mut revisions = Vec::from_iter((0..20).map(|key| put(0, key)));
    let leader = ask(&at[0], "leader").parse::<usize>().unwrap() - 1;
    let other = (leader + 1) % 3;
    let mut live = watch(&at[other], "k/249");

    // More than the others keep of their logs, so that the former leader needs a snapshot.
    members[leader] = None;
    revisions.extend((20..250).map(|key| put(other, key)));
    assert!(live.next().unwrap().ends_with(" PUT k/249 v249"));
    members[leader] = start(leader);
    let short = ask(&at[leader], "grant 8");
    ask(&at[leader], &format!("put session x {short}"));

    drop(members);
    let _members = [0, 1, 2].map(start);
    for (key, revision) in revisions.iter().enumerate() {
        assert_eq!(ask(&at[key % 3], &format!("get k/{key}")), format!("v{key} {revision}"));
    }

    // A retried put may appear twice.
    let mut history = watch(&at[leader], "k/ 1");
    for (key, revision) in revisions.iter().enumerate() {
        assert!(history.any(|line| line == format!("{revision} PUT k/{key} v{key}")));
    }

    assert!(watch(&at[leader], "session 1").any(|line| line.ends_with(" DELETE session")));
    assert_eq!(ask(&at[other], "get session"), "none");
    assert!(ask(&at[other], "get owned").starts_with("x "));
    let leader = ask(&at[0], "leader").parse::<usize>().unwrap() - 1;
    assert_eq!(ask(&at[leader], &format!("renew {long}")), "600");

    // Watchers that have gone must not use up the connections.
    (0..600).for_each(|_| _ = TcpStream::connect(&at[0]).unwrap().write_all(b"watch quiet\n"));
    assert_eq!(ask(&at[0], "get session"), "none");

    ask(&at[0], &format!("compact {}", revisions[100]));
    let canceled = Vec::from_iter(watch(&at[0], "k/ 1"));
    assert_eq!(canceled, [format!("error: history begins at revision {}", revisions[100])]);
}

#[test]
fn the_map_survives_the_kill_of_its_leader() {
    let group = Group::new("the_map_survives", crate::map::run);
    let at = &group.at;
    let start = |n| Some(group.start(n));
    let set = |n: usize, keys: std::ops::Range<usize>| {
        keys.for_each(|key| assert_eq!(ask(&at[n], &format!("set {key} value {key}")), "ok"));
    };
    let check = |n: usize| {
        (0..350)
            .for_each(|key| assert_eq!(ask(&at[n], &format!("get {key}")), format!("value {key}")))
    };
    let mut members = [0, 1, 2].map(start);
    set(0, 0..50);
    let leader = ask(&at[0], "leader").parse::<usize>().unwrap() - 1;
    members[leader] = None;
    // More than the others keep of their logs, so that it needs a snapshot.
    set((leader + 1) % 3, 50..350);
    members[leader] = start(leader);
    check(leader);
    set(leader, 350..351);
    drop(members);
    let _members = [0, 1, 2].map(start);
    check((leader + 2) % 3);
    assert_eq!(ask(&at[0], "get 350"), "value 350");
}
