//! The sorted keys of one node.

use std::cmp::Ordering;
use std::sync::Arc;

/// The most keys of a node, including the one that makes it split.
pub(super) const KEYS_MAX: usize = 33;

/// Ascending byte strings. Copies of a node share them until a key is added or removed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Keys(Arc<Packed>);

#[derive(Debug)]
struct Packed {
    /// All keys, one after the other.
    bytes: Vec<u8>,
    len: usize,
    /// The length of a prefix that all keys have.
    shared: usize,
    /// The four bytes after that prefix in each key. A search compares these first, because reading
    /// the keys themselves would miss the processor's cache at each step.
    heads: [u32; KEYS_MAX],
    /// Where each key ends in `bytes`.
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
        let spare = self.bytes.len() / self.len.max(1) + 16;
        let mut bytes = Vec::with_capacity(self.bytes.len() + spare);
        bytes.extend_from_slice(&self.bytes);
        Self { bytes, ..*self }
    }
}

impl Packed {
    fn start(&self, at: usize) -> usize {
        if at == 0 { 0 } else { self.ends[at - 1] as usize }
    }

    fn key(&self, at: usize) -> &[u8] {
        &self.bytes[self.start(at)..self.ends[at] as usize]
    }

    /// Computes the prefix and all heads anew.
    fn index(&mut self) {
        let Some(last) = self.len.checked_sub(1) else { return self.shared = 0 };
        self.shared = self.key(0).iter().zip(self.key(last)).take_while(|(a, b)| a == b).count();
        for at in 0..self.len {
            self.heads[at] = head(&self.key(at)[self.shared..]);
        }
    }
}

/// The first four bytes as a number, filled up with zeros. A lower head means a lower key.
fn head(rest: &[u8]) -> u32 {
    u32::from_be_bytes(std::array::from_fn(|at| rest.get(at).copied().unwrap_or(0)))
}

fn offset(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("a node splits long before its keys have 4 GiB")
}

impl Keys {
    fn of<'a>(keys: impl Iterator<Item = &'a [u8]>, bytes: usize) -> Self {
        let mut packed = Packed { bytes: Vec::with_capacity(bytes), ..Packed::default() };
        for key in keys {
            packed.bytes.extend_from_slice(key);
            packed.ends[packed.len] = offset(packed.bytes.len());
            packed.len += 1;
        }
        packed.index();
        Self(Arc::new(packed))
    }

    fn iter(&self) -> impl Iterator<Item = &[u8]> {
        (0..self.len()).map(|at| self.key(at))
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len
    }

    /// Bytes of all keys.
    pub(crate) fn bytes(&self) -> usize {
        self.0.bytes.len()
    }

    /// Bytes of memory held.
    #[cfg(test)]
    pub(crate) fn heap_bytes(&self) -> usize {
        2 * size_of::<usize>() + size_of::<Packed>() + self.0.bytes.capacity()
    }

    pub(crate) fn key(&self, at: usize) -> &[u8] {
        self.0.key(at)
    }

    /// The place of `key`, or the place it would take.
    pub(crate) fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let Packed { bytes, len, shared, heads, .. } = &*self.0;
        let prefix = &bytes[..*shared];
        let Some(rest) = key.strip_prefix(prefix) else {
            return Err(if key < prefix { 0 } else { *len });
        };
        let (wanted, heads) = (head(rest), &heads[..*len]);
        let mut low = heads.iter().filter(|head| **head < wanted).count();
        let mut high = low + heads[low..].iter().take_while(|head| **head == wanted).count();
        while low < high {
            let middle = usize::midpoint(low, high);
            match self.key(middle)[*shared..].cmp(rest) {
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
        let packed = Arc::make_mut(&mut self.0);
        let (start, len, before) = (packed.start(at), packed.len, packed.bytes.len());
        let rest = key.strip_prefix(&packed.bytes[..packed.shared]).filter(|_| len > 0);
        // Grown in small steps: nodes are many, and doubling would leave a third of them empty.
        if packed.bytes.capacity() - before < key.len() {
            packed.bytes.reserve_exact(key.len() * 2 + 64);
        }
        packed.bytes.extend_from_slice(key);
        packed.bytes.copy_within(start..before, start + key.len());
        packed.bytes[start..start + key.len()].copy_from_slice(key);
        packed.ends.copy_within(at..len, at + 1);
        packed.heads.copy_within(at..len, at + 1);
        packed.ends[at] = offset(start);
        packed.len += 1;
        packed.ends[at..=len].iter_mut().for_each(|end| *end += offset(key.len()));
        match rest {
            Some(rest) => packed.heads[at] = head(rest),
            None => packed.index(),
        }
    }

    pub(crate) fn remove(&mut self, at: usize) {
        let others = self.iter().take(at).chain(self.iter().skip(at + 1));
        *self = Self::of(others, self.bytes() - self.key(at).len());
    }

    /// Cuts the keys from `at` on off and returns them.
    pub(crate) fn split_off(&mut self, at: usize) -> Self {
        let start = self.0.start(at);
        let right = Self::of(self.iter().skip(at), self.bytes() - start);
        *self = Self::of(self.iter().take(at), start);
        right
    }

    pub(crate) fn append(&mut self, other: &Self) {
        *self = Self::of(self.iter().chain(other.iter()), self.bytes() + other.bytes());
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
            let (mut keys, mut sorted) = (Keys::default(), Vec::new());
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
                for key in &all {
                    prop_assert_eq!(keys.search(key), sorted.binary_search(key));
                }
            }
        }
    }
}
