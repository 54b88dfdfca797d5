//! What Go's runtime gives etcd and its tools: signals and standard environment variables.

use crate::{DRYSTONE, can_unshare, stdout_of};
use drystone_process::{Process, Urls, awaited, skip};
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::{fs, thread};

fn ctl(endpoint: &str, words: &str) -> Command {
    let mut command = Command::new(DRYSTONE);
    command
        .env_clear()
        .args(["ctl", "--command-timeout=60s", "--endpoints", endpoint])
        .args(words.split(' '));
    command
}

fn serve(dir: &Path, variables: &[(&str, &str)]) -> (Process, Urls) {
    let urls = Urls::free();
    let mut server = Command::new(DRYSTONE);
    server.env_clear().envs(variables.iter().copied()).current_dir(dir).args(urls.flags());
    server.arg(format!("--initial-cluster=default={}", urls.peer));
    let mut server = Process::start(&mut server, &dir.join("log")).unwrap();
    server.wait_until(|| ctl(&urls.client, "put key value").output().unwrap().status.success());
    (server, urls)
}

/// Reports the test as skipped if this is false.
pub(crate) fn has_namespaces() -> bool {
    let works = can_unshare("-rmpf true");
    if !works {
        skip("unshare with user namespaces");
    }
    works
}

/// Drystone, in the process of a shell that has run `setup`.
pub(crate) fn after(setup: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.env_clear().args(["-ec", &format!(r#"{setup}; exec "$0" "$@""#), DRYSTONE]);
    shell
}

/// Like [`after`], with mounts that no other process sees.
pub(crate) fn with_private_mounts(setup: &str) -> Command {
    let mut command = Command::new("unshare");
    command.env_clear().args(["-rm", "sh"]).args(after(setup).get_args());
    command
}

#[test]
fn signals_end_a_command_that_is_the_first_process_of_a_container() {
    if !has_namespaces() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let (_server, urls) = serve(dir.path(), &[]);
    let watch = "watch key --rev=1";
    // `lock` handles the signal itself, and releases its key.
    for (words, signal, code) in [
        (watch, "TERM", 143),
        (watch, "INT", 130),
        (watch, "HUP", 129),
        (watch, "QUIT", 131),
        ("lock key", "TERM", 0),
    ] {
        let mut command = Command::new("unshare");
        command.args(["-rpf", "--kill-child", DRYSTONE]).args(ctl(&urls.client, words).get_args());
        let output = dir.path().join(code.to_string());
        let mut container =
            Process::start_with_output(&mut command, &output, &dir.path().join("errors")).unwrap();
        container.wait_until(|| fs::read_to_string(&output).unwrap().contains("key"));

        let first = stdout_of(Command::new("pgrep").arg(format!("-P{}", container.pid())));
        stdout_of(Command::new("kill").args(["-s", signal, first.trim()]));
        assert_eq!(container.wait_for_end().code(), Some(code), "{words}, {signal}");
    }
}

#[test]
fn gomemlimit_sizes_a_member_and_gomaxprocs_the_worker_threads() {
    let dir = tempfile::tempdir().unwrap();
    let (server, urls) = serve(dir.path(), &[("GOMEMLIMIT", "200MiB")]);
    awaited(|| {
        let log = server.log();
        if log.contains(r#""limit_bytes":209715200"#) { Ok(()) } else { Err(log) }
    });

    // A hard limit of that size would refuse to sort more than 50 MiB.
    let value = dir.path().join("value");
    fs::write(&value, vec![b'v'; 1_400_000]).unwrap();
    for n in 0..40 {
        let mut put = ctl(&urls.client, &format!("put large/{n}"));
        assert!(put.stdin(fs::File::open(&value).unwrap()).output().unwrap().status.success());
    }
    let words = "get large/ --prefix --sort-by=VALUE --command-timeout=60s";
    let sorted = ctl(&urls.client, words).output().unwrap();
    assert!(sorted.stdout.len() > 56_000_000, "{}", String::from_utf8_lossy(&sorted.stderr));

    // Unlike a member, the gateway has no threads besides its main thread, its logger and its workers.
    let own = Urls::free();
    let mut gateway = Command::new(DRYSTONE);
    gateway.env_clear().env("GOMAXPROCS", "1").args(["gateway", "start"]);
    gateway.args(["--endpoints", urls.client_address(), "--listen-addr", own.client_address()]);
    let mut gateway = Process::start(&mut gateway, &dir.path().join("gateway")).unwrap();
    gateway.wait_until(|| TcpStream::connect(own.client_address()).is_ok());
    let threads = format!("/proc/{}/task", gateway.pid());
    gateway.wait_until(|| fs::read_dir(&threads).unwrap().count() == 3);
}

#[test]
fn ctl_connects_through_https_proxy_or_directly_if_that_fails() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, urls) = serve(dir.path(), &[]);
    // This reaches the server too, but unlike 127.0.0.1 it is not exempt from proxies.
    let endpoint = urls.client_address().replace("127.0.0.1", "127.1");
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy = format!("http://{}", listener.local_addr().unwrap());
    let (requested, requests) = std::sync::mpsc::channel();
    thread::spawn(move || {
        let (client, _) = listener.accept().unwrap();
        drop(listener);
        let lines = BufReader::new(&client).lines().map(Result::unwrap);
        requested.send(Vec::from_iter(lines.take_while(|line| !line.is_empty()))).unwrap();
        (&client).write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
        let server = TcpStream::connect(urls.client_address()).unwrap();
        thread::scope(|scope| {
            scope.spawn(|| io::copy(&mut &client, &mut &server));
            scope.spawn(|| io::copy(&mut &server, &mut &client));
        });
    });
    let proxied_request = |exceptions| {
        let variables = [("HTTPS_PROXY", proxy.as_str()), ("NO_PROXY", exceptions)];
        assert_eq!(stdout_of(ctl(&endpoint, "get key").envs(variables)), "key\nvalue\n");
        requests.try_recv().ok().map(|mut lines| lines.remove(0))
    };

    assert_eq!(proxied_request("*"), None);
    assert_eq!(proxied_request(""), Some(format!("CONNECT {endpoint} HTTP/1.1")));
    assert_eq!(proxied_request(""), None, "the proxy is gone");
}

#[test]
fn a_local_time_is_refused_if_tz_cannot_be_loaded() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, urls) = serve(dir.path(), &[]);
    for words in ["diff key --from 00:00", "revert key --to 00:00"] {
        let output = ctl(&urls.client, words).env("TZ", "No/Where").output().unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(
            !output.status.success() && error.contains("TZ=No/Where cannot be loaded"),
            "{error}"
        );
    }
}

#[test]
fn a_name_has_the_addresses_of_all_its_lines_in_the_hosts_file() {
    if !has_namespaces() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let (_server, urls) = serve(dir.path(), &[]);
    fs::write(dir.path().join("hosts"), "127.0.0.2 member.test\n127.0.0.1 member.test\n").unwrap();
    let endpoint = urls.client.replace("127.0.0.1", "member.test");

    // Most images have no /etc/host.conf.
    let mut command = with_private_mounts("mount --bind hosts /etc/hosts");
    command.current_dir(dir.path()).env("RESOLV_HOST_CONF", "/dev/null");
    assert_eq!(stdout_of(command.args(ctl(&endpoint, "get key").get_args())), "key\nvalue\n");
}

#[test]
fn an_empty_tmpdir_does_not_mean_the_working_directory() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, urls) = serve(dir.path(), &[("ETCD_NATIVE_SNAPSHOT", "true")]);
    let snapshot = dir.path().join("s.db");
    stdout_of(ctl(&urls.client, "snapshot save").arg(&snapshot));

    // A native snapshot is unpacked to be read, and not even root can write to /proc.
    let mut status = Command::new(DRYSTONE);
    status.current_dir("/proc").args(["utl", "snapshot", "status"]).arg(snapshot);
    assert!(!status.env("TMPDIR", ".").output().unwrap().status.success());
    stdout_of(status.env("TMPDIR", ""));
}

#[test]
fn tools_raise_their_open_files_limit_but_not_that_of_their_children() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, urls) = serve(dir.path(), &[]);
    stdout_of(ctl(&urls.client, "snapshot save s.db").current_dir(dir.path()));
    let limited = |words: &str| {
        let mut command = after("ulimit -Sn 6");
        command.current_dir(dir.path()).args(words.split(' '));
        command
    };

    let endpoints = format!("--endpoints={}", urls.client);
    stdout_of(&mut limited("utl snapshot restore s.db --data-dir=a"));
    stdout_of(&mut limited("ctl snapshot restore s.db --data-dir=b"));
    stdout_of(&mut limited(&format!(
        "bench put {endpoints} --connections=8 --clients=8 --total=8"
    )));

    let mut lock = after("ulimit -Sn 64");
    lock.args(ctl(&urls.client, "lock name -- /bin/sh -c").get_args()).arg("ulimit -Sn");
    assert_eq!(stdout_of(&mut lock), "64\n");
}

#[test]
fn either_ssl_cert_variable_alone_replaces_all_system_cas() {
    let dir = tempfile::tempdir().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("https://{}", listener.local_addr().unwrap());

    for (name, no_cas) in [("SSL_CERT_FILE", Path::new("/dev/null")), ("SSL_CERT_DIR", dir.path())]
    {
        // `ctl` retries until its timeout, and then reports the last error.
        awaited(|| {
            let output = ctl(&endpoint, "get key --command-timeout=300ms")
                .env(name, no_cas)
                .output()
                .unwrap();
            let error = String::from_utf8(output.stderr).unwrap();
            error.contains("no trusted certificate authority was found").then_some(()).ok_or(error)
        });
    }
}

#[test]
#[cfg(target_os = "linux")]
fn core_dumps_are_off_unless_gotraceback_asks_for_them() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, urls) = serve(dir.path(), &[]);
    let allowed = "ulimit -Sc $(ulimit -Hc)";
    let core_limit = |limits: &str| {
        let line = limits.lines().find_map(|line| line.strip_prefix("Max core file size"));
        line.unwrap().split_whitespace().next().unwrap().to_owned()
    };
    let mut shell = Command::new("sh");
    let inherited =
        core_limit(&stdout_of(shell.args(["-c", &format!("{allowed}; cat /proc/self/limits")])));
    if inherited == "0" {
        return skip("a hard limit that allows core dumps");
    }

    for (traceback, expected) in [("all", "1"), ("crash", inherited.as_str())] {
        let own = Urls::free();
        let mut member = after(allowed);
        member.env("GOTRACEBACK", traceback).current_dir(&dir).args(own.flags());
        member.args([
            format!("--initial-cluster=default={}", own.peer),
            format!("--data-dir={traceback}"),
        ]);
        let mut member = Process::start(&mut member, &dir.path().join("member")).unwrap();
        member.wait_until(|| TcpStream::connect(own.client_address()).is_ok());
        let limits = fs::read_to_string(format!("/proc/{}/limits", member.pid())).unwrap();
        assert_eq!(core_limit(&limits), expected);
    }

    // `ctl` dumps no core either, but the programs that it runs may.
    let mut lock = after(allowed);
    lock.args(ctl(&urls.client, "lock name cat /proc/self/limits").get_args());
    assert_eq!(core_limit(&stdout_of(&mut lock)), inherited);

    let mut watch = after(allowed);
    watch.current_dir(&dir).args(ctl(&urls.client, "watch key --rev=1").get_args());
    let output = dir.path().join("events");
    let mut watch =
        Process::start_with_output(&mut watch, &output, &dir.path().join("errors")).unwrap();
    watch.wait_until(|| fs::read_to_string(&output).unwrap().contains("key"));
    assert!(!std::os::unix::process::ExitStatusExt::core_dumped(
        &watch.end(drystone_process::Signal::ABORT)
    ));
}
