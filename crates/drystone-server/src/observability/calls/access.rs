//! The access log: one line for each call.
//!
//! A line has the prefix of the key up to its last slash, and nothing else of the request's
//! content: no value, no password, no token.

use super::answer::ResponseSummary;
use super::content::{first_key, prefix};
use super::record::{Record, truncated_user};
use crate::observability::metrics::CODES;
use drystone_config::Config;
use drystone_go::format_duration;
use drystone_logging::{OpenError, SideLog};
use std::sync::atomic::{AtomicU64, Ordering};

/// Writes the access log. Logging never blocks a call.
#[derive(Debug)]
pub(crate) struct AccessLog {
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
    pub(crate) fn open(config: &Config) -> Result<Option<Self>, OpenError> {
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
        fields.text("method", &format!("/{}/{}", method.service, method.name));
        let key = |message: &[u8]| {
            let key = first_key(method.service, method.name, message)?;
            Some(String::from_utf8_lossy(prefix(key)).into_owned())
        };
        if let Some(prefix) = record.with_message(key) {
            fields.text("key-prefix", &prefix);
        }
        if let Some(user) = record.user() {
            fields.text("user", &truncated_user(user));
        }
        if let Some(peer) = record.peer {
            fields.text("peer", &peer.to_string());
        }
        fields.number("request-bytes", record.received_bytes());
        fields.number("response-bytes", summary.bytes);
        if let Some(revision) = summary.revision(method.name == "RangeStream") {
            fields.number("revision", revision);
        }
        fields.text("code", CODES[code]);
        fields.text("took", &format_duration(record.began.elapsed()));
        self.log.put("access", &fields);
    }

    /// Waits until all lines are written, with a timeout. Blocks.
    pub(crate) fn flush(&self) {
        self.log.flush();
    }
}
