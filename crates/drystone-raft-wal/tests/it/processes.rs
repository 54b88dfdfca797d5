//! The example under `kill -9`. Its members are this test, started again with [`ARGS`].

use std::io::{self, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

const ARGS: &str = "REPLICATED_MAP_ARGS";

/// Gets `SIGKILL` when it is dropped.
struct Member(Child);

impl Drop for Member {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

fn ask(address: &str, line: &str) -> String {
    for _ in 0..1_000 {
        let answer = TcpStream::connect(address).and_then(|mut socket| {
            socket.write_all(format!("{line}\n").as_bytes())?;
            io::read_to_string(socket)
        });
        match answer {
            Ok(answer) if !answer.starts_with("error") => return answer.trim_end().into(),
            _ => std::thread::sleep(Duration::from_millis(50)),
        }
    }
    panic!("{address} does not answer {line:?}")
}

#[test]
fn the_example_survives_the_kill_of_its_leader() {
    if let Ok(args) = std::env::var(ARGS) {
        let Err(error) = crate::example::run(&Vec::from_iter(args.lines().map(String::from)));
        panic!("{error}");
    }
    assert!(include_str!("../../examples/replicated_map.rs").lines().count() < 200);
    let dir = tempfile::tempdir().unwrap();
    // An address of loopback that other tests do not take ports from while a member is down.
    let at = [0; 3]
        .map(|_| TcpListener::bind("127.0.36.1:0").unwrap())
        .map(|it| it.local_addr().unwrap().to_string());
    let start = |n: usize| {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["processes::", "--nocapture"]).current_dir(&dir).stdout(Stdio::null());
        Some(Member(
            command.env(ARGS, format!("test\n{}\n{n}\n{}", n + 1, at.join("\n"))).spawn().unwrap(),
        ))
    };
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
