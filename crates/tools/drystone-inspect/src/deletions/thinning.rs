//! Chooses the groups that stay when there are too many, so that a busy folder pushes no other off the page.

use super::groups::Deleted;
use bytes::Bytes;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Folders below this depth count as their ancestor.
const DEPTH_MAX: usize = 8;

/// Keeps `count` groups, the newest first, and says whether there were more. Half of them are simply the newest.
/// For the rest, the subfolders of each folder take turns, and each begins with its newest and its largest group.
pub(super) fn thin_out(groups: &mut Vec<Deleted>, count: usize) -> bool {
    let age = |group: &Deleted| Reverse(group.last_revision);
    groups.sort_by_key(age);
    if groups.len() <= count {
        return false;
    }

    let mut older = groups.split_off(count / 2);
    for depth in (1..=DEPTH_MAX).rev() {
        let mut turns = BTreeMap::<Bytes, usize>::new();
        // The number of keys, and the place in `ranked`.
        let mut largest = BTreeMap::<Bytes, (u64, usize)>::new();
        let mut ranked = Vec::<(usize, Deleted)>::new();
        for group in older {
            let folder = ancestor(&group.prefix, depth);
            if largest.get(&folder).is_none_or(|(keys, _)| *keys < group.keys) {
                largest.insert(folder.clone(), (group.keys, ranked.len()));
            }

            let turn = turns.entry(folder).or_default();
            *turn += 1;
            ranked.push((*turn, group));
        }

        largest.into_values().for_each(|(_, at)| ranked[at].0 = 1);
        ranked.sort_by_key(|(turn, group)| (*turn, age(group)));
        older = ranked.into_iter().map(|(_, group)| group).collect();
    }

    groups.extend(older);
    groups.truncate(count);
    groups.sort_by_key(age);
    true
}

/// The part of `folder` that has at most `depth` slashes.
fn ancestor(folder: &Bytes, depth: usize) -> Bytes {
    let names = folder.split_inclusive(|byte| *byte == b'/').take(depth);
    folder.slice(..names.map(<[u8]>::len).sum::<usize>())
}
