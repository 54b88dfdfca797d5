use super::*;
use proptest::prelude::*;

const OBJECT: &str = r#"{"apiVersion":"v1","metadata":{}}"#;
const MARKED: &str = r#"{"apiVersion":"v1","metadata":{"deletionTimestamp":"now"}}"#;

/// A revision, which is also its second; a user; a key, which has a lease if it ends with `!`; and its new value.
/// A user that begins with `#` is also the ID of a record that lists the revision.
type Change<'a> = (i64, &'a str, &'a str, Option<&'static str>);

fn groups_of(changes: &[Change<'_>]) -> Vec<Deleted> {
    let mut records = RecordedDeletions::default();
    for (revision, user, ..) in changes.iter().filter(|it| it.1.starts_with('#')) {
        records.insert(*revision, user);
    }

    let mut groups = Groups::new(records);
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

/// The folders and sizes of the groups.
fn batched(transactions: &[Transaction<'_>]) -> Vec<String> {
    let keys = (2..).zip(transactions).flat_map(|(revision, (user, folder, keys))| {
        (0..*keys).map(move |at| (revision, *user, format!("{folder}{revision}-{at}")))
    });
    let keys: Vec<(i64, &str, String)> = keys.collect();
    let changes = keys.iter().map(|(revision, user, key)| (*revision, *user, &**key, None));

    let groups = groups_of(&Vec::from_iter(changes));
    groups.iter().map(|it| format!("{} {}", it.prefix.escape_ascii(), it.keys)).collect()
}

#[test]
fn a_deletion_that_took_several_transactions_is_one_group() {
    let transactions = [
        ("#1", "/p/a/", 128),
        ("bob", "/p/b/", 1),
        ("#2", "/p/c/", 128),
        ("#1", "/p/b/", 3),
        ("#2", "/p/c/", 1),
        ("#1", "/p/c/", 1),
    ];
    assert_eq!(batched(&transactions), ["/p/ 132", "/p/c/ 129", "/p/b/ 1"]);
}

#[test]
fn a_transaction_whose_response_was_lost_is_linked_only_if_it_has_the_same_keys() {
    let groups_with = |keys: &[&str]| {
        let mut records = RecordedDeletions::default();
        records.insert(2, "#1");
        records.insert_unconfirmed(["/p/b", "/p/c"], "#1");

        let mut groups = Groups::new(records);
        for (revision, key) in [(2, "/p/a")].into_iter().chain(keys.iter().map(|key| (3, *key))) {
            let author = Authorship { revision, ..Authorship::default() };
            groups.add(&author, key.as_bytes(), Some(&KeyValue::default()));
        }
        assert!(groups.namespaces().is_empty());
        Vec::from_iter(groups.finish().0.into_iter().map(|it| (it.keys, it.unconfirmed.len())))
    };

    assert_eq!(groups_with(&["/p/b", "/p/c"]), [(3, 1)]);
    assert_eq!(groups_with(&["/p/b"]), [(1, 0), (1, 0)]);
    assert_eq!(groups_with(&["/p/b", "/p/c", "/p/d"]), [(3, 0), (1, 0)]);
}

#[test]
fn transactions_without_a_record_are_separate_groups() {
    for user in ["ann", ""] {
        let transactions = [(user, "/p/", 128), (user, "/p/", 44), (user, "/p/", 1)];
        assert_eq!(batched(&transactions), ["/p/ 1", "/p/ 44", "/p/ 128"]);
    }
}

#[test]
fn a_recorded_group_begins_with_its_first_revision_whichever_is_read_first() {
    let changes = [(7, "#1", "/p/b", None), (9, "#1", "/p/c", None), (5, "#1", "/p/a", None)];
    assert_eq!(grouped(&changes), ["/p/ 3 5 #1"]);
    assert_eq!(groups_of(&changes)[0].revisions().span, 5..=9);
}

#[test]
fn a_busy_folder_pushes_no_other_off_the_page() {
    let subfolders = Vec::from_iter((0..150).map(|n| format!("/app/builds/{n}/")));
    let mut transactions =
        vec![("ann", "/config/", 3), ("ann", "/app/users/", 4), ("ann", "/app/queue/", 9)];
    transactions.extend(vec![("job", "/app/queue/", 2); 2 * KEPT_MAX]);
    transactions.extend(subfolders.iter().map(|folder| ("job", &**folder, 2)));

    let groups = batched(&transactions);
    assert_eq!(groups.len(), SHOWN_MAX);
    assert_eq!(groups[0], "/app/builds/149/ 2");
    assert_eq!(
        groups[SHOWN_MAX - 4..],
        ["/app/queue/ 2", "/app/queue/ 9", "/app/users/ 4", "/config/ 3"]
    );
}

#[test]
fn a_busy_job_pushes_no_other_deletion_in_its_folder_off_the_page() {
    let mut transactions = vec![("job", "/k/", 1), ("job", "/k/", 5), ("ann", "/k/", 9)];
    transactions.extend(vec![("job", "/k/", 2); 300]);
    assert_eq!(batched(&transactions)[SHOWN_MAX - 3..], ["/k/ 9", "/k/ 5", "/k/ 1"]);
}

#[test]
fn many_quiet_folders_push_none_of_the_newest_groups_off_the_page() {
    let folders = Vec::from_iter((0..150).map(|n| format!("/apps/{n}/")));
    let mut transactions = Vec::from_iter(folders.iter().map(|folder| ("ann", &**folder, 2)));
    transactions.extend([4, 3, 2].map(|keys| ("ann", "/apps/prod/", keys)));
    assert_eq!(batched(&transactions)[..3], ["/apps/prod/ 2", "/apps/prod/ 3", "/apps/prod/ 4"]);
}

proptest! {
    #[test]
    fn a_group_has_exactly_the_deletions_below_its_prefix_in_its_revisions(
        revisions in prop::collection::vec(("(x|y|#1|#2)?", prop::collection::btree_set("(/[ab]){0,2}/[0-3]!?", 1..3)), 0..40),
    ) {
        let changes = (2..).zip(&revisions).flat_map(|(revision, (user, keys))| {
            keys.iter().map(move |key| (revision, &**user, &**key, None))
        });
        let changes = Vec::from_iter(changes);

        let mut covered = 0;
        for group in groups_of(&changes) {
            let Revisions { span, record, .. } = group.revisions();
            let own = Vec::from_iter(changes.iter().filter(|(revision, user, key, _)| {
                span.contains(revision)
                    && record.as_deref().is_none_or(|id| id == *user)
                    && key.as_bytes().starts_with(&group.prefix)
            }));
            let keys = BTreeSet::from_iter(own.iter().map(|change| change.2)).len();
            prop_assert!(own.iter().all(|change| change.1 == group.author.user));
            prop_assert_eq!(group.keys, if group.is_bulk { own.len() } else { keys } as u64);
            prop_assert_eq!(group.deletions, if group.is_bulk { 1 } else { own.len() as u64 });
            covered += own.len();
        }
        prop_assert_eq!(covered, changes.len());
    }
}
