//! Names and signatures of `drystone-auth`.

use bytes::Bytes;
use drystone_auth::{
    Algorithm, Auth, COMPARE_COST_MAX, COST_MAX, COST_MIN, Claims, Denied, Error, Identity,
    JWT_BYTES_MAX, JWT_TTL_DEFAULT, Jwt, JwtError, JwtSpec, Need, PASSWORD_BYTES_MAX,
    PasswordError, Permission, PermissionKind, ROOT, Role, SIMPLE_TOKENS_MAX, SimpleTokens,
    TokenSpec, TokenSpecError, UnknownAlgorithm, User, WORD_LETTERS, decode_hash, encode_hash,
    hash_password, password_matches, random_word, testing, token_index,
};
use drystone_backend::{BackendError, Batch, Read};
use drystone_types::KeyRange;
use rand::rngs::SmallRng;
use std::fmt::Debug;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

implements! { Denied: Clone + Copy + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { Denied { UserEmpty, UserNotFound, PermissionDenied, OldRevision } }

implements! { Identity: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { Identity { user: String, revision: u64 } }
const _: fn() -> Identity = Identity::server;

implements! { Need: Clone + Debug + PartialEq + Eq + Send + Sync }
variants! { Need {
    User,
    Root,
    SelfOrRoot(String),
    RoleOrRoot(String),
    Read(KeyRange),
    Write(KeyRange),
} }

implements! { Auth: Clone + Debug + PartialEq + Default + Send + Sync }
const _: fn(&Auth, Option<&Identity>, &[Need]) -> Result<(), Denied> = Auth::decide;
const _: fn(&Auth, Option<&Identity>) -> bool = Auth::is_open_to;
const _: fn(&dyn Read) -> Result<Auth, BackendError> = Auth::open;
const _: fn(&Auth) -> bool = Auth::is_enabled;
const _: fn(&Auth) -> u64 = Auth::revision;
const _: for<'a> fn(&'a Auth, &str) -> Option<&'a User> = Auth::user;
const _: for<'a> fn(&'a Auth, &str) -> Option<&'a Role> = Auth::role;
fn auth_users(it: &Auth) -> Vec<&str> {
    Auth::users(it).collect()
}
fn auth_roles(it: &Auth) -> Vec<&str> {
    Auth::roles(it).collect()
}
const _: fn(&Auth, &str) -> Result<Vec<Permission>, Error> = Auth::permissions_of;
const _: for<'a> fn(&'a Auth, &str) -> Result<&'a User, Error> = Auth::login;
const _: fn(&mut Auth, &mut Batch) -> Result<(), Error> = Auth::enable;
const _: fn(&mut Auth, &mut Batch) -> bool = Auth::disable;
const _: fn(&mut Auth, &mut Batch, &str, Option<Bytes>, bool) -> Result<(), Error> = Auth::add_user;
const _: fn(&mut Auth, &mut Batch, &str) -> Result<(), Error> = Auth::delete_user;
const _: fn(&mut Auth, &mut Batch, &str, Option<Bytes>) -> Result<(), Error> =
    Auth::change_password;
const _: fn(&mut Auth, &mut Batch, &str, &str) -> Result<(), Error> = Auth::grant_role;
const _: fn(&mut Auth, &mut Batch, &str, &str) -> Result<(), Error> = Auth::revoke_role;
const _: fn(&mut Auth, &mut Batch, &str) -> Result<(), Error> = Auth::add_role;
const _: fn(&mut Auth, &mut Batch, &str) -> Result<(), Error> = Auth::delete_role;
const _: fn(&mut Auth, &mut Batch, &str, Permission) -> Result<(), Error> = Auth::grant_permission;
const _: fn(&mut Auth, &mut Batch, &str, &[u8], &[u8]) -> Result<(), Error> =
    Auth::revoke_permission;

const _: &str = ROOT;

implements! { Error: Clone + Copy + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { Error {
    RootUserNotExist,
    RootRoleNotExist,
    UserEmpty,
    UserAlreadyExist,
    UserNotFound,
    RoleEmpty,
    RoleAlreadyExist,
    RoleNotFound,
    RoleNotGranted,
    PermissionNotGranted,
    InvalidManagement,
    NotEnabled,
    AuthFailed,
    NoPasswordUser,
} }

implements! {
    Algorithm: Clone + Copy + Debug + PartialEq + Eq + PartialOrd + Ord + FromStr + Send + Sync
}
variants! { Algorithm {
    Hs256,
    Hs384,
    Hs512,
    Rs256,
    Rs384,
    Rs512,
    Ps256,
    Ps384,
    Ps512,
    Es256,
    Es384,
    Es512,
    EdDsa,
} }
const _: &[Algorithm] = Algorithm::ALL;
const _: fn(Algorithm) -> &'static str = Algorithm::name;

implements! { Claims: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { Claims { user: String, revision: u64 } }

const _: usize = JWT_BYTES_MAX;

implements! { Jwt: Debug + Send + Sync }
const _: fn(Algorithm, Option<&[u8]>, Option<&[u8]>, Duration) -> Result<Jwt, JwtError> = Jwt::new;
const _: fn(&Jwt, &str, u64, Duration) -> Result<String, JwtError> = Jwt::sign;
const _: fn(&Jwt, &str, Duration) -> Result<Claims, JwtError> = Jwt::verify;

implements! { JwtError: Clone + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { JwtError {
    MissingKey(&'static str),
    Key { place: &'static str, algorithm: &'static str, reason: &'static str },
    KeyMismatch,
    VerifyOnly,
    Sign,
    Invalid(&'static str),
} }

implements! {
    UnknownAlgorithm: Clone + Copy + Debug + PartialEq + Eq + std::error::Error + Send + Sync
}

const _: u32 = COMPARE_COST_MAX;
const _: u32 = COST_MAX;
const _: u32 = COST_MIN;
const _: usize = PASSWORD_BYTES_MAX;

implements! {
    PasswordError: Clone + Copy + Debug + PartialEq + Eq + std::error::Error + Send + Sync
}
variants! { PasswordError { TooLong, Cost(u32) } }

const _: fn(&str) -> Option<Vec<u8>> = decode_hash;
const _: fn(&[u8]) -> String = encode_hash;
const _: fn(&[u8], u32, [u8; 16]) -> Result<Vec<u8>, PasswordError> = hash_password;
const _: fn(&[u8], &[u8], u32) -> bool = password_matches;

implements! { Permission: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { Permission { kind: PermissionKind, key: Bytes, range_end: Bytes } }
const _: fn(PermissionKind, &'static str, &'static str) -> Permission = Permission::new;
const _: fn(&Permission) -> KeyRange = Permission::range;

implements! { PermissionKind: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
variants! { PermissionKind { Read, Write, ReadWrite, Other(i32) } }
const _: fn(i32) -> PermissionKind = PermissionKind::from_number;
const _: fn(PermissionKind) -> i32 = PermissionKind::number;

implements! { Role: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
const _: fn(&Role) -> &[Permission] = Role::permissions;

implements! { User: Clone + PartialEq + Eq + Debug + Send + Sync }
const _: fn(&User) -> &[u8] = User::password_hash;
const _: fn(&User) -> bool = User::has_no_password;
const _: fn(&User) -> &[String] = User::roles;
const _: fn(&User, &str) -> bool = User::has_role;

const _: usize = SIMPLE_TOKENS_MAX;

implements! { SimpleTokens: Clone + Debug + Send + Sync }
const _: fn(Duration, usize) -> SimpleTokens = SimpleTokens::new;
const _: fn(&mut SimpleTokens, String, String, Duration) = SimpleTokens::assign;
const _: for<'a> fn(&'a mut SimpleTokens, &str, Duration) -> Option<&'a str> = SimpleTokens::user;
const _: fn(&mut SimpleTokens, &str) = SimpleTokens::invalidate_user;
const _: fn(&mut SimpleTokens) = SimpleTokens::clear;
const _: fn(&SimpleTokens) -> usize = SimpleTokens::len;
const _: fn(&SimpleTokens) -> bool = SimpleTokens::is_empty;

const _: usize = WORD_LETTERS;
const _: fn([u32; WORD_LETTERS]) -> String = random_word;
const _: fn(&str) -> Option<u64> = token_index;
const _: Duration = JWT_TTL_DEFAULT;

implements! { JwtSpec: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { JwtSpec {
    algorithm: Algorithm,
    public_key: Option<PathBuf>,
    private_key: Option<PathBuf>,
    ttl: Duration,
} }

implements! { TokenSpec: Clone + Debug + PartialEq + Eq + Send + Sync }
variants! { TokenSpec { Off, Simple, Jwt(JwtSpec) } }
const _: fn(&str, fn(&str) -> Option<Duration>) -> Result<TokenSpec, TokenSpecError> =
    TokenSpec::parse;

implements! {
    TokenSpecError: Clone + Copy + Debug + PartialEq + Eq + std::error::Error + Send + Sync
}
variants! { TokenSpecError { Options, SignMethod } }

implements! { testing::Naive: Clone + Debug + Default + Send + Sync }
fields! { testing::Naive { enabled: bool, revision: u64 } }
const _: fn(&mut testing::Naive, &testing::Change) -> Result<(), Error> = testing::Naive::apply;
const _: fn(&testing::Naive, Option<&Identity>, &[Need]) -> Result<(), Denied> =
    testing::Naive::decide;

const _: [&str; 4] = testing::USERS;
const _: [&str; 4] = testing::ROLES;

implements! { testing::Change: Clone + Debug + Send + Sync }
variants! { testing::Change {
    Enable,
    Disable,
    AddUser(&'static str),
    DeleteUser(&'static str),
    Password(&'static str),
    GrantRole(&'static str, &'static str),
    RevokeRole(&'static str, &'static str),
    AddRole(&'static str),
    DeleteRole(&'static str),
    Grant(&'static str, Permission),
    Revoke(&'static str, Vec<u8>, Vec<u8>),
} }

const _: fn() -> [testing::Change; 3] = testing::founding;
const _: fn(&mut SmallRng) -> testing::Change = testing::draw_change;
const _: fn(&mut SmallRng, u64) -> Option<Identity> = testing::draw_identity;
const _: fn(&mut SmallRng) -> Vec<Need> = testing::draw_needs;
const _: fn(&mut SmallRng) -> Need = testing::draw_need;
const _: fn(&mut SmallRng) -> (Vec<u8>, Vec<u8>) = testing::draw_fields;
const _: fn(&mut SmallRng) -> Vec<u8> = testing::draw_key;
