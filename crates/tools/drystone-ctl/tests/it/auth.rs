//! Users and roles with a server in memory.

use crate::fake::Fake;
use crate::{Case, line, ran};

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

#[tokio::test]
async fn only_drystones_own_commands_add_what_they_require_to_a_permission_error() {
    let fake = Fake::start().await;
    fake.change(|state| state.denies = true);
    for (command, hint) in [
        ("role grant-privilege r monitor", ". This command requires the root role"),
        ("migrate status", ". This command requires the root role"),
        ("history k", ". This command requires read permission on the key"),
        ("role add r", ""),
        ("get k", ""),
    ] {
        let (code, _, err) = line(&format!("{command} --endpoints {}", fake.address)).await;
        let expected = format!("Error: etcdserver: permission denied{hint}\n");
        assert_eq!((code, err), (1, expected), "{command}");
    }
}
