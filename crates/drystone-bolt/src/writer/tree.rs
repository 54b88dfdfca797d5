//! A tree that is written from left to right: pages leave as soon as they are full.

use crate::WriteError;
use crate::format::{BRANCH, ELEMENT, HEADER, Header, LEAF};
use std::fmt;
use std::io::Write;

/// The header of a page has 16 bits for their number, of which bbolt reserves the last value.
const ELEMENTS_MAX: usize = 0xFFFE;

/// Where pages go. They get their ids in the order in which they are written.
pub(crate) struct Pages<W> {
    pub(crate) out: W,
    /// The size of a page in bytes.
    pub(crate) size: usize,
    /// The id of the next page.
    pub(crate) next: u64,
    /// The last write failed, so the place in `out` is unknown.
    failed: bool,
}

/// The tree of one bucket.
#[derive(Debug)]
pub(crate) struct Tree {
    /// The leaves, then each level of branches above them, which begins with the first full page
    /// of the level below.
    levels: Vec<Level>,
}

/// The end of a level, which is not written yet: a page, and perhaps one more element.
#[derive(Default)]
struct Level {
    elements: Vec<Element>,
    /// Keys and values.
    data: Vec<u8>,
    /// The number of elements of a full page that has one more element behind it. It waits, because
    /// if no other one follows, the last page needs an element of this one.
    full: usize,
}

#[derive(Clone, Copy)]
struct Element {
    key: usize,
    value: usize,
    tag: u64,
}

/// What is added to a page.
pub(crate) struct New<'a> {
    pub(crate) key: &'a [u8],
    /// Empty in branches.
    pub(crate) value: &'a [u8],
    /// The flags of an element in a leaf, the child of one in a branch.
    pub(crate) tag: u64,
}

impl<W: Write> Pages<W> {
    pub(crate) fn new(size: usize, out: W) -> Self {
        // The first two are the meta pages.
        Self { out, size, next: 2, failed: false }
    }

    fn write(&mut self, flags: u16, elements: &[Element], data: &[u8]) -> Result<u64, WriteError> {
        if std::mem::replace(&mut self.failed, true) {
            return Err(WriteError::Failed);
        }
        let bytes = HEADER + elements.len() * ELEMENT + data.len();
        let pages = bytes.div_ceil(self.size);
        let id = self.next;
        self.out.write_all(&head(id, flags, pages - 1, elements))?;
        self.out.write_all(data)?;
        self.out.write_all(&vec![0; pages * self.size - bytes])?;
        self.next += pages as u64;
        self.failed = false;
        Ok(id)
    }
}

impl Tree {
    pub(crate) fn new() -> Self {
        Self { levels: vec![Level::default()] }
    }

    /// The last key that was added.
    pub(crate) fn last_key(&self) -> Option<&[u8]> {
        let leaf = self.levels.first()?;
        let last = leaf.elements.last()?;
        let start = leaf.data.len() - last.key - last.value;
        Some(&leaf.data[start..start + last.key])
    }

    /// Adds an element to a leaf. Its key is above all others.
    pub(crate) fn push(
        &mut self,
        pages: &mut Pages<impl Write>,
        new: &New<'_>,
    ) -> Result<(), WriteError> {
        self.push_at(0, pages, new)
    }

    fn push_at(
        &mut self,
        height: usize,
        pages: &mut Pages<impl Write>,
        new: &New<'_>,
    ) -> Result<(), WriteError> {
        if self.levels[height].full > 0 {
            self.write(height, self.levels[height].full, pages)?;
        }
        let level = &mut self.levels[height];
        let count = level.elements.len();
        let bytes = level.bytes();
        let new_bytes = ELEMENT + new.key.len() + new.value.len();
        // An element that is larger than a page may be alone in a leaf. Not so in a branch: a level
        // of branches with one child each would be as long as the one below.
        let is_large = |bytes| height == 0 && bytes > pages.size;
        let is_enough = count >= 2 || count == 1 && is_large(bytes);
        let is_full =
            bytes + new_bytes > pages.size / 10 * 9 && (height > 0 || is_dense(bytes, pages.size));
        if is_enough && (count == ELEMENTS_MAX || is_full) {
            level.full = count;
            if is_large(HEADER + new_bytes) {
                self.write(height, count, pages)?;
            }
        }
        let level = &mut self.levels[height];
        level.elements.push(Element { key: new.key.len(), value: new.value.len(), tag: new.tag });
        level.data.extend_from_slice(new.key);
        level.data.extend_from_slice(new.value);
        Ok(())
    }

    /// Writes the first `count` elements of a level as one page, and adds it to the level above.
    fn write(
        &mut self,
        height: usize,
        count: usize,
        pages: &mut Pages<impl Write>,
    ) -> Result<(), WriteError> {
        let level = &mut self.levels[height];
        let elements = &level.elements[..count];
        let bytes = elements.iter().map(|element| element.key + element.value).sum();
        let tag = pages.write(flags(height), elements, &level.data[..bytes])?;
        let key = level.data[..elements[0].key].to_vec();
        level.elements.drain(..count);
        level.data.drain(..bytes);
        level.full = 0;
        if self.levels.len() == height + 1 {
            self.levels.push(Level::default());
        }
        self.push_at(height + 1, pages, &New { key: &key, value: &[], tag })
    }

    /// The page of a tree that consists of one leaf of `bytes_max` at most, as a part of a value.
    pub(crate) fn inline(&self, bytes_max: usize) -> Option<Vec<u8>> {
        let [leaf] = self.levels.as_slice() else { return None };
        (leaf.bytes() <= bytes_max).then(|| {
            let mut page = head(0, LEAF, 0, &leaf.elements);
            page.extend_from_slice(&leaf.data);
            page
        })
    }

    /// Writes what is left, and returns the id of the root.
    pub(crate) fn finish(mut self, pages: &mut Pages<impl Write>) -> Result<u64, WriteError> {
        let mut height = 0;
        loop {
            // The last page gets a second element from the one before, which keeps two. If that one
            // has no more than two, they stay together.
            let full = self.levels[height].full;
            if full > 2 {
                self.write(height, full - 1, pages)?;
            }
            let level = &self.levels[height];
            if self.levels.len() == height + 1 {
                return pages.write(flags(height), &level.elements, &level.data);
            }
            self.write(height, level.elements.len(), pages)?;
            height += 1;
        }
    }
}

impl Level {
    /// The size as a page.
    fn bytes(&self) -> usize {
        HEADER + self.elements.len() * ELEMENT + self.data.len()
    }
}

/// Whether a leaf that ends after `bytes` leaves little of its last page empty. Otherwise it takes
/// more elements, in overflow pages. From 32 pages on, every leaf is dense.
fn is_dense(bytes: usize, page_size: usize) -> bool {
    let padded = bytes.next_multiple_of(page_size);
    // A single page keeps a tenth free on purpose, as in etcd.
    padded - bytes <= (padded / 32).max(page_size / 8)
}

fn flags(height: usize) -> u16 {
    if height == 0 { LEAF } else { BRANCH }
}

/// The beginning of a page, up to the first key.
fn head(id: u64, flags: u16, overflow: usize, elements: &[Element]) -> Vec<u8> {
    // A leaf has about 32 pages at most besides its largest value, which is below 2 GiB.
    let u32 = |length: usize| u32::try_from(length).expect("pages are shorter than 4 GiB");
    let mut head = Vec::with_capacity(HEADER + elements.len() * ELEMENT);
    let count = u16::try_from(elements.len()).expect("full pages are written");
    Header { id, flags, count, overflow: u32(overflow) }.encode(&mut head);
    let mut position = elements.len() * ELEMENT;
    for element in elements {
        let position_field = u32(position).to_le_bytes();
        let key = u32(element.key).to_le_bytes();
        let tag = element.tag.to_le_bytes();
        if flags == LEAF {
            head.extend_from_slice(&tag[..4]);
            head.extend([position_field, key, u32(element.value).to_le_bytes()].as_flattened());
        } else {
            head.extend([position_field, key].as_flattened());
            head.extend(tag);
        }
        // Positions count from the element to its key.
        position += element.key + element.value;
        position -= ELEMENT;
    }
    head
}

/// Without the contents, which may be secret.
impl fmt::Debug for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Level").field("elements", &self.elements.len()).finish_non_exhaustive()
    }
}

impl<W> fmt::Debug for Pages<W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pages").field("next", &self.next).finish_non_exhaustive()
    }
}
