//! The search behind `ctl audit`.

use super::Site;
use drystone_api::activitypb::AuditRequest;
use drystone_api::etcdserverpb::{self as pb, InternalRaftRequest, request_op::Request};
use drystone_audit::{AuditLog, Rotation};
use serde_json::Value;

fn indexes(audit: &AuditLog, request: &AuditRequest) -> Vec<u64> {
    let mut search = audit.search(request).unwrap();
    let mut found = Vec::new();
    while let Some(page) = search.next_page().unwrap() {
        assert!(page.lines.iter().map(|line| line.len()).sum::<usize>() < 2 << 20);
        let lines = page.lines.iter().map(|line| serde_json::from_slice::<Value>(line).unwrap());
        found.extend(lines.map(|line| line["index"].as_u64().unwrap()));
    }
    found
}

#[test]
fn each_filter_matches_only_its_own_field() {
    let mut site = Site::new();
    for key in ["/a/1", r#"/b","user":"user1"#, "/b//a/", "/a/\n"] {
        site.put(key);
    }
    site.delete_all();
    let audit = site.run(0);

    let all = AuditRequest::default;
    for (request, expected) in [
        (all(), &[1, 2, 3, 4, 5][..]),
        (AuditRequest { user: "user1".into(), ..all() }, &[1]),
        (AuditRequest { user: "user".into(), ..all() }, &[]),
        (AuditRequest { prefix: "/a/".into(), ..all() }, &[1, 4, 5]),
        (AuditRequest { prefix: "/a/\n".into(), ..all() }, &[4, 5]),
        (AuditRequest { prefix: "user1".into(), ..all() }, &[]),
        (AuditRequest { operations: vec!["delete".into()], ..all() }, &[5]),
        (AuditRequest { from_ms: 2, to_ms: 3, ..all() }, &[2, 3]),
        (AuditRequest { prefix: "/a/".into(), newest: 2, ..all() }, &[5, 4]),
    ] {
        assert_eq!(indexes(&audit, &request), expected, "{request:?}");
    }
}

#[test]
fn an_operation_and_a_prefix_must_match_the_same_key_of_a_transaction() {
    let mut site = Site::new();
    site.put("/old/a");
    let put = pb::PutRequest { key: "/new/a".into(), ..Default::default() };
    let delete = pb::DeleteRangeRequest { key: "/old/a".into(), ..Default::default() };
    let success = [Request::RequestPut(put), Request::RequestDeleteRange(delete)]
        .map(|request| pb::RequestOp { request: Some(request) });
    let txn = Some(pb::TxnRequest { success: success.into(), ..Default::default() });
    site.propose(InternalRaftRequest { txn, ..Default::default() });
    let audit = site.run(0);

    for (operations, prefix, expected) in [
        ("delete", "/new/", &[][..]),
        ("delete", "/old/", &[2]),
        ("put", "/old/", &[1]),
        ("put", "/new/", &[2]),
        ("txn,delete", "/new/", &[2]),
    ] {
        let operations = operations.split(',').map(str::to_owned).collect();
        let request = AuditRequest { operations, prefix: prefix.into(), ..Default::default() };
        assert_eq!(indexes(&audit, &request), expected, "{request:?}");
    }
}

#[test]
fn a_search_crosses_files_in_both_directions() {
    let mut site = Site::new();
    site.rotation = Rotation { file_bytes_max: 1_500_000, backups_max: 0 };
    let mut audit = site.run(0);
    for _ in 0..5 {
        (0..200).for_each(|_| site.put(&"k".repeat(5_000)));
        audit = site.run(0);
    }
    assert!(site.lines().len() < 1_000);

    assert!(indexes(&audit, &AuditRequest::default()).into_iter().eq(1..=1_000));
    let newest = AuditRequest { newest: 900, ..AuditRequest::default() };
    assert!(indexes(&audit, &newest).into_iter().eq((101..=1_000).rev()));
}

#[test]
fn a_corrupted_file_is_named_and_the_others_are_searched() {
    let mut site = Site::new();
    site.put("a");
    std::fs::write(site.dir.path().join("audit.log.1.gz"), b"\x1f\x8b\x08").unwrap();
    let audit = site.run(0);

    assert_eq!(indexes(&audit, &AuditRequest::default()), [1]);
    let first = audit.search(&AuditRequest::default()).unwrap().next_page().unwrap().unwrap();
    assert!(first.warnings[0].contains("audit.log.1.gz was not searched"), "{first:?}");
}
