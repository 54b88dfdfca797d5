//! What is hidden, and what is not.

use crate::support::{field, hidden, object, pair, stored};
use drystone_values::{Reading, Secrets, decode, decode_as};

/// Checks that the output does not depend on the secret, which is `hunter2` in `value`.
#[track_caller]
fn check(key: &str, value: impl AsRef<[u8]>) -> String {
    let (key, value) = (key.as_bytes(), value.as_ref());
    let decoded = decode(key, value, Secrets::Hidden);
    assert_eq!(decoded, decode(key, &with_other_secret(value), Secrets::Hidden));
    assert!(!decode(key, value, Secrets::Shown).has_hidden_secrets);
    decoded.text
}

fn with_other_secret(value: &[u8]) -> Vec<u8> {
    let mut other = value.to_vec();
    for at in (0..value.len()).filter(|&at| value[at..].starts_with(b"hunter2")) {
        other[at + 3] = b'd';
    }
    other
}

#[test]
fn secrets_are_hidden_and_their_surroundings_kept() {
    for value in [
        "password: two hunter2\nkept: 1",
        "a:\r\n  - token: |\r\n      one\r\n\r\n      name: hunter2\r\n    kept: 1",
        "credentials:\n  user: kept\n# comment\n  key: hunter2",
        "tokens:\n- hunter2==\nother: kept",
        "env:\n- name: DB_PASSWORD\n  value: a hunter2\n- value: kept\n  name: B",
        "env:\n- name: B\n  value: kept\n- value: hunter2\n  name: API_TOKEN",
        "env: [{name: DB_PASSWORD, value: hunter2}, {name: B, value: kept}]",
        "data:\n  name: hunter2\nkind: Secret\ntype: kept",
        "export AWS_SECRET_ACCESS_KEY=hunter2\nA=kept",
        "db.password = two hunter2\nkept",
        "password = \"\"\"\nhunter2\n\"\"\"\nkept",
        "host=db password='it''s hunter2' user=kept",
        "DB_PASS=hunter2\nMYSQL_PWD=hunter2\nbypass=kept",
        "SECRET_KEY_BASE=hunter2\nENCRYPTION_KEY=hunter2\nJWT_SIGNING_KEY=hunter2\nA=kept",
        "STRIPE_KEY: hunter2\nDB_PASSWORD_PROD: hunter2\nPUBLIC_KEY: kept",
        r#"{"dbPasswordProd":"hunter2","api_token_v2":"hunter2","tls.key":"hunter2","topologyKey":"kept"}"#,
        r#"{"auths":{"kept.example.com":{"auth":"hunter2"}}}"#,
        r#"{"headers":{"Cookie":"a=hunter2","Accept":"kept"},"query":{"key":"hunter2"},"query.key":"hunter2"}"#,
        "root:hunter2@tcp(kept:3306)/db",
        "<db><password>hunter2</password><user>kept</user></db>",
        r#"{"Authorization":"Bearer hunter2","Accept":"kept"}"#,
        "run --token=hunter2 --kept",
        "user:kept password:hunter2",
        "https://kept/?access_token=hunter2",
        "redis://:a@hunter2@kept/0",
        "postgres://me:a/hunter2@kept/db",
        "-----BEGIN EC PRIVATE KEY-----\nhunter2\n-----END EC PRIVATE KEY-----\nkept",
        "kept -----BEGIN PRIVATE KEY-----\nhunter2",
        r#"{"conn_url":"postgres://me:hunter2@kept:5432/db"}"#,
        r#"{"username":"kept","plugins":{"key-auth":{"key":"hunter2"}}}"#,
        r#"{"clientSecret":"a \" hunter2","cut":"kept"#,
        r#"{"privateKeys":["hunter2"],"args":["--password","hunter2","kept"]}"#,
        r#"{"a":"[{\"value\":\"hunter2\",\"name\":\"kept_token\"}]"}"#,
        r#"{"kind":"Secret","stringData":{"kept":"hunter2"},"data":{"name":"hunter2"}}"#,
    ] {
        assert!(check("/key", value).contains("kept"), "{value}");
        assert!(hidden(value).has_hidden_secrets);
        assert!(decode(b"", value.as_bytes(), Secrets::Shown).text.contains("hunter2"));
        check("/key", object("ConfigMap", field(2, pair("file", value))));
    }
}

#[test]
fn whole_values_are_hidden() {
    assert_eq!(check("/app/db_password", "hunter2"), "<hidden, 7 bytes>");
    check("/app/db/password/value", "hunter2");
    for key in ["/app/secret/db", "/app/db/password/prod", "/env/STRIPE_KEY", "/app/encryption_key"]
    {
        assert_eq!(check(key, "hunter2"), "<hidden, 7 bytes>", "{key}");
    }
    for key in ["my-key", "/app/password/ttl", "/registry/things/token/a"] {
        assert_eq!(decode(key.as_bytes(), b"kept", Secrets::Hidden).text, "kept", "{key}");
    }
    for reading in [Reading::Text, Reading::Hex] {
        let decoded = decode_as(b"/key", br#"{"password":"hunter2"}"#, Secrets::Hidden, reading);
        assert_eq!(decoded.unwrap().text, "<hidden, 22 bytes>");
    }
    check("/app/credentials", r#"{"a":"hunter2"}"#);
    check("/app/secrets/a", r#"{"a":"hunter2"}"#);
    check("/registry/secrets/a/b", r#"{"data":{"a":"hunter2"#);
    check("/key", b"\xff-----BEGIN PRIVATE KEY-----\nhunter2");
}

#[test]
fn a_damaged_secret_stays_hidden() {
    let intact = stored("secret");
    for at in 0..intact.len() {
        check("/registry/secrets/shop/web", &intact[..at]);
        for bit in 0..8 {
            let mut value = intact.clone();
            value[at] ^= 1 << bit;
            let text = decode(b"/registry/secrets/shop/web", &value, Secrets::Hidden).text;
            assert!(!text.contains("hunter2") && !text.contains("aHVudGVy"), "{text}");
        }
    }
}

#[test]
fn what_only_mentions_secrets_is_shown() {
    for value in [
        "secretName: a\nautomountServiceAccountToken: false\npassword_file: /a\ntoken_ttl: 5",
        "secret:\n  secretName: a\n  items:\n  - key: b\nimagePullSecrets:\n- name: a",
        "image: example.com/vault-token:1.2\npassword: ''",
        "http://host:80/a@b ssh://git@host:22/a http://[::1]/@a",
        "-----BEGIN CERTIFICATE-----\nabc\n-----END CERTIFICATE-----",
        r#"{"password":{"type":"string"},"ref":{"kind":"Secret","name":"a"},"max_tokens":5}"#,
    ] {
        assert_eq!(hidden(value), decode(b"/key", value.as_bytes(), Secrets::Shown));
    }
    let key = b"/registry/leases/secrets/my-token";
    assert!(!decode(key, &stored("lease"), Secrets::Hidden).has_hidden_secrets);
}
