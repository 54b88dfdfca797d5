//! The access log: one line for each call.
//!
//! A line has the prefixes of keys up to their last slash, and nothing else of the request's
//! content: no value, no password, no token.

use super::answer::ResponseSummary;
use super::content::{bytes, first_key, prefix, written_keys};
use super::record::{Record, truncated_user};
use crate::metrics::CODES;
use drystone_config::Config;
use drystone_go::format_duration;
use drystone_logging::{Fields, OpenError, SideLog};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};

/// Writes the access log. Logging never blocks a call.
#[derive(Debug)]
pub struct AccessLog {
    log: SideLog,
    /// One of so many calls is logged.
    one_in: u64,
    calls: AtomicU64,
}

impl AccessLog {
    /// Opens the configured access log.
    ///
    /// # Errors
    /// Its output cannot be opened.
    pub fn open(config: &Config) -> Result<Option<Self>, OpenError> {
        let Some(output) = &config.access_log else { return Ok(None) };
        let log = SideLog::open("access-log", output, config.log_rotation.as_ref())?;
        Ok(Some(Self::over(log, config.access_log_one_in)))
    }

    pub(super) fn over(log: SideLog, one_in: u64) -> Self {
        Self { log, one_in: one_in.max(1), calls: AtomicU64::new(0) }
    }

    /// Logs a call that ended, unless it is skipped by sampling.
    pub(super) fn log(&self, record: &Record, summary: &ResponseSummary, code: usize) {
        if !self.calls.fetch_add(1, Ordering::Relaxed).is_multiple_of(self.one_in) {
            return;
        }
        let method = record.series.method;
        let mut fields = SideLog::fields();
        fields.text("method", method.path());
        let key = |message: &[u8]| {
            let key = first_key(method.service(), method.name(), message)?;
            Some(String::from_utf8_lossy(prefix(&record.key_in_store(key))).into_owned())
        };
        if let Some(prefix) = record.with_message(key) {
            fields.text("key-prefix", &prefix);
        }
        if method.service() == "etcdserverpb.KV" {
            add_effect(&mut fields, record, summary, code == 0);
        }
        if let Some(user) = record.user() {
            fields.text("user", &truncated_user(user));
        }
        if let Some(peer) = record.origin.address {
            fields.text("peer", &peer.to_string());
        }
        if let Some(proxy) = record.origin.proxy {
            fields.text("proxy", &proxy.to_string());
        }

        fields.number("request-bytes", record.received_bytes());
        fields.number("response-bytes", summary.bytes);
        if let Some(revision) = summary.revision(method.name() == "RangeStream") {
            fields.number("revision", revision);
        }
        fields.text("code", CODES[code]);
        fields.text("took", &format_duration(record.began.elapsed()));
        self.log.put("access", &fields);
    }

    /// Waits until all lines are written, with a timeout. Blocks.
    pub fn flush(&self) {
        self.log.flush();
    }
}

/// What a delete or a transaction has done. A response has the newest revision also if the call wrote nothing.
fn add_effect(fields: &mut Fields, record: &Record, summary: &ResponseSummary, is_answered: bool) {
    let text = |key: &[u8]| String::from_utf8_lossy(prefix(&record.key_in_store(key))).into_owned();
    let result = summary.second_field().unwrap_or_default();
    match record.series.method.name() {
        "DeleteRange" => {
            let end = record.with_message(|message| match bytes(message, 2)? {
                b"\0" => Some("\\0".to_owned()),
                end => Some(text(end)),
            });
            if let Some(end) = end {
                fields.text("range-end-prefix", &end);
            }
            if is_answered {
                fields.number("deleted", result);
            }
        }
        "Txn" if is_answered => {
            let has_succeeded = result != 0;
            let prefixes: BTreeSet<String> = record.with_message(|message| {
                written_keys(message, has_succeeded).into_iter().map(text).collect()
            });
            fields.text("branch", if has_succeeded { "success" } else { "failure" });
            if !prefixes.is_empty() {
                fields.text("written-prefixes", &Vec::from_iter(prefixes).join(" "));
            }
        }
        _ => {}
    }
}
