//! `make-mirror`: copies keys to another cluster, then every change of them.

mod copier;
mod history;
mod leases;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use drystone_client::{Client, Code, Error};
use tokio::sync::mpsc;
use tokio::time::{Instant, interval_at};

use super::exact_args;
use crate::context::{Context, Limit};
use crate::exit::{Exit, Failure, call_message};
use crate::go::format_duration;
use crate::print::ANY;
use crate::tree::MirrorFlags;
use copier::{Copier, Start};

/// Time between two lines with the number of copied changes.
const REPORT_INTERVAL: Duration = Duration::from_secs(30);

/// The first and the longest pause after an interruption. It doubles while nothing is copied.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// The most messages that wait to be printed; others are dropped.
const MESSAGES_MAX: usize = 16;

const SOURCE_REPLACED: &str = "the source no longer has the history that was mirrored, because \
                               the source cluster was restored or replaced. Delete the mirrored \
                               keys at the destination, then start again without --rev";

pub(crate) async fn make_mirror(
    context: &mut Context<'_>,
    flags: &MirrorFlags,
) -> Result<Exit, Failure> {
    let [destination] = exact_args(context, "make-mirror takes one destination argument")?;
    let names = Names::from_flags(flags)?;
    let ops_max = usize::try_from(flags.max_txn_ops).unwrap_or(0).max(1);
    let start = match flags.rev {
        ..=1 => Start::Copy,
        revision => Start::After(revision - 1),
    };
    // Interruptions are handled here, where they can be reported.
    let settings = context.settings(ANY, Limit::None, false)?.without_retries();
    let target = context.destination(&settings, destination, flags)?;
    let destination = context.open(&target).await?.client;
    let source = context.open(&settings).await?.client;

    let total = Arc::new(AtomicU64::new(0));
    let (messages, mut printed) = mpsc::channel(MESSAGES_MAX);
    let clients = Clients { source, destination };
    let copier = Copier::new(clients, names, ops_max, start, total.clone(), messages.clone());
    let mut copying = std::pin::pin!(copy(copier, messages));
    let mut report = interval_at(Instant::now() + REPORT_INTERVAL, REPORT_INTERVAL);
    loop {
        tokio::select! {
            biased;
            Some(message) = printed.recv() => context.err(message),
            failure = &mut copying => return Err(failure),
            _ = report.tick() => {
                context.out(format!("{}\n", total.load(Ordering::Relaxed)))?;
            }
        }
    }
}

/// Copies until an error occurs that trying again cannot fix.
async fn copy(mut copier: Copier, messages: mpsc::Sender<String>) -> Failure {
    let mut pause = PAUSE_MIN;
    loop {
        let before = copier.steps();
        let Err(error) = match copier.can_continue().await {
            Ok(true) => copier.run().await,
            Ok(false) => return Failure::new(Exit::ERROR, SOURCE_REPLACED),
            Err(error) => Err(error),
        };
        if !is_temporary(&error) {
            return Failure::call(&error);
        }
        if copier.steps() > before {
            pause = PAUSE_MIN;
        }
        let reason = call_message(&error);
        let shown = format_duration(pause);
        let _ = messages.try_send(format!("mirror interrupted ({reason}), continuing in {shown}"));
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// Whether the same request may succeed later.
fn is_temporary(error: &Error) -> bool {
    !matches!(error, Error::RequestTooLarge { .. })
        && matches!(
            error.code(),
            Code::Unavailable
                | Code::Unknown
                | Code::Internal
                | Code::Aborted
                | Code::Cancelled
                | Code::DeadlineExceeded
                | Code::ResourceExhausted
        )
}

/// Both clusters.
#[derive(Clone, Debug)]
struct Clients {
    source: Client,
    destination: Client,
}

/// What keys are called at the destination.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Names {
    /// The keys to mirror begin with this.
    prefix: Bytes,
    /// What replaces it.
    replacement: Bytes,
}

impl Names {
    fn from_flags(flags: &MirrorFlags) -> Result<Names, Failure> {
        let prefix = Bytes::from(flags.prefix.clone());
        let replacement = Bytes::from(flags.dest_prefix.clone());
        match (replacement.is_empty(), flags.no_dest_prefix) {
            (false, true) => Err(Failure::arguments(
                "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one",
            )),
            (true, false) => Ok(Names { replacement: prefix.clone(), prefix }),
            _ => Ok(Names { prefix, replacement }),
        }
    }

    /// `None` if the key would be empty, or is not one of those to mirror.
    fn at_destination(&self, key: &[u8]) -> Option<Bytes> {
        let rest = key.strip_prefix(&self.prefix[..])?;
        let name = [&self.replacement[..], rest].concat();
        (!name.is_empty()).then(|| name.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_at_the_destination() {
        let names = |prefix: &'static str, replacement: &'static str| Names {
            prefix: prefix.into(),
            replacement: replacement.into(),
        };
        assert_eq!(names("a/", "b/").at_destination(b"a/a/x"), Some("b/a/x".into()));
        assert_eq!(names("", "b/").at_destination(b"x"), Some("b/x".into()));
        assert_eq!(names("a/", "").at_destination(b"a/x"), Some("x".into()));
        assert_eq!(names("a/", "").at_destination(b"a/"), None);
        assert_eq!(names("a/", "a/").at_destination(b"b/x"), None);
    }

    #[test]
    fn errors_that_may_pass() {
        let server = |code| Error::Server { code, message: String::new() };
        for code in [Code::Unavailable, Code::ResourceExhausted, Code::DeadlineExceeded] {
            assert!(is_temporary(&server(code)), "{code:?}");
        }
        // Compacted, forbidden, invalid.
        for code in [Code::OutOfRange, Code::PermissionDenied, Code::InvalidArgument] {
            assert!(!is_temporary(&server(code)), "{code:?}");
        }
        assert!(!is_temporary(&Error::request_too_large(2, 1)));
    }
}
