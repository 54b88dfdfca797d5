//! Logging in etcd's format: one JSON object or plain text message per line, written to
//! `--log-outputs`.
//!
//! Logging never blocks: lines go into a bounded queue, and a dedicated thread writes them. If the
//! outputs are too slow, lines are dropped, and the number of dropped lines is logged.

mod level;
mod line;
mod names;
mod output;
mod paths;
mod queue;
mod rotation;
mod sampler;
mod side;

use drystone_config::{Config, LogFormat, LogOutput};
use level::Level;
use line::{Head, Line};
use output::Output;
use queue::Queue;
use sampler::Sampler;
use std::sync::OnceLock;
use std::time::{Duration, SystemTime};
use tracing::Subscriber;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};
use tracing_subscriber::util::SubscriberInitExt as _;

pub use line::{Fields, timestamp};
pub use names::name_member;
pub use output::OpenError;
pub use paths::with_real_paths;
pub use side::SideLog;

/// How long the process waits at its end for the last lines: an output may hang.
const FLUSH_MAX: Duration = Duration::from_secs(1);

/// The log of this process, once it is started.
static LOG: OnceLock<(Queue, LogFormat)> = OnceLock::new();

/// Starts logging to the configured outputs at the configured level. Panics are logged too. A
/// second call in one process has no effect.
///
/// # Errors
/// An output that cannot be opened, with etcd's text.
pub fn start(config: &Config) -> Result<(), OpenError> {
    if LOG.get().is_some() {
        return Ok(());
    }
    let rotation = config.log_rotation.as_ref();
    let open = |output: &LogOutput| Output::open(output, rotation, rotation::PLAIN_MODE);
    let outputs = config.log_outputs.iter().map(open).collect::<Result<_, _>>()?;
    install(Level::named(&config.log_level), config.log_format, outputs);
    Ok(())
}

/// Logs as JSON to stderr, for the proxies and for errors in the server's configuration. `debug` adds details.
pub fn start_on_stderr(debug: bool) {
    let least = if debug { Level::Debug } else { Level::Info };
    install(least, LogFormat::Json, vec![Output::stderr()]);
}

/// Waits until all lines are written, with a timeout. Call it before the process ends.
pub fn flush() {
    if let Some((queue, _)) = LOG.get() {
        queue.flush(FLUSH_MAX);
    }
}

fn install(least: Level, format: LogFormat, outputs: Vec<Output>) {
    let Ok(queue) = Queue::start("logger", outputs, format) else {
        eprintln!("cannot start the logging thread; nothing will be logged");
        return;
    };
    let lines = Lines::new(queue.clone(), format, least);
    let subscriber = tracing_subscriber::registry().with(lines.with_filter(filter(least)));
    if subscriber.try_init().is_err() {
        tracing::debug!("logging is already initialized");
        return;
    }
    if LOG.set((queue, format)).is_ok() {
        log_panics();
    }
}

/// Libraries log only warnings and errors, since their other messages may contain data of clients.
/// Warnings of the HTTP/2 library are about protocol errors of clients, which could fill the log
/// with them. The metrics count such connections instead.
fn filter(least: Level) -> Targets {
    let own = match least {
        Level::Debug => LevelFilter::DEBUG,
        Level::Info => LevelFilter::INFO,
        Level::Warn => LevelFilter::WARN,
        Level::Error | Level::Panic | Level::Fatal => LevelFilter::ERROR,
    };
    let raft = if least == Level::Debug { own } else { own.min(LevelFilter::WARN) };
    let http2 = own.min(if least == Level::Debug { LevelFilter::WARN } else { LevelFilter::ERROR });
    Targets::new()
        .with_default(own.min(LevelFilter::WARN))
        .with_target("h2", http2)
        .with_target("drystone", own)
        .with_target("drystone_raft", raft)
}

/// Logs panics, and waits until the line is written, since the process may end.
fn log_panics() {
    let before = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if let Some((queue, format)) = LOG.get() {
            let place = panic.location().map(|place| (place.file(), place.line()));
            let payload = panic.payload();
            let text = payload.downcast_ref::<&str>().copied();
            let text = text.or_else(|| payload.downcast_ref::<String>().map(String::as_str));
            let mut fields = Fields::new(*format);
            let thread = std::thread::current();
            fields.text("thread", thread.name().unwrap_or_default());
            let head = Head { time: SystemTime::now(), level: Level::Panic, logger: None, place };
            queue.put(Line::new(*format, &head, text.unwrap_or("a panic"), &fields));
            queue.flush(FLUSH_MAX);
        }
        before(panic);
    }));
}

/// Converts tracing events to lines.
#[derive(Debug)]
struct Lines {
    queue: Queue,
    format: LogFormat,
    least: Level,
    sampler: Sampler,
}

impl Lines {
    fn new(queue: Queue, format: LogFormat, least: Level) -> Self {
        Self { queue, format, least, sampler: Sampler::default() }
    }
}

impl<S: Subscriber> Layer<S> for Lines {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        let mut fields = Fields::new(self.format);
        event.record(&mut fields);
        let metadata = event.metadata();
        let level = fields.level.unwrap_or_else(|| Level::of(*metadata.level()));
        let time = SystemTime::now();
        if level < self.least || !self.sampler.admits(level, &fields.message, time) {
            return;
        }
        // Events of the crate `log` have their source as fields.
        let target = fields.target.take();
        let target = target.as_deref().unwrap_or_else(|| metadata.target());
        let root = target.split("::").next().unwrap_or(target);
        let own = metadata.file().zip(metadata.line());
        let file = fields.file.take();
        let place = file.as_deref().zip(fields.line).or(own);
        let logger = (!root.starts_with("drystone")).then_some(root);
        let head = Head { time, level, logger, place };
        self.queue.put(Line::new(self.format, &head, &fields.message, &fields));
    }
}

#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
