//! What client libraries hide: the bytes of headers and trailers, the boundaries of frames and chunks, the
//! endings of streams, connections and WebSockets, and what a process does at each signal. Both programs are
//! observed on every listener and behind their own proxies.

mod boundaries;
mod differences;
mod grpc;
mod http;
mod pieces;
mod signals;
mod site;

use crate::comparison::{Finding, Verdict};
use drystone_cluster::Program;
use site::{Listener, Site};

/// What one program did in one case.
#[derive(Debug)]
struct Observed {
    /// The listener or the process.
    place: &'static str,
    case: String,
    text: String,
}

async fn observe(program: &Program) -> anyhow::Result<Vec<Observed>> {
    let site = Site::start(program, false).await?;
    let mut all = Vec::new();
    for listener in site.listeners() {
        let Listener { name, has_grpc, .. } = *listener;
        let mut cases = http::observe(&site, listener).await?;
        if has_grpc {
            cases.extend(grpc::observe(&site, listener).await?);
        }
        all.extend(cases.into_iter().map(|(case, text)| Observed { place: name, case, text }));
    }
    all.extend(signals::observe(site).await?);

    let site = Site::start(program, true).await?;
    for listener in site.listeners() {
        let place = listener.name;
        let cases = boundaries::observe(&site, listener).await?;
        all.extend(cases.into_iter().map(|(case, text)| Observed { place, case, text }));
    }
    Ok(all)
}

/// One finding for each case on each listener.
///
/// # Errors
/// A process does not start, or a listener takes no connection.
pub async fn compare(drystone: &Program, etcd: &Program) -> anyhow::Result<Vec<Finding>> {
    let (ours, theirs) = tokio::try_join!(observe(drystone), observe(etcd))?;
    anyhow::ensure!(ours.len() == theirs.len(), "both must have the same cases");
    let finding = |(ours, theirs): (Observed, Observed)| {
        let both = format!("Drystone: `{}`; etcd: `{}`", ours.text, theirs.text);
        let verdict = match differences::reason(&ours) {
            _ if ours.text == theirs.text => Verdict::Same,
            Some(reason) => Verdict::Otherwise { reason: format!("{reason}. {both}") },
            None => Verdict::Differs { what: both },
        };
        Finding { group: ours.place.to_owned(), name: ours.case, verdict }
    };
    Ok(ours.into_iter().zip(theirs).map(finding).collect())
}

/// The reason for a known difference, without the two responses that [`compare`] appends to it.
pub(crate) fn without_responses(reason: &str) -> &str {
    reason.split_once(". Drystone: `").map_or(reason, |(start, _)| start)
}
