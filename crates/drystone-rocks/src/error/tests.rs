use super::{damaged_file, unreadable_file};

#[test]
fn the_damaged_file_is_named() {
    for (text, file) in [
        (
            "Corruption: block checksum mismatch: stored = 1, computed = 2, type = 4  in \
             /d/000012.sst offset 0 size 53",
            Some("/d/000012.sst"),
        ),
        (
            "Corruption: Sst file size mismatch: /d/000009.sst. Size recorded in manifest 7",
            Some("/d/000009.sst"),
        ),
        ("Corruption: in file (/d/MANIFEST-000005)", Some("/d/MANIFEST-000005")),
        ("Corruption: no name", None),
    ] {
        assert_eq!(damaged_file(text).as_deref(), file, "{text}");
    }
}

/// Reading address 0 of the own process fails with EIO each time.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[test]
fn only_an_eio_that_repeats_is_damage() {
    let sound = tempfile::NamedTempFile::new().unwrap();
    let sound = sound.path().to_str().unwrap();
    let bad = "/proc/self/mem";
    for call in ["While pread offset 0 len 4101", "While reading file sequentially"] {
        let text = |file: &str, cause: &str| format!("IO error: {call}: {file}: {cause}");
        assert_eq!(unreadable_file(&text(bad, "Input/output error")), Some(bad));
        assert_eq!(unreadable_file(&text(sound, "Input/output error")), None);
        for cause in ["Permission denied", "Too many open files", "No space left on device"] {
            assert_eq!(unreadable_file(&text(bad, cause)), None);
        }
    }
    let write = format!("IO error: While appending to file: {bad}: Input/output error");
    assert_eq!(unreadable_file(&write), None);
}
