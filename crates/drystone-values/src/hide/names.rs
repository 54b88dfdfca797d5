//! What the name of a field or a key says about its value.
//!
//! Only the end of a name counts: `dbPassword` is a password, and `passwordFile` is a file.

const SECRET: &[&str] = &[
    "password",
    "passwd",
    // `pass`, as `ends_with` sees it.
    "pas",
    "pwd",
    "authorization",
    "passphrase",
    "passwordhash",
    "secret",
    "token",
    "credential",
    "privatekey",
    "secretkey",
    "accesskey",
    "apikey",
    "adminkey",
    "clientkeydata",
    "keyauth",
];

/// These name a secret that is stored elsewhere, or are a count.
const HARMLESS: &[&str] =
    &["pullsecret", "existingsecret", "tlssecret", "maxtoken", "bypas", "compas", "proxypas"];

/// Fields that only describe a secret, as in a volume, a reference or an OpenAPI schema.
const DESCRIPTION: &[&str] = &[
    "name",
    "namespace",
    "kind",
    "apiversion",
    "resourceversion",
    "uid",
    "ref",
    "user",
    "type",
    "path",
    "mode",
    "item",
    "second",
    "audience",
    "description",
    "format",
    "propertie",
    "required",
];

pub(crate) fn is_secret(name: &str) -> bool {
    let name = name.strip_suffix("/value").unwrap_or(name);
    ends_with(name, SECRET) && !ends_with(name, HARMLESS)
}

/// Whether a field is secret, given whether its parent is.
pub(super) fn is_secret_field(name: &str, is_in_secret: bool) -> bool {
    is_secret(name) || (is_in_secret && !ends_with(name, DESCRIPTION))
}

/// Whether a key is in a folder of secrets. Deeper in `/registry/`, that is a namespace's name.
pub(crate) fn holds_secrets(key: &str) -> bool {
    match key.strip_prefix("/registry/") {
        Some(rest) => rest.starts_with("secrets/"),
        None => key.contains("/secrets/"),
    }
}

/// Values that are no secret under any name, as in `automountServiceAccountToken: true`.
pub(super) fn is_trivial(value: &str) -> bool {
    matches!(value.trim_matches(['"', '\'']), "" | "true" | "false" | "null" | "{}" | "[]")
}

/// Ignores case, punctuation, a number and a plural's `s`.
fn ends_with(name: &str, endings: &[&str]) -> bool {
    let name = name.trim_end_matches(|c: char| c.is_ascii_digit());
    let name = name.strip_suffix(['s', 'S']).unwrap_or(name);
    let letters = name.bytes().rev().filter(|b| !matches!(b, b'_' | b'-' | b'.' | b' '));
    let (mut tail, mut start) = ([0; 16], 16);
    for letter in letters.take(tail.len()) {
        start -= 1;
        tail[start] = letter.to_ascii_lowercase();
    }
    endings.iter().any(|ending| tail.ends_with(ending.as_bytes()))
}
