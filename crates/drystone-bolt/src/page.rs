//! Pages of the trees: branches and leaves.

use crate::Flaw;
use crate::format::{
    BRANCH, BUCKET_FLAG, BUCKET_HEADER, ELEMENT, HEADER, Header, LEAF, u32_at, u64_at,
};
use std::fmt;
use std::ops::Range;

/// A branch or a leaf whose elements were checked: each lies within the page, none overlaps with
/// another, and the keys ascend.
#[derive(Clone)]
pub(crate) struct Page {
    /// With the pages that follow and belong to it.
    bytes: Vec<u8>,
    header: Header,
}

/// An element of a leaf.
pub(crate) enum Item<'a> {
    Value(&'a [u8]),
    Bucket(&'a [u8]),
}

/// Where a bucket's tree begins.
#[derive(Clone, Debug)]
pub(crate) enum Root {
    Page(u64),
    /// The only leaf of a small bucket, from the value that is the bucket.
    Inline(Page),
}

struct Element {
    key: Range<usize>,
    /// Empty in branches.
    value: Range<usize>,
}

impl Page {
    /// Checks all elements, so that the other functions need not.
    pub(crate) fn parse(id: u64, bytes: Vec<u8>) -> Result<Self, Flaw> {
        let header = Header::decode(&bytes).ok_or(Flaw::Short)?;
        if header.id != id {
            return Err(Flaw::Id { found: header.id });
        }
        if !matches!(header.flags, BRANCH | LEAF) {
            return Err(Flaw::Kind { found: header.flags });
        }
        let page = Self { bytes, header };
        let mut end = HEADER + page.len() * ELEMENT;
        let mut last: &[u8] = &[];
        for index in 0..page.len() {
            let element = page.element(index).filter(|element| element.key.start >= end);
            let element = element.ok_or(Flaw::Place { index })?;
            end = element.value.end;
            let key = page.bytes.get(element.key).ok_or(Flaw::Place { index })?;
            if end > page.bytes.len() {
                return Err(Flaw::Place { index });
            }
            if key <= last {
                return Err(Flaw::Order { index });
            }
            last = key;
            let flags = if page.is_leaf() { page.word(index, 0) } else { 0 };
            if flags & !BUCKET_FLAG != 0 {
                return Err(Flaw::ElementFlags { index, flags });
            }
        }
        Ok(page)
    }

    /// The number of elements.
    pub(crate) fn len(&self) -> usize {
        usize::from(self.header.count)
    }

    pub(crate) fn is_leaf(&self) -> bool {
        self.header.flags == LEAF
    }

    /// The page's id and those of the pages that belong to it.
    pub(crate) fn ids(&self) -> Range<u64> {
        self.header.id..self.header.id + 1 + u64::from(self.header.overflow)
    }

    pub(crate) fn key(&self, index: usize) -> &[u8] {
        let element = self.element(index).and_then(|element| self.bytes.get(element.key));
        element.expect("elements were checked")
    }

    /// The child of a branch.
    pub(crate) fn child(&self, index: usize) -> u64 {
        u64_at(&self.bytes, HEADER + index * ELEMENT + 8).expect("elements were checked")
    }

    /// What a leaf has under a key.
    pub(crate) fn item(&self, index: usize) -> Item<'_> {
        let value = self.element(index).and_then(|element| self.bytes.get(element.value));
        let value = value.expect("elements were checked");
        if self.word(index, 0) & BUCKET_FLAG == 0 {
            Item::Value(value)
        } else {
            Item::Bucket(value)
        }
    }

    /// The number of elements whose keys satisfy `before`, which must be the first ones.
    pub(crate) fn partition(&self, before: impl Fn(&[u8]) -> bool) -> usize {
        let mut low = 0;
        let mut high = self.len();
        while low < high {
            let middle = low.midpoint(high);
            if before(self.key(middle)) { low = middle + 1 } else { high = middle }
        }
        low
    }

    /// One of the four numbers of an element.
    fn word(&self, index: usize, field: usize) -> u32 {
        u32_at(&self.bytes, HEADER + index * ELEMENT + field * 4).expect("elements were checked")
    }

    /// An element, which may lie outside of the page.
    fn element(&self, index: usize) -> Option<Element> {
        let at = HEADER + index * ELEMENT;
        let field = |field: usize| u32_at(&self.bytes, at + field * 4).map(|field| field as usize);
        // Branches: position, length of the key, child. Leaves: flags, position, two lengths.
        let (position, key, value) = if self.is_leaf() {
            (field(1)?, field(2)?, field(3)?)
        } else {
            (field(0)?, field(1)?, 0)
        };
        let start = at.checked_add(position)?;
        let middle = start.checked_add(key)?;
        Some(Element { key: start..middle, value: middle..middle.checked_add(value)? })
    }
}

/// Without the contents, which may be secret.
impl fmt::Debug for Page {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Page").field("header", &self.header).finish_non_exhaustive()
    }
}

impl Root {
    /// Reads the value of a bucket element: the root, and the bucket's sequence.
    pub(crate) fn parse(value: &[u8]) -> Result<(Self, u64), Flaw> {
        let (root, sequence) = u64_at(value, 0).zip(u64_at(value, 8)).ok_or(Flaw::Short)?;
        if root != 0 {
            return Ok((Self::Page(root), sequence));
        }
        let page = Page::parse(0, value[BUCKET_HEADER..].to_vec())?;
        // bbolt gives pages of their own to buckets with more than one leaf or with buckets inside.
        if !page.is_leaf() || page.header.overflow != 0 {
            return Err(Flaw::Kind { found: page.header.flags });
        }
        for index in 0..page.len() {
            if let Item::Bucket(_) = page.item(index) {
                return Err(Flaw::ElementFlags { index, flags: BUCKET_FLAG });
            }
        }
        Ok((Self::Inline(page), sequence))
    }
}
