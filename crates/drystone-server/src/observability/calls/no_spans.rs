//! Replaces `spans.rs` without the feature `opentelemetry`: tracing is refused.

use super::record::Record;
use std::time::Duration;

#[derive(Debug)]
pub(crate) enum Spans {}

pub(super) type CallSpan = std::convert::Infallible;

impl Spans {
    pub(crate) fn open(_: &drystone_config::Tracing) -> anyhow::Result<Self> {
        anyhow::bail!("--enable-distributed-tracing needs a build with the feature `opentelemetry`")
    }

    pub(super) fn begin(&self, _: &Record, _: &http::HeaderMap) -> Option<Box<CallSpan>> {
        None
    }

    pub(super) fn end(&self, _: CallSpan, _: &Record, _: Duration, _: usize) {}

    pub(crate) fn close(&self) {}
}
