//! The sorted keys of one node. The prefix that they share is stored once.

use std::cmp::Ordering;
use std::sync::Arc;

/// The most keys of a node, including the one that makes it split.
pub(super) const KEYS_MAX: usize = 33;

/// A key of the index, in the two parts in which it is stored.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Key<'a> {
    prefix: &'a [u8],
    rest: &'a [u8],
}

impl<'a> Key<'a> {
    fn whole(key: &'a [u8]) -> Self {
        Self { prefix: &[], rest: key }
    }

    pub(crate) fn to_vec(self) -> Vec<u8> {
        [self.prefix, self.rest].concat()
    }

    pub(crate) fn bytes(self) -> impl Iterator<Item = &'a u8> {
        self.prefix.iter().chain(self.rest)
    }

    pub(crate) fn len(self) -> usize {
        self.prefix.len() + self.rest.len()
    }

    /// The length of the prefix that both have.
    pub(super) fn shared_with(self, other: Key<'_>) -> usize {
        self.bytes().zip(other.bytes()).take_while(|(a, b)| a == b).count()
    }

    /// Appends all but its first `skipped` bytes.
    pub(crate) fn append_to(self, out: &mut Vec<u8>, skipped: usize) {
        out.extend_from_slice(self.prefix.get(skipped..).unwrap_or_default());
        out.extend_from_slice(&self.rest[skipped.saturating_sub(self.prefix.len())..]);
    }
}

/// Ascending byte strings. Copies of a node share them until a key is added or removed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Keys(Arc<Packed>);

#[derive(Debug)]
struct Packed {
    /// A prefix that all keys have, and then the rest of each key.
    bytes: Vec<u8>,
    len: usize,
    /// The length of that prefix.
    shared: usize,
    /// The first four bytes of each rest. A search compares these first, because reading the keys
    /// themselves would miss the processor's cache at each step.
    heads: [u32; KEYS_MAX],
    /// Where each rest ends in `bytes`.
    ends: [u32; KEYS_MAX],
}

impl Default for Packed {
    fn default() -> Self {
        Self { bytes: Vec::new(), len: 0, shared: 0, heads: [0; KEYS_MAX], ends: [0; KEYS_MAX] }
    }
}

impl Clone for Packed {
    /// Leaves room for one more key: they are copied because they are about to change.
    fn clone(&self) -> Self {
        let spare = (self.bytes.len() - self.shared) / self.len.max(1) + 16;
        let mut bytes = Vec::with_capacity(self.bytes.len() + spare);
        bytes.extend_from_slice(&self.bytes);
        Self { bytes, ..*self }
    }
}

impl Packed {
    fn prefix(&self) -> &[u8] {
        &self.bytes[..self.shared]
    }

    fn start(&self, at: usize) -> usize {
        if at == 0 { self.shared } else { self.ends[at - 1] as usize }
    }

    fn rest(&self, at: usize) -> &[u8] {
        &self.bytes[self.start(at)..self.ends[at] as usize]
    }

    fn insert(&mut self, at: usize, rest: &[u8]) {
        let start = self.start(at);
        let len = self.len;
        let before = self.bytes.len();
        // Grown in small steps: nodes are many, and doubling would leave a third of them empty.
        if self.bytes.capacity() - before < rest.len() {
            self.bytes.reserve_exact(rest.len() * 2 + 32);
        }
        self.bytes.extend_from_slice(rest);
        self.bytes.copy_within(start..before, start + rest.len());
        self.bytes[start..start + rest.len()].copy_from_slice(rest);
        self.ends.copy_within(at..len, at + 1);
        self.heads.copy_within(at..len, at + 1);
        (self.ends[at], self.heads[at]) = (offset(start), head(rest));
        self.ends[at..=len].iter_mut().for_each(|end| *end += offset(rest.len()));
        self.len += 1;
    }
}

/// The first four bytes as a number, filled up with zeros. A lower head means a lower key.
fn head(rest: &[u8]) -> u32 {
    let padded = || std::array::from_fn(|at| rest.get(at).copied().unwrap_or(0));
    u32::from_be_bytes(rest.first_chunk().copied().unwrap_or_else(padded))
}

fn offset(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("a node splits long before its keys have 4 GiB")
}

impl Keys {
    fn of<'a>(keys: impl Iterator<Item = Key<'a>> + Clone) -> Self {
        let Some((first, last)) = keys.clone().next().zip(keys.clone().last()) else {
            return Self::default();
        };
        let shared = first.shared_with(last);
        let rests: usize = keys.clone().map(|key| key.len() - shared).sum();
        let mut packed =
            Packed { bytes: Vec::with_capacity(shared + rests), shared, ..Packed::default() };
        first.append_to(&mut packed.bytes, 0);
        packed.bytes.truncate(shared);
        for (at, key) in keys.enumerate() {
            key.append_to(&mut packed.bytes, shared);
            (packed.ends[at], packed.len) = (offset(packed.bytes.len()), at + 1);
            packed.heads[at] = head(packed.rest(at));
        }
        Self(Arc::new(packed))
    }

    fn iter(&self) -> impl Iterator<Item = Key<'_>> + Clone {
        (0..self.len()).map(|at| self.key(at))
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len
    }

    /// Bytes of all keys, each with the prefix: one new key can leave them without any to share.
    pub(crate) fn bytes(&self) -> usize {
        self.0.bytes.len() + self.0.shared * self.len().saturating_sub(1)
    }

    /// Bytes of memory held.
    #[cfg(test)]
    pub(crate) fn heap_bytes(&self) -> usize {
        2 * size_of::<usize>() + size_of::<Packed>() + self.0.bytes.capacity()
    }

    pub(crate) fn key(&self, at: usize) -> Key<'_> {
        Key { prefix: self.0.prefix(), rest: self.0.rest(at) }
    }

    /// Reads from each cache line that a search needs.
    pub(super) fn prefetch(&self) {
        let Packed { bytes, heads, ends, .. } = &*self.0;
        let byte = |at| u32::from(bytes.get(at).copied().unwrap_or(0_u8));
        std::hint::black_box(
            heads[8] ^ heads[24] ^ ends[7] ^ ends[23] ^ byte(0) ^ byte(bytes.len() / 2),
        );
    }

    /// The place of `key`, or the place it would take.
    pub(crate) fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let packed = &*self.0;
        let Some(rest) = key.strip_prefix(packed.prefix()) else {
            return Err(if key < packed.prefix() { 0 } else { packed.len });
        };
        let wanted = head(rest);
        let heads = &packed.heads[..packed.len];
        // `count` checks each addition for overflow, which prevents vector instructions.
        let mut low =
            heads.iter().fold(0_u32, |sum, head| sum.wrapping_add(u32::from(*head < wanted)))
                as usize;
        let mut high = low + heads[low..].iter().take_while(|head| **head == wanted).count();
        while low < high {
            let middle = usize::midpoint(low, high);
            match packed.rest(middle).cmp(rest) {
                Ordering::Less => low = middle + 1,
                Ordering::Greater => high = middle,
                Ordering::Equal => return Ok(middle),
            }
        }
        Err(low)
    }

    /// How many keys are not above `key`.
    pub(crate) fn not_above(&self, key: &[u8]) -> usize {
        match self.search(key) {
            Ok(at) => at + 1,
            Err(at) => at,
        }
    }

    pub(crate) fn insert(&mut self, at: usize, key: &[u8]) {
        if self.len() > 0
            && let Some(rest) = key.strip_prefix(self.0.prefix())
        {
            return Arc::make_mut(&mut self.0).insert(at, rest);
        }
        *self = Self::of(self.iter().take(at).chain([Key::whole(key)]).chain(self.iter().skip(at)));
    }

    pub(crate) fn remove(&mut self, at: usize) {
        *self = Self::of(self.iter().take(at).chain(self.iter().skip(at + 1)));
    }

    /// Cuts the keys from `at` on off and returns them.
    pub(crate) fn split_off(&mut self, at: usize) -> Self {
        let right = Self::of(self.iter().skip(at));
        *self = Self::of(self.iter().take(at));
        right
    }

    pub(crate) fn append(&mut self, other: &Self) {
        *self = Self::of(self.iter().chain(other.iter()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    proptest! {
        /// Few different bytes, so that keys are prefixes of each other and have equal heads.
        #[test]
        fn a_search_agrees_with_a_sorted_list(all in vec(vec(0_u8..2, 0..9), 0..KEYS_MAX)) {
            let mut keys = Keys::default();
            let mut sorted = Vec::new();
            for key in &all {
                match sorted.binary_search(key) {
                    Ok(at) => {
                        sorted.remove(at);
                        keys.remove(at);
                    }
                    Err(at) => {
                        sorted.insert(at, key.clone());
                        keys.insert(at, key);
                    }
                }
                prop_assert_eq!(&Vec::from_iter(keys.iter().map(Key::to_vec)), &sorted);
                prop_assert_eq!(keys.bytes(), sorted.concat().len());
                for key in &all {
                    prop_assert_eq!(keys.search(key), sorted.binary_search(key));
                }
            }
        }
    }
}
