//! Finds the write that marked an encrypted namespace for deletion, from the order of changes alone.
//!
//! Once a namespace is marked, no object can be created in it. Its controller then deletes or marks every object before
//! it writes the namespace again. An ordinary update of the namespace meets neither condition, except by chance, so the
//! user is offered the other writes too.

/// A deleted object, by its revisions.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Object {
    pub(super) last_written: i64,
    pub(super) deleted: i64,
}

/// The first of the ascending `writes` that meets both conditions. `last_created` is the revision of the newest object.
pub(super) fn likely_mark(writes: &[i64], objects: &[Object], last_created: i64) -> Option<i64> {
    let leaves_an_object = |write: i64, next: i64| {
        objects.iter().any(|it| it.last_written < write && it.deleted > next)
    };
    let mark = writes
        .windows(2)
        .find(|pair| pair[0] > last_created && !leaves_an_object(pair[0], pair[1]));
    mark.map(|pair| pair[0]).or(writes.last().copied())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn updates_before_and_after_the_mark_are_passed_over() {
        let object = |last_written, deleted| Object { last_written, deleted };
        // Labels change at 3 and 20, and a user deletes an object at 21. The mark is at 30. A pod is marked at 32, and
        // outlasts the first status update.
        let objects = [object(4, 21), object(5, 31), object(32, 41)];
        assert_eq!(likely_mark(&[3, 20, 30, 40, 50], &objects, 6), Some(30));
        assert_eq!(likely_mark(&[30], &objects, 6), Some(30));
        assert_eq!(likely_mark(&[], &objects, 6), None);
    }
}
