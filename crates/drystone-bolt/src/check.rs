//! The check of a whole database.

use crate::cursor::{Cursor, Found};
use crate::format::{FREELIST, HEADER, Header, NO_FREELIST, u64_at};
use crate::page::{Item, Root};
use crate::{Database, Error, Flaw, ReadAt};
use std::ops::Range;

/// The progress of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The number of pages checked so far.
    pub checked: u64,
    /// The total number of pages, including free pages, which are not checked.
    pub pages: u64,
}

/// A summary of an intact database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Contents {
    /// The number of buckets, including nested buckets.
    pub buckets: u64,
    /// The number of key-value pairs in all buckets.
    pub entries: u64,
    /// Pages that are not in use.
    pub free_pages: u64,
}

impl<R: ReadAt> Database<R> {
    /// Reads every page in use. Checks that each page is referenced once and has the right type,
    /// that all keys are in order, and that the free list, if there is one, contains exactly the
    /// unused pages.
    ///
    /// Uses one bit of memory per page in the file, plus one page per tree level.
    ///
    /// # Errors
    /// The first corruption or I/O error that is found.
    pub fn check(&self, mut progress: impl FnMut(Progress)) -> Result<Contents, Error> {
        let pages = self.pages();
        let mut seen = PageSet::new(pages);
        seen.insert_all(0..2)?;
        let free = self.free_pages(&mut seen)?;
        let mut visit = |ids| {
            seen.insert_all(ids)?;
            progress(Progress { checked: seen.len, pages });
            Ok(())
        };
        let mut contents = Contents::default();
        // Not recursive: damaged buckets may be nested as deep as there are pages.
        let mut roots = vec![self.meta.root];
        while let Some(root) = roots.pop() {
            let mut cursor = Cursor::new(self, Root::Page(root), &[], &mut visit);
            while let Some(found) = cursor.next()? {
                match found.bucket()? {
                    None if root == self.meta.root => {
                        return Err(Flaw::Stray { index: found.index }.of(found.page));
                    }
                    None => contents.entries += 1,
                    Some((inner, _)) => {
                        contents.buckets += 1;
                        match inner {
                            Root::Page(id) => roots.push(id),
                            Root::Inline(page) => contents.entries += page.len() as u64,
                        }
                    }
                }
            }
        }
        contents.free_pages = pages - seen.len;
        if let Some(free) = free {
            for page in 0..pages {
                match (seen.contains(page), free.contains(page)) {
                    (true, true) => return Err(Flaw::NotFree.of(page)),
                    (false, false) => return Err(Flaw::Lost.of(page)),
                    _ => {}
                }
            }
        }
        Ok(contents)
    }

    /// The pages of the free list, if there is one; its own pages become seen ones.
    fn free_pages(&self, seen: &mut PageSet) -> Result<Option<PageSet>, Error> {
        let id = self.meta.freelist;
        if id == NO_FREELIST {
            return Ok(None);
        }
        let bytes = self.read(id)?;
        let header = Header::decode(&bytes).ok_or(Flaw::Short.of(id))?;
        if header.id != id {
            return Err(Flaw::Id { found: header.id }.of(id));
        }
        if header.flags != FREELIST {
            return Err(Flaw::Kind { found: header.flags }.of(id));
        }
        seen.insert_all(id..id + 1 + u64::from(header.overflow))?;
        // A count that does not fit the header is the first number of the list.
        let (first, count) = match header.count {
            u16::MAX => (1, u64_at(&bytes, HEADER).ok_or(Flaw::Short.of(id))?),
            count => (0, u64::from(count)),
        };
        let mut free = PageSet::new(self.pages());
        let mut ids = bytes[HEADER..].as_chunks::<8>().0.iter().skip(first);
        for _ in 0..count {
            let page = ids.next().and_then(|id| u64_at(id, 0)).ok_or(Flaw::Short.of(id))?;
            if !free.insert(page)? {
                return Err(Flaw::NotFree.of(page));
            }
        }
        Ok(Some(free))
    }
}

impl Found<'_> {
    /// The bucket's root and sequence, if this is a bucket.
    pub(crate) fn bucket(&self) -> Result<Option<(Root, u64)>, Error> {
        let Item::Bucket(value) = self.item else { return Ok(None) };
        let index = self.index;
        let bucket = Root::parse(value);
        bucket.map(Some).map_err(|flaw| Flaw::Bucket { index, flaw: Box::new(flaw) }.of(self.page))
    }
}

/// A set of pages, with one bit for each page of the database.
struct PageSet {
    bits: Vec<u64>,
    pages: u64,
    /// How many are in the set.
    len: u64,
}

impl PageSet {
    fn new(pages: u64) -> Self {
        let words = usize::try_from(pages.div_ceil(64)).unwrap_or(usize::MAX);
        Self { bits: vec![0; words], pages, len: 0 }
    }

    fn contains(&self, page: u64) -> bool {
        let word = usize::try_from(page / 64).ok().and_then(|word| self.bits.get(word));
        word.is_some_and(|word| word >> (page % 64) & 1 == 1)
    }

    /// Tells whether the page is new.
    fn insert(&mut self, page: u64) -> Result<bool, Error> {
        let absent = Flaw::Absent { pages: self.pages };
        if page >= self.pages {
            return Err(absent.of(page));
        }
        let word = usize::try_from(page / 64).ok().and_then(|word| self.bits.get_mut(word));
        let Some(word) = word else { return Err(absent.of(page)) };
        let is_new = *word >> (page % 64) & 1 == 0;
        *word |= 1 << (page % 64);
        self.len += u64::from(is_new);
        Ok(is_new)
    }

    fn insert_all(&mut self, pages: Range<u64>) -> Result<(), Error> {
        for page in pages {
            if !self.insert(page)? {
                return Err(Flaw::Shared.of(page));
            }
        }
        Ok(())
    }
}
