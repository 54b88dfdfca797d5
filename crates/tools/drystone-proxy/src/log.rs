//! The log of a proxy: one JSON object per line on standard error, with etcd's names.

use chrono::{DateTime, SecondsFormat, Utc};
use serde_json::{Map, Value, json};
use std::fmt;
use std::io::Write as _;
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};

/// Starts logging for this process. `debug` includes details.
pub(crate) fn start(debug: bool) {
    let level = if debug { LevelFilter::DEBUG } else { LevelFilter::INFO };
    let subscriber = tracing_subscriber::registry().with(Lines { max: level });
    // Only fails if there is a logger already, which then is used.
    let _ = tracing::subscriber::set_global_default(subscriber);
}

/// Lines up to a level. Other crates' details are left out.
struct Lines {
    max: LevelFilter,
}

impl<S: Subscriber> Layer<S> for Lines {
    fn enabled(&self, metadata: &tracing::Metadata<'_>, _: Context<'_, S>) -> bool {
        let is_own = metadata.target().starts_with("drystone");
        *metadata.level() <= self.max && (is_own || *metadata.level() <= Level::WARN)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(self.max)
    }

    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut fields = Fields(Map::new());
        event.record(&mut fields);
        let mut line = Map::new();
        let level = event.metadata().level().as_str().to_lowercase();
        line.insert("level".to_owned(), Value::String(level));
        line.insert("ts".to_owned(), timestamp(Utc::now()).into());
        let message = fields.0.remove("message").unwrap_or_default();
        line.insert("msg".to_owned(), message);
        line.extend(fields.0);
        let _ = writeln!(std::io::stderr().lock(), "{}", Value::Object(line));
    }
}

fn timestamp(time: DateTime<Utc>) -> String {
    time.to_rfc3339_opts(SecondsFormat::Micros, true)
}

struct Fields(Map<String, Value>);

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.0.insert(field.name().replace('_', "-"), Value::String(format!("{value:?}")));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.0.insert(field.name().replace('_', "-"), json!(value));
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.0.insert(field.name().replace('_', "-"), json!(value));
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.0.insert(field.name().replace('_', "-"), json!(value));
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.0.insert(field.name().replace('_', "-"), json!(value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_are_etcds() {
        let time = DateTime::from_timestamp(1_700_000_000, 0).unwrap();
        assert_eq!(timestamp(time), "2023-11-14T22:13:20.000000Z");
    }
}
