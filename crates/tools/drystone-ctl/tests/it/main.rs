//! Whole command lines: here those that are refused before anything is sent, in the modules those
//! that talk to a server in memory.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::io::{Cursor, Write};
use std::sync::{Arc, Mutex};

use drystone_ctl::{Exit, Io, run};

mod auth;
mod check;
mod connections;
mod downgrade;
mod fake;
mod mirror;
mod snapshot;
mod tenancy;

/// Collects the written bytes.
#[derive(Clone, Default)]
struct Sink(Arc<Mutex<Vec<u8>>>);

impl Write for Sink {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }
    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl Sink {
    fn text(&self) -> String {
        String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
    }
}

struct Case<'a> {
    args: &'a [&'a str],
    env: &'a [(&'a str, &'a str)],
    stdin: &'a str,
}

/// Exit code, standard output, standard error.
async fn ran(case: Case<'_>) -> (u8, String, String) {
    let (out, err) = (Sink::default(), Sink::default());
    let mut io = Io {
        stdin: Box::new(Cursor::new(case.stdin.as_bytes().to_vec())),
        stdout: Box::new(out.clone()),
        stderr: Box::new(err.clone()),
        env: case.env.iter().map(|&(k, v)| (k.to_owned(), v.to_owned())).collect(),
    };
    let exit = run("etcdctl", case.args.iter().map(Into::into), &mut io).await;
    (exit.0, out.text(), err.text())
}

async fn line(args: &str) -> (u8, String, String) {
    let args: Vec<&str> = args.split_whitespace().collect();
    ran(Case { args: &args, env: &[], stdin: "" }).await
}

/// Checks a command line that fails before it sends anything: its exit code and standard error.
async fn check(args: &str, code: u8, stderr: &str) {
    assert_eq!(line(args).await, (code, String::new(), stderr.to_owned()), "{args}");
}

#[tokio::test]
async fn arguments_that_are_refused() {
    for (args, message) in [
        ("put", "put command needs 1 argument and input from stdin or 2 arguments"),
        ("put k", "put command needs 1 argument and input from stdin or 2 arguments"),
        ("put k v --ignore-value", "put command needs only 1 argument when 'ignore-value' is set"),
        (
            "put k v --lease zz",
            "bad lease ID (strconv.ParseInt: parsing \"zz\": invalid syntax), expecting ID in Hex",
        ),
        ("get", "get command needs one argument as key and an optional argument as range_end"),
        (
            "get k --prefix --from-key",
            "`--prefix` and `--from-key` cannot be set at the same time, choose one",
        ),
        (
            "get k e --prefix",
            "too many arguments, only accept one argument when `--prefix` or `--from-key` is set",
        ),
        (
            "get k --keys-only --count-only",
            "`--keys-only` and `--count-only` cannot be set at the same time, choose one",
        ),
        ("get k --count-only", "--count-only is only for `--write-out=fields`"),
        ("get k --print-value-only -w json", "print-value-only is only for `--write-out=simple`"),
        ("del", "del command needs one argument as key and an optional argument as range_end"),
        (
            "del a b c",
            "del command needs one argument as key and an optional argument as range_end",
        ),
        ("compaction", "compaction command needs 1 argument"),
        ("alarm list x", "alarm list command accepts no arguments"),
        ("alarm disarm x", "alarm disarm command accepts no arguments"),
        ("txn x", "txn command does not accept argument"),
        ("auth enable x", "auth enable command does not accept any arguments"),
        ("auth status x", "auth status command does not accept any arguments"),
        ("user add", "user add command requires user name as its argument"),
        ("user passwd a b", "user passwd command requires user name as its argument"),
        ("user list x", "user list command requires no arguments"),
        (
            "user grant-role a",
            "user grant command requires user name and role name as its argument",
        ),
        ("user revoke-role a", "user revoke-role requires user name and role name as its argument"),
        ("role get", "role get command requires role name as its argument"),
        ("role list x", "role list command requires no arguments"),
        (
            "role grant-permission r read",
            "role grant command requires role name, permission type, and key [endkey] as its \
             argument",
        ),
        ("role grant-permission r look k", "invalid permission type: look"),
        (
            "role grant-permission r read k --prefix --from-key",
            "--from-key and --prefix flags are mutually exclusive",
        ),
        (
            "role grant-permission r READ k e --prefix",
            "unexpected endkey argument with --prefix flag",
        ),
        (
            "role revoke-permission r k e --from-key",
            "unexpected endkey argument with --from-key flag",
        ),
        (
            "role revoke-permission r",
            "role revoke-permission command requires role name and key [endkey] as its argument",
        ),
        ("downgrade validate", "TARGET_VERSION not provided"),
        ("downgrade enable 3.6 3.5", "too many arguments"),
        ("make-mirror", "make-mirror takes one destination argument"),
        (
            "make-mirror x --dest-prefix a --no-dest-prefix",
            "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one",
        ),
        ("watch", "bad number of arguments"),
        ("watch k --", "bad number of arguments (found separator --, but no commands)"),
        ("lease grant", "lease grant command needs TTL argument"),
        ("lease grant x", "bad TTL (strconv.ParseInt: parsing \"x\": invalid syntax)"),
        ("lease revoke", "lease revoke command needs 1 argument"),
        (
            "lease revoke xyz",
            "bad lease ID arg (strconv.ParseInt: parsing \"xyz\": invalid syntax), \
             expecting ID in Hex",
        ),
        ("lease timetolive", "lease timetolive command needs lease ID as argument"),
        ("lease keep-alive", "lease keep-alive command needs lease ID as argument"),
        ("get k --cert=", "empty string is passed to --cert option"),
        ("get k --cert /x", "KeyFile and CertFile must both be present[key: , cert: /x]"),
    ] {
        check(args, 128, &format!("Error: {message}\n")).await;
    }
}

#[tokio::test]
async fn other_codes() {
    check("compaction x", 1, "Error: strconv.ParseInt: parsing \"x\": invalid syntax\n").await;
    for args in ["get k -w xml", "put k v -w JSON", "member list -w x", "compaction 3 -w x"] {
        check(args, 4, "Error: unsupported output format\n").await;
    }
    for args in ["put k v -w table", "lease list -w table", "txn -w table"] {
        check(args, 4, "Error: table not supported as output format\n").await;
    }
    for args in ["endpoint status -w protobuf", "endpoint health -w protobuf"] {
        check(args, 4, "Error: protobuf not supported as output format\n").await;
    }
    check("get k --consistency x", 4, "Error: unknown consistency flag \"x\"\n").await;
    check("member list --consistency x", 4, "Error: unknown consistency flag \"x\"\n").await;
    check("check perf --load z", 4, "Error: unknown load option z\n").await;
    check("check datascale --load S", 4, "Error: unknown load option S\n").await;
    check("get k --order up", 4, "Error: bad sort order up\n").await;
    check("get k --sort-by foo", 4, "Error: bad sort target foo\n").await;
    check(
        "get k --min-mod-rev 12 --max-mod-rev 11",
        4,
        "Error: getMinModRev(=12) > getMaxModRev(=11)\n",
    )
    .await;
    check("get k --endpoints=", 2, "Error: etcdclient: no available endpoints\n").await;
    let (code, _, err) = line("get k --cacert /x").await;
    let missing = "Error: cannot read /x: No such file or directory (os error 2)\n";
    assert_eq!((code, err.as_str()), (2, missing));
}

#[tokio::test]
async fn flags_that_are_refused() {
    for (args, message) in [
        ("get k --bad", "unknown flag: --bad"),
        ("get k --pre", "unknown flag: --pre"),
        ("get -v", "unknown shorthand flag: 'v' in -v"),
        ("--version", "unknown flag: --version"),
        (
            "get k --command-timeout 1",
            "invalid argument \"1\" for \"--command-timeout\" flag: \
             time: missing unit in duration \"1\"",
        ),
        ("completion csh", "invalid argument \"csh\" for \"etcdctl completion\""),
    ] {
        let (code, out, err) = line(args).await;
        assert_eq!((code, out.as_str()), (1, ""), "{args}");
        assert!(err.starts_with(&format!("Error: {message}\nUsage: ")), "{args}: {err}");
    }
}

#[tokio::test]
async fn commands_that_do_not_exist() {
    check(
        "foo",
        1,
        "Error: unknown command \"foo\" for \"etcdctl\"\nRun 'etcdctl --help' for usage.\n",
    )
    .await;
    check(
        "gte x",
        1,
        "Error: unknown command \"gte\" for \"etcdctl\"\n\nDid you mean this?\n\tget\n\n\
         Run 'etcdctl --help' for usage.\n",
    )
    .await;
}

#[tokio::test]
async fn an_unknown_subcommand_fails_in_every_group() {
    let (code, out, err) = line("member canstop m1").await;
    assert_eq!((code, out.as_str()), (1, ""));
    assert_eq!(
        err,
        "Error: unknown command \"canstop\" for \"etcdctl member\"\n\nDid you mean this?\n\tcan-stop\n\n\
         Run 'etcdctl member --help' for usage.\n"
    );

    let root = drystone_ctl::describe("ctl");
    for group in root.get_subcommands().filter(|it| it.has_subcommands()) {
        for args in ["{} nonsense", "{} -- nonsense", "help {} nonsense"]
            .map(|it| it.replace("{}", group.get_name()))
        {
            let (code, _, err) = line(&args).await;
            assert!(code == 1 && err.contains("unknown command \"nonsense\""), "{args}: {err}");
        }
    }
}

#[tokio::test]
async fn help_goes_to_standard_output() {
    for args in ["", "lease", "help", "help get", "get --help", "-h", "mem -h", "get k -h"] {
        let (code, out, err) = line(args).await;
        assert_eq!((code, err.as_str()), (0, ""), "{args}");
        assert!(out.contains("Usage: "), "{args}: {out}");
    }
    let (code, out, _) = line("version").await;
    assert_eq!(code, 0);
    assert!(out.starts_with("etcdctl version: 3.7.5\nAPI version: 3.7\n"), "{out}");
    // These ignore formats, endpoints and the environment.
    assert_eq!(line("version -w x --endpoints=").await.0, 0);
    assert!(line("options").await.1.contains("--endpoints"));
    let (code, out, err) = line("completion bash -w x").await;
    assert_eq!((code, err.as_str()), (0, ""));
    assert!(out.contains("complete -F _etcdctl"), "{out}");
}

#[tokio::test]
async fn only_the_help_of_a_command_itself_has_its_details_and_examples() {
    let txn = line("txn --help").await.1;
    assert!(txn.contains("TARGET(\"KEY\") OPERATOR \"VALUE\""), "{txn}");
    assert!(txn.contains("\nExamples:\n") && txn.contains("\n  etcdctl txn "), "{txn}");

    let list = line("--help").await.1;
    assert!(!list.contains("OPERATOR") && !list.contains("Examples:"), "{list}");
}

#[tokio::test]
async fn environment() {
    let get = |env: &'static [(&'static str, &'static str)], args: &'static [&'static str]| {
        ran(Case { args, env, stdin: "" })
    };
    // It is applied: the format is checked before anything is sent.
    let (code, _, err) = get(&[("ETCDCTL_WRITE_OUT", "xml")], &["get", "k"]).await;
    assert_eq!((code, err.as_str()), (4, "Error: unsupported output format\n"));
    // An empty variable counts as unset, and ETCDCTL_API is accepted.
    let env = &[("ETCDCTL_WRITE_OUT", ""), ("ETCDCTL_API", "3")];
    let (code, _, err) = get(env, &["get", "k", "--endpoints="]).await;
    assert_eq!((code, err.as_str()), (2, "Error: etcdclient: no available endpoints\n"));
    // A flag overrides its variable.
    let (code, _, err) = get(&[("ETCDCTL_ENDPOINTS", "a:1")], &["get", "k", "--endpoints="]).await;
    assert_eq!((code, err.as_str()), (2, "Error: etcdclient: no available endpoints\n"));
    // Unknown or invalid: a warning, and the command continues.
    let env = &[("ETCDCTL_FOO", "1"), ("ETCDCTL_DIAL_TIMEOUT", "abc")];
    let (code, _, err) = get(env, &["get", "k", "--endpoints="]).await;
    assert_eq!((code, err.lines().count()), (2, 3));
    assert!(err.contains("unrecognized environment variable"), "{err}");
    // The value could be a password.
    assert!(err.contains(r#""ETCDCTL_FOO""#), "{err}");
    // Only watch knows the variables of watch.
    let env = &[("ETCDCTL_WATCH_KEY", "k")];
    let (_, _, err) = get(env, &["watch", "--endpoints="]).await;
    assert_eq!(err, "Error: etcdclient: no available endpoints\n");
}

#[tokio::test]
async fn an_endpoint_without_a_response() {
    // Accepts connections, but never answers.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap();
    let args = format!("--endpoints {address} --command-timeout 50ms");
    check(&format!("get k {args}"), 1, "Error: context deadline exceeded\n").await;
    let (code, out, err) = line(&format!("endpoint status -w json {args}")).await;
    assert_eq!((code, out.as_str()), (1, "null\n"));
    assert_eq!(
        err,
        format!("Failed to get the status of endpoint {address} (context deadline exceeded)\n")
    );
    check(
        &format!("endpoint health {args}"),
        1,
        &format!(
            "{address} is unhealthy: failed to commit proposal: context deadline exceeded\n\
             Error: unhealthy cluster\n"
        ),
    )
    .await;
}

#[tokio::test]
async fn transactions_that_end_early() {
    let txn = |stdin: &'static str| ran(Case { args: &["txn"], env: &[], stdin });
    let expected = "Error: EOF: the transaction is incomplete. Each of its three sections (compares, success \
             requests and failure requests) must end with an empty line\n";
    for stdin in ["", "mod(\"k\") > \"0\"\n", "\n\nput k v\n", "\n\nput k v"] {
        let (code, _, err) = txn(stdin).await;
        assert_eq!((code, err.as_str()), (3, expected), "{stdin:?}");
    }
    let interactive = Case { args: &["txn", "-i"], env: &[], stdin: "\n" };
    let (_, out, _) = ran(interactive).await;
    assert_eq!(out, "compares:\nsuccess requests (get, put, del):\n");
}

#[tokio::test]
async fn conversations() {
    let output = |stdin: &'static str| ran(Case { args: &["watch", "-i"], env: &[], stdin });
    let (code, out, err) = output("\nfoo\nwatch\n").await;
    assert_eq!((code, out.as_str()), (3, ""));
    assert_eq!(
        err,
        "Invalid command:  (watch and progress supported)\n\
         Invalid command foo (only support watch)\n\
         Invalid command watch (command type or key is not provided)\n\
         Error: error reading watch request line: EOF\n"
    );
    let (code, _, err) = output("watch --bad k\n").await;
    assert_eq!((code, err.as_str()), (128, "Error: unknown flag: --bad\n"));
    let (_, _, err) = output("watch a b --prefix\n").await;
    assert!(
        err.starts_with(
            "Invalid command watch a b --prefix (`range_end` and `--prefix` are mutually exclusive)\n"
        ),
        "{err}"
    );
}

#[test]
fn codes_reach_the_shell() {
    let codes = [Exit::SUCCESS, Exit::BAD_ARGUMENTS].map(std::process::ExitCode::from);
    assert_eq!(
        format!("{codes:?}"),
        "[ExitCode(unix_exit_status(0)), ExitCode(unix_exit_status(128))]"
    );
}

#[tokio::test]
async fn debug_output_and_warnings_show_no_password_or_token() {
    for (args, env) in [
        (&["--user=alice:hunter2"][..], &[][..]),
        (&["--user=alice", "--password=hunter2"], &[]),
        (&["--user=alice", "--auth-jwt-token=hunter2"], &[]),
        (&[], &[("ETCDCTL_USER", "alice:hunter2")]),
        (
            &[],
            &[
                ("ETCDCTL_USER", "alice"),
                ("ETCDCTL_PASSWORD", "hunter2"),
                ("ETCDCTL_PASS", "hunter2"),
            ],
        ),
    ] {
        let args = [&["get", "k", "--endpoints=", "--debug"], args].concat();
        let (_, out, err) = ran(Case { args: &args, env, stdin: "" }).await;
        assert!(err.contains("ETCDCTL_USER=alice") && !(out + &err).contains("hunter2"), "{err}");
    }
}
