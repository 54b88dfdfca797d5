//! The order in which etcd stores the permissions of a role.
//!
//! etcd appends a new one and sorts by key with Go's `sort.Sort`, which is not stable. A later grant
//! changes only the first permission of a key, so the order of equal keys decides who may write. That
//! sort is pdqsort (Orson Peters, 2021); this makes the same choices as Go 1.25.

use crate::record::Permission;
use std::ops::Range;

/// The lengths at which a list that is sorted but for its last element is partitioned. Other lists are
/// sorted by insertion, which is stable.
const PARTITIONED: Range<usize> = 13..50;

/// Adds `new` to a list that is sorted by key.
pub(crate) fn insert(list: &mut Vec<Permission>, new: Permission) {
    list.push(new);
    let tries = list.len().ilog2() + 1;
    sort(list, None, Before { tries, is_unbalanced: false, has_moved: false });
}

/// What the previous partitioning found.
#[derive(Clone, Copy)]
struct Before {
    /// Unbalanced partitionings that are left before heapsort takes over.
    tries: u32,
    is_unbalanced: bool,
    has_moved: bool,
}

/// `floor` is the key before the list, which no key in it is below.
fn sort(list: &mut [Permission], floor: Option<&[u8]>, mut before: Before) {
    let length = list.len();
    if !PARTITIONED.contains(&length) {
        return list.sort_by(|one, other| one.key.cmp(&other.key));
    }
    if before.tries == 0 {
        return heapsort(list);
    }
    if before.is_unbalanced {
        scatter(list);
        before.tries -= 1;
    } else if !before.has_moved && list.is_sorted_by_key(|it| &it.key) {
        return;
    }
    let mut samples = [1, 2, 3].map(|quarter| length / 4 * quarter);
    samples.sort_by_key(|at| &list[*at].key);
    list.swap(0, samples[1]);
    let pivot = list[0].key.clone();
    if floor == Some(&pivot) {
        let (equal, _) = partition(&mut list[1..], |key| key <= &pivot[..]);
        return sort(&mut list[1 + equal..], floor, before);
    }
    let (below, has_moved) = partition(&mut list[1..], |key| key < &pivot[..]);
    list.swap(0, below);
    let rest = length - below;
    let longer = Before { is_unbalanced: below.min(rest) < length / 8, has_moved, ..before };
    let shorter = Before { is_unbalanced: false, has_moved: false, ..before };
    let (left, right) = if below < rest { (shorter, longer) } else { (longer, shorter) };
    sort(&mut list[..below], floor, left);
    sort(&mut list[below + 1..], Some(&pivot), right);
}

/// Moves the low keys to the front by swaps from both ends. Returns their number, and whether any moved.
fn partition(list: &mut [Permission], is_low: impl Fn(&[u8]) -> bool) -> (usize, bool) {
    let low = list.iter().filter(|it| is_low(&it.key)).count();
    let (front, back) = list.split_at_mut(low);
    let misplaced = front.iter_mut().filter(|it| !is_low(&it.key));
    let mut has_moved = false;
    for (high, low) in misplaced.zip(back.iter_mut().rev().filter(|it| is_low(&it.key))) {
        std::mem::swap(high, low);
        has_moved = true;
    }
    (low, has_moved)
}

/// Swaps the three middle elements with those that a xorshift generator picks.
fn scatter(list: &mut [Permission]) {
    let length = list.len();
    let mut state = list.len() as u64;
    for at in (length / 4 * 2 - 1..).take(3) {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        let picked = usize::from(state.to_le_bytes()[0]) % (2 << length.ilog2());
        list.swap(at, picked % length);
    }
}

fn heapsort(list: &mut [Permission]) {
    fn sink(heap: &mut [Permission], at: usize) {
        // Of equal keys the last of these is taken.
        let family = [2 * at + 2, 2 * at + 1, at].into_iter().filter(|at| *at < heap.len());
        if let Some(top) = family.max_by_key(|at| &heap[*at].key).filter(|top| *top != at) {
            heap.swap(at, top);
            sink(heap, top);
        }
    }
    (0..list.len()).rev().for_each(|at| sink(list, at));
    for end in (1..list.len()).rev() {
        list.swap(0, end);
        sink(&mut list[..end], 0);
    }
}
