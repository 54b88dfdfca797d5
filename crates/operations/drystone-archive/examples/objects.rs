//! Lists the timelines of all clusters in an archive: `objects URL`.

use drystone_archive::Archive;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let url = std::env::args().nth(1).ok_or("usage: objects URL")?;
    let archive = Archive::open(&url, None, Archive::environment())?;
    for cluster in archive.clusters().await? {
        for timeline in archive.timelines(cluster).await? {
            let (bases, logs) = (timeline.bases.len(), timeline.logs.len());
            eprintln!("{cluster} {:016x}: {bases} images, {logs} batches", timeline.id);
        }
    }
    Ok(())
}
