//! Chooses the groups that stay when there are too many, so that a busy folder pushes no other off the page.

use super::Deleted;
use crate::authors::client_of;
use bytes::Bytes;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Folders below this depth count as their ancestor.
const DEPTH_MAX: usize = 8;

/// Keeps `count` groups, the newest first, and says whether there were more. Half of them are simply the newest.
/// For the rest, the subfolders of each folder take turns, and so do the clients and sizes within a folder.
pub(super) fn thin_out(groups: &mut Vec<Deleted>, count: usize) -> bool {
    groups.sort_by_key(age);
    if groups.len() <= count {
        return false;
    }

    let mut older = groups.split_off(count / 2);
    older = take_turns(older, |it| (it.prefix.clone(), client_of(&it.author), size_class(it.keys)));
    for depth in (1..=DEPTH_MAX).rev() {
        older = take_turns(older, |it| ancestor(&it.prefix, depth));
    }

    groups.extend(older);
    groups.truncate(count);
    groups.sort_by_key(age);
    true
}

/// Larger sizes count by their magnitude, so that a job whose batches vary does not get a turn for each size.
fn size_class(keys: u64) -> u64 {
    const EXACT_BELOW: u64 = 16;
    if keys < EXACT_BELOW { keys } else { 1 << keys.ilog2() }
}

fn age(group: &Deleted) -> Reverse<i64> {
    Reverse(group.last_revision)
}

/// Interleaves the classes of groups. Each keeps its order, except that its largest group is in the first turn too.
fn take_turns<C: Clone + Ord>(
    groups: Vec<Deleted>,
    class_of: impl Fn(&Deleted) -> C,
) -> Vec<Deleted> {
    let mut turns = BTreeMap::<C, usize>::new();
    // The number of keys, and the place in `ranked`.
    let mut largest = BTreeMap::<C, (u64, usize)>::new();
    let mut ranked = Vec::<(usize, Deleted)>::new();
    for group in groups {
        let class = class_of(&group);
        if largest.get(&class).is_none_or(|(keys, _)| *keys < group.keys) {
            largest.insert(class.clone(), (group.keys, ranked.len()));
        }

        let turn = turns.entry(class).or_default();
        *turn += 1;
        ranked.push((*turn, group));
    }

    largest.into_values().for_each(|(_, at)| ranked[at].0 = 1);
    ranked.sort_by_key(|(turn, group)| (*turn, age(group)));
    ranked.into_iter().map(|(_, group)| group).collect()
}

/// The part of `folder` that has at most `depth` slashes.
fn ancestor(folder: &Bytes, depth: usize) -> Bytes {
    let names = folder.split_inclusive(|byte| *byte == b'/').take(depth);
    folder.slice(..names.map(<[u8]>::len).sum::<usize>())
}
