//! `snapshot save`: downloads a backup from one server.

mod part;

use std::ffi::OsString;
use std::future::pending;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use drystone_api::etcdserverpb as pb;
use drystone_client::{Client, Error};

use crate::context::{Context, Limit, Settings};
use crate::exit::{Exit, Failure};
use crate::print::ANY;
use drystone_go::signals::Signals;
use part::PartFile;

/// Time between two lines of progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);

pub(crate) async fn save(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [name] = context.args() else {
        return Err(Failure::arguments("snapshot save expects one argument <filename>"));
    };
    let name = name.clone();
    let path = PathBuf::from(OsString::from_vec(name.clone()));
    let settings = context.settings(ANY, Limit::Given, false)?;
    let version = download(context, &settings, &path)
        .await
        .map_err(|failure| Failure { exit: Exit::INTERRUPTED, ..failure })?;
    context.out([b"Snapshot saved at ", name.as_slice(), b"\n"].concat())?;
    if !version.is_empty() {
        context.out(format!("Server version {version}\n"))?;
    }
    Ok(Exit::SUCCESS)
}

/// Saves the snapshot; returns the server's version.
async fn download(
    context: &mut Context<'_>,
    settings: &Settings,
    path: &Path,
) -> Result<String, Failure> {
    let mut endpoints = context.endpoints(settings).await?;
    // The variable is set once for all commands. A list in the flag is refused, as in etcdctl.
    if endpoints.len() > 1 && context.io.env.contains_key("ETCDCTL_ENDPOINTS") {
        endpoints = vec![super::cluster::pick_endpoint(settings, endpoints).await?];
    }
    if endpoints.len() > 1 {
        let endpoints = endpoints.join(" ");
        return Err(Failure::new(
            Exit::INTERRUPTED,
            format!("snapshot must be requested to one selected node, not multiple [{endpoints}]"),
        ));
    }
    let client = settings.client(&endpoints).await?;
    let mut signals = Signals::new()?;
    // When one of the others ends first, `receive` is dropped, and removes its file.
    tokio::select! {
        saved = receive(context, &client, path) => saved,
        () = signals.received() => Err(Failure::new(Exit::INTERRUPTED, "context canceled")),
        Err(late) = client.with_deadline(pending::<Result<(), Error>>()) => Err(late.into()),
    }
}

async fn receive(
    context: &mut Context<'_>,
    client: &Client,
    path: &Path,
) -> Result<String, Failure> {
    let mut part = PartFile::create(path)?;
    let mut stream = client.with_timeout(client.config().timeouts.connect).snapshot().await?;
    let shown = context.shows_progress || context.global.debug;
    let mut progress = Progress { due: Instant::now() + PROGRESS_INTERVAL };
    let mut version = String::new();
    while let Some(piece) = stream.message().await? {
        if part.bytes() == 0 {
            part.check_space(&piece)?;
        }
        // Blocks only while the disk is busy, when there is nothing else to do.
        part.write(&piece.blob)?;
        if shown && let Some(line) = progress.line(Instant::now(), part.bytes(), &piece) {
            context.err(line);
        }
        if !piece.version.is_empty() {
            version = piece.version;
        }
    }
    part.finish()?;
    Ok(version)
}

/// Decides when a line of progress is due.
#[derive(Debug)]
struct Progress {
    due: Instant,
}

impl Progress {
    fn line(&mut self, now: Instant, bytes: u64, piece: &pb::SnapshotResponse) -> Option<String> {
        if now < self.due {
            return None;
        }
        self.due = now + PROGRESS_INTERVAL;
        let remaining = piece.remaining_bytes;
        Some(format!("snapshot: {bytes} bytes received, {remaining} bytes remain"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_is_shown_once_in_each_interval() {
        let begun = Instant::now();
        let piece = pb::SnapshotResponse { remaining_bytes: 5, ..Default::default() };
        let mut progress = Progress { due: begun + PROGRESS_INTERVAL };
        assert_eq!(progress.line(begun, 1, &piece), None);
        let later = begun + PROGRESS_INTERVAL;
        let line = "snapshot: 7 bytes received, 5 bytes remain";
        assert_eq!(progress.line(later, 7, &piece).as_deref(), Some(line));
        assert_eq!(progress.line(later, 8, &piece), None);
        assert!(progress.line(later + PROGRESS_INTERVAL, 9, &piece).is_some());
    }
}
