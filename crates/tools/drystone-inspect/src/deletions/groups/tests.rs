use super::*;
use proptest::prelude::*;

const OBJECT: &str = r#"{"apiVersion":"v1","metadata":{}}"#;
const MARKED: &str = r#"{"apiVersion":"v1","metadata":{"deletionTimestamp":"now"}}"#;

/// A revision, which is also its second; a user; a key, which has a lease if it ends with `!`; and its new value.
type Change<'a> = (i64, &'a str, &'a str, Option<&'static str>);

fn groups_of(changes: &[Change<'_>]) -> Vec<Deleted> {
    let mut groups = Groups::default();
    for &(revision, user, key, after) in changes {
        let lease = i64::from(key.ends_with('!'));
        let pair =
            |value: &'static str| KeyValue { value: value.into(), lease, ..KeyValue::default() };
        let operation = if user.is_empty() { "" } else { "txn" }.to_owned();
        let time_ms = 1_000 * revision.unsigned_abs();
        let author =
            Authorship { revision, time_ms, operation, user: user.into(), ..Authorship::default() };
        let logged = Logged {
            author,
            key: key.to_owned().into(),
            before: Some(pair(OBJECT)),
            after: after.map(pair),
        };
        groups.add_logged(&logged, true);
    }

    for group in groups.namespaces() {
        group.namespace = Some(group.first_keys[0].slice(group.prefix.len()..));
        group.prefix = "/registry/".into();
    }
    groups.finish().0
}

fn grouped(changes: &[Change<'_>]) -> Vec<String> {
    let describe = |it: Deleted| {
        let name = [it.prefix, it.namespace.unwrap_or_default()].concat();
        format!("{} {} {} {}", name.escape_ascii(), it.keys, it.author.revision, it.author.user)
    };
    groups_of(changes).into_iter().map(describe).collect()
}

#[test]
fn a_namespace_is_one_group_that_begins_when_it_was_marked() {
    let changes = [
        (2, "ann", "/registry/pods/shop/earlier", None),
        (20, "bob", "/registry/namespaces/shop", Some(MARKED)),
        (21, "api", "/registry/pods/shop/web", Some(MARKED)),
        (22, "api", "/registry/pods/shop/web", None),
        (23, "api", "/registry/example.com/shop/other/a", None),
        (24, "api", "/registry/namespaces/shop", Some(MARKED)),
        (25, "api", "/registry/namespaces/shop", None),
    ];
    let expected = [
        "/registry/shop 1 20 bob",
        "/registry/example.com/shop/other/ 1 23 api",
        "/registry/pods/shop/ 1 2 ann",
    ];
    assert_eq!(grouped(&changes), expected);
}

#[test]
fn one_revision_or_one_clients_run_in_a_folder_is_one_group() {
    let changes = [
        (2, "ann", "/a/b/1", None),
        (2, "ann", "/a/bc/1", None),
        (3, "ann", "/c/1", None),
        (4, "bob", "/d/1", None),
        (5, "ann", "/c/2", None),
        (6, "bob", "/c/3", None),
        (7, "ann", "/c/4", None),
        (50, "ann", "/c/5", None),
    ];
    let expected =
        ["/c/ 1 50 ann", "/c/ 1 7 ann", "/c/ 1 6 bob", "/c/ 2 3 ann", "/d/ 1 4 bob", "/a/ 2 2 ann"];
    assert_eq!(grouped(&changes), expected);
}

#[test]
fn a_wipe_is_its_own_group_even_without_authors() {
    let changes = [(2, "", "/jobs/1", None), (3, "", "/jobs/2", None), (3, "", "/jobs/3", None)];
    assert_eq!(grouped(&changes), ["/jobs/ 2 3 ", "/jobs/ 1 2 "]);
}

#[test]
fn ended_leases_and_the_objects_of_a_namespace_push_no_deletion_out() {
    let leased = Vec::from_iter((0..300).map(|n| format!("/leases/{n}/a!")));
    let objects = Vec::from_iter((0..300).map(|n| format!("/registry/kind{n}/shop/a")));
    let mut changes =
        vec![(2, "ann", "/config", None), (3, "bob", "/registry/namespaces/shop", Some(MARKED))];
    changes.extend(
        (4..)
            .zip(leased.iter().chain(&objects))
            .map(|(revision, key)| (revision, "api", &**key, None)),
    );
    changes.push((1_000, "api", "/registry/namespaces/shop", None));

    let groups = grouped(&changes);
    assert_eq!(groups[..2], ["/registry/shop 1 3 bob", "/ 1 2 ann"]);
    assert_eq!(groups.len(), 2 + SHOWN_MAX);
}

/// A transaction of `keys` deletions in a folder, as its user, its folder and that number.
type Transaction<'a> = (&'a str, &'a str, usize);

/// Checks that each group names exactly its own deletions, and returns their folders and sizes.
fn batched(transactions: &[Transaction<'_>]) -> Vec<String> {
    let keys = (2..).zip(transactions).flat_map(|(revision, (user, folder, keys))| {
        (0..*keys).map(move |at| (revision, *user, format!("{folder}{revision}-{at}")))
    });
    let keys: Vec<(i64, &str, String)> = keys.collect();
    let changes = keys.iter().map(|(revision, user, key)| (*revision, *user, &**key, None));

    let groups = groups_of(&Vec::from_iter(changes));
    for group in &groups {
        let revisions = group.revisions();
        let own = Vec::from_iter(keys.iter().filter(|(revision, _, key)| {
            revisions.contains(*revision) && key.as_bytes().starts_with(&group.prefix)
        }));
        assert_eq!(own.len() as u64, group.keys);
        assert!(own.iter().all(|(_, user, _)| *user == group.author.user));
    }
    assert_eq!(groups.iter().map(|it| it.keys).sum::<u64>(), keys.len() as u64);
    groups.iter().map(|it| format!("{} {}", it.prefix.escape_ascii(), it.keys)).collect()
}

#[test]
fn a_deletion_that_took_several_transactions_is_one_group() {
    for user in ["ann", ""] {
        let full = |folder| (user, folder, 128);
        assert_eq!(batched(&[full("/p/a/"), full("/p/b/"), (user, "/p/c/", 44)]), ["/p/ 300"]);
        assert_eq!(batched(&[full("/p/a/"), (user, "/p/b/", 1)]), ["/p/ 129"]);
        assert_eq!(batched(&[full("/a/"), (user, "/b/", 2)]), ["/ 130"]);

        let among_others = [full("/p/a/"), ("bob", "/p/b/", 1), (user, "/q/", 1), full("/p/b/")];
        assert_eq!(batched(&among_others), ["/p/ 256", "/q/ 1", "/p/b/ 1"]);
    }
}

#[test]
fn the_next_deletion_after_a_last_batch_or_a_range_is_its_own_group() {
    for user in ["ann", ""] {
        let after_batches = [(user, "/p/", 128), (user, "/p/", 44), (user, "/q/", 5)];
        assert_eq!(batched(&after_batches), ["/q/ 5", "/p/ 172"]);
        let after_one_key = [(user, "/p/a/", 128), (user, "/p/a/", 1), (user, "/p/b/", 2)];
        assert_eq!(batched(&after_one_key), ["/p/b/ 2", "/p/a/ 129"]);
        let in_the_folder = [(user, "/p/", 128), (user, "/p/", 44), (user, "/p/a/", 2)];
        assert_eq!(batched(&in_the_folder), ["/p/a/ 2", "/p/ 172"]);
        assert_eq!(batched(&[(user, "/p/a/", 300), (user, "/p/b/", 5)]), ["/p/b/ 5", "/p/a/ 300"]);
    }
}

#[test]
fn without_authors_only_a_full_batch_waits_through_an_election() {
    // Each transaction has a folder, a second and a number of keys.
    let sizes = |transactions: &[(&str, u64, usize)]| {
        let mut groups = Groups::default();
        for (revision, &(folder, second, keys)) in (5..).zip(transactions) {
            let author = Authorship { revision, time_ms: 1_000 * second, ..Authorship::default() };
            for at in 0..keys {
                let key = format!("{folder}{revision}-{at}");
                groups.add(&author, key.as_bytes(), Some(&KeyValue::default()));
            }
        }
        groups.close_all();
        Vec::from_iter(groups.finish().0.iter().map(|it| it.keys))
    };

    assert_eq!(sizes(&[("/p/", 1, 128), ("/p/", 50, 44)]), [172]);
    assert_eq!(sizes(&[("/p/", 1, 128), ("/p/", 70, 44)]), [44, 128]);
    assert_eq!(sizes(&[("/p/a/", 1, 128), ("/p/b/", 50, 44)]), [44, 128]);
    assert_eq!(sizes(&[("/p/user/", 1, 2), ("/p/", 20, 128), ("/p/", 20, 122)]), [250, 2]);
    assert_eq!(sizes(&[("/p/", 1, 128), ("/p/", 1, 122), ("/p/", 30, 2)]), [2, 250]);
}

#[test]
fn keys_that_are_newer_than_a_deletion_are_no_part_of_it() {
    let mut groups = Groups::default();
    for (revision, create_revision) in [(5, 2), (7, 6)] {
        let author = Authorship { revision, ..Authorship::default() };
        let pair = KeyValue { create_revision, ..KeyValue::default() };
        (0..128).for_each(|at| groups.add(&author, format!("/p/{at}").as_bytes(), Some(&pair)));
    }
    groups.close_all();
    assert_eq!(Vec::from_iter(groups.finish().0.iter().map(|it| it.keys)), [128, 128]);
}

#[test]
fn large_values_fill_a_batch_too() {
    let sizes = |operation: &str, keys: usize| {
        let mut groups = Groups::default();
        let pair = KeyValue { value: vec![0; 800_000 / keys].into(), ..KeyValue::default() };
        for (revision, folder) in [(2, "/p/a/"), (3, "/p/b/"), (4, "/p/c/")] {
            let author =
                Authorship { revision, operation: operation.into(), ..Authorship::default() };
            (0..keys).for_each(|at| {
                groups.add(&author, format!("{folder}{at}").as_bytes(), Some(&pair))
            });
        }
        groups.close_all();
        Vec::from_iter(groups.finish().0.iter().map(|it| it.keys))
    };

    assert_eq!(sizes("txn", 1), [3]);
    assert_eq!(sizes("", 2), [6]);
    assert_eq!(sizes("", 1), [1, 1, 1]);
}

proptest! {
    #[test]
    fn a_group_of_batches_covers_no_deletion_of_another_group(
        transactions in prop::collection::vec(("[xy]?", "(/[ab]){0,2}/", prop::sample::select(&[1, 2, 128][..])), 0..12),
    ) {
        batched(&Vec::from_iter(transactions.iter().map(|(user, folder, keys)| (&**user, &**folder, *keys))));
    }

    #[test]
    fn a_group_has_exactly_the_deletions_below_its_prefix_in_its_revisions(
        revisions in prop::collection::vec(("[xy]?", prop::collection::btree_set("(/[ab]){0,2}/[0-3]!?", 1..3)), 0..40),
    ) {
        let changes = (2..).zip(&revisions).flat_map(|(revision, (user, keys))| {
            keys.iter().map(move |key| (revision, &**user, &**key, None))
        });
        let changes = Vec::from_iter(changes);

        let mut covered = 0;
        for group in groups_of(&changes) {
            let own = Vec::from_iter(changes.iter().filter(|(revision, _, key, _)| {
                group.revisions().contains(*revision) && key.as_bytes().starts_with(&group.prefix)
            }));
            let keys = BTreeSet::from_iter(own.iter().map(|change| change.2)).len();
            prop_assert!(own.iter().all(|change| change.1 == group.author.user));
            prop_assert_eq!(group.keys, if group.is_bulk { own.len() } else { keys } as u64);
            covered += own.len();
        }
        prop_assert_eq!(covered, changes.len());
    }
}
