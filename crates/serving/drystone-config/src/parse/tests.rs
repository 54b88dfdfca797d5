use super::*;

fn run(args: &[&str], environment: &[(&str, &str)]) -> Result<(Config, Vec<Note>), UsageError> {
    let args = args.iter().map(|arg| (*arg).to_owned());
    let environment = environment.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
    match parse_process(args, environment)? {
        Invocation::Run(settings) => Ok((settings.config, settings.notes)),
        Invocation::Print(text) => panic!("unexpected text {text}"),
    }
}

fn refusal(args: &[&str]) -> (String, u8) {
    let error = run(args, &[]).unwrap_err();
    (error.message, error.code)
}

#[test]
fn no_flag_is_needed() {
    let (config, _) = run(&[], &[]).unwrap();
    assert_eq!(config.name, "default");
    assert_eq!(config.data_dir, PathBuf::from("default.etcd"));
    assert_eq!(
        config.initial_cluster,
        [("default".to_owned(), vec!["http://localhost:2380".to_owned()])]
    );
    assert_eq!(config.request_timeout(), Duration::from_secs(7));
    assert_eq!(config.lease_ttl_seconds_min(), 2);
    assert_eq!(config.quota_backend_bytes, QUOTA_BYTES_DEFAULT);
    assert_eq!(config.auto_compaction, AutoCompaction::Off);
}

#[test]
fn all_spellings_of_gos_flag_package_are_accepted() {
    for args in [
        ["-name", "a"].as_slice(),
        &["--name", "a"],
        &["-name=a"],
        &["--name=a"],
        &["--name=b", "--name=a"],
    ] {
        assert_eq!(run(args, &[]).unwrap().0.name, "a", "{args:?}");
    }
    let (config, _) = run(&["--quota-backend-bytes", "-1"], &[]).unwrap();
    assert_eq!(config.quota_backend_bytes, -1);
    let (config, _) = run(&["--max-txn-ops=0x10"], &[]).unwrap();
    assert_eq!(config.max_txn_ops, 16);
}

#[test]
fn a_boolean_takes_no_separate_argument() {
    let (message, code) = refusal(&["--initial-election-tick-advance", "false"]);
    assert_eq!(message, r#""false" is not a valid flag"#);
    assert_eq!(code, 1);
    let (config, _) = run(&["--initial-election-tick-advance=false"], &[]).unwrap();
    assert!(!config.initial_election_tick_advance);
}

#[test]
fn errors_name_the_flag_the_value_and_the_valid_values() {
    for (args, message) in [
        (["--frob"].as_slice(), "flag provided but not defined: -frob"),
        (
            &["--election-timeout=abc"],
            r#"invalid value "abc" for flag -election-timeout: parse error"#,
        ),
        (
            &["-max-txn-ops", "99999999999999999999"],
            r#"invalid value "99999999999999999999" for flag -max-txn-ops: value out of range"#,
        ),
        (&["--pre-vote=x"], r#"invalid boolean value "x" for -pre-vote: parse error"#),
        (&["--name"], "flag needs an argument: -name"),
        (&["---name"], "bad flag syntax: ---name"),
        (&["--=x"], "bad flag syntax: --=x"),
        (
            &["--listen-peer-urls=a"],
            "invalid value \"a\" for flag -listen-peer-urls: URL scheme must be http, https, unix, \
             or unixs: a",
        ),
        (
            &["--feature-gates=Frob=true"],
            "invalid value \"Frob=true\" for flag -feature-gates: unrecognized feature gate: Frob",
        ),
        (
            &["--v2-deprecation=x"],
            r#"invalid value "x" for flag -v2-deprecation: invalid value "x""#,
        ),
    ] {
        assert_eq!(refusal(args), (message.to_owned(), 2));
    }
    for arg in ["x", "-"] {
        assert_eq!(refusal(&[arg]), (format!("{arg:?} is not a valid flag"), 1));
    }
    assert_eq!(refusal(&["--", "x"]).0, r#""x" is not a valid flag"#);
    let error = run(&["--initial-cluster-state=old"], &[]).unwrap_err();
    assert_eq!(
        error.to_string(),
        "invalid value \"old\" for flag -initial-cluster-state: invalid value\n\
         -initial-cluster-state takes one of new, existing"
    );
}

#[test]
fn variables_set_flags_and_conflict_with_the_same_flag() {
    let (config, _) =
        run(&[], &[("ETCD_NAME", "a"), ("ETCD_DATA_DIR", ""), ("HOME", "/x")]).unwrap();
    assert_eq!(config.name, "a");
    let error = run(&["--name=a"], &[("ETCD_NAME", "a")]).unwrap_err();
    assert_eq!(
        error.to_string(),
        "conflicting environment variable is shadowed by corresponding command-line flag (either \
         unset environment variable or disable flag)) (ETCD_NAME)"
    );
    let error = run(&[], &[("ETCD_ELECTION_TIMEOUT", "abc")]).unwrap_err();
    assert!(error.message.starts_with(r#"invalid value "abc" for ETCD_ELECTION_TIMEOUT"#));
    assert_eq!(error.code, 1);
    let (_, notes) = run(&[], &[("ETCD_FROB", "1"), ("ETCD_VERSION", "3")]).unwrap();
    let unknown = Note::warn("unrecognized environment variable");
    assert!(notes.contains(&unknown.with("environment-variable", "ETCD_FROB")), "{notes:?}");
    let special = Note::warn("cannot set special environment variable");
    assert!(notes.contains(&special.with("key", "ETCD_VERSION")), "{notes:?}");
}

#[test]
fn unsupported_flags_are_refused_and_flags_without_effect_are_reported() {
    let (message, code) = refusal(&["--enable-v2"]);
    assert!(message.starts_with("--enable-v2=true is not supported: "), "{message}");
    assert_eq!(code, 2, "etcd does not know the flag");
    for arg in ["--backend-batch-limit=5", "--backend-bbolt-freelist-type=array"] {
        let (_, notes) = run(&[arg], &[]).unwrap();
        let expected = format!("{arg} has no effect");
        assert!(notes.iter().any(|note| note.message.contains(&expected)), "{notes:?}");
    }
    let (config, _) = run(&["--experimental-watch-progress-notify-interval=5s"], &[]).unwrap();
    assert_eq!(config.watch_progress_interval, Duration::from_secs(5));
}

#[test]
fn corruption_checks_are_enabled_unless_disabled() {
    let (config, _) = run(&[], &[]).unwrap();
    assert!(config.initial_corrupt_check && config.compact_hash_check);
    let (config, _) = run(&["--feature-gates=InitialCorruptCheck=false"], &[]).unwrap();
    assert!(!config.initial_corrupt_check && config.compact_hash_check);
    let (config, _) = run(&["--experimental-initial-corrupt-check=false"], &[]).unwrap();
    assert!(!config.initial_corrupt_check);
    let both = ["--experimental-initial-corrupt-check", "--feature-gates=InitialCorruptCheck=true"];
    let (message, _) = refusal(&both);
    assert!(message.starts_with("cannot specify both flags: "), "{message}");
    let gates = "--feature-gates=LeaseCheckpointPersist=true,LeaseCheckpoint=false";
    assert_eq!(
        refusal(&[gates]).0,
        "enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint"
    );
    for (given, written) in [("0", "0s"), ("-1m", "-1m0s")] {
        assert_eq!(
            refusal(&[&format!("--compact-hash-check-time={given}")]).0,
            format!("--compact-hash-check-time must be >0 (set to {written})")
        );
    }
}

#[test]
fn times_are_checked() {
    assert_eq!(
        refusal(&["--heartbeat-interval=0"]).0,
        "--heartbeat-interval must be >0 (set to 0ms)"
    );
    assert_eq!(
        refusal(&["--election-timeout=400"]).0,
        "--election-timeout[400ms] should be at least as 5 times as --heartbeat-interval[100ms]"
    );
    assert!(refusal(&["--election-timeout=60000"]).0.contains("is too long"));
}

#[test]
fn compaction_retention_reads_as_in_etcd() {
    let retention = |mode: &str, text: &str| {
        let mode = format!("--auto-compaction-mode={mode}");
        let text = format!("--auto-compaction-retention={text}");
        run(&[&mode, &text], &[]).map(|(config, _)| config.auto_compaction)
    };
    assert_eq!(retention("periodic", "0"), Ok(AutoCompaction::Off));
    assert_eq!(retention("periodic", "1"), Ok(AutoCompaction::Periodic(Duration::from_secs(3600))));
    assert_eq!(
        retention("periodic", "30m"),
        Ok(AutoCompaction::Periodic(Duration::from_secs(1800)))
    );
    assert_eq!(retention("revision", "1000"), Ok(AutoCompaction::Revisions(1000)));
    assert_eq!(retention("revision", "1e+06"), Ok(AutoCompaction::Revisions(1_000_000)));
    let nanoseconds = AutoCompaction::Revisions(300_000_000_000);
    assert_eq!(retention("revision", "5m"), Ok(nanoseconds), "as etcd reads it");
    for text in ["-1h", "-1", "x"] {
        assert!(retention("revision", text).is_err());
        assert!(retention("periodic", text).is_err(), "etcd 3.7.1 takes -1h and spins");
    }
    assert!(retention("hourly", "1").is_err());
}

#[test]
fn help_and_version_are_printed() {
    for (arg, text) in [("--help", "--initial-cluster"), ("--version", "etcd Version: 3.7")] {
        match parse_process([arg.to_owned()], []).unwrap() {
            Invocation::Print(printed) => assert!(printed.stdout.contains(text)),
            Invocation::Run(_) => panic!("{arg} must not start a server"),
        }
    }
}

#[test]
fn checks_return_etcds_errors() {
    for (args, message) in [
        (
            ["--listen-peer-urls=http://a.b:1"].as_slice(),
            "expected IP in URL for binding (http://a.b:1)",
        ),
        (
            &["--listen-client-urls=http://:1", "--advertise-client-urls=http://a:1"],
            "expected IP in URL for binding (http://:1)",
        ),
        (
            &["--initial-advertise-peer-urls=http://:1"],
            "--initial-advertise-peer-urls \"http://:1\" must be \"host:port\" (unexpected empty \
             host (http://:1))",
        ),
        (
            &["--advertise-client-urls=http://:1"],
            "--advertise-client-urls \"http://:1\" must be in the format \"host:port\", \
             \"unix:/path/to/socket\" or \"unixs:/path/to/socket\" (unexpected empty host \
             (http://:1))",
        ),
        (
            &["--discovery-srv=a", "--initial-cluster=default=http://localhost:2380"],
            "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", \
             \"discovery-endpoints\" or \"discovery-srv\"",
        ),
        (&["--discovery-token=a"], "both --discovery-token and --discovery-endpoints must be set"),
        (
            &["--discovery-token=a", "--discovery-endpoints=http://a:1,"],
            "--discovery-endpoints must not contain empty endpoints",
        ),
        (
            &[
                "--discovery-token=a",
                "--discovery-endpoints=http://a:1",
                "--discovery-request-timeout=0",
            ],
            "--discovery-request-timeout must be >0 (set to 0s)",
        ),
        (
            &["--discovery-token=a", "--discovery-endpoints=http://a:1", "--discovery-cert=/x"],
            "KeyFile and CertFile must both be present[key: , cert: /x]",
        ),
        (
            &["--listen-client-urls=http://127.0.0.1:1"],
            "--advertise-client-urls is required when --listen-client-urls is set explicitly",
        ),
        (&["--auto-compaction-mode="], "undefined auto-compaction-mode"),
        (&["--auto-compaction-mode=x"], "unknown auto-compaction-mode \"x\""),
        (&["--logger=capnslog"], "--logger=capnslog is removed in v3.5"),
        (&["--logger=x"], "unknown logger option \"x\""),
        (&["--log-format=x"], "unknown log format: x, supported values json, console"),
        (&["--log-outputs=default,stderr"], "multi logoutput for \"default\" is not supported yet"),
        (
            &["--discovery-fallback=proxy"],
            "v2 proxy is deprecated, and --discovery-fallback can't be configured as \"proxy\"",
        ),
        (
            &["--enable-distributed-tracing", "--distributed-tracing-sampling-rate=-1"],
            "distributed tracing configurition is not valid: (tracing sampling rate must be \
             positive)",
        ),
        (
            &["--max-learners=2", "--experimental-max-learners=2"],
            "cannot set --experimental-max-learners and --max-learners at the same time, please \
             use --max-learners only",
        ),
        (
            &["--auto-compaction-retention=1x"],
            "error parsing CompactionRetention: time: unknown unit \"x\" in duration \"1x\"",
        ),
    ] {
        assert_eq!(refusal(args), (message.to_owned(), 1), "{args:?}");
    }
}

#[test]
fn old_flag_names_are_accepted_with_a_warning() {
    let (config, notes) = run(
        &["--experimental-max-learners=3"],
        &[("ETCD_EXPERIMENTAL_COMPACTION_BATCH_LIMIT", "7")],
    )
    .unwrap();
    assert_eq!((config.learners_max, config.compaction_batch_revisions), (3, 7));
    let old = notes.iter().filter(|note| note.message.contains("is deprecated; use --"));
    assert_eq!(old.count(), 2, "{notes:?}");
    for args in [["--enable-v2=false"], ["--proxy=off"], ["--proxy="], ["--discovery="]] {
        run(&args, &[]).unwrap();
    }
    for args in [["--enable-v2"], ["--proxy=on"], ["--discovery=http://a:1"], ["--debug"]] {
        assert!(refusal(&args).0.contains("is not supported: etcd removed"), "{args:?}");
    }
}

/// etcd 3.7 does not know these variables, and serves.
#[test]
fn no_variable_of_an_old_name_keeps_the_server_from_starting() {
    for (variables, reason) in [
        (&[("ETCD_ENABLE_V2", "true")][..], "etcd removed"),
        (&[("ETCD_DEBUG", "true")], "etcd removed"),
        (&[("ETCD_LOG_PACKAGE_LEVELS", "a=DEBUG")], "etcd removed"),
        (&[("ETCD_LOG_OUTPUT", "stderr")], "etcd removed"),
        (&[("ETCD_PROXY", "on")], "etcd removed"),
        (&[("ETCD_PROXY_READ_TIMEOUT", "x")], "parse error"),
        (&[("ETCD_EXPERIMENTAL_ENABLE_V2V3", "/v2")], "etcd removed"),
        (&[("ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK", "yes")], "parse error"),
        (&[("ETCD_EXPERIMENTAL_MAX_LEARNERS", "x")], "parse error"),
        (
            &[("ETCD_EXPERIMENTAL_MAX_LEARNERS", "3"), ("ETCD_MAX_LEARNERS", "1")],
            "ETCD_MAX_LEARNERS is also set",
        ),
        (&[("ETCD_EXPERIMENTAL_COMPACT_HASH_CHECK_TIME", "0")], "must be >0"),
        (
            &[
                ("ETCD_EXPERIMENTAL_COMPACT_HASH_CHECK_ENABLED", "false"),
                ("ETCD_FEATURE_GATES", "CompactHashCheck=true"),
            ],
            "cannot specify both flags",
        ),
    ] {
        let (config, notes) = run(&[], variables).unwrap();
        let is_ignored =
            |note: &Note| note.message.starts_with("ignored ") && note.message.contains(reason);
        assert!(notes.iter().any(is_ignored), "{variables:?}: {notes:?}");
        assert_eq!((config.learners_max, config.compact_hash_check), (1, true), "{variables:?}");
    }
    let both = run(&["--max-learners=3"], &[("ETCD_EXPERIMENTAL_MAX_LEARNERS", "4")]).unwrap();
    assert_eq!(both.0.learners_max, 3);
}

/// Without discovery, each of these members would bootstrap a cluster of its own.
#[test]
fn a_new_member_refuses_to_start_with_v2_discovery() {
    let variable = ("ETCD_DISCOVERY", "http://a:1/token");
    let fault = |variables: &[(&str, &str)]| match run(&[], variables).unwrap().0.bootstrap {
        super::super::Bootstrap::Listed { fault } => fault,
        other => panic!("{other:?}"),
    };
    assert!(fault(&[variable]).is_some_and(|fault| fault.starts_with("ETCD_DISCOVERY is set")));
    let listed = ("ETCD_INITIAL_CLUSTER", "default=http://localhost:2380");
    assert_eq!(fault(&[variable, listed]), None);
}

/// As zap reads them.
#[test]
fn levels_of_the_log_are_read_in_any_case() {
    for (given, level) in [
        ("", "info"),
        ("INFO", "info"),
        ("Warning", "warn"),
        ("WARN", "warn"),
        ("Debug", "debug"),
        ("dpanic", "panic"),
        ("FATAL", "fatal"),
    ] {
        let arg = format!("--log-level={given}");
        assert_eq!(run(&[&arg], &[]).unwrap().0.log_level, level, "{given}");
    }
    assert!(run(&["--log-level=DEBUG"], &[]).unwrap().0.pprof);
    assert_eq!(refusal(&["--log-level=trace"]).1, 2);
}

#[test]
fn a_member_that_listens_everywhere_does_not_advertise_localhost() {
    let (config, notes) = run(&["--listen-peer-urls=http://0.0.0.0:7001"], &[]).unwrap();
    let detected = notes.iter().find(|note| note.message.contains("default host"));
    let detected = detected.expect("it was looked for");
    let expected = match &detected.field {
        Some((_, host)) => format!("http://{host}:7001"),
        None => "http://localhost:2380".to_owned(),
    };
    assert_eq!(config.initial_advertise_peer_urls, [expected.as_str()]);
    assert_eq!(config.initial_cluster, [("default".to_owned(), vec![expected])]);
}

#[test]
fn no_two_flags_share_a_name_or_a_variable() {
    let mut seen = std::collections::BTreeSet::new();
    let old = crate::flags::OLD_NAMES.iter().map(|(old, _)| *old);
    for name in crate::flags::all().map(|flag| flag.name).chain(old) {
        assert!(seen.insert(variable(name)), "{name}");
    }
    for flag in crate::flags::all() {
        let default = flag.default;
        assert!(default.is_empty() || flag.kind.check(default).is_ok(), "{}", flag.name);
    }
}

#[test]
fn peer_timeouts_below_the_minimum_are_raised() {
    let args = ["--raft-read-timeout=7s", "--raft-write-timeout=1s"];
    let (config, notes) = run(&args, &[]).unwrap();
    assert_eq!(config.raft_read_timeout, Duration::from_secs(7));
    assert_eq!(config.raft_write_timeout, RAFT_TIMEOUT_MIN);
    let raised = "increased to minimum value: 5s";
    let raised_notes: Vec<_> = notes.iter().filter(|note| note.message.ends_with(raised)).collect();
    assert_eq!(raised_notes.len(), 1, "{raised_notes:?}");
    assert!(raised_notes[0].message.starts_with("raft-write-timeout"), "{raised_notes:?}");
}

#[test]
fn sizes_and_durations_are_read_alike_in_flags_variables_and_the_file() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let in_file = format!("--config-file={}", file.path().display());
    for (name, plain, spellings) in [
        ("quota-backend-bytes", "8589934592", &["8Gi", "8GiB", "8.589934592e+09"][..]),
        ("max-request-bytes", "2000000", &["2M", "2 MB", "2e+06"]),
        ("value-cache-bytes", "67108864", &["64MiB"]),
        ("snapshot-count", "1000000", &["1e+06"]),
        ("watch-progress-notify-interval", "36h", &["1d12h", "1.5d", "36 hours"]),
    ] {
        let read = |text: &str| {
            std::fs::write(&file, format!("{name}: {text}\n")).unwrap();
            let by_variable = run(&[], &[(&variable(name), text)]);
            let all =
                [run(&[&format!("--{name}={text}")], &[]), by_variable, run(&[&in_file], &[])];
            all.map(|parsed| format!("{:?}", parsed.unwrap().0))
        };
        for text in spellings {
            assert_eq!(read(text), read(plain), "{text}");
        }
    }
    assert!(refusal(&["--snapshot-count=1k"]).0.ends_with("parse error"));
}

#[test]
fn variables_of_somebodys_backup_script_stop_no_start_without_a_backup_url() {
    for variable in [
        ("ETCD_BACKUP_RETENTION", "5"),
        ("ETCD_BACKUP_INTERVAL", "0"),
        ("ETCD_BACKUP_INTERVAL", "@daily"),
    ] {
        let (_, notes) = run(&[], &[variable]).unwrap();
        assert!(format!("{notes:?}").contains("--backup-url is not set"), "{notes:?}");
        assert!(run(&["--backup-url=file:///b"], &[variable]).is_err());
        assert!(run(&[], &[variable, ("ETCD_BACKUP_URL", "file:///b")]).is_err());
    }
}

#[test]
fn the_feature_gate_of_etcd_3_8_is_taken() {
    for value in ["true", "false"] {
        run(&[&format!("--feature-gates=NonBlockingDefrag={value}")], &[]).unwrap();
    }
}
