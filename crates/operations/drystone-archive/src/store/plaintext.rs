//! Whether a member without a key may write to the archive.
//!
//! It may if its cluster's newest timeline is already unencrypted, or if no timeline of any cluster is encrypted.
//! Both need proof, so a request that fails or a timeline that cannot be identified forbids the write. Every write of
//! the archiver asks again: another member may have become the leader, or a share may have been mounted.

use crate::{Archive, Error, Head, batch, image, seal};
use drystone_machine::HistoryId;
use drystone_probe::{mark, mutant};
use drystone_types::ClusterId;
use futures::TryStreamExt as _;
use object_store::ObjectStoreExt as _;

/// Enough of an object to recognize its format.
const BEGINNING_BYTES: u64 = 20;

/// What a timeline contains. If its objects disagree, the later variant counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Contents {
    Nothing,
    Unknown,
    Plaintext,
    Encrypted,
}

impl Contents {
    fn of_object(beginning: &[u8]) -> Self {
        if seal::is_sealed(beginning) {
            Self::Encrypted
        } else if batch::is_batch(beginning) || image::is_image(beginning) {
            Self::Plaintext
        } else {
            Self::Unknown
        }
    }
}

impl Archive {
    /// Checks that a member of `cluster` and `history` can write here without exposing data that was meant to be
    /// encrypted. `writing` is the timeline that it already writes. With a key, this makes no request.
    ///
    /// # Errors
    /// [`Error::KeyRequired`] or [`Error::MaybeEncrypted`] if it cannot, and when the store fails.
    pub async fn permit_writing(
        &self,
        cluster: ClusterId,
        history: HistoryId,
        writing: Option<u64>,
    ) -> Result<(), Error> {
        if self.key.is_some() || mutant!("archive.plaintext_follows_encryption") {
            return Ok(());
        }

        let ids = self.timeline_ids(cluster).await?;
        let writes_newest = ids.last().is_some_and(|id| Some(*id) == writing);
        if writes_newest || self.is_newest_plaintext(cluster, history, &ids).await? {
            return Ok(());
        }

        for cluster in self.clusters().await? {
            self.refuse_encrypted(cluster).await?;
        }
        Ok(())
    }

    /// Clusters with the same ID share a folder. So the newest timeline that may be of `history` must be unencrypted.
    /// Unless it is known to be of `history`, as it is not after a restore, the newest of all must be unencrypted too.
    async fn is_newest_plaintext(
        &self,
        cluster: ClusterId,
        history: HistoryId,
        ids: &[u64],
    ) -> Result<bool, Error> {
        let mut newest = None;
        for id in ids.iter().rev() {
            let head = self.head(cluster, *id).await?;
            let contents = self.contents(cluster, *id, head).await?;
            if contents == Contents::Nothing {
                continue;
            }
            let newest = *newest.get_or_insert(contents);

            let writer = head.map_or(HistoryId::NONE, |head| head.history);
            if [writer, history].contains(&HistoryId::NONE) {
                return Ok([contents, newest] == [Contents::Plaintext; 2]);
            }
            if writer == history {
                return Ok(contents == Contents::Plaintext);
            }
        }
        Ok(newest == Some(Contents::Plaintext))
    }

    async fn refuse_encrypted(&self, cluster: ClusterId) -> Result<(), Error> {
        for id in self.timeline_ids(cluster).await?.into_iter().rev() {
            let timeline = format!("{:016x}/{id:016x}", cluster.0);
            match self.contents(cluster, id, self.head(cluster, id).await?).await? {
                Contents::Nothing | Contents::Plaintext => {}
                Contents::Unknown => return Err(Error::MaybeEncrypted { timeline }),
                Contents::Encrypted => {
                    mark!("archive.plaintext_refused");
                    return Err(Error::KeyRequired { timeline });
                }
            }
        }
        Ok(())
    }

    async fn contents(
        &self,
        cluster: ClusterId,
        id: u64,
        head: Option<Head>,
    ) -> Result<Contents, Error> {
        match head {
            None => self.contents_by_objects(cluster, id).await,
            Some(head) if head.key != 0 => Ok(Contents::Encrypted),
            Some(_) if self.has_objects(cluster, id).await? => Ok(Contents::Plaintext),
            // A leader that took a mount point for the archive can leave a head behind.
            Some(_) => Ok(Contents::Nothing),
        }
    }

    async fn has_objects(&self, cluster: ClusterId, id: u64) -> Result<bool, Error> {
        for kind in ["base", "log"] {
            let folder = self.timeline_path(cluster, id).join(kind);
            if self.store.list(Some(&folder)).try_next().await?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// For a timeline whose head is corrupted or not written yet. Format 1 has none.
    async fn contents_by_objects(&self, cluster: ClusterId, id: u64) -> Result<Contents, Error> {
        let timeline = self.timeline(cluster, id, true).await?;
        let image = timeline.bases.last();
        let image = image.map(|it| (self.path(cluster, id, "base", it.name), it.bytes));
        let batch = timeline.logs.last();
        let batch = batch.map(|it| (self.path(cluster, id, "log", it.name), it.bytes));

        let mut contents = Contents::Nothing;
        for (path, bytes) in image.into_iter().chain(batch) {
            let found = match bytes.min(BEGINNING_BYTES) {
                0 => Contents::Unknown,
                end => Contents::of_object(&self.store.get_range(&path, 0..end).await?),
            };
            contents = contents.max(found);
        }
        Ok(contents)
    }
}
