//! The way through the tree of one bucket.

use crate::page::{Item, Page, Root};
use crate::{Database, Error, Flaw, ReadAt};
use std::ops::Range;

/// Pages have two or more children, so real trees are far lower.
const LEVELS_MAX: usize = 64;

/// What is called with the ids of each page that is read.
pub(crate) type Visit = fn(Range<u64>) -> Result<(), Error>;

/// Goes through a bucket in the order of its keys, with one page of each level in memory.
///
/// Damaged pages cannot make it endless: each leaf has at least one key, within the range that all
/// pages above it give, so a page that is reached a second time is an error.
#[derive(Debug)]
pub(crate) struct Cursor<'a, R, V = Visit> {
    database: &'a Database<R>,
    visit: V,
    /// Where to begin, until the first step.
    start: Option<(Root, Vec<u8>)>,
    /// From the root to a leaf.
    path: Vec<Step>,
}

#[derive(Debug)]
struct Step {
    page: Page,
    /// The element that comes next, or the child in which the path continues.
    index: usize,
}

/// An element of a leaf.
pub(crate) struct Found<'a> {
    pub(crate) page: u64,
    pub(crate) index: usize,
    pub(crate) key: &'a [u8],
    pub(crate) item: Item<'a>,
}

impl<'a, R: ReadAt, V: FnMut(Range<u64>) -> Result<(), Error>> Cursor<'a, R, V> {
    /// Begins at the first key that is not below `from`.
    pub(crate) fn new(database: &'a Database<R>, root: Root, from: &[u8], visit: V) -> Self {
        Self { database, visit, start: Some((root, from.to_vec())), path: Vec::new() }
    }

    /// The next element. There is none after an error.
    pub(crate) fn next(&mut self) -> Result<Option<Found<'_>>, Error> {
        if let Err(error) = self.advance() {
            self.path.clear();
            return Err(error);
        }
        let Some(Step { page, index: next }) = self.path.last_mut() else { return Ok(None) };
        let index = *next;
        *next += 1;
        let key = page.key(index);
        let item = page.item(index);
        Ok(Some(Found { page: page.ids().start, index, key, item }))
    }

    /// The next element from which `pick` takes something.
    pub(crate) fn find_map<T>(
        &mut self,
        pick: impl Fn(&Found<'_>) -> Option<T>,
    ) -> Option<Result<T, Error>> {
        loop {
            match self.next() {
                Ok(Some(found)) => {
                    if let Some(picked) = pick(&found) {
                        return Some(Ok(picked));
                    }
                }
                Ok(None) => return None,
                Err(error) => return Some(Err(error)),
            }
        }
    }

    /// Moves to a leaf with a next element, or to the end, where the path is empty.
    fn advance(&mut self) -> Result<(), Error> {
        if let Some((root, from)) = self.start.take() {
            let root = match root {
                Root::Page(id) => self.load(id)?,
                Root::Inline(page) => page,
            };
            self.enter(root, &from);
            while let Some(child) = self.child()? {
                self.enter(child, &from);
            }
        }
        while let Some(step) = self.path.last() {
            if step.index == step.page.len() {
                self.path.pop();
                if let Some(parent) = self.path.last_mut() {
                    parent.index += 1;
                }
            } else if let Some(page) = self.child()? {
                self.path.push(Step { page, index: 0 });
            } else {
                break;
            }
        }
        Ok(())
    }

    /// Adds a page to the path, at the place where `from` is or would be.
    fn enter(&mut self, page: Page, from: &[u8]) {
        let index = if page.is_leaf() {
            page.partition(|key| key < from)
        } else {
            // A child has the keys from its own one up to that of the next child.
            page.partition(|key| key <= from).saturating_sub(1)
        };
        self.path.push(Step { page, index });
    }

    /// The child in which the path continues. A leaf has none.
    fn child(&mut self) -> Result<Option<Page>, Error> {
        let Some(parent) = self.path.last().filter(|step| !step.page.is_leaf()) else {
            return Ok(None);
        };
        let id = parent.page.child(parent.index);
        let child = self.load(id)?;
        let from = self.path.last().map(|step| step.page.key(step.index));
        let to = self.path.iter().rev().find(|step| step.index + 1 < step.page.len());
        let to = to.map(|step| step.page.key(step.index + 1));
        let first = child.key(0);
        let last = child.key(child.len() - 1);
        if from.is_some_and(|from| first < from) || to.is_some_and(|to| last >= to) {
            return Err(Flaw::Range.of(id));
        }
        Ok(Some(child))
    }

    /// Reads the page that comes next on the path.
    fn load(&mut self, id: u64) -> Result<Page, Error> {
        if self.path.len() == LEVELS_MAX {
            return Err(Flaw::Depth { levels: LEVELS_MAX }.of(id));
        }
        let page = self.database.page(id)?;
        let ids = page.ids();
        // The pages of a path do not overlap, so together they are no larger than the file.
        let overlaps = |other: Range<u64>| ids.start < other.end && other.start < ids.end;
        if self.path.iter().any(|step| overlaps(step.page.ids())) {
            return Err(Flaw::Shared.of(id));
        }
        (self.visit)(ids)?;
        // Only a bucket without keys has an empty page, its root.
        if page.len() == 0 && !(page.is_leaf() && self.path.is_empty()) {
            return Err(Flaw::Empty.of(id));
        }
        Ok(page)
    }
}
