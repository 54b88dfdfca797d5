//! What a member knows about itself: the small JSON files of its data directory.

use super::{Layout, replace};
use anyhow::{Context, bail};
use drystone_member::QuarantineRecord;
use drystone_member::rejoin::{Note, Stage};
use drystone_member::start::Origin;
use drystone_types::{ClusterId, LogIndex, MemberId};
use drystone_wal::{Disk as _, FsDisk, Identity, Wal};
use serde_json::{Value, json};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

const IDENTITY: &str = "identity.json";
const REJOINING: &str = "rejoining.json";
const STALE: &str = "stale.json";
pub(super) const INCOMPLETE: &str = "incomplete.json";
pub(super) const TERMS: &str = "terms.json";
pub(super) const QUARANTINE: &str = "quarantine.json";
const FORCED: &str = "forced.json";
const ERASING: &str = "erasing.json";
const SUPERSEDED: &str = "superseded.json";
/// The field of `identity.json` that tells a damaged id from that of another member.
const CHECKSUM: &str = "idsChecksum";

/// Why a small file of the data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum RecordError {
    /// Its content is not what was written.
    #[error("{} is corrupted: {reason}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
    /// It cannot be read, for example because of its owner. That says nothing about its content.
    #[error("cannot read {}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
}

/// The content of `identity.json`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredIdentity {
    /// The cluster and the member.
    pub owner: Identity,
    /// What the log began with.
    pub origin: Origin,
    /// The `--wal-dir` of the last start.
    pub wal_dir: Option<PathBuf>,
}

impl Layout {
    /// The file with the ids of the cluster and the member.
    pub fn identity_path(&self) -> PathBuf {
        self.member.join(IDENTITY)
    }

    /// Whose data this is; `None` in a new directory.
    pub fn identity(&self) -> anyhow::Result<Option<StoredIdentity>> {
        Ok(self.read_identity()?)
    }

    /// Reads the files that a start needs beside the log and the store, and returns whose data this is.
    pub fn check_records(&self) -> Result<Option<Identity>, RecordError> {
        self.read_current_store()?;
        self.read_quarantine()?;
        Ok(self.read_identity()?.map(|identity| identity.owner))
    }

    fn read_identity(&self) -> Result<Option<StoredIdentity>, RecordError> {
        read(&self.identity_path(), |json| {
            let cluster = ClusterId(hex(json, "cluster")?);
            let member = MemberId(hex(json, "member")?);
            let owner = Identity { cluster, member };
            // Earlier releases wrote no checksum.
            if json.get(CHECKSUM).is_some_and(|stored| *stored != checksum(owner)) {
                return None;
            }
            Some(StoredIdentity {
                owner,
                origin: if json["beganEmpty"] == true { Origin::Empty } else { Origin::Unknown },
                wal_dir: json["walDir"].as_str().map(PathBuf::from),
            })
        })
    }

    /// Stores whose data this is, and where its log is, durably.
    pub fn set_identity(&self, owner: Identity, origin: Origin) -> anyhow::Result<StoredIdentity> {
        let mut json =
            json!({"cluster": owner.cluster.to_string(), "member": owner.member.to_string()});
        json[CHECKSUM] = checksum(owner).into();
        if origin == Origin::Empty {
            json["beganEmpty"] = true.into();
        }
        let wal_dir = self.separate_wal();
        if let Some(dir) = &wal_dir {
            json["walDir"] = dir.to_string_lossy().into();
        }
        write(self.own_member()?, IDENTITY, &json)?;
        Ok(StoredIdentity { owner, origin, wal_dir })
    }

    /// Adds the checksum to an identity that an earlier release wrote.
    pub fn upgrade_identity(&self) -> anyhow::Result<()> {
        let has_checksum = read(&self.identity_path(), |json| Some(json.get(CHECKSUM).is_some()))?;
        if has_checksum == Some(false)
            && let Some(identity) = self.identity()?
        {
            self.set_identity(identity.owner, identity.origin)?;
        }
        Ok(())
    }

    /// The directory of the log, if it is not the default one.
    pub fn separate_wal(&self) -> Option<PathBuf> {
        std::path::absolute(self.wal_dir.as_ref()?).ok()
    }

    /// Fails if the log is not lost, but in the directory that the last start used.
    pub fn refuse_log_elsewhere(&self) -> anyhow::Result<()> {
        let last = self.identity()?.and_then(|identity| identity.wal_dir);
        let last = last.unwrap_or_else(|| self.member.join("wal"));
        if Wal::exists(&*self.log_disk(), &last)? {
            let given = self.wal.display();
            let last = last.display();
            bail!(
                "there is no WAL in {given}; this member's WAL is in {last}, so set --wal-dir \
                 to that directory"
            );
        }
        Ok(())
    }

    /// Removes the identity, and the marks that its data is stale or superseded.
    pub(super) fn clear_identity(&self) -> anyhow::Result<()> {
        remove(self.own_member()?, IDENTITY)?;
        remove(self.own_member()?, SUPERSEDED)?;
        remove(self.own_member()?, STALE)
    }

    /// The note of a member that is rejoining, if there is one.
    pub fn rejoining(&self) -> anyhow::Result<Option<Note>> {
        let note = read(&self.member.join(REJOINING), |json| {
            Some(Note {
                stage: match json["stage"].as_str()? {
                    "replacing" => Stage::Replacing,
                    "learning" => Stage::Learning,
                    _ => return None,
                },
                cluster: ClusterId(hex(json, "cluster")?),
                old: MemberId(hex(json, "old")?),
                new: MemberId(hex(json, "new")?),
                votes: json["votes"].as_bool()?,
            })
        });
        Ok(note?)
    }

    /// Stores the progress of a member that is rejoining, durably.
    pub fn set_rejoining(&self, note: &Note) -> anyhow::Result<()> {
        let stage = match note.stage {
            Stage::Replacing => "replacing",
            Stage::Learning => "learning",
        };
        let json = json!({
            "stage": stage,
            "cluster": note.cluster.to_string(),
            "old": note.old.to_string(),
            "new": note.new.to_string(),
            "votes": note.votes,
        });
        write(self.own_member()?, REJOINING, &json)
    }

    /// Removes the note of a member that has rejoined.
    pub fn clear_rejoining(&self) -> anyhow::Result<()> {
        remove(self.own_member()?, REJOINING)
    }

    /// The file that marks the data as stale.
    pub fn stale_path(&self) -> PathBuf {
        self.member.join(STALE)
    }

    /// Whether a leader has shown that this data is not its cluster's.
    pub fn is_stale(&self) -> bool {
        self.stale_path().exists()
    }

    /// Stores that `leader` has shown it, durably.
    pub fn set_stale(&self, leader: MemberId) -> anyhow::Result<()> {
        write(self.own_member()?, STALE, &json!({"leader": leader.to_string()}))
    }

    /// The file that exists if the last start had `--force-new-cluster`.
    pub fn forced_path(&self) -> PathBuf {
        self.member.join(FORCED)
    }

    /// Durably records whether this start has `--force-new-cluster`.
    pub fn set_forced(&self, is_forced: bool) -> anyhow::Result<()> {
        let member = self.own_member()?;
        if is_forced { write(member, FORCED, &json!({})) } else { remove(member, FORCED) }
    }

    /// Whether a defragmentation has left old entries in the WAL.
    pub fn is_erasing(&self) -> bool {
        self.member.join(ERASING).exists()
    }

    /// Durably sets [`Layout::is_erasing`].
    pub fn set_erasing(&self, is_erasing: bool) -> anyhow::Result<()> {
        let member = self.own_member()?;
        if is_erasing { write(member, ERASING, &json!({})) } else { remove(member, ERASING) }
    }

    /// Durably records that the member at `peer_url` was forced into a cluster without this one.
    pub fn set_superseded(&self, peer_url: &str) -> anyhow::Result<()> {
        write(self.own_member()?, SUPERSEDED, &json!({"peer": peer_url}))
    }

    /// Fails after [`Layout::set_superseded`].
    pub fn refuse_superseded(&self) -> anyhow::Result<()> {
        let path = self.member.join(SUPERSEDED);
        if let Some(peer) = read(&path, |json| json["peer"].as_str().map(str::to_owned))? {
            bail!(
                "the member at {peer} was recovered (with `utl recover` or --force-new-cluster) \
                 and now runs the cluster without this member. If you have already run `member \
                 replace` for this member, it rejoins automatically. Otherwise, it may have \
                 writes that the recovered cluster lacks, so choose which data to keep. To keep \
                 this member's data, stop the recovered cluster, move its data directories \
                 elsewhere, and delete {}. To keep the recovered cluster's data, run `drystone \
                 ctl member replace` for this member and start this member again. Alternatively, \
                 move this data directory elsewhere and use `member add`",
                path.display()
            );
        }
        Ok(())
    }

    /// The stored quarantine, which may be that of a store that was replaced since.
    pub fn quarantine(&self) -> anyhow::Result<Option<QuarantineRecord>> {
        Ok(self.read_quarantine()?)
    }

    fn read_quarantine(&self) -> Result<Option<QuarantineRecord>, RecordError> {
        read(&self.stores().join(QUARANTINE), |json| {
            let store = LogIndex(hex(json, "store")?);
            let revision = json["revision"].as_i64()?;
            Some(QuarantineRecord { store, revision })
        })
    }

    /// Stores or removes the quarantine, durably.
    pub fn set_quarantine(&self, record: Option<QuarantineRecord>) -> anyhow::Result<()> {
        let Some(QuarantineRecord { store, revision }) = record else {
            return remove(self.own_stores()?, QUARANTINE);
        };
        let json = json!({"store": format!("{:016x}", store.0), "revision": revision});
        write(self.own_stores()?, QUARANTINE, &json)
    }

    /// Where a repair puts the stores and the log, which may be on another disk.
    pub fn damaged(&self) -> [PathBuf; 2] {
        [&self.member, &self.wal].map(|folder| folder.join("damaged"))
    }

    /// Fails if the current store is quarantined, or incomplete after a repair. `action` would make its data
    /// the cluster's.
    pub fn refuse_quarantined(&self, action: &str) -> anyhow::Result<()> {
        let mark = self.member.join(INCOMPLETE);
        if mark.exists() {
            bail!(
                "{action} is not allowed: a repair moved this member's data to {}, and the \
                 member has not caught up since. Use another member or a backup, or delete \
                 {} to accept the incomplete data",
                self.damaged()[0].display(),
                mark.display()
            );
        }
        let store = self.current_store_index()?;
        if let Some(record) = self.quarantine()?.filter(|record| record.store == store) {
            bail!(
                "{action} is not allowed: this member is quarantined because its data \
                 differs from the majority's, starting at revision {}. Use another member. \
                 If there is no other member, delete {} to accept this member's data",
                record.revision,
                self.stores().join(QUARANTINE).display()
            );
        }
        Ok(())
    }
}

fn checksum(owner: Identity) -> String {
    let ids = [owner.cluster.0.to_le_bytes(), owner.member.0.to_le_bytes()].concat();
    format!("{:08x}", crc32c::crc32c(&ids))
}

pub(super) fn hex(json: &Value, name: &str) -> Option<u64> {
    u64::from_str_radix(json[name].as_str()?, 16).ok()
}

/// Reads a file; `None` if it does not exist.
pub(super) fn read<T>(
    path: &Path,
    parse: impl FnOnce(&Value) -> Option<T>,
) -> Result<Option<T>, RecordError> {
    let Some(text) = read_bytes(path)? else { return Ok(None) };
    let damaged = |reason: String| RecordError::Damaged { path: path.to_owned(), reason };
    let json = serde_json::from_slice(&text).map_err(|error| damaged(error.to_string()))?;
    parse(&json).map(Some).ok_or_else(|| damaged("a field is missing or invalid".to_owned()))
}

/// The content of a file; `None` if it does not exist.
pub(super) fn read_bytes(path: &Path) -> Result<Option<Vec<u8>>, RecordError> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(source) => Err(RecordError::Io { path: path.to_owned(), source }),
    }
}

pub(super) fn write(folder: &Path, name: &str, json: &Value) -> anyhow::Result<()> {
    replace(folder, name, &format!("{json:#}\n"))
}

/// Removes a file durably, if it exists.
pub(super) fn remove(folder: &Path, name: &str) -> anyhow::Result<()> {
    let path = folder.join(name);
    match fs::remove_file(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed
            .and_then(|()| FsDisk.sync_dir(folder))
            .with_context(|| format!("cannot remove {}", path.display())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_read_as_they_were_written() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        let layout = Layout::new(folder.path(), Some(&log));
        layout.create().unwrap();
        assert_eq!(layout.identity().unwrap(), None);
        let owner = Identity { cluster: ClusterId(0xc1), member: MemberId(0xa) };
        for origin in [Origin::Empty, Origin::Unknown] {
            layout.set_identity(owner, origin).unwrap();
            let expected = StoredIdentity { owner, origin, wal_dir: Some(log.clone()) };
            assert_eq!(layout.identity().unwrap(), Some(expected));
        }
        for (stage, votes) in [(Stage::Replacing, true), (Stage::Learning, false)] {
            let cluster = ClusterId(0xc);
            let old = MemberId(u64::MAX);
            let new = MemberId(2);
            let note = Note { stage, cluster, old, new, votes };
            layout.set_rejoining(&note).unwrap();
            assert_eq!(layout.rejoining().unwrap(), Some(note));
        }
        for record in [Some(QuarantineRecord { store: LogIndex(0x1f), revision: 7 }), None] {
            layout.set_quarantine(record).unwrap();
            assert_eq!(layout.quarantine().unwrap(), record);
        }
        for damaged in ["{}", ""] {
            fs::write(layout.member.join(REJOINING), damaged).unwrap();
            assert!(layout.rejoining().unwrap_err().to_string().contains(REJOINING));
        }
    }

    #[test]
    fn a_changed_id_is_damage_and_an_identity_of_an_earlier_release_gets_its_checksum() {
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout::new(folder.path(), None);
        layout.create().unwrap();
        fs::write(layout.identity_path(), r#"{"cluster": "c1", "member": "a77"}"#).unwrap();
        let owner = Identity { cluster: ClusterId(0xc1), member: MemberId(0xa77) };
        let before = layout.identity().unwrap();
        layout.upgrade_identity().unwrap();
        assert_eq!(layout.identity().unwrap(), before);
        assert_eq!(layout.check_records().unwrap(), Some(owner));
        let text = fs::read_to_string(layout.identity_path()).unwrap();
        fs::write(layout.identity_path(), text.replace("\"a77\"", "\"a76\"")).unwrap();
        assert!(matches!(layout.check_records(), Err(RecordError::Damaged { .. })));
        fs::remove_file(layout.identity_path()).unwrap();
        fs::create_dir(layout.identity_path()).unwrap();
        assert!(matches!(layout.check_records(), Err(RecordError::Io { .. })));
    }
}
