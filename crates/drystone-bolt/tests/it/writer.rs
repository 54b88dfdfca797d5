//! The pages that the writer makes, and what it refuses.

use crate::model::{Model, models, write};
use drystone_bolt::{KEY_BYTES_MAX, WriteError, Writer};
use proptest::prelude::*;
use std::io::{self, Write};

/// The header of a page.
struct Page {
    is_leaf: bool,
    elements: u16,
    /// With the header, without the empty end.
    bytes: usize,
    overflow: usize,
}

fn number(bytes: &[u8]) -> usize {
    bytes.iter().rev().fold(0, |number, byte| number << 8 | usize::from(*byte))
}

fn pages(file: &[u8], page_size: usize) -> Vec<Page> {
    let (mut pages, mut at) = (Vec::new(), 2 * page_size);
    while at < file.len() {
        let page = &file[at..];
        let is_leaf = page[8] == 2;
        let elements = u16::from_le_bytes([page[10], page[11]]);
        let lengths = if is_leaf { 8..16 } else { 4..8 };
        let data = |element: usize| {
            let element = &page[16 + element * 16..][..16];
            element[lengths.clone()].chunks(4).map(number).sum::<usize>()
        };
        let bytes = 16 + (0..usize::from(elements)).map(|n| 16 + data(n)).sum::<usize>();
        let overflow = number(&page[12..16]);
        pages.push(Page { is_leaf, elements, bytes, overflow });
        at += (1 + overflow) * page_size;
    }
    pages
}

proptest! {
    /// bbolt needs two children in a branch, and merges leaves with fewer keys.
    #[test]
    fn pages_have_two_elements_unless_one_is_larger_than_a_page(model in models()) {
        // One element in a page is right if it is the only one of its bucket.
        let model: Model = model.into_iter().filter(|(_, keys)| keys.len() != 1).collect();
        prop_assume!(model.len() != 1);
        for page in pages(&write(&model, 1024), 1024) {
            prop_assert!(page.elements != 1 || page.is_leaf && page.bytes > 1024);
            prop_assert_eq!(page.overflow, page.bytes.div_ceil(1024) - 1);
        }
    }
}

#[test]
fn pages_are_filled_to_nine_tenths() {
    let keys = (0..50_000_u32).map(|n| (n.to_be_bytes().to_vec(), vec![1; 40])).collect();
    let pages = pages(&write(&Model::from([(b"key".to_vec(), keys)]), 4096), 4096);
    for is_leaf in [true, false] {
        // The last pages of a level, and the page of buckets, have what is left.
        let full = pages.iter().filter(|page| page.is_leaf == is_leaf && page.elements > 2);
        let low = full.clone().filter(|page| page.bytes < 3600).count();
        assert!(full.clone().count() > 2 && low <= 2, "{low} pages are nearly empty");
        assert!(full.clone().all(|page| page.bytes <= 3687));
    }
}

#[test]
fn large_values_leave_little_of_their_pages_empty() {
    let mixed = [100, 8192, 1024, 4096, 30, 102_400, 2150];
    let cases: [(&[usize], usize); 6] =
        [(&[1024], 8), (&[2150], 6), (&[4096], 4), (&[8192], 4), (&[102_400], 3), (&mixed, 4)];
    for (sizes, percent_max) in cases {
        let entries = (0..500_u32).zip(sizes.iter().cycle());
        let bytes: usize = entries.clone().map(|(_, size)| 16 + 4 + size).sum();
        let keys = entries.map(|(n, size)| (n.to_be_bytes().to_vec(), vec![1; *size])).collect();
        let file = write(&Model::from([(b"key".to_vec(), keys)]), 4096);
        let percent = (file.len() - bytes) * 100 / bytes;
        assert!(percent <= percent_max, "{sizes:?}: {percent} % more than the elements");
        let leaf_max = 32 * 4096 + sizes.iter().max().unwrap();
        assert!(pages(&file, 4096).iter().all(|page| page.bytes <= leaf_max), "{sizes:?}");
    }
}

#[test]
fn small_buckets_have_no_pages() {
    let bucket = |bytes| Model::from([(b"b".to_vec(), [(b"k".to_vec(), vec![0; bytes])].into())]);
    // Header, element and key need 33 bytes of the 1024 that a bucket may have within a page.
    assert_eq!(pages(&write(&bucket(991), 4096), 4096).len(), 1);
    assert_eq!(pages(&write(&bucket(992), 4096), 4096).len(), 2);
}

#[test]
fn what_is_refused_changes_nothing() {
    let mut writer = Writer::new(4096, Vec::new());
    assert!(matches!(writer.put(b"a", b""), Err(WriteError::NoBucket)));
    writer.bucket(b"b").unwrap();
    writer.put(b"k", b"1").unwrap();
    for key in [b"k", b"a"] {
        assert!(matches!(writer.put(key, b"2"), Err(WriteError::Order { .. })));
    }
    for name in [b"b", b"a"] {
        assert!(matches!(writer.bucket(name), Err(WriteError::Order { .. })));
    }
    assert!(matches!(writer.put(b"", b""), Err(WriteError::KeyLength { bytes: 0 })));
    let long = vec![b'z'; KEY_BYTES_MAX + 1];
    assert!(matches!(writer.put(&long, b""), Err(WriteError::KeyLength { .. })));
    writer.put(&long[1..], b"2").unwrap();
    let (layout, pages) = writer.finish().unwrap();

    let keys = [(b"k".to_vec(), b"1".to_vec()), (long[1..].to_vec(), b"2".to_vec())];
    let expected = write(&Model::from([(b"b".to_vec(), keys.into())]), 4096);
    assert!([layout.head(), pages].concat() == expected);
}

#[test]
fn impossible_page_sizes_are_refused() {
    for bytes in [0, 1, 512, 4095, 6144, 32 << 20, u32::MAX] {
        let mut writer = Writer::new(bytes, io::sink());
        assert!(matches!(writer.bucket(b"b"), Err(WriteError::PageSize { .. })), "{bytes}");
        assert!(matches!(writer.finish(), Err(WriteError::PageSize { .. })), "{bytes}");
    }
}

#[test]
fn after_a_failed_write_there_is_no_layout() {
    /// Fails once.
    struct Full(bool);
    impl Write for Full {
        fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
            if std::mem::take(&mut self.0) {
                Err(io::ErrorKind::StorageFull.into())
            } else {
                Ok(buf.len())
            }
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let mut writer = Writer::new(1024, Full(true));
    writer.bucket(b"b").unwrap();
    writer.put(b"1", &[0; 2000]).unwrap();
    writer.put(b"2", &[0; 2000]).unwrap_err();
    assert!(matches!(writer.finish(), Err(WriteError::Failed)));
}
