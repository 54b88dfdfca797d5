//! Drystone's own snapshots: a checkpoint of the store in a tar archive, which a server with
//! `--native-snapshot` sends. `docs/internals/formats/checkpoint-archive.md` describes the bytes.

use crate::Error;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// The archive's first file, which describes its content.
pub const MANIFEST: &str = "drystone-checkpoint.json";
/// Version of the archive's format.
pub const FORMAT: u64 = 1;
/// The same archive of a store with deltas or deferred deletes, which earlier releases would misread.
pub const FORMAT_WITH_DELTAS: u64 = 2;
const MANIFEST_BYTES_MAX: u64 = 64 << 10;

/// Whether a file is such an archive, by its first bytes.
///
/// # Errors
/// When it cannot be read.
pub fn is_archive(file: impl Read) -> io::Result<bool> {
    let mut name = Vec::new();
    file.take(MANIFEST.len() as u64).read_to_end(&mut name)?;
    Ok(name == MANIFEST.as_bytes())
}

/// Writes the files of the store into the empty directory `to`. They are not synced, and the SHA-256
/// of the archive is not checked.
///
/// # Errors
/// When the archive is damaged or of an unknown format, or a file cannot be written.
pub fn unpack(archive: impl Read, to: &Path) -> Result<(), Error> {
    read(archive, |name, content| {
        // A new file, so that a name that comes twice is an error.
        io::copy(content, &mut File::create_new(to.join(name))?)
    })
}

/// Passes each file of the store to `copy`, which returns how many bytes it has read.
///
/// # Errors
/// As [`unpack`].
pub fn read(
    archive: impl Read,
    mut copy: impl FnMut(&str, &mut dyn Read) -> io::Result<u64>,
) -> Result<(), Error> {
    let mut archive = tar::Archive::new(archive);
    // Raw: tar's extensions would be read into memory, and are never written.
    let mut entries = archive.entries()?.raw(true);
    let manifest = entries.next().ok_or_else(|| invalid("it is empty"))??;
    let manifest = serde_json::from_reader(manifest.take(MANIFEST_BYTES_MAX));
    let manifest: serde_json::Value = manifest.map_err(|_| invalid("its manifest is corrupted"))?;
    let format = &manifest["format"];
    if *format != FORMAT && *format != FORMAT_WITH_DELTAS {
        return Err(invalid(&format!(
            "its format version {format} is not supported; use a newer version of Drystone"
        )));
    }
    let mut has_current = false;
    for entry in entries {
        let mut entry = entry?;
        let name = entry.path_bytes().escape_ascii().to_string();
        if !entry.header().entry_type().is_file() || !is_file_name(&name) {
            return Err(invalid(&format!("\"{name}\" is not a store file")));
        }
        let copied = copy(&name, &mut entry);
        if copied.map_err(|error| invalid(&format!("{name}: {error}")))? != entry.size() {
            return Err(invalid(&format!("it is truncated in the middle of {name}")));
        }
        has_current |= name == "CURRENT";
    }
    // Without this file RocksDB would create an empty store.
    if has_current { Ok(()) } else { Err(invalid("the file CURRENT is missing")) }
}

/// Whether a name stays inside the directory that it is joined to.
fn is_file_name(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

fn invalid(reason: &str) -> Error {
    Error::Checkpoint { reason: reason.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use tar::EntryType;

    fn archive(manifest: &str, name: &str, kind: EntryType) -> Vec<u8> {
        let mut archive = tar::Builder::new(Vec::new());
        for (name, kind, content) in
            [(MANIFEST, EntryType::Regular, manifest), (name, kind, "data")]
        {
            let mut header = tar::Header::new_ustar();
            header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
            header.set_entry_type(kind);
            header.set_size(content.len() as u64);
            header.set_cksum();
            archive.append(&header, content.as_bytes()).unwrap();
        }
        archive.into_inner().unwrap()
    }

    const KNOWN: &str = r#"{"format": 1, "unknown": true}"#;

    #[test]
    fn files_are_unpacked() {
        let bytes = archive(KNOWN, "CURRENT", EntryType::Regular);
        assert!(is_archive(&bytes[..]).unwrap() && !is_archive(&bytes[1..]).unwrap());
        let folder = tempfile::tempdir().unwrap();
        unpack(&bytes[..], folder.path()).unwrap();
        assert_eq!(std::fs::read(folder.path().join("CURRENT")).unwrap(), b"data");
    }

    #[test]
    fn what_is_no_checkpoint_is_refused() {
        let file = |manifest, name| archive(manifest, name, EntryType::Regular);
        for (bytes, reason) in [
            (file(r#"{"format": 3}"#, "CURRENT"), "its format version 3 is not supported"),
            (file("{", "CURRENT"), "its manifest is corrupted"),
            (file(KNOWN, "1.sst"), "the file CURRENT is missing"),
            (file(KNOWN, "CURRENT")[..1538].to_vec(), "it is truncated in the middle of CURRENT"),
            (file(KNOWN, "../CURRENT"), "is not a store file"),
            (file(KNOWN, "/CURRENT"), "is not a store file"),
            (file(KNOWN, "a/CURRENT"), "is not a store file"),
            (archive(KNOWN, "CURRENT", EntryType::Symlink), "is not a store file"),
        ] {
            let error = read(&bytes[..], |_, file| io::copy(file, &mut io::sink())).unwrap_err();
            assert!(error.to_string().contains(reason), "{error}");
        }
    }

    proptest! {
        #[test]
        fn damage_is_no_panic(changes in prop::collection::vec((0..1600_usize, any::<u8>()), 1..8)) {
            let mut bytes = archive(KNOWN, "CURRENT", EntryType::Regular);
            for (at, byte) in changes {
                bytes[at] = byte;
            }
            // With correct checksums, so that the other fields of the headers are looked at.
            for at in [0, 1024] {
                let mut header = tar::Header::from_byte_slice(&bytes[at..at + 512]).clone();
                header.set_cksum();
                bytes[at..at + 512].copy_from_slice(header.as_bytes());
            }
            let mut copied = Vec::new();
            let _ = read(&bytes[..], |_, file| io::copy(file, &mut copied));
            prop_assert!(copied.len() < bytes.len());
        }
    }
}
