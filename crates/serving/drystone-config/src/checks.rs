//! Checks of the whole configuration, in etcd's order.

use super::flags::{Fate, Needs, OLD_GATES, OLD_NAMES, variable};
use super::gates::{Gates, LEASE_CHECKPOINT, LEASE_CHECKPOINT_PERSIST};
use super::kind::Kind;
use super::note::Note;
use super::secrets::masked;
use super::urls::{check_advertised_client, check_advertised_peer, check_bind};
use super::usage::UsageError;
use super::values::{Given, Source, Values};
use drystone_go::format_nanoseconds;

/// Maximum election timeout, as in etcd.
const ELECTION_TIMEOUT_MS_MAX: u64 = 50_000;
/// Request size above which etcd logs a warning.
const RECOMMENDED_REQUEST_BYTES: u64 = 10 << 20;
/// Quota above which etcd logs a warning.
const RECOMMENDED_QUOTA_BYTES: i64 = 8 << 30;
/// Maximum sampling rate: all requests.
const SAMPLING_PER_MILLION_MAX: i64 = 1_000_000;

type Check = fn(&Values, &Gates) -> Result<(), UsageError>;

/// The checks. The first error is reported.
const CHECKS: &[Check] = &[
    logging,
    urls,
    one_bootstrap,
    discovery,
    ticks,
    advertised,
    compaction_mode,
    tracing_rate,
    lease_gates,
    hash_check_time,
    quota_warning,
    super::backup::check,
    fates,
    http_urls,
];

/// Checks the configuration, and adds notes about what is valid but should be known.
///
/// # Errors
/// The first error, with etcd's text.
pub(super) fn check(
    values: &Values,
    gates: &Gates,
    notes: &mut Vec<Note>,
) -> Result<(), UsageError> {
    for check in CHECKS {
        check(values, gates)?;
    }
    note_names(values, notes);
    note_sizes(values, notes);
    super::log::note(values, notes);
    note_idle(values, notes);
    Ok(())
}

fn logging(values: &Values, _: &Gates) -> Result<(), UsageError> {
    super::log::check(values)
}

fn urls(values: &Values, _: &Gates) -> Result<(), UsageError> {
    let listen = [
        "listen-peer-urls",
        "listen-client-urls",
        "listen-client-http-urls",
        "listen-metrics-urls",
    ];
    for url in listen.iter().flat_map(|list| values.urls(list)) {
        check_bind(&url).map_err(UsageError::config)?;
    }
    for url in values.urls("initial-advertise-peer-urls") {
        check_advertised_peer(&url).map_err(UsageError::config)?;
    }
    for url in values.urls("advertise-client-urls") {
        check_advertised_client(&url).map_err(UsageError::config)?;
    }
    Ok(())
}

/// No URL may be in both lists. Port 0 is exempt: the system assigns a different port each time.
fn http_urls(values: &Values, _: &Gates) -> Result<(), UsageError> {
    let http = values.urls("listen-client-http-urls");
    let both = values.urls("listen-client-urls");
    match both.iter().find(|url| http.contains(url) && !url.ends_with(":0")) {
        None => Ok(()),
        Some(url) => Err(UsageError::config(format!(
            "cannot bind both --listen-client-urls and --listen-client-http-urls on the same url \
             {url}"
        ))),
    }
}

fn one_bootstrap(values: &Values, _: &Gates) -> Result<(), UsageError> {
    let ways = ["initial-cluster", "discovery-srv", "discovery-endpoints"];
    if ways.iter().filter(|way| !values.text(way).is_empty()).count() > 1 {
        return Err(UsageError::config(
            "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", \
             \"discovery-endpoints\" or \"discovery-srv\"",
        ));
    }
    Ok(())
}

fn discovery(values: &Values, _: &Gates) -> Result<(), UsageError> {
    let endpoints = values.text("discovery-endpoints");
    if values.text("discovery-token").is_empty() != endpoints.is_empty() {
        return Err(UsageError::config(
            "both --discovery-token and --discovery-endpoints must be set",
        ));
    }
    if !endpoints.is_empty() && endpoints.split(',').any(|endpoint| endpoint.trim().is_empty()) {
        return Err(UsageError::config("--discovery-endpoints must not contain empty endpoints"));
    }
    // etcd accepts a timeout of 0, with which every request fails, and retries forever.
    for name in ["discovery-dial-timeout", "discovery-request-timeout"] {
        let time = values.nanoseconds(name);
        if !endpoints.is_empty() && time <= 0 {
            let set = format_nanoseconds(time);
            return Err(UsageError::config(format!("--{name} must be >0 (set to {set})")));
        }
    }
    if !values.is_from_file() && values.text("discovery-fallback") == "proxy" {
        return Err(UsageError::config(
            "v2 proxy is deprecated, and --discovery-fallback can't be configured as \"proxy\"",
        ));
    }
    Ok(())
}

fn ticks(values: &Values, _: &Gates) -> Result<(), UsageError> {
    let heartbeat = values.uint("heartbeat-interval");
    let election = values.uint("election-timeout");
    let wrong = if heartbeat == 0 {
        "--heartbeat-interval must be >0 (set to 0ms)".to_owned()
    } else if election == 0 {
        "--election-timeout must be >0 (set to 0ms)".to_owned()
    } else if heartbeat.saturating_mul(5) > election {
        format!(
            "--election-timeout[{election}ms] should be at least as 5 times as \
             --heartbeat-interval[{heartbeat}ms]"
        )
    } else if election > ELECTION_TIMEOUT_MS_MAX {
        format!("--election-timeout[{election}ms] is too long, and should be set less than 50000ms")
    } else {
        return Ok(());
    };
    Err(UsageError::config(wrong))
}

/// Does not apply to a configuration file, as in etcd.
fn advertised(values: &Values, _: &Gates) -> Result<(), UsageError> {
    let listens = values.is_set("listen-client-urls") && !values.is_from_file();
    if listens && !values.is_set("advertise-client-urls") {
        return Err(UsageError::advertise_unset());
    }
    Ok(())
}

fn compaction_mode(values: &Values, _: &Gates) -> Result<(), UsageError> {
    match values.text("auto-compaction-mode") {
        "periodic" | "revision" => Ok(()),
        "" => Err(UsageError::config("undefined auto-compaction-mode")),
        other => Err(UsageError::config(format!("unknown auto-compaction-mode {other:?}"))),
    }
}

fn tracing_rate(values: &Values, _: &Gates) -> Result<(), UsageError> {
    if !values.bool("enable-distributed-tracing") {
        return Ok(());
    }
    let wrong = match values.int("distributed-tracing-sampling-rate") {
        ..0 => "must be positive",
        rate if rate > SAMPLING_PER_MILLION_MAX => "must be less than 1000000",
        _ => return Ok(()),
    };
    // The typing error is etcd's.
    Err(UsageError::config(format!(
        "distributed tracing configurition is not valid: (tracing sampling rate {wrong})"
    )))
}

/// Lease checkpoints are always replicated and stored, so that only an explicit contradiction is an
/// error.
fn lease_gates(_: &Values, gates: &Gates) -> Result<(), UsageError> {
    if gates.is_open(LEASE_CHECKPOINT_PERSIST)
        && gates.is_named(LEASE_CHECKPOINT_PERSIST)
        && !gates.is_open(LEASE_CHECKPOINT)
    {
        return Err(UsageError::config(
            "enabling feature gate LeaseCheckpointPersist requires enabling feature gate \
             LeaseCheckpoint",
        ));
    }
    Ok(())
}

fn hash_check_time(values: &Values, _: &Gates) -> Result<(), UsageError> {
    let interval = values.nanoseconds("compact-hash-check-time");
    if interval <= 0 {
        return Err(UsageError::config(format!(
            "--compact-hash-check-time must be >0 (set to {})",
            format_nanoseconds(interval)
        )));
    }
    Ok(())
}

fn quota_warning(values: &Values, _: &Gates) -> Result<(), UsageError> {
    let percent = values.uint("quota-warning-percent");
    if percent > 100 {
        return Err(UsageError::config(format!(
            "--quota-warning-percent={percent} is invalid; use a value from 1 to 100, or 0 to \
             disable the warning"
        )));
    }
    Ok(())
}

/// Refuses flags whose feature is not supported. Their variables only cause a warning.
fn fates(values: &Values, _: &Gates) -> Result<(), UsageError> {
    for (flag, given) in values.iter() {
        if let Fate::Refused(reason) = flag.fate
            && given.source == Source::Flag
            && given.text != flag.default
            && !given.text.is_empty()
        {
            return Err(UsageError::flag(format!(
                "{} is not supported: {reason}",
                shown(flag.name, given)
            )));
        }
    }
    Ok(())
}

fn note_idle(values: &Values, notes: &mut Vec<Note>) {
    for (flag, given) in values.iter() {
        if let Fate::Refused(reason) = flag.fate
            && given.source == Source::Variable
        {
            let note = Note::warn(format!("ignored environment variable: {reason}"));
            notes.push(note.with("environment-variable", given.spelled.as_str()));
        }
        if let Fate::NoEffect(reason) = flag.fate
            && given.text != flag.default
        {
            let given = shown(flag.name, given);
            notes.push(Note::warn(format!("{given} has no effect: {reason}")));
        }
    }
}

/// Notes the flags that an embedded server cannot act on by itself.
pub(super) fn note_embedded(values: &Values, notes: &mut Vec<Note>) {
    for (flag, given) in values.iter() {
        let Some(needs) = flag.needs else { continue };
        // Such a value asks for nothing, which is what it gets.
        if given.text.is_empty() || flag.kind == Kind::Bool && !values.bool(flag.name) {
            continue;
        }

        let given = shown(flag.name, given);
        notes.push(match needs {
            Needs::Process => Note::warn(format!(
                "{given} has no effect in an embedded server, because it needs a process of its own"
            )),
            Needs::Logging => {
                Note::info(format!("{given} applies only if the program calls start_logging"))
            }
        });
    }
}

/// A setting as it was given, with secrets masked.
fn shown(name: &str, given: &Given) -> String {
    let text = masked(name, &given.text);
    match given.source {
        Source::File => format!("{}: {text}", given.spelled),
        Source::Flag | Source::Variable => format!("{}={text}", given.spelled),
    }
}

/// Warns about deprecated names.
fn note_names(values: &Values, notes: &mut Vec<Note>) {
    for (flag, given) in values.iter() {
        let is_old = OLD_NAMES.iter().chain(OLD_GATES).any(|(old, _)| {
            [format!("--{old}"), variable(old), (*old).to_owned()].contains(&given.spelled)
        });
        if !is_old {
            continue;
        }
        let today = match OLD_GATES.iter().find(|(old, _)| *old == flag.name) {
            Some((_, gate)) => format!("--feature-gates={gate}={}", given.text),
            None => format!("--{}", flag.name),
        };
        let message = format!("{} is deprecated; use {today} instead", given.spelled);
        notes.push(Note::warn(message));
    }
    if values.is_set("max-snapshots") {
        let message = "--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8.";
        notes.push(Note::warn(message));
    }
    if values.is_set("v2-deprecation") {
        let message = "--v2-deprecation is deprecated and scheduled for removal in v3.8. The \
                       default value is enforced, ignoring user input.";
        notes.push(Note::warn(message));
    }
}

fn note_sizes(values: &Values, notes: &mut Vec<Note>) {
    if values.text("name") == "default" {
        let message = "it isn't recommended to use default name, please set a value for --name. \
                    Each member of a cluster needs its own name";
        notes.push(Note::warn(message));
    }
    if values.uint("max-request-bytes") > RECOMMENDED_REQUEST_BYTES {
        notes.push(Note::warn("exceeded recommended request limit"));
    }
    if values.int("quota-backend-bytes") > RECOMMENDED_QUOTA_BYTES {
        notes.push(Note::warn("quota exceeds the recommended maximum of 8 GiB"));
    }
}

/// Reads the feature gates and the old flags that some of them replace.
///
/// # Errors
/// A gate is set in both ways.
pub(super) fn gates(values: &Values, notes: &mut Vec<Note>) -> Result<Gates, UsageError> {
    let text = values.text("feature-gates");
    // The value was checked when it was read.
    let mut gates = Gates::parse(text, notes).map_err(UsageError::config)?;
    for (old, gate) in OLD_GATES {
        if !values.is_set(old) {
            continue;
        }
        let open = values.bool(old);
        if gates.is_named(gate) {
            let named = gates.is_open(gate);
            return Err(UsageError::config(format!(
                "cannot specify both flags: --{old}={open} and --feature-gates={gate}={named} at \
                 the same time, please just use --feature-gates={gate}={named}"
            )));
        }
        gates.set(gate, open, notes);
    }
    if !text.is_empty() {
        notes.push(Note::info(format!("feature gates: {text}")));
    }
    Ok(gates)
}
