//! Users and roles with a server in memory.

use crate::fake::Fake;
use crate::{Case, ran};

#[tokio::test]
async fn a_password_from_standard_input_is_the_whole_line() {
    let fake = Fake::start().await;
    for command in ["add", "passwd"] {
        let args = &["user", command, "u", "--interactive=false", "--endpoints", &fake.address];
        assert_eq!(ran(Case { args, env: &[], stdin: "two  words\r\nmore\n" }).await.0, 0);
    }
    assert_eq!(fake.state().passwords, ["two  words"; 2]);
}

#[tokio::test]
async fn the_empty_key_of_a_revoked_permission_is_printed_as_given() {
    let fake = Fake::start().await;
    for flag in ["--from-key", "--prefix"] {
        let args = &["role", "revoke-permission", "r", "", flag, "--endpoints", &fake.address];
        let (_, out, _) = ran(Case { args, env: &[], stdin: "" }).await;
        assert_eq!(out, "Permission of range [, <open ended> is revoked from role r\n");
    }
}
