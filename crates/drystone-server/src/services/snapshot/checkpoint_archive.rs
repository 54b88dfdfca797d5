//! Maintenance.Snapshot in Drystone's own format: a checkpoint of the store as a tar archive.
//!
//! `docs/internals/formats/checkpoint-archive.md` describes the bytes. The checkpoint shares its files with
//! the store by hard links where possible, so it needs little space. It is read from disk as the
//! client reads the stream, and removed at the end.

use crate::member::cluster::Cluster;
use crate::services::snapshot::{Item, MESSAGE_BYTES, Messages, Outcome};
use anyhow::Context;
use drystone_backend::{Backend, Reclaimer};
use drystone_snapshot::checkpoint::{FORMAT, FORMAT_WITH_DELTAS, MANIFEST};
use drystone_types::Applied;
use serde_json::json;
use std::fs::{self, File};
use std::io::Read;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::mpsc;

/// Block size of a tar archive.
const BLOCK_BYTES: usize = 512;

/// A checkpoint on disk. It is removed on drop.
pub(super) struct Checkpoint {
    dir: PathBuf,
    files: Vec<(String, PathBuf, u64)>,
    manifest: Vec<u8>,
    /// The storage version as etcd reports it; empty until the cluster has one.
    version: String,
}

impl Drop for Checkpoint {
    fn drop(&mut self) {
        if let Err(error) = drystone_datadir::make_room(&self.dir) {
            tracing::warn!(%error, "failed to remove a checkpoint");
        }
    }
}

impl Checkpoint {
    pub(super) fn make(cluster: &Cluster, backend: &dyn Backend) -> anyhow::Result<Self> {
        static NUMBER: AtomicU64 = AtomicU64::new(0);
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let dir = cluster.layout.snapshots().join(format!("download-{number}"));
        let mut made = Self {
            dir: dir.clone(),
            files: Vec::new(),
            manifest: Vec::new(),
            version: String::new(),
        };
        let applied = backend.checkpoint(&dir).context("cannot create a checkpoint")?;
        for entry in fs::read_dir(&dir)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            made.files.push((name, entry.path(), entry.metadata()?.len()));
        }
        made.files.sort();
        let membership = cluster.membership();
        made.version = drystone_datadir::version::storage(&membership).unwrap_or_default();

        // Asked after the checkpoint, because a store never returns to the earlier format.
        let has_deltas = backend.reclaimer().is_some_and(Reclaimer::defers_deletes);
        let format = if has_deltas { FORMAT_WITH_DELTAS } else { FORMAT };
        made.manifest = manifest(cluster, format, applied, &made.version);
        Ok(made)
    }

    /// Bytes of the archive, without the digest that follows it.
    fn archive_bytes(&self) -> u64 {
        let sizes = self.files.iter().map(|(_, _, bytes)| *bytes);
        let files = sizes.chain([self.manifest.len() as u64]);
        files.map(|bytes| BLOCK_BYTES as u64 + padded(bytes)).sum::<u64>() + 2 * BLOCK_BYTES as u64
    }

    pub(super) fn send(&self, out: &mpsc::Sender<Item>) -> anyhow::Result<Outcome> {
        let mut messages = Messages::new(out, self.archive_bytes(), &self.version);
        let manifest = &mut self.manifest.as_slice();
        put_file(&mut messages, MANIFEST, self.manifest.len() as u64, manifest)?;
        for (name, path, bytes) in &self.files {
            let mut content =
                File::open(path).with_context(|| format!("cannot open {}", path.display()))?;
            put_file(&mut messages, name, *bytes, &mut content)?;
        }
        messages.put(&[0; 2 * BLOCK_BYTES]);
        Ok(messages.finish())
    }
}

fn manifest(cluster: &Cluster, format: u64, applied: Applied, storage_version: &str) -> Vec<u8> {
    let manifest = json!({
        "format": format,
        "cluster": cluster.id.to_string(),
        "member": cluster.member.to_string(),
        "applied_index": applied.index.0,
        "applied_term": applied.term.0,
        "version": env!("CARGO_PKG_VERSION"),
        "storage_version": storage_version,
    });
    format!("{manifest:#}\n").into_bytes()
}

fn padded(bytes: u64) -> u64 {
    bytes.next_multiple_of(BLOCK_BYTES as u64)
}

/// Adds a file to the archive: its header, its bytes, and zeros up to the next block.
fn put_file(
    messages: &mut Messages<'_>,
    name: &str,
    bytes: u64,
    content: &mut dyn Read,
) -> anyhow::Result<()> {
    messages.put(header(name, bytes)?.as_bytes());
    let mut piece = vec![0; MESSAGE_BYTES];
    let mut left = bytes;
    while left > 0 && !messages.is_client_gone() {
        let want = usize::try_from(left).unwrap_or(MESSAGE_BYTES).min(MESSAGE_BYTES);
        content
            .read_exact(&mut piece[..want])
            .with_context(|| format!("cannot read {name} from the checkpoint"))?;
        messages.put(&piece[..want]);
        left -= want as u64;
    }
    let zeros = usize::try_from(padded(bytes) - bytes).unwrap_or(0);
    messages.put(&[0; BLOCK_BYTES][..zeros]);
    Ok(())
}

/// The header of a file in tar's ustar format.
fn header(name: &str, bytes: u64) -> anyhow::Result<tar::Header> {
    let mut header = tar::Header::new_ustar();
    header
        .set_path(name)
        .with_context(|| format!("the file name {name:?} does not fit in an archive"))?;
    header.set_size(bytes);
    header.set_mode(0o600);
    header.set_mtime(0);
    header.set_cksum();
    Ok(header)
}
