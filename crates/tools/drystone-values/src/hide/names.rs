//! What the name of a field or a key says about its value.
//!
//! `dbPassword` and `DB_PASSWORD_PROD` are passwords. `passwordFile` is a file, as its last word says.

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
    "auth",
    "cookie",
    "encryptionkey",
    "signingkey",
    "masterkey",
    "licensekey",
];

/// These make a name secret wherever they stand in it.
const SECRET_WORDS: &[&str] =
    &["password", "passwd", "pwd", "passphrase", "secret", "token", "credential"];

/// After such a word, these say that the value only belongs to the secret.
const ABOUT_A_SECRET: &[&str] = &[
    "file",
    "dir",
    "url",
    "uri",
    "endpoint",
    "id",
    "ttl",
    "age",
    "timeout",
    "expiry",
    "expiration",
    "lifetime",
    "length",
    "count",
    "limit",
    "policy",
    "enabled",
    "header",
    "field",
    "selector",
    "provider",
    "store",
    "namespace",
    "class",
    "version",
    "method",
    "algorithm",
    "issuer",
    "request",
    "review",
    "controller",
];

/// Before `key`, these say that it identifies something.
const IDENTIFYING: &[&str] = &[
    "public",
    "pub",
    "topology",
    "partition",
    "sort",
    "primary",
    "foreign",
    "cache",
    "routing",
    "label",
    "hash",
    "shard",
    "row",
    "index",
    "group",
    "lock",
    "prefix",
    "map",
    "range",
    "object",
    "merge",
    "unique",
    "idempotency",
    "rev",
    "annotation",
    "taint",
    "host",
    "start",
    "end",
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

/// Of a field, a variable or a flag.
pub(crate) fn is_secret(name: &str) -> bool {
    let ends_with_key = matches!(&last_words(name)[..], [.., before, last] if last == "key" && !IDENTIFYING.contains(&&**before));
    ends_with_key || has_secret_word(name)
}

/// Of a key in the store, where people call many things a key.
pub(crate) fn is_secret_key(key: &str) -> bool {
    let key = key.strip_suffix("/value").unwrap_or(key);
    let (folders, name) = key.rsplit_once('/').unwrap_or(("", key));
    let is_variable = !name.contains(|letter: char| letter.is_lowercase());
    // In Kubernetes, folders are the names of resources and namespaces.
    let is_in_secret_folder = !key.starts_with("/registry/")
        && folders.split('/').any(|folder| ends_with(folder, SECRET_WORDS))
        && !ends_with(name, DESCRIPTION)
        && !ends_with(name, ABOUT_A_SECRET);
    is_in_secret_folder || if is_variable { is_secret(name) } else { has_secret_word(name) }
}

fn has_secret_word(name: &str) -> bool {
    if ends_with(name, SECRET) {
        return !ends_with(name, HARMLESS);
    }
    let words = last_words(name);
    let Some((last, others)) = words.split_last() else { return false };
    let is_about_it = DESCRIPTION
        .iter()
        .chain(ABOUT_A_SECRET)
        .any(|word| last.strip_prefix(word).is_some_and(|rest| matches!(rest, "" | "s")));
    !is_about_it && others.iter().any(|word| SECRET_WORDS.contains(&&**word))
}

/// The words at the end of a name, in small letters: `dbPassword` and `DB_PASSWORD` have the same two.
fn last_words(name: &str) -> Vec<String> {
    const BYTES_MAX: usize = 64;
    let mut words = vec![String::new()];
    let mut follows_small = false;
    for &byte in &name.as_bytes()[name.len().saturating_sub(BYTES_MAX)..] {
        if !byte.is_ascii_alphanumeric() || (follows_small && byte.is_ascii_uppercase()) {
            words.push(String::new());
        }
        if byte.is_ascii_alphanumeric()
            && let Some(word) = words.last_mut()
        {
            word.push(char::from(byte.to_ascii_lowercase()));
        }
        follows_small = byte.is_ascii_lowercase();
    }
    words.retain(|word| !word.is_empty());
    words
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
    let mut tail = [0; 16];
    let mut start = 16;
    for letter in letters.take(tail.len()) {
        start -= 1;
        tail[start] = letter.to_ascii_lowercase();
    }
    endings.iter().any(|ending| tail.ends_with(ending.as_bytes()))
}
