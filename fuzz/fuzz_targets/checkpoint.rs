//! Checkpoint archives. The checksums of headers are corrected, so that the reader gets past them.

#![no_main]

use libfuzzer_sys::fuzz_target;
use std::path::{Component, Path};

fuzz_target!(|data: &[u8]| {
    let mut archive = data.to_vec();
    for block in archive.chunks_exact_mut(512).filter(|block| block[257..].starts_with(b"ustar")) {
        let mut header = tar::Header::from_byte_slice(block).clone();
        header.set_cksum();
        block.copy_from_slice(header.as_bytes());
    }
    let mut unpacked = Vec::new();
    let _ = drystone_snapshot::checkpoint::read(&archive[..], |name, file| {
        let parts: Vec<_> = Path::new(name).components().collect();
        assert!(matches!(parts[..], [Component::Normal(_)]), "{name} leaves the directory");
        std::io::copy(file, &mut unpacked)
    });
    assert!(unpacked.len() <= data.len());
});
