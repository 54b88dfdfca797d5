//! The rules of etcd's auth store, one by one.

use super::*;
use crate::{Denied, Identity, Need, PermissionKind};
use drystone_backend::{Backend, MemBackend};
use drystone_types::KeyRange;

/// An auth state whose records are written to a store at once.
struct Bench {
    auth: Auth,
    out: Batch,
    store: MemBackend,
}

impl Bench {
    fn new() -> Self {
        let mut bench = Self { auth: Auth::default(), out: Batch::new(), store: MemBackend::new() };
        for user in ["root", "ada"] {
            bench.auth.add_user(&mut bench.out, user, Some("h".into()), false).unwrap();
        }
        bench.auth.grant_role(&mut bench.out, "root", "root").unwrap();
        bench.auth.add_role(&mut bench.out, "r").unwrap();
        bench.auth.grant_role(&mut bench.out, "ada", "r").unwrap();
        bench
    }

    fn grant(&mut self, kind: PermissionKind, key: &'static str, end: &'static str) {
        let permission = Permission::new(kind, key, end);
        self.auth.grant_permission(&mut self.out, "r", permission).unwrap();
    }

    fn ada(&self) -> Identity {
        Identity { user: "ada".to_owned(), revision: self.auth.revision() }
    }

    fn reads(&self, key: &'static str, end: &'static str) -> Result<(), Denied> {
        let range = KeyRange::from_fields(key, end);
        self.auth.decide(Some(&self.ada()), &[Need::Read(range)])
    }
}

#[test]
fn the_revision_counts_changes_only() {
    let mut bench = Bench::new();
    let auth = &mut bench.auth;
    let out = &mut bench.out;
    assert_eq!((Auth::default().revision(), auth.revision()), (1, 6));
    auth.grant_role(out, "ada", "r").unwrap();
    assert_eq!(auth.revision(), 6, "a role that the user has");
    auth.enable(out).unwrap();
    auth.enable(out).unwrap();
    assert_eq!(auth.revision(), 6, "enabling");
    assert!(auth.disable(out));
    assert!(!auth.disable(out));
    assert_eq!(auth.revision(), 7, "disabling, once");
    auth.change_password(out, "ada", Some(Bytes::new())).unwrap();
    assert_eq!(auth.revision(), 8);
    assert_eq!(auth.add_role(out, "r"), Err(Error::RoleAlreadyExist));
    assert_eq!(auth.revision(), 8, "a refusal");
}

#[test]
fn a_refusal_changes_nothing() {
    let mut bench = Bench::new();
    bench.auth.enable(&mut bench.out).unwrap();
    bench.out.clear();
    let before = bench.auth.clone();
    let auth = &mut bench.auth;
    let out = &mut bench.out;
    let permission = |key: &'static str, end| Permission::new(PermissionKind::Read, key, end);
    let refused = [
        (auth.add_user(out, "", None, true), Error::UserEmpty),
        (auth.add_user(out, "ada", None, true), Error::UserAlreadyExist),
        (auth.add_user(out, "bob", None, false), Error::NoPasswordUser),
        (auth.delete_user(out, "root"), Error::InvalidManagement),
        (auth.delete_user(out, "bob"), Error::UserNotFound),
        (auth.change_password(out, "bob", Some("h".into())), Error::UserNotFound),
        (auth.change_password(out, "ada", None), Error::NoPasswordUser),
        (auth.grant_role(out, "bob", "r"), Error::UserNotFound),
        (auth.grant_role(out, "ada", "s"), Error::RoleNotFound),
        (auth.revoke_role(out, "root", "root"), Error::InvalidManagement),
        (auth.revoke_role(out, "bob", "r"), Error::UserNotFound),
        (auth.revoke_role(out, "root", "r"), Error::RoleNotGranted),
        (auth.add_role(out, ""), Error::RoleEmpty),
        (auth.add_role(out, "r"), Error::RoleAlreadyExist),
        (auth.delete_role(out, "root"), Error::InvalidManagement),
        (auth.delete_role(out, "s"), Error::RoleNotFound),
        (auth.grant_permission(out, "s", permission("a", "")), Error::RoleNotFound),
        (auth.grant_permission(out, "r", permission("", "")), Error::InvalidManagement),
        (auth.grant_permission(out, "r", permission("b", "a")), Error::InvalidManagement),
        (auth.grant_permission(out, "r", permission("b", "b")), Error::InvalidManagement),
        (auth.revoke_permission(out, "s", b"a", b""), Error::RoleNotFound),
        (auth.revoke_permission(out, "r", b"a", b""), Error::PermissionNotGranted),
    ];
    for (place, (result, error)) in refused.into_iter().enumerate() {
        assert_eq!(result, Err(error), "{place}");
    }
    assert_eq!(*auth, before);
    assert!(out.is_empty());
}

#[test]
fn enabling_needs_root_with_its_role() {
    let mut auth = Auth::default();
    let mut out = Batch::new();
    assert_eq!(auth.enable(&mut out), Err(Error::RootUserNotExist));
    auth.add_user(&mut out, "root", None, true).unwrap();
    assert_eq!(auth.enable(&mut out), Err(Error::RootRoleNotExist));
    auth.grant_role(&mut out, "root", "root").unwrap();
    auth.enable(&mut out).unwrap();
    assert_eq!(auth.role("root"), None, "the role object need not exist");
    assert_eq!(auth.permissions_of("root"), Err(Error::RoleNotFound));
    auth.add_role(&mut out, "root").unwrap();
    let shown = auth.permissions_of("root").unwrap();
    assert_eq!((shown[0].key.as_ref(), shown[0].range_end.as_ref()), (&b""[..], &b"\0"[..]));
}

#[test]
fn only_users_with_a_password_may_log_in() {
    let mut bench = Bench::new();
    assert_eq!(bench.auth.login("ada"), Err(Error::NotEnabled));
    bench.auth.add_user(&mut bench.out, "cert", None, true).unwrap();
    bench.auth.change_password(&mut bench.out, "cert", Some("h".into())).unwrap();
    bench.auth.enable(&mut bench.out).unwrap();
    assert_eq!(bench.auth.login("ada").unwrap().password_hash(), b"h");
    assert_eq!(bench.auth.login("bob"), Err(Error::AuthFailed));
    assert_eq!(bench.auth.login("cert"), Err(Error::NoPasswordUser));
    assert_eq!(bench.auth.user("cert").unwrap().password_hash(), b"", "it stays without one");
}

#[test]
fn granting_the_same_range_again_replaces_the_right() {
    let mut bench = Bench::new();
    bench.grant(PermissionKind::Read, "a", "b");
    bench.grant(PermissionKind::ReadWrite, "a", "c");
    bench.grant(PermissionKind::Read, "a", "c");
    bench.grant(PermissionKind::Write, "0", "");
    let ends: Vec<_> = bench.auth.role("r").unwrap().permissions().iter().collect();
    let ends: Vec<_> = ends.iter().map(|held| (&held.range_end[..], held.kind.number())).collect();
    assert_eq!(ends, [(&b""[..], 1), (b"b", 0), (b"c", 0)], "by key, then as granted");
    bench.auth.enable(&mut bench.out).unwrap();
    let write = [Need::Write(KeyRange::key("a"))];
    let denied = bench.auth.decide(Some(&bench.ada()), &write);
    assert_eq!(denied, Err(Denied::PermissionDenied), "the write permission was replaced");
}

#[test]
fn a_role_that_goes_leaves_its_holders() {
    let mut bench = Bench::new();
    bench.grant(PermissionKind::Read, "a", "");
    bench.auth.enable(&mut bench.out).unwrap();
    assert_eq!(bench.reads("a", ""), Ok(()));
    let before = bench.auth.revision();
    bench.auth.delete_role(&mut bench.out, "r").unwrap();
    assert_eq!(bench.auth.revision(), before + 1);
    assert_eq!(bench.auth.user("ada").unwrap().roles(), [""; 0]);
    assert_eq!(bench.reads("a", ""), Err(Denied::PermissionDenied));
    bench.auth.add_role(&mut bench.out, "r").unwrap();
    assert_eq!(bench.reads("a", ""), Err(Denied::PermissionDenied), "a new role of that name");
}

/// Case 26 of the reference of etcd's answers.
#[test]
fn ranges_of_several_permissions_add_up() {
    let mut bench = Bench::new();
    bench.grant(PermissionKind::ReadWrite, "a", "m");
    bench.grant(PermissionKind::Read, "m", "p");
    bench.grant(PermissionKind::Write, "x", "\0");
    bench.grant(PermissionKind::ReadWrite, "q", "");
    bench.auth.enable(&mut bench.out).unwrap();
    assert_eq!([bench.reads("a", "p"), bench.reads("l", "n"), bench.reads("q", "")], [Ok(()); 3]);
    assert_eq!(bench.reads("x", ""), Err(Denied::PermissionDenied));
    assert_eq!(bench.reads("q", "\0"), Err(Denied::PermissionDenied), "from a single key on");
    let write = [Need::Write(KeyRange::from_fields("a", "p"))];
    let denied = bench.auth.decide(Some(&bench.ada()), &write);
    assert_eq!(denied, Err(Denied::PermissionDenied));
}

#[test]
fn only_key_rights_age() {
    let mut bench = Bench::new();
    bench.auth.enable(&mut bench.out).unwrap();
    let auth = &bench.auth;
    let key = || KeyRange::key("a");
    let root = |revision| Identity { user: "root".to_owned(), revision };
    let now = auth.revision();
    assert_eq!(auth.decide(Some(&root(now)), &[Need::Read(key()), Need::Root]), Ok(()));
    assert_eq!(auth.decide(Some(&root(now - 1)), &[Need::Root, Need::User]), Ok(()));
    assert_eq!(auth.decide(Some(&root(now - 1)), &[Need::Write(key())]), Err(Denied::OldRevision));
    assert_eq!(auth.decide(Some(&root(0)), &[Need::Read(key())]), Err(Denied::UserEmpty));
    assert_eq!(auth.decide(Some(&Identity::server()), &[Need::Write(key())]), Ok(()));
    assert!(auth.is_open_to(Some(&root(now))) && auth.is_open_to(Some(&Identity::server())));
    assert!(!auth.is_open_to(Some(&root(now - 1))) && !auth.is_open_to(None));
    assert!(!auth.is_open_to(Some(&bench.ada())) && Auth::default().is_open_to(None));
}

#[test]
fn only_root_may_manage_users() {
    let mut bench = Bench::new();
    bench.auth.enable(&mut bench.out).unwrap();
    let auth = &bench.auth;
    let decide = |name: &str, need| {
        let caller = Identity { user: name.to_owned(), revision: auth.revision() };
        auth.decide(Some(&caller), &[need])
    };
    assert_eq!(decide("ada", Need::Root), Err(Denied::PermissionDenied));
    assert_eq!(decide("bob", Need::Root), Err(Denied::UserNotFound));
    assert_eq!(decide("", Need::Root), Err(Denied::UserEmpty));
    assert_eq!(decide("bob", Need::User), Ok(()), "a certificate may contain any name");
    assert_eq!(decide("", Need::User), Ok(()), "or none");
    assert_eq!(decide("", Need::Read(KeyRange::key("a"))), Err(Denied::PermissionDenied));
    assert_eq!(decide("ada", Need::User), Ok(()));
    assert_eq!(decide("ada", Need::SelfOrRoot("ada".to_owned())), Ok(()));
    assert_eq!(decide("root", Need::SelfOrRoot("ada".to_owned())), Ok(()));
    let other = decide("ada", Need::SelfOrRoot("root".to_owned()));
    assert_eq!(other, Err(Denied::PermissionDenied));
    assert_eq!(decide("ada", Need::RoleOrRoot("r".to_owned())), Ok(()));
    let other = decide("ada", Need::RoleOrRoot("s".to_owned()));
    assert_eq!(other, Err(Denied::PermissionDenied));
    assert_eq!(auth.decide(None, &[Need::User]), Err(Denied::UserEmpty));
    assert_eq!(auth.decide(None, &[]), Ok(()));
}

#[test]
fn damaged_records_are_named() {
    let bench = Bench::new();
    for (table, key) in [
        (Table::Auth, ENABLED_KEY),
        (Table::Auth, REVISION_KEY),
        (Table::AuthUsers, b"ada"),
        (Table::AuthRoles, b"r"),
    ] {
        let store = bench.store.clone().crash(0);
        let mut damaged = Batch::new();
        damaged.put(table, key, "\x03");
        store.write(&damaged).unwrap();
        let error = Auth::open(&store).unwrap_err().to_string();
        assert!(error.contains(table.name()), "{error}");
    }
}

#[test]
fn the_revision_of_a_password_follows_its_user_and_is_never_too_old_after_a_restart() {
    let Bench { mut auth, mut out, .. } = Bench::new();
    let revisions = |auth: &Auth| ["root", "ada"].map(|name| auth.password_revision(name));
    assert_eq!(revisions(&auth), [Some(2), Some(3)]);
    auth.change_password(&mut out, "root", Some("i".into())).unwrap();
    assert_eq!(revisions(&auth), [Some(7), Some(3)]);
    auth.delete_user(&mut out, "ada").unwrap();
    assert_eq!(revisions(&auth), [Some(7), None]);
    auth.add_user(&mut out, "ada", None, true).unwrap();
    assert_eq!(revisions(&auth), [Some(7), Some(9)]);
    let store = MemBackend::new();
    store.write(&out).unwrap();
    assert_eq!(revisions(&Auth::open(&store).unwrap()), [Some(9), Some(9)]);
}

/// Suspends one user's writes, and confines it.
#[derive(Debug, PartialEq)]
struct ReadOnly(&'static str);

impl Policy for ReadOnly {
    fn allows_reads(&self, _: &str) -> bool {
        true
    }

    fn allows_writes(&self, user: &str) -> bool {
        user != self.0
    }

    fn confines(&self, user: &str) -> bool {
        user == self.0
    }
}

#[test]
fn a_policy_restricts_users_beyond_their_roles_and_is_compared() {
    let mut bench = Bench::new();
    bench.grant(PermissionKind::ReadWrite, "a", "");
    let Bench { mut auth, mut out, .. } = bench;
    auth.enable(&mut out).unwrap();
    let unrestricted = auth.clone();
    let ada = Identity { user: "ada".into(), revision: auth.revision() };
    let decide = |auth: &Auth| {
        [Need::Read, Need::Write].map(|need| auth.decide(Some(&ada), &[need(KeyRange::key("a"))]))
    };

    auth.set_policy(Some(ReadOnly("ada")));
    assert_eq!(decide(&auth), [Ok(()), Err(Denied::PermissionDenied)]);
    assert_eq!(decide(&unrestricted), [Ok(()), Ok(())]);
    assert_eq!(auth.delete_user(&mut out, "ada"), Err(Error::InvalidManagement));
    assert_eq!(auth.grant_role(&mut out, "ada", ROOT), Err(Error::InvalidManagement));
    assert_eq!(auth.policy(), Some(&ReadOnly("ada")));

    let mut other = auth.clone();
    assert_eq!(other, auth);
    other.set_policy(Some(ReadOnly("bob")));
    assert_ne!(other, auth);
    other.set_policy(None::<ReadOnly>);
    assert_eq!(other, unrestricted);
}

#[test]
fn a_user_with_many_roles_has_their_ranges_together_and_follows_each_change() {
    let mut bench = Bench::new();
    bench.auth.enable(&mut bench.out).unwrap();
    // The role "a" reads from "a" to "b", and so on up to "q".
    let name = |letter: u8| char::from(letter).to_string();
    let read = |letter: u8| Permission::new(PermissionKind::Read, name(letter), name(letter + 1));
    for letter in b'a'..b'q' {
        let Bench { auth, out, .. } = &mut bench;
        auth.add_role(out, &name(letter)).unwrap();
        auth.grant_permission(out, &name(letter), read(letter)).unwrap();
        auth.grant_role(out, "ada", &name(letter)).unwrap();
    }
    let denied = Err(Denied::PermissionDenied);
    assert_eq!((bench.reads("a", "q"), bench.reads("a", "q\0")), (Ok(()), denied));
    assert_eq!(bench.auth.decide(Some(&bench.ada()), &[Need::Write(KeyRange::key("a"))]), denied);

    let before = bench.auth.clone();
    let ada_before = bench.ada();
    bench.auth.revoke_role(&mut bench.out, "ada", "c").unwrap();
    assert_eq!((bench.reads("a", "q"), bench.reads("d", "q")), (denied, Ok(())));
    bench.auth.revoke_permission(&mut bench.out, "e", b"e", b"f").unwrap();
    assert_eq!((bench.reads("d", "q"), bench.reads("f", "q")), (denied, Ok(())));
    bench.auth.delete_role(&mut bench.out, "g").unwrap();
    assert_eq!((bench.reads("f", "q"), bench.reads("h", "q")), (denied, Ok(())));
    bench.grant(PermissionKind::Read, "a", "z");
    assert_eq!(bench.reads("a", "z"), Ok(()));

    let needs = [Need::Read(KeyRange::from_fields("a", "z"))];
    assert_eq!(before.decide(Some(&ada_before), &needs), denied, "a clone does not change");
}
