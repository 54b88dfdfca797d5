//! Users, roles and permissions, and their stored form: `authpb.User` and `authpb.Role` under their
//! names, byte for byte as in etcd.

use crate::name;
use crate::spans::Spans;
use bytes::Bytes;
use drystone_types::KeyRange;
use prost::Message;
use std::fmt;

const NOT_PROTOBUF: &str = "the value is not a valid protobuf message";

/// `authpb.User`. Names are bytes, because etcd does not require them to be UTF-8.
#[derive(Message)]
struct StoredUser {
    #[prost(bytes = "vec", tag = "1")]
    name: Vec<u8>,
    #[prost(bytes = "bytes", tag = "2")]
    password: Bytes,
    #[prost(bytes = "vec", repeated, tag = "3")]
    roles: Vec<Vec<u8>>,
    #[prost(message, optional, tag = "4")]
    options: Option<StoredOptions>,
}

/// `authpb.UserAddOptions`
#[derive(Message)]
struct StoredOptions {
    #[prost(bool, tag = "1")]
    no_password: bool,
}

/// `authpb.Role`
#[derive(Message)]
struct StoredRole {
    #[prost(bytes = "vec", tag = "1")]
    name: Vec<u8>,
    #[prost(message, repeated, tag = "2")]
    permissions: Vec<StoredPermission>,
}

/// `authpb.Permission`
#[derive(Message)]
struct StoredPermission {
    /// An enum is encoded as a sign-extended 64-bit number. With 32 bits, a corrupted number would be
    /// truncated, and could turn into one that allows access.
    #[prost(int64, tag = "1")]
    kind: i64,
    #[prost(bytes = "bytes", tag = "2")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    range_end: Bytes,
}

/// A user. `Debug` does not show the password hash.
#[derive(Clone, PartialEq, Eq)]
pub struct User {
    pub(crate) password: Bytes,
    /// Ascending, each once.
    pub(crate) roles: Vec<String>,
    /// `None` for records without options, which old versions of etcd wrote.
    pub(crate) no_password: Option<bool>,
}

impl fmt::Debug for User {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("User")
            .field("roles", &self.roles)
            .field("no_password", &self.no_password)
            .finish_non_exhaustive()
    }
}

impl User {
    /// The hash of the password; empty when the user has none and can log in only with a
    /// certificate.
    #[must_use]
    pub fn password_hash(&self) -> &[u8] {
        &self.password
    }

    /// True when the user was created without a password.
    #[must_use]
    pub fn has_no_password(&self) -> bool {
        self.no_password.unwrap_or_default()
    }

    /// The names of the user's roles, ascending.
    #[must_use]
    pub fn roles(&self) -> &[String] {
        &self.roles
    }

    /// True when the user has the role.
    #[must_use]
    pub fn has_role(&self, role: &str) -> bool {
        self.roles.binary_search_by(|has| has.as_str().cmp(role)).is_ok()
    }

    pub(crate) fn encode(&self, name: &str) -> Vec<u8> {
        let mut roles =
            Vec::from_iter(self.roles.iter().map(|role| name::to_bytes(role).into_owned()));
        roles.sort();

        let stored = StoredUser {
            name: name::to_bytes(name).into_owned(),
            password: self.password.clone(),
            roles,
            options: self.no_password.map(|no_password| StoredOptions { no_password }),
        };
        stored.encode_to_vec()
    }

    pub(crate) fn decode(key: &[u8], value: &[u8]) -> Result<(String, Self), &'static str> {
        let name = read_name(key)?;
        let stored = StoredUser::decode(value).map_err(|_| NOT_PROTOBUF)?;
        if stored.name != key {
            return Err("the user name does not match the record's key");
        }

        let roles = stored.roles.iter().map(|role| read_name(role));
        let mut roles = roles.collect::<Result<Vec<_>, _>>()?;
        roles.sort();
        roles.dedup();

        let no_password = stored.options.map(|options| options.no_password);
        Ok((name, Self { password: stored.password, roles, no_password }))
    }
}

/// The operations that a permission allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PermissionKind {
    /// Read keys.
    Read,
    /// Write and delete keys.
    Write,
    /// Read, write and delete keys.
    ReadWrite,
    /// An unknown value of etcd's `Permission.Type`. It allows nothing.
    Other(i32),
}

impl PermissionKind {
    /// The kind with this number of etcd's `Permission.Type`.
    #[must_use]
    pub fn from_number(number: i32) -> Self {
        match number {
            0 => Self::Read,
            1 => Self::Write,
            2 => Self::ReadWrite,
            other => Self::Other(other),
        }
    }

    /// The number of etcd's `Permission.Type`.
    #[must_use]
    pub fn number(self) -> i32 {
        match self {
            Self::Read => 0,
            Self::Write => 1,
            Self::ReadWrite => 2,
            Self::Other(number) => number,
        }
    }

    fn reads(self) -> bool {
        matches!(self, Self::Read | Self::ReadWrite)
    }

    fn writes(self) -> bool {
        matches!(self, Self::Write | Self::ReadWrite)
    }
}

/// A permission on a key or a range of keys, in the fields of etcd's requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permission {
    /// The allowed operations.
    pub kind: PermissionKind,
    /// The first key, not empty.
    pub key: Bytes,
    /// The end: empty for the single key, one zero byte for all keys from `key` on.
    pub range_end: Bytes,
}

impl Permission {
    /// A permission on `key`, or on the range from it to `range_end`.
    #[must_use]
    pub fn new(kind: PermissionKind, key: impl Into<Bytes>, range_end: impl Into<Bytes>) -> Self {
        Self { kind, key: key.into(), range_end: range_end.into() }
    }

    /// The permission that etcd shows for the role `root`.
    pub(crate) fn everything() -> Self {
        Self::new(PermissionKind::ReadWrite, "", "\0")
    }

    /// The keys of the permission.
    #[must_use]
    pub fn range(&self) -> KeyRange {
        KeyRange::from_fields(self.key.clone(), self.range_end.clone())
    }

    fn to_stored(&self) -> StoredPermission {
        StoredPermission {
            kind: self.kind.number().into(),
            key: self.key.clone(),
            range_end: self.range_end.clone(),
        }
    }

    fn from_stored(stored: StoredPermission) -> Result<Self, &'static str> {
        let kind = i32::try_from(stored.kind)
            .map_err(|_| "the permission type is not a valid enum value")?;
        Ok(Self::new(PermissionKind::from_number(kind), stored.key, stored.range_end))
    }
}

/// A role: its permissions, and their merged ranges.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Role {
    /// By ascending key.
    permissions: Vec<Permission>,
    readable: Spans,
    writable: Spans,
}

impl Role {
    pub(crate) fn new(permissions: Vec<Permission>) -> Self {
        let union = |of: fn(PermissionKind) -> bool| {
            let chosen = permissions.iter().filter(|permission| of(permission.kind));
            Spans::union(chosen.map(Permission::range))
        };
        let readable = union(PermissionKind::reads);
        let writable = union(PermissionKind::writes);
        Self { permissions, readable, writable }
    }

    /// Allows what `roles` allow together. It is only for checks, and lists no permissions.
    pub(crate) fn merged(roles: &[&Self]) -> Self {
        Self {
            permissions: Vec::new(),
            readable: Spans::union_of_sets(roles.iter().map(|role| &role.readable)),
            writable: Spans::union_of_sets(roles.iter().map(|role| &role.writable)),
        }
    }

    /// The permissions, by ascending key. Those of the role `root` have no effect.
    #[must_use]
    pub fn permissions(&self) -> &[Permission] {
        &self.permissions
    }

    pub(crate) fn readable(&self) -> &Spans {
        &self.readable
    }

    pub(crate) fn writable(&self) -> &Spans {
        &self.writable
    }

    pub(crate) fn encode(&self, name: &str) -> Vec<u8> {
        let permissions = self.permissions.iter().map(Permission::to_stored).collect();
        StoredRole { name: name::to_bytes(name).into_owned(), permissions }.encode_to_vec()
    }

    pub(crate) fn decode(key: &[u8], value: &[u8]) -> Result<(String, Self), &'static str> {
        let name = read_name(key)?;
        let stored = StoredRole::decode(value).map_err(|_| NOT_PROTOBUF)?;
        if stored.name != key {
            return Err("the role name does not match the record's key");
        }

        let permissions = stored.permissions.into_iter().map(Permission::from_stored);
        let mut permissions = permissions.collect::<Result<Vec<_>, _>>()?;
        permissions.sort_by(|one, other| one.key.cmp(&other.key));
        Ok((name, Self::new(permissions)))
    }
}

fn read_name(bytes: &[u8]) -> Result<String, &'static str> {
    if bytes.is_empty() { Err("a name is empty") } else { Ok(name::from_bytes(bytes)) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn user(roles: &[&str], no_password: Option<bool>) -> User {
        let roles = roles.iter().map(|role| (*role).to_owned()).collect();
        User { password: Bytes::from_static(b"h"), roles, no_password }
    }

    #[test]
    fn bytes_are_those_of_authpb() {
        let bytes = b"\x0a\x01u\x12\x01h\x1a\x01a\x1a\x01b\x22\x00";
        assert_eq!(user(&["a", "b"], Some(false)).encode("u"), bytes);
        let bytes = b"\x0a\x01u\x12\x01h\x22\x02\x08\x01";
        assert_eq!(user(&[], Some(true)).encode("u"), bytes);
        assert_eq!(user(&[], None).encode("u"), b"\x0a\x01u\x12\x01h");
        let role = Role::new(vec![
            Permission::new(PermissionKind::Read, "a", ""),
            Permission::new(PermissionKind::ReadWrite, "b", "\0"),
        ]);
        let bytes = b"\x0a\x01r\x12\x03\x12\x01a\x12\x08\x08\x02\x12\x01b\x1a\x01\x00";
        assert_eq!(role.encode("r"), bytes);
    }

    #[test]
    fn empty_fields_are_left_out_but_empty_messages_are_not() {
        let user = User { password: Bytes::new(), roles: Vec::new(), no_password: Some(false) };
        assert_eq!(user.encode("u"), b"\x0a\x01u\x22\x00");
        let role = Role::new(vec![Permission::new(PermissionKind::Read, "", "")]);
        assert_eq!(role.encode("r"), b"\x0a\x01r\x12\x00");
    }

    #[test]
    fn a_permission_type_is_sign_extended_and_never_truncated() {
        let role = Role::new(vec![Permission::new(PermissionKind::Other(-1), "a", "")]);
        let bytes = [&b"\x0a\x01r\x12\x0e\x08"[..], &[0xff; 9], b"\x01\x12\x01a"].concat();
        assert_eq!(role.encode("r"), bytes);

        // The lower 32 bits would mean `ReadWrite`.
        assert!(Role::decode(b"r", b"\x0a\x01r\x12\x06\x08\x82\x80\x80\x80\x10").is_err());
    }

    #[test]
    fn damage_is_named_and_strange_fields_are_skipped() {
        let bytes = user(&["a"], Some(true)).encode("u");
        for cut in 1..bytes.len() {
            let cut_off = User::decode(b"u", &bytes[..cut]);
            let whole_field = [3, 6, 9].contains(&cut);
            assert_eq!(cut_off.is_ok(), whole_field, "{cut}");
        }
        assert!(User::decode(b"v", &bytes).is_err());
        let (name, of_etcd) = User::decode(b"\xff", b"\x0a\x01\xff").unwrap();
        assert_eq!(of_etcd.encode(&name), b"\x0a\x01\xff");
        assert!(Role::decode(b"", b"").is_err());
        let longer = [&bytes[..], b"\x28\x07\x32\x01z\x39\0\0\0\0\0\0\0\0\x45\0\0\0\0"].concat();
        assert_eq!(User::decode(b"u", &longer), User::decode(b"u", &bytes));
        let shown = format!("{:?}", user(&["a"], None));
        assert!(!shown.contains("password: b"), "{shown}");
    }

    fn permission() -> impl Strategy<Value = Permission> {
        let bytes = || prop::collection::vec(any::<u8>(), 0..4);
        (any::<i32>(), bytes(), bytes()).prop_map(|(kind, key, end)| {
            Permission::new(PermissionKind::from_number(kind % 4), key, end)
        })
    }

    proptest! {
        #[test]
        fn records_read_back(
            name in "[a-z]{1,4}",
            password in any::<Vec<u8>>(),
            roles in prop::collection::btree_set("[a-z]{1,3}", 0..4),
            no_password in any::<Option<bool>>(),
            mut permissions in prop::collection::vec(permission(), 0..5),
        ) {
            let roles = roles.into_iter().collect();
            let user = User { password: password.into(), roles, no_password };
            let read = User::decode(name.as_bytes(), &user.encode(&name));
            prop_assert_eq!(read, Ok((name.clone(), user)));
            permissions.sort_by(|one, other| one.key.cmp(&other.key));
            let role = Role::new(permissions);
            let read = Role::decode(name.as_bytes(), &role.encode(&name));
            prop_assert_eq!(read, Ok((name, role)));
        }

        #[test]
        fn any_bytes_are_safe(key in any::<Vec<u8>>(), value in any::<Vec<u8>>()) {
            let _ = User::decode(&key, &value);
            let _ = Role::decode(&key, &value);
        }
    }
}
