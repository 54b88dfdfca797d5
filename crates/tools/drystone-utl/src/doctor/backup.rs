//! Whether the continuous backup can be reached, written and restored.

use super::{Finding, State};
use anyhow::Context as _;
use drystone_archive::{Archive, Key, Target, format_time};
use drystone_config::Config;
use drystone_machine::HistoryId;
use drystone_types::ClusterId;
use std::path::Path;
use std::time::Duration;

/// How long the archive may take to answer.
const TIMEOUT: Duration = Duration::from_secs(120);

const OTHER_KEY: &str = "the existing backup was encrypted with a different key; keep the old key so that you can \
     restore earlier states";

pub(super) fn check(config: &Config) -> Option<Finding> {
    let backup = config.backup.as_ref()?;
    let found = look(&backup.url, backup.key_file.as_deref());
    let (state, text) = found.unwrap_or_else(|error| (State::Problem, format!("{error:#}")));
    Some(Finding::new("backup", state, text))
}

fn look(url: &str, key_file: Option<&Path>) -> anyhow::Result<(State, String)> {
    let key = key_file.map(Key::read).transpose()?;
    let key_id = key.as_ref().map_or(0, Key::id);
    let archive = Archive::open_lazily(url, key)?;
    let newest = async {
        let mut state = State::Good;
        let mut texts = Vec::new();
        let clusters = archive.clusters().await?;
        // The test write below would create it, perhaps for the wrong owner.
        if url.strip_prefix("file://").is_some_and(|dir| !Path::new(dir).exists()) {
            return Ok((State::Good, "the backup directory does not exist yet".into()));
        }
        require_key_if_encrypted(&archive, &clusters).await?;

        for cluster in clusters {
            let listings = archive.listings_for(cluster, Target::Newest).await?;
            if listings.is_empty() {
                continue;
            }
            let now_ms = drystone_inspect::now_ms();
            let listing = archive.choose(cluster, &listings, Target::Newest, now_ms).await?.listing;
            let revision = listing.last().revision;
            let time = format_time(listing.last().time_ms);
            texts.push(format!(
                "cluster {cluster} is archived up to revision {revision} as of {time}"
            ));
            if key_id != 0 && listing.head.is_some_and(|head| head.key != key_id) {
                state = State::Warning;
                texts.push(OTHER_KEY.into());
            }
        }
        if texts.is_empty() {
            texts.push("the archive is empty".into());
        }
        let written = archive.try_write(drystone_inspect::now_ms()).await;
        if let Some(error) = written.context("cannot write to the archive")? {
            state = State::Warning;
            texts.push(format!(
                "cannot delete a test object: {error}. --backup-retention needs to delete \
                 objects. You can ignore this warning if the bucket's deletion protection is \
                 shorter than the retention period"
            ));
        }
        anyhow::Ok((state, texts.join("; ")))
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let found = runtime.block_on(async { tokio::time::timeout(TIMEOUT, newest).await });
    found.map_err(|_| anyhow::anyhow!("timed out waiting for the archive to respond"))?
}

/// Fails if the member could not write here, whichever of the `clusters` it belongs to.
async fn require_key_if_encrypted(archive: &Archive, clusters: &[ClusterId]) -> anyhow::Result<()> {
    let mut permitted = Ok(());
    for cluster in clusters {
        permitted = archive.permit_writing(*cluster, HistoryId::NONE, None).await;
        if permitted.is_ok() {
            break;
        }
    }
    Ok(permitted?)
}
