use super::super::flags::all;
use super::super::{Config, Invocation, Note, UsageError, parse_process};
use super::*;
use std::path::PathBuf;
use std::time::Duration;

fn run(text: impl AsRef<[u8]>, args: &[&str]) -> Result<(Config, Vec<Note>), UsageError> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("etcd.yml");
    std::fs::write(&path, text).unwrap();
    let file = format!("--config-file={}", path.display());
    let args = args.iter().map(|arg| (*arg).to_owned()).chain([file]);
    let variables = [("ETCD_NAME".to_owned(), "ignored".to_owned())];
    match parse_process(args, variables)? {
        Invocation::Run(settings) => Ok((settings.config, settings.notes)),
        Invocation::Print(text) => panic!("{text}"),
    }
}

fn refusal(text: &str) -> String {
    run(text, &[]).unwrap_err().message
}

#[test]
fn with_a_configuration_file_flags_and_variables_are_ignored() {
    let (config, notes) = run("name: a\nheartbeat-interval: 50", &["--max-txn-ops=5"]).unwrap();
    assert_eq!((config.name.as_str(), config.max_txn_ops), ("a", 128));
    assert_eq!(config.heartbeat_interval, Duration::from_millis(50));
    assert!(notes[0].message.starts_with("loaded server configuration, other"), "{notes:?}");
    let (config, _) = run("", &[]).unwrap();
    assert_eq!(config.name, "default", "variables are ignored too");
    let variables = [("ETCD_CONFIG_FILE".to_owned(), "/nonexistent".to_owned())];
    let error = parse_process([], variables).unwrap_err();
    assert_eq!(error.message, "open /nonexistent: no such file or directory");
}

#[test]
fn a_file_from_windows_is_read() {
    let text = "\u{feff}name: größe\r\nheartbeat-interval: 50\r\n";
    let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
    for bytes in [text.as_bytes(), &little, &big] {
        let (config, _) = run(bytes, &[]).unwrap();
        assert_eq!((config.name.as_str(), config.heartbeat_interval.as_millis()), ("größe", 50));
    }
    let latin = run(b"name: gr\xf6\xdfe", &[]).unwrap_err().message;
    assert!(latin.contains("invalid UTF-8 at byte 8; save the file as UTF-8"), "{latin}");
}

#[test]
fn keys_and_values_are_read_as_etcd_reads_them() {
    let text = "Name: a\nDATA-DIR: /d\nname: b\nwal-dir:\ngrpc-keepalive-interval: 60000000000\n\
                quota-backend-bytes: -1\nauto-compaction-retention: '1'\npre-vote: on\n\
                listen-client-urls: http://127.0.0.1:1,http://127.0.0.1:2\n\
                experimental-snapshot-catch-up-entries: 7\nexperimental-max-learners: 4\n\
                experimental-initial-corrupt-check: false\nfrob: 5\n";
    let (config, notes) = run(text, &[]).unwrap();
    assert_eq!((config.name.as_str(), config.data_dir), ("b", PathBuf::from("/d")));
    assert_eq!(config.grpc_keepalive_interval, Duration::from_secs(60));
    assert_eq!((config.quota_backend_bytes, config.snapshot_catchup_entries), (-1, 7));
    assert_eq!((config.learners_max, config.initial_corrupt_check), (4, false));
    assert_eq!(config.listen_client_urls.len(), 2, "advertised URLs are not required");
    let unknown = notes.iter().find(|note| note.message.contains("unknown key"));
    assert_eq!(unknown.and_then(|note| note.field.clone()), Some(("line", "13".to_owned())));
}

/// The path of each duration that a file can set, as YAML up to its value.
fn duration_keys() -> impl Iterator<Item = (&'static Flag, impl Fn(&str) -> String)> {
    let flags = all().filter(|flag| flag.kind == Kind::Duration);
    flags.filter_map(|flag| {
        let path = key_of(flag)?;
        let ends = "}".repeat(path.matches('.').count());
        Some((flag, move |value: &str| format!("{}: {value}{ends}", path.replace('.', ": {"))))
    })
}

#[test]
fn every_duration_takes_a_text() {
    for (flag, yaml) in duration_keys() {
        for text in ["720h", "30d", "'29d24h'", "2592000000000000"] {
            let mut notes = Vec::new();
            let values = take_all("f", &yaml(text), Origin::ConfigFile, &mut notes).unwrap();
            assert_eq!(values.duration(flag.name), Duration::from_secs(2_592_000), "{}", flag.name);
            assert_eq!(notes, []);
        }
        assert!(
            take_all("f", &yaml("'30'"), Origin::ConfigFile, &mut Vec::new()).is_err(),
            "{}",
            flag.name
        );
    }
}

#[test]
fn seconds_and_milliseconds_as_numbers_are_refused_for_own_keys_and_warned_of_for_etcds() {
    assert!(duration_keys().any(|(flag, _)| flag.name == "discovery-dial-timeout"));
    for (flag, yaml) in duration_keys() {
        for number in [5, 30, 5_000, 86_400, 2_592_000, 86_400_000, 604_800_000] {
            let mut notes = Vec::new();
            let taken = take_all("f", &yaml(&number.to_string()), Origin::ConfigFile, &mut notes);
            let said = if flag.name.starts_with("backup-") || flag.name == "damage-scan-interval" {
                taken.unwrap_err().message
            } else {
                assert_eq!(taken.unwrap().nanoseconds(flag.name), number);
                notes.remove(0).message
            };
            assert!(said.contains("is read as nanoseconds"), "{}: {said}", flag.name);
        }
    }
    let month_in_ms = run("backup-retention: 2592000000", &[]).unwrap_err().message;
    assert!(month_in_ms.contains("means 2.592s"), "{month_in_ms}");
}

#[test]
fn a_retention_is_zero_or_at_least_a_second() {
    let retention = |text: &str| {
        let file = format!("backup-url: file:///b\nbackup-retention: {text}");
        run(file, &[]).map(|(config, _)| config.backup.unwrap().retention.as_secs())
    };
    assert_eq!((retention("0").unwrap(), retention("7d").unwrap()), (0, 604_800));
    for text in ["-1h", "-1d", "30ms", "1ns", "-1000000000"] {
        assert!(retention(text).unwrap_err().message.contains("negative or shorter"), "{text}");
    }
}

/// etcd 3.7 does not know these keys, and serves.
#[test]
fn no_key_of_an_old_name_keeps_the_server_from_starting() {
    for (text, reason) in [
        ("experimental-watch-progress-notify-interval: soon", "takes a duration"),
        ("experimental-max-learners: many", "cannot unmarshal string"),
        ("experimental-max-learners: 4\nmax-learners: 1", "max-learners is also set"),
        ("experimental-compact-hash-check-time: 0", "must be >0"),
    ] {
        let (config, notes) = run(text, &[]).unwrap();
        let is_ignored =
            |note: &Note| note.message.starts_with("ignored ") && note.message.contains(reason);
        assert!(notes.iter().any(is_ignored), "{text}: {notes:?}");
        assert_eq!(config.learners_max, 1, "{text}");
    }
}

#[test]
fn wrong_types_are_refused_with_etcds_error() {
    let prefix = "error unmarshaling JSON: while decoding JSON: json: cannot unmarshal ";
    for (text, rest) in [
        (
            "heartbeat-interval: abc",
            "string into Go struct field configYAML.Config.heartbeat-interval of type uint",
        ),
        (
            "auto-compaction-retention: 1",
            "number into Go struct field configYAML.Config.auto-compaction-retention of type string",
        ),
        ("name: yes", "bool into Go struct field configYAML.Config.name of type string"),
        ("pre-vote: 'true'", "string into Go struct field configYAML.Config.pre-vote of type bool"),
        (
            "grpc-keepalive-interval: often",
            "string into Go struct field configYAML.Config.grpc-keepalive-interval of type time.Duration",
        ),
        (
            "quota-backend-bytes: 1.5",
            "number 1.5 into Go struct field configYAML.Config.quota-backend-bytes of type int64",
        ),
        (
            "max-txn-ops: -1",
            "number -1 into Go struct field configYAML.Config.max-txn-ops of type uint",
        ),
        (
            "max-txn-ops: 99999999999999999999",
            "number 100000000000000000000 into Go struct field configYAML.Config.max-txn-ops of type uint",
        ),
        (
            "client-transport-security: 5",
            "number into Go struct field configYAML.configJSON.client-transport-security of type embed.securityConfig",
        ),
        (
            "client-transport-security:\n  cert-file: 5",
            "number into Go struct field securityConfig.configJSON.client-transport-security.cert-file of type string",
        ),
        (
            "log-outputs: stderr",
            "string into Go struct field configYAML.Config.log-outputs of type []string",
        ),
        (
            "log-outputs: [1]",
            "number into Go struct field configYAML.Config.log-outputs of type string",
        ),
        (
            "listen-peer-urls: 5",
            "number into Go struct field configYAML.configJSON.listen-peer-urls of type string",
        ),
        ("[1, 2]", "array into Go value of type embed.configYAML"),
        ("5", "number into Go value of type embed.configYAML"),
    ] {
        assert_eq!(refusal(text), format!("{prefix}{rest}"), "{text}");
    }
    for (text, message) in [
        (
            "listen-peer-urls: htp://x",
            "unexpected error setting up listen-peer-urls: URL scheme must be http, https, unix, or unixs: htp://x",
        ),
        ("initial-cluster-state: foo", "unexpected clusterState \"foo\""),
        ("heartbeat-interval: 0", "--heartbeat-interval must be >0 (set to 0ms)"),
        (
            "feature-gates: Frob=true",
            "invalid value \"Frob=true\" for feature-gates: unrecognized feature gate: Frob",
        ),
    ] {
        assert_eq!(refusal(text), message);
    }
    assert!(refusal("a: b: c").starts_with("error converting YAML to JSON: yaml: line 1: "));
}

#[test]
fn etcds_sample_loads_with_the_keys_that_etcd_has_dropped() {
    let sample = include_str!("../../testdata/etcd.conf.yml");
    let (config, notes) = run(sample, &[]).unwrap();
    assert_eq!(config.name, "default");
    let ignored: Vec<_> =
        notes.iter().filter(|note| note.message.contains("unknown key")).collect();
    let keys: Vec<&str> = ignored
        .iter()
        .filter_map(|note| note.field.as_ref())
        .map(|(_, key)| key.as_str())
        .collect();
    assert!(keys.contains(&"proxy") && keys.contains(&"discovery-fallback"), "{keys:?}");
}

#[test]
fn every_flag_that_is_used_has_a_key_of_its_own() {
    let mut seen = std::collections::BTreeSet::new();
    for flag in all().filter(|flag| !NOT_IN_A_FILE.contains(&flag.name)) {
        match key_of(flag) {
            Some(key) => {
                assert!(seen.insert(key.clone()), "{key}");
                assert_eq!(flag_at(&key).map(|found| found.name), Some(flag.name));
            }
            None => assert!(super::super::flags::is_retired(flag), "{}", flag.name),
        }
    }
}

#[test]
fn a_character_that_only_looks_like_a_space_is_named_with_its_line() {
    for (text, place, code) in [
        ("# a\u{a0}member\nname:\u{a0} a\nsnapshot-count: 5", "line 2 of", "U+00A0"),
        ("name: a\nsnapshot-count:\u{2003}5\n", "line 2 of", "U+2003"),
        ("name: a # b\n\nsnapshot-count: 5\u{200b}\n", "line 3 of", "U+200B"),
    ] {
        let hint = run(text, &[]).unwrap_err().hint.unwrap();
        assert!(hint.starts_with(place) && hint.contains(code), "{hint}");
    }
    let warnings = |text: &str| {
        let (_, notes) = run(text, &[]).unwrap();
        notes.iter().filter(|note| note.message.contains("invisible")).count()
    };
    assert_eq!(warnings("client-transport-security:\n\u{a0}\u{a0}client-cert-auth: false"), 1);
    assert_eq!(warnings("name: a # b\u{a0}c"), 0);
}
