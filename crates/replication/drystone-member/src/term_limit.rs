//! A file beside the log with a term that the member has never exceeded.
//!
//! A damaged log may hide the member's last vote. Starting above this term, it neither votes twice nor
//! follows a leader that it had promised to leave.

use drystone_probe::mutant;
use drystone_types::{ClusterId, MemberId, Term};
use drystone_wal::{Disk, DiskFile, Error, Identity};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

const NAME: &str = "TERM";
/// The limit is so many terms ahead, so that most elections need no sync for it.
const TERMS_AHEAD: u64 = 8;

/// The open file.
#[derive(Debug)]
pub struct TermLimit {
    file: Box<dyn DiskFile>,
    path: PathBuf,
    owner: Identity,
    limit: Term,
}

impl TermLimit {
    /// Writes the file in the directory of a log whose highest term is `term`, durably.
    ///
    /// # Errors
    /// Those of the disk.
    pub fn open(disk: &dyn Disk, dir: &Path, owner: Identity, term: Term) -> Result<Self, Error> {
        let path = dir.join(NAME);
        let file = match disk.open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => disk.create(&path),
            opened => opened,
        };
        let file = file.and_then(|file| disk.sync_dir(dir).map(|()| file));
        let mut this =
            Self { file: file.map_err(|error| failed(&path, error))?, path, owner, limit: term };
        this.write(term).map(|()| this)
    }

    /// The member and its limit; `None` if the file is missing or damaged.
    #[must_use]
    pub fn read(disk: &dyn Disk, dir: &Path) -> Option<(Identity, Term)> {
        let mut words = [[0; 8]; 4];
        disk.open(&dir.join(NAME)).ok()?.read_at(0, words.as_flattened_mut()).ok()?;
        let [cluster, member, limit, _] = words.map(u64::from_le_bytes);
        let owner = Identity { cluster: ClusterId(cluster), member: MemberId(member) };
        (encode(owner, Term(limit)) == words).then_some((owner, Term(limit)))
    }

    /// Call it before `term` is written to the log.
    pub(crate) fn allow(&mut self, term: Term) -> Result<(), Error> {
        if term <= self.limit || mutant!("member.term_limit_not_raised") {
            Ok(())
        } else {
            self.write(term)
        }
    }

    /// In place: after a torn write the log has the term, and the next start writes the file again.
    fn write(&mut self, term: Term) -> Result<(), Error> {
        self.limit = Term(term.0 + TERMS_AHEAD);
        let written = self.file.write_at(0, encode(self.owner, self.limit).as_flattened());
        written.and_then(|()| self.file.sync_data()).map_err(|error| failed(&self.path, error))
    }
}

fn encode(owner: Identity, limit: Term) -> [[u8; 8]; 4] {
    let mut words = [owner.cluster.0, owner.member.0, limit.0, 0].map(u64::to_le_bytes);
    words[3] = u64::from(crc32c::crc32c(words[..3].as_flattened())).to_le_bytes();
    words
}

fn failed(path: &Path, source: io::Error) -> Error {
    Error::Io { action: "write", path: path.to_owned(), source }
}
