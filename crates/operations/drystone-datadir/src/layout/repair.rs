//! The files of a repair (`drystone_member::health`).
//!
//! A repair moves the damaged log and store aside, and deletes only what the repair before it has moved.
//! A marker is synced before the first move and removed last, and no member starts while it exists. So
//! after a crash the moves are finished, and a member never runs with only one of log and store.

use super::records::{INCOMPLETE, TERMS, hex, read, remove, write};
use super::sweep::{is_segment, list};
use super::{LOG_ID, Layout, move_folder, remove_dir};
use anyhow::Context as _;
use drystone_machine::HistoryId;
use drystone_member::health::CommittedTerms;
use drystone_member::start::Origin;
use drystone_types::HardState;
use drystone_wal::{Disk as _, FsDisk, Identity, Wal};
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

const PEERS: &str = "peers.json";
const HISTORY: &str = "history.json";
const REPAIRS: &str = "repairs.json";
const REPAIRING: &str = "repairing.json";

impl Layout {
    /// Where the other members were when this one last served. A damaged store may not tell.
    pub fn peer_urls(&self) -> Vec<String> {
        self.list(PEERS, |url| url.as_str().map(str::to_owned))
    }

    /// Stores them.
    pub fn set_peer_urls(&self, urls: &[String]) -> anyhow::Result<()> {
        write(self.own_member()?, PEERS, &json!(urls))
    }

    /// The history id of the data of `owner` when it last ran; [`HistoryId::NONE`] if that is unknown. A
    /// damaged store may not tell.
    pub fn history(&self, owner: Identity) -> HistoryId {
        let id = read(&self.member.join(HISTORY), |json| {
            let is_own = hex(json, "member")? == owner.member.0;
            is_own.then_some(HistoryId(hex(json, "id")?))
        });
        id.ok().flatten().unwrap_or(HistoryId::NONE)
    }

    /// Stores it.
    pub fn set_history(&self, owner: Identity, id: HistoryId) -> anyhow::Result<()> {
        let json = json!({"member": owner.member.to_string(), "id": id.to_string()});
        write(self.own_member()?, HISTORY, &json)
    }

    /// What this member has committed in `history`. Nothing is known if the file is missing or damaged, or
    /// is of another history.
    pub fn committed_terms(&self, history: HistoryId) -> CommittedTerms {
        let terms = read(&self.stores().join(TERMS), |json| {
            let terms = CommittedTerms::parse(json["terms"].as_str()?);
            (*json == terms_record(history, &terms)).then_some(terms)
        });
        terms.ok().flatten().unwrap_or_default()
    }

    /// Stores that.
    pub fn set_committed_terms(
        &self,
        history: HistoryId,
        terms: &CommittedTerms,
    ) -> anyhow::Result<()> {
        write(self.own_stores()?, TERMS, &terms_record(history, terms))
    }

    /// The file with [`Layout::repairs`].
    pub fn repairs_path(&self) -> PathBuf {
        self.member.join(REPAIRS)
    }

    /// When recent repairs began, in seconds since 1970.
    pub fn repairs(&self) -> Vec<u64> {
        self.list(REPAIRS, Value::as_u64)
    }

    /// Empty if the file is damaged: a member can do without these lists.
    fn list<T>(&self, name: &str, item: fn(&Value) -> Option<T>) -> Vec<T> {
        let list =
            read(&self.member.join(name), |json| json.as_array()?.iter().map(item).collect());
        list.ok().flatten().unwrap_or_default()
    }

    /// Whether there are files of any store.
    pub fn has_any_store(&self) -> bool {
        let mut entries = fs::read_dir(self.stores()).into_iter().flatten().flatten();
        entries.any(|entry| entry.path().is_dir() && self.has_store(&entry.path()))
    }

    /// Moves the stores into a data directory of their own, which nothing removes, and returns that.
    pub fn keep_stores(&self, owner: Identity) -> anyhow::Result<PathBuf> {
        let dir = self.member.join(format!("replaced-{}", owner.member));
        let kept = Layout::new(&dir, None);
        let shown = dir.display();
        anyhow::ensure!(
            !kept.has_any_store(),
            "{shown} already contains an earlier store; move it elsewhere and try again"
        );

        // Write the identity first: offline tools cannot open the stores without it.
        FsDisk.create_dir_all(kept.member()).with_context(|| format!("cannot create {shown}"))?;
        kept.set_identity(owner, Origin::Unknown)?;
        move_folder(&self.stores(), &kept.stores())
            .with_context(|| format!("cannot move the store to {shown}"))?;
        Ok(dir)
    }

    /// Links the log into a subdirectory, which nothing removes, and returns that. `None` without a log.
    pub fn keep_log(&self, owner: Identity) -> anyhow::Result<Option<PathBuf>> {
        if !Wal::exists(&FsDisk, &self.wal)? {
            return Ok(None);
        }

        let dir = self.wal.join(format!("replaced-{}", owner.member));
        let files = list(&self.wal, |name| is_segment(name) || name == LOG_ID)?;
        // The log itself stays whole, because the next start reads it if this one is interrupted.
        let link = || {
            FsDisk.create_dir_all(&dir)?;
            for file in &files {
                let kept = dir.join(file.file_name().unwrap_or_default());
                // A crash may have interrupted the copy.
                let bytes = file.metadata()?.len();
                let is_kept = kept.metadata().is_ok_and(|kept| kept.len() >= bytes);
                if !is_kept && fs::hard_link(file, &kept).is_err() {
                    fs::copy(file, &kept)?;
                    fs::File::open(&kept)?.sync_all()?;
                }
            }
            FsDisk.sync_dir(&dir)
        };
        link().with_context(|| format!("cannot save a copy of the WAL in {}", dir.display()))?;
        Ok(Some(dir))
    }

    /// Removes what an earlier repair has moved away, and decides for [`Layout::finish_repair`], durably.
    pub fn begin_repair(&self, repairs: &[u64]) -> anyhow::Result<()> {
        let before = self.fingerprint();
        for folder in self.damaged() {
            remove_dir(&folder)?;
        }
        FsDisk.sync_dir(&self.wal)?;

        // Deleting a large store takes a while.
        self.refuse_replaced(&before)?;
        write(self.own_member()?, REPAIRS, &json!(repairs))?;
        write(self.own_member()?, REPAIRING, &json!({}))
    }

    /// Whether a repair has begun, and is not finished. The member must not start then.
    pub fn is_repairing(&self) -> bool {
        self.member.join(REPAIRING).exists()
    }

    /// Moves the log and the stores away, and makes an empty log with this hard state. It can be repeated
    /// after a crash.
    pub fn finish_repair(
        &self,
        owner: Identity,
        hard_state: HardState,
        log: drystone_wal::Config,
    ) -> anyhow::Result<()> {
        let [stores, segments] = self.damaged();
        // The stores go last. So if they are gone, segments are those of the new log.
        if !stores.exists() {
            FsDisk.create_dir_all(&segments)?;
            let names = FsDisk.list(&self.wal)?;
            for name in names.iter().filter(|name| name.ends_with(".wal") || *name == LOG_ID) {
                fs::rename(self.wal.join(name), segments.join(name))?;
            }
            FsDisk.sync_dir(&segments).and_then(|()| FsDisk.sync_dir(&self.wal))?;
            FsDisk.create_dir_all(&self.stores())?;
            move_folder(&self.stores(), &stores)?;
        }

        // The old stores and segments are in `damaged` by now. Any that this deletes come from an
        // interrupted attempt, on which no member has run.
        self.discard_data()?;
        self.return_unknown_files(&stores)?;

        self.set_identity(owner, Origin::Empty)?;
        let mut wal = Wal::create(Arc::new(FsDisk), &self.wal, log, owner)?;
        let durable = wal.append_and_sync(&[], Some(hard_state))?;
        assert_eq!(durable.hard_state, hard_state, "the new log starts with this term and vote");
        wal.close()?;

        // The two markers overlap, so that the empty member never passes for a source of data.
        write(self.own_member()?, INCOMPLETE, &json!({}))?;
        remove(self.own_member()?, REPAIRING)
    }

    /// Whether the member was repaired, and has not caught up since.
    pub fn is_incomplete(&self) -> bool {
        self.member.join(INCOMPLETE).exists()
    }

    /// Notes that the member has caught up, if it was repaired.
    pub fn set_complete(&self) -> anyhow::Result<()> {
        if self.is_incomplete() { remove(self.own_member()?, INCOMPLETE) } else { Ok(()) }
    }
}

/// With a checksum, because a changed digit would look like a fork.
fn terms_record(history: HistoryId, terms: &CommittedTerms) -> Value {
    let terms = terms.to_string();
    let checksum = crc32c::crc32c(terms.as_bytes());
    json!({"history": history.to_string(), "terms": terms, "checksum": checksum})
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_types::{ClusterId, MemberId};

    #[test]
    fn committed_terms_are_ignored_if_they_are_damaged_or_of_another_history() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path(), None);
        layout.create().unwrap();
        let terms = CommittedTerms::parse("terms=2:4:9");
        layout.set_committed_terms(HistoryId(1), &terms).unwrap();
        assert_eq!(layout.committed_terms(HistoryId(1)), terms);
        assert_eq!(layout.committed_terms(HistoryId(2)), CommittedTerms::default());
        let path = layout.stores().join(TERMS);
        fs::write(&path, fs::read_to_string(&path).unwrap().replace(":9", ":8")).unwrap();
        assert_eq!(layout.committed_terms(HistoryId(1)), CommittedTerms::default());
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_repair_finishes_in_the_directory_where_it_began() {
        let dir = tempfile::tempdir().unwrap();
        let [layout, aside] = ["data", "aside"].map(|it| Layout::new(&dir.path().join(it), None));
        let owner = Identity { cluster: ClusterId(1), member: MemberId(2) };
        let populate = |name| {
            fs::create_dir_all(layout.wal())?;
            fs::write(layout.wal().join(name), "")
        };
        populate("old.wal").unwrap();

        let repair = |pinned: &Layout| {
            pinned.begin_repair(&[])?;
            fs::rename(layout.data_dir(), aside.data_dir())?;
            populate("restored.wal")?;
            pinned.finish_repair(owner, HardState::default(), crate::wal_config(0))
        };
        layout.with_pinned(repair).unwrap();

        assert_eq!(FsDisk.list(&aside.damaged()[1]).unwrap(), ["old.wal"]);
        assert_eq!(FsDisk.list(layout.wal()).unwrap(), ["restored.wal"]);
        assert_eq!(fs::read_dir(layout.member()).unwrap().count(), 1);
    }

    #[test]
    fn a_repair_can_be_finished_twice_and_is_no_source_of_data_until_it_has_caught_up() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path(), None);
        let owner = Identity { cluster: ClusterId(1), member: MemberId(2) };
        fs::create_dir_all(layout.wal()).unwrap();
        fs::write(layout.wal().join("old.wal"), "damaged").unwrap();
        layout.begin_repair(&[1]).unwrap();
        for seed in 0..2 {
            layout.finish_repair(owner, HardState::default(), crate::wal_config(seed)).unwrap();
            assert_eq!(FsDisk.list(&layout.damaged()[1]).unwrap(), ["old.wal"]);
        }
        assert!(layout.refuse_quarantined("it").unwrap_err().to_string().contains(INCOMPLETE));
        layout.set_complete().unwrap();
        layout.refuse_quarantined("it").unwrap();
    }
}
