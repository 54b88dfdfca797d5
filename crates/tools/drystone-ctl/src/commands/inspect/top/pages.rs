//! The texts that the full-screen `top` reads from the cluster: `du`, `history`, and slow calls.

use bytes::Bytes;
use drystone_go::format_bytes;
use drystone_inspect::text::{escape, unescape};
use drystone_inspect::{
    History, Inspector, KeySelection, Load, Recent, Result, Secrets, by_whom, format_age,
};

use super::state::Request;

const VERSIONS_MAX: usize = 20;
/// Of the difference that one version made.
const LINES_MAX: usize = 200;

impl Request {
    pub(super) fn title(&self) -> String {
        match self {
            Self::Du(prefix) => format!("du {prefix}"),
            Self::History(key) => format!("history {key}"),
            Self::SlowCalls => "Calls that took more than 100 ms".to_owned(),
        }
    }

    pub(super) async fn read(&self, inspector: &Inspector) -> Result<String> {
        match self {
            Self::Du(prefix) => du(inspector, unescape(prefix)?.into()).await,
            Self::History(key) => history(inspector, unescape(key)?.into()).await,
            Self::SlowCalls => slow_calls(inspector).await,
        }
    }
}

async fn du(inspector: &Inspector, prefix: Bytes) -> Result<String> {
    let usage = inspector.now(&prefix).await?.usage(KeySelection::new(prefix, Vec::new())).await?;
    let mut text = format!("{:>9} {:>9} {:>9}  NAME\n", "KEYS", "LIVE", "HISTORY");
    for space in [&usage.total].into_iter().chain(&usage.prefixes).chain(&usage.largest_keys) {
        let [live, history] = [space.live_bytes, space.history_bytes].map(format_bytes);
        text += &format!("{:>9} {live:>9} {history:>9}  {}\n", space.keys, escape(&space.name));
    }
    Ok(text)
}

async fn history(inspector: &Inspector, key: Bytes) -> Result<String> {
    let mut history = History::of(inspector.now(&key).await?, key, VERSIONS_MAX).await?;
    history.add_authors(inspector).await;
    let mut text = String::new();
    for &revision in history.revisions.iter().rev() {
        let (kind, change) = history.change(revision).await?;
        let author = history.author(revision);
        let age = if author.time_ms > 0 {
            format!(", {}", format_age(author.time_ms))
        } else {
            String::new()
        };
        text += &format!("revision {revision}{age}: {kind} {}\n", by_whom(&author));
        text.extend(
            change
                .values(Secrets::Hidden)
                .lines
                .lines()
                .take(LINES_MAX)
                .flat_map(|line| ["  ", line, "\n"]),
        );
    }
    if text.is_empty() {
        text += "No versions of this key were found.\n";
    }
    Ok(text + &history.limit_of_history().unwrap_or_default())
}

async fn slow_calls(inspector: &Inspector) -> Result<String> {
    let recent = Recent::of(&inspector.cluster()?.members().await?).await?;
    let lines = recent.slow_calls.iter().map(|(member, call)| {
        let client = Load::client(&call.user, &call.address);
        let method = escape(call.method.as_bytes());
        let code = escape(call.code.as_bytes());
        format!(
            "{:>10} {:>7.0} ms  {method} {}  {client} on {member}: {code}\n",
            format_age(call.time_ms),
            1e3 * call.seconds,
            escape(&call.key)
        )
    });
    Ok(lines
        .reduce(|all, line| all + &line)
        .unwrap_or_else(|| "No slow calls were recorded.".to_owned()))
}
