//! Three members of an example. They are the test itself, started again with [`ARGS`]. `drystone-rocks` uses this file too.

use std::io::{self, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

const ARGS: &str = "EXAMPLE_ARGS";

/// Gets `SIGKILL` when it is dropped.
pub(crate) struct Member(pub(crate) Child);

impl Drop for Member {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

pub(crate) fn ask(address: &str, line: &str) -> String {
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

pub(crate) struct Group {
    test: &'static str,
    pub(crate) dir: tempfile::TempDir,
    pub(crate) at: [String; 3],
}

impl Group {
    /// In a member's process, this runs the example instead of returning.
    pub(crate) fn new<E: std::fmt::Display>(
        test: &'static str,
        example: fn(&[String]) -> Result<std::convert::Infallible, E>,
    ) -> Self {
        if let Ok(args) = std::env::var(ARGS) {
            let Err(error) = example(&Vec::from_iter(args.lines().map(String::from)));
            panic!("{error}");
        }
        // An address of loopback that other tests do not take ports from while a member is down.
        let at = [0; 3]
            .map(|_| TcpListener::bind("127.0.36.1:0").unwrap())
            .map(|it| it.local_addr().unwrap().to_string());
        Self { test, dir: tempfile::tempdir().unwrap(), at }
    }

    /// Starts member `n + 1` in the directory `n`. `command` runs the test's program.
    pub(crate) fn start_with(&self, n: usize, mut command: Command) -> Member {
        command.args([self.test, "--include-ignored", "--nocapture"]);
        command.current_dir(&self.dir).stdout(Stdio::null());
        command.env(ARGS, format!("{}\n{}\n{n}\n{}", self.test, n + 1, self.at.join("\n")));
        Member(command.spawn().unwrap())
    }

    pub(crate) fn start(&self, n: usize) -> Member {
        self.start_with(n, Command::new(std::env::current_exe().unwrap()))
    }
}
