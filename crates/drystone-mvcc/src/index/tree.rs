//! The persistent B+tree under the index.

use super::entry::Entry;
use super::keys::{KEYS_MAX, Key, Keys};
use drystone_probe::mark;
use drystone_types::{KeyRange, RangeEnd};
use parking_lot::{MappedRwLockReadGuard, RwLock, RwLockReadGuard};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

mod prefetch;
#[cfg(test)]
mod tests;

/// Counts visited nodes, for tests that check the cost of a read.
#[cfg(test)]
pub(crate) mod visits {
    use std::cell::Cell;

    thread_local!(static NODES: Cell<usize> = const { Cell::new(0) });

    pub(super) fn count() {
        NODES.set(NODES.get() + 1);
    }

    /// The number of nodes that `read` visits on this thread.
    pub(crate) fn of<T>(read: impl FnOnce() -> T) -> (T, usize) {
        let before = NODES.get();
        let answer = read();
        (answer, NODES.get() - before)
    }
}

/// The most entries of a leaf.
const LEAF_ENTRIES_MAX: usize = KEYS_MAX - 1;
/// The most children of an inner node.
const CHILDREN_MAX: usize = KEYS_MAX - 1;
/// The most key bytes of a node that has more than [`SPLIT_MIN`] keys: what a write copies.
const KEY_BYTES_MAX: usize = 16 << 10;
/// Nodes with fewer keys than this are not split for their bytes.
const SPLIT_MIN: usize = 4;

/// An interval of keys: from `start` to before `end`, or to the last key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Span<'a> {
    pub(crate) start: &'a [u8],
    pub(crate) end: Option<&'a [u8]>,
}

impl<'a> Span<'a> {
    /// All keys.
    pub(crate) const ALL: Span<'static> = Span { start: b"", end: None };

    /// The interval of a range that is not a single key.
    ///
    /// The empty key is in no range: no request can write it, and the record that a restore with a
    /// raised revision leaves is stored under it.
    pub(crate) fn of(range: &'a KeyRange) -> Self {
        let start = if range.start.is_empty() { b"\0" } else { range.start.as_ref() };
        match &range.end {
            RangeEnd::Before(end) => Self { start, end: Some(end) },
            RangeEnd::Single | RangeEnd::Unbounded => Self { start, end: None },
        }
    }

    fn is_empty(&self) -> bool {
        self.end.is_some_and(|end| end <= self.start)
    }
}

/// A map from keys to entries that can be cloned in constant time and counts live keys.
#[derive(Clone, Debug)]
pub(crate) struct Tree {
    root: Arc<Node>,
    live: usize,
}

#[derive(Clone, Debug)]
enum Node {
    Leaf(Leaf),
    Inner(Inner),
}

#[derive(Debug, Default)]
struct Leaf {
    keys: Keys,
    /// Locked for [`Tree::add_version`] only.
    entries: RwLock<Vec<Entry>>,
    changed: Changed,
}

#[derive(Clone, Debug)]
struct Inner {
    /// `separators[i]` is above every key of `children[i]` and not above those of the next.
    separators: Keys,
    children: Vec<Arc<Node>>,
    /// Live keys under each child.
    live: Vec<usize>,
    changed: Changed,
}

/// No version under a node is newer than this main revision. Only the writer raises it, before it
/// publishes that revision.
#[derive(Debug, Default)]
struct Changed(AtomicI64);

impl Changed {
    fn get(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }

    fn raise(&self, main: i64) {
        self.0.store(self.get().max(main), Ordering::Relaxed);
    }
}

impl Clone for Changed {
    fn clone(&self) -> Self {
        Self(self.get().into())
    }
}

/// The entries that a visit is about.
#[derive(Clone, Copy)]
enum Wanted {
    All,
    Live,
    ChangedFrom(i64),
}

/// The right half of a node that was split, and the key that separates it from the left half.
struct Split {
    separator: Vec<u8>,
    right: Node,
}

/// An entry that cannot change while this is held.
pub(crate) type EntryRef<'a> = MappedRwLockReadGuard<'a, Entry>;

type Visit<'a, 'f> = dyn FnMut(Key<'a>, &Entry) -> ControlFlow<()> + 'f;

impl Default for Tree {
    fn default() -> Self {
        Self { root: Arc::new(Node::Leaf(Leaf::default())), live: 0 }
    }
}

impl Tree {
    /// Live keys in the whole tree, including the empty key.
    #[cfg(test)]
    pub(crate) fn live(&self) -> usize {
        self.live
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<EntryRef<'_>> {
        self.get_pair(key).map(|(_, entry)| entry)
    }

    /// The entry of `key`, with the key as the tree holds it.
    pub(crate) fn get_pair(&self, key: &[u8]) -> Option<(Key<'_>, EntryRef<'_>)> {
        let (leaf, at) = self.find(key, |_| {})?;
        let entry = RwLockReadGuard::map(leaf.entries.read(), |entries| &entries[at]);
        Some((leaf.keys.key(at), entry))
    }

    fn find(&self, key: &[u8], on_path: impl Fn(&Node)) -> Option<(&Leaf, usize)> {
        let mut node = &*self.root;
        loop {
            on_path(node);
            match node {
                Node::Leaf(leaf) => return Some((leaf, leaf.keys.search(key).ok()?)),
                Node::Inner(inner) => node = &inner.children[inner.separators.not_above(key)],
            }
        }
    }

    /// [`Tree::set`] for a key that is live and stays so. No count changes, so the clones of this
    /// tree may get the version too, and nothing is copied.
    pub(crate) fn add_version(
        &mut self,
        key: &[u8],
        main: i64,
        change: impl FnOnce(Option<Entry>) -> Entry,
    ) {
        // The writer does not wait for a reader of the leaf, which may be reading from the disk.
        if let Some((leaf, at)) = self.find(key, |node| node.changed().raise(main))
            && let Some(mut entries) = leaf.entries.try_write()
        {
            let delta = replace(&mut entries[at], change);
            return debug_assert_eq!(delta, 0);
        }
        self.set(key, change);
    }

    /// Replaces the entry of `key` by the result of `change`.
    pub(crate) fn set(&mut self, key: &[u8], change: impl FnOnce(Option<Entry>) -> Entry) {
        let (delta, split) = Arc::make_mut(&mut self.root).set(key, change);
        self.live = add(self.live, delta);
        if let Some(Split { separator, right }) = split {
            let mut separators = Keys::default();
            separators.insert(0, &separator);
            let left = std::mem::replace(&mut self.root, Arc::new(Node::Leaf(Leaf::default())));
            let live = vec![left.live(), right.live()];
            let changed = left.changed().clone();
            let children = vec![left, Arc::new(right)];
            self.root = Arc::new(Node::Inner(Inner { separators, children, live, changed }));
        }
    }

    /// Removes `key`; true when it was there.
    pub(crate) fn remove(&mut self, key: &[u8]) -> bool {
        if self.get(key).is_none() {
            return false;
        }
        let delta = Arc::make_mut(&mut self.root).remove(key);
        self.live = add(self.live, delta);
        while let Node::Inner(inner) = &*self.root
            && inner.children.len() == 1
        {
            self.root = inner.children[0].clone();
        }
        if self.root.len() == 0 {
            self.root = Arc::new(Node::Leaf(Leaf::default()));
        }
        true
    }

    /// Calls `visit` for every entry of `span` in ascending order of keys until it breaks; with
    /// `live_only`, for live ones only, passing over the subtrees that have none.
    pub(crate) fn visit<'a>(
        &'a self,
        span: Span<'_>,
        live_only: bool,
        visit: &mut Visit<'a, '_>,
    ) -> ControlFlow<()> {
        if span.is_empty() || (live_only && self.live == 0) {
            return ControlFlow::Continue(());
        }
        self.root.visit(span, if live_only { Wanted::Live } else { Wanted::All }, visit)
    }

    /// [`Tree::visit`] to the end of the span, with each key in one piece.
    pub(crate) fn for_each(
        &self,
        span: Span<'_>,
        live_only: bool,
        mut visit: impl FnMut(&[u8], &Entry),
    ) {
        let mut whole = Vec::new();
        let _ = self.visit(span, live_only, &mut |key, entry| {
            whole.clear();
            key.append_to(&mut whole, 0);
            visit(&whole, entry);
            ControlFlow::Continue(())
        });
    }

    /// [`Tree::visit`] of the entries with a version at the main revision `from` or later.
    pub(crate) fn visit_changed<'a>(
        &'a self,
        span: Span<'_>,
        from: i64,
        visit: &mut Visit<'a, '_>,
    ) {
        if !span.is_empty() {
            let _ = self.root.visit(span, Wanted::ChangedFrom(from), visit);
        }
    }

    /// Live keys in `span`.
    pub(crate) fn count(&self, span: Span<'_>) -> usize {
        if span.is_empty() {
            return 0;
        }
        let below_end = span.end.map_or(self.live, |end| self.rank(end));
        below_end - self.rank(span.start)
    }

    /// Live keys below `key`.
    fn rank(&self, key: &[u8]) -> usize {
        let mut node = &*self.root;
        let mut rank = 0;
        loop {
            #[cfg(test)]
            visits::count();
            match node {
                Node::Leaf(leaf) => {
                    let at = leaf.keys.search(key).unwrap_or_else(|at| at);
                    return rank + count_live(&leaf.entries.read()[..at]);
                }
                Node::Inner(inner) => {
                    let at = inner.separators.not_above(key);
                    rank += inner.live[..at].iter().sum::<usize>();
                    node = &inner.children[at];
                }
            }
        }
    }
}

impl Node {
    fn changed(&self) -> &Changed {
        match self {
            Self::Leaf(leaf) => &leaf.changed,
            Self::Inner(inner) => &inner.changed,
        }
    }

    fn live(&self) -> usize {
        match self {
            Self::Leaf(leaf) => count_live(&leaf.entries.read()),
            Self::Inner(inner) => inner.live.iter().sum(),
        }
    }

    /// Entries or children.
    fn len(&self) -> usize {
        match self {
            Self::Leaf(leaf) => leaf.keys.len(),
            Self::Inner(inner) => inner.children.len(),
        }
    }

    fn key_bytes(&self) -> usize {
        match self {
            Self::Leaf(leaf) => leaf.keys.bytes(),
            Self::Inner(inner) => inner.separators.bytes(),
        }
    }

    fn set(
        &mut self,
        key: &[u8],
        change: impl FnOnce(Option<Entry>) -> Entry,
    ) -> (isize, Option<Split>) {
        match self {
            Self::Leaf(leaf) => leaf.set(key, change),
            Self::Inner(inner) => inner.set(key, change),
        }
    }

    fn remove(&mut self, key: &[u8]) -> isize {
        match self {
            Self::Leaf(leaf) => leaf.remove(key),
            Self::Inner(inner) => inner.remove(key),
        }
    }

    fn visit<'a>(
        &'a self,
        span: Span<'_>,
        wanted: Wanted,
        visit: &mut Visit<'a, '_>,
    ) -> ControlFlow<()> {
        #[cfg(test)]
        visits::count();
        match self {
            Self::Leaf(leaf) => leaf.visit(span, wanted, visit),
            Self::Inner(inner) => inner.visit(span, wanted, visit),
        }
    }

    /// Appends `right`, the node after this one and of the same kind.
    fn append(&mut self, separator: &[u8], right: Self) {
        self.changed().raise(right.changed().get());
        match (self, right) {
            (Self::Leaf(left), Self::Leaf(right)) => {
                left.keys.append(&right.keys);
                left.entries.get_mut().extend(right.entries.into_inner());
            }
            (Self::Inner(left), Self::Inner(right)) => {
                left.separators.insert(left.separators.len(), separator);
                left.separators.append(&right.separators);
                left.children.extend(right.children);
                left.live.extend(right.live);
            }
            _ => unreachable!("all leaves lie at one depth"),
        }
    }
}

impl Clone for Leaf {
    /// Leaves room for one more entry: a leaf is copied because it is about to change.
    fn clone(&self) -> Self {
        let mut entries = Vec::with_capacity(self.keys.len() + 1);
        let shared = self.entries.read();
        // Plain reads overlap their cache misses; the increments of the copy do not.
        std::hint::black_box(shared.iter().map(Entry::history_owners).sum::<usize>());
        entries.extend_from_slice(&shared);
        Self { keys: self.keys.clone(), entries: entries.into(), changed: self.changed.clone() }
    }
}

impl Leaf {
    fn set(
        &mut self,
        key: &[u8],
        change: impl FnOnce(Option<Entry>) -> Entry,
    ) -> (isize, Option<Split>) {
        let change = |before| {
            let entry = change(before);
            self.changed.raise(entry.newest().main);
            entry
        };
        let entries = self.entries.get_mut();
        let at = match self.keys.search(key) {
            Ok(at) => return (replace(&mut entries[at], change), None),
            Err(at) => at,
        };
        let entry = change(None);
        let delta = isize::from(entry.is_live());
        self.keys.insert(at, key);
        if entries.len() == entries.capacity() {
            entries.reserve_exact(4);
        }
        entries.insert(at, entry);
        (delta, self.split_if_full(at))
    }

    fn split_if_full(&mut self, inserted: usize) -> Option<Split> {
        let cut = cut(self.keys.len(), LEAF_ENTRIES_MAX, self.keys.bytes(), inserted)?;
        mark!("mvcc.index_leaf_split");
        let keys = self.keys.split_off(cut);
        let entries = self.entries.get_mut().split_off(cut).into();
        self.entries.get_mut().shrink_to_fit();
        let separator = shortest_separator(self.keys.key(cut - 1), keys.key(0));
        Some(Split {
            separator,
            right: Node::Leaf(Self { keys, entries, changed: self.changed.clone() }),
        })
    }

    fn remove(&mut self, key: &[u8]) -> isize {
        let Ok(at) = self.keys.search(key) else { return 0 };
        self.keys.remove(at);
        -isize::from(self.entries.get_mut().remove(at).is_live())
    }

    fn visit<'a>(
        &'a self,
        span: Span<'_>,
        wanted: Wanted,
        visit: &mut Visit<'a, '_>,
    ) -> ControlFlow<()> {
        let first = match span.start {
            [] => 0,
            start => self.keys.search(start).unwrap_or_else(|at| at),
        };
        let last = match span.end {
            Some(end) => self.keys.search(end).unwrap_or_else(|at| at),
            None => self.keys.len(),
        };
        let entries = self.entries.read();
        for at in first..last {
            let entry = &entries[at];
            let is_wanted = match wanted {
                Wanted::All => true,
                Wanted::Live => entry.is_live(),
                Wanted::ChangedFrom(main) => entry.newest().main >= main,
            };
            if is_wanted {
                visit(self.keys.key(at), entry)?;
            }
        }
        ControlFlow::Continue(())
    }
}

impl Inner {
    fn set(
        &mut self,
        key: &[u8],
        change: impl FnOnce(Option<Entry>) -> Entry,
    ) -> (isize, Option<Split>) {
        let at = self.separators.not_above(key);
        let (delta, split) = Arc::make_mut(&mut self.children[at]).set(key, change);
        self.changed.raise(self.children[at].changed().get());
        self.live[at] = add(self.live[at], delta);
        let Some(Split { separator, right }) = split else { return (delta, None) };
        let moved = right.live();
        self.live[at] -= moved;
        self.separators.insert(at, &separator);
        self.children.insert(at + 1, Arc::new(right));
        self.live.insert(at + 1, moved);
        (delta, self.split_if_full(at + 1))
    }

    fn split_if_full(&mut self, inserted: usize) -> Option<Split> {
        let cut = cut(self.children.len(), CHILDREN_MAX, self.separators.bytes(), inserted)?;
        let separators = self.separators.split_off(cut);
        let separator = self.separators.key(cut - 1).to_vec();
        self.separators.remove(cut - 1);
        let children = self.children.split_off(cut);
        let live = self.live.split_off(cut);
        self.children.shrink_to_fit();
        self.live.shrink_to_fit();
        Some(Split {
            separator,
            right: Node::Inner(Self { separators, children, live, changed: self.changed.clone() }),
        })
    }

    fn remove(&mut self, key: &[u8]) -> isize {
        let at = self.separators.not_above(key);
        let child = Arc::make_mut(&mut self.children[at]);
        let delta = child.remove(key);
        let left = child.len();
        self.live[at] = add(self.live[at], delta);
        if left == 0 {
            self.drop_child(at);
        } else if !self.merge(at) && at > 0 {
            self.merge(at - 1);
        }
        delta
    }

    fn drop_child(&mut self, at: usize) {
        if let Some(last) = self.separators.len().checked_sub(1) {
            self.separators.remove(at.min(last));
        }
        self.children.remove(at);
        self.live.remove(at);
    }

    /// Merges children `at` and `at + 1` when that leaves room for growth.
    fn merge(&mut self, at: usize) -> bool {
        let Some(right) = self.children.get(at + 1) else { return false };
        let left = &self.children[at];
        let length_max = match **left {
            Node::Leaf(_) => LEAF_ENTRIES_MAX,
            Node::Inner(_) => CHILDREN_MAX,
        };
        if (left.len() + right.len()) * 4 > length_max * 3
            || (left.key_bytes() + right.key_bytes()) * 4 > KEY_BYTES_MAX * 3
        {
            return false;
        }
        mark!("mvcc.index_nodes_joined");
        let right = Arc::unwrap_or_clone(self.children.remove(at + 1));
        Arc::make_mut(&mut self.children[at]).append(&self.separators.key(at).to_vec(), right);
        self.separators.remove(at);
        self.live[at] += self.live.remove(at + 1);
        true
    }

    fn visit<'a>(
        &'a self,
        span: Span<'_>,
        wanted: Wanted,
        visit: &mut Visit<'a, '_>,
    ) -> ControlFlow<()> {
        let first = self.separators.not_above(span.start);
        let last = match span.end {
            Some(end) => self.separators.search(end).unwrap_or_else(|at| at),
            None => self.separators.len(),
        };
        let is_wanted = |at: &usize| match wanted {
            Wanted::All => true,
            Wanted::Live => self.live[*at] > 0,
            Wanted::ChangedFrom(main) => self.children[*at].changed().get() >= main,
        };
        for at in (first..=last).filter(is_wanted) {
            // The children between the two ends lie in the span, and need not compare keys.
            let start = if at == first { span.start } else { b"" };
            let end = if at == last { span.end } else { None };
            let span = Span { start, end };
            self.children[at].visit(span, wanted, visit)?;
        }
        ControlFlow::Continue(())
    }
}

/// Replaces an entry by the result of `change`; returns how the number of live keys changes.
fn replace(entry: &mut Entry, change: impl FnOnce(Option<Entry>) -> Entry) -> isize {
    let before = entry.is_live();
    // Take the entry out: a clone would keep its history shared, and the change would copy it.
    let taken = std::mem::replace(entry, Entry::delete(None, 0, 0));
    *entry = change(Some(taken));
    isize::from(entry.is_live()) - isize::from(before)
}

fn count_live(entries: &[Entry]) -> usize {
    entries.iter().filter(|entry| entry.is_live()).count()
}

/// Where to split a node of `length` parts after an insertion at `inserted`, if it is too large.
/// Keys that arrive in ascending order leave full nodes behind them.
fn cut(length: usize, length_max: usize, key_bytes: usize, inserted: usize) -> Option<usize> {
    let full = length > length_max || (length > SPLIT_MIN && key_bytes > KEY_BYTES_MAX);
    let ascending = inserted + 1 == length;
    full.then(|| if ascending { length - length / 16 - 1 } else { length / 2 })
}

/// The shortest key above `left` and not above `right`.
fn shortest_separator(left: Key<'_>, right: Key<'_>) -> Vec<u8> {
    right.bytes().take(left.shared_with(right) + 1).copied().collect()
}

fn add(count: usize, delta: isize) -> usize {
    count.checked_add_signed(delta).expect("a count is never less than what is taken from it")
}
