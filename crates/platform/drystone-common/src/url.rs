//! URLs as messages show them.

/// Returns `text` with each URL's password replaced by `...`. Query strings are replaced too,
/// because they may contain a key or a signature. The URLs need not be valid: errors show URLs that
/// could not be parsed, and a password may contain an unescaped `/` or `@`.
#[must_use]
pub fn without_passwords(text: &str) -> String {
    let part = |(number, part): (usize, &str)| {
        let part = without_password(part);
        match part.split_once('?') {
            Some((before, _)) if number > 0 => format!("{before}?..."),
            _ => part,
        }
    };
    text.split("://").enumerate().map(part).collect::<Vec<_>>().join("://")
}

/// `user:...@host` for `user:password@host`.
fn without_password(address: &str) -> String {
    let parts = if address.starts_with('/') { None } else { address.rsplit_once('@') };
    match parts.and_then(|(login, host)| Some((login.split_once(':')?.0, host))) {
        Some((user, host)) => format!("{user}:...@{host}"),
        None => address.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_and_queries_are_hidden() {
        for (text, shown) in [
            ("s3://key:SECRET@b/p", "s3://key:...@b/p"),
            ("s3://key:SE/C?R@E:T@b/p", "s3://key:...@b/p"),
            ("s3://b/p?secret=SECRET", "s3://b/p?..."),
            ("key:SECRET@b/p", "key:...@b/p"),
            ("http://a:1,https://u:SECRET@b:2", "http://a:1,https://u:...@b:2"),
        ] {
            assert_eq!(without_passwords(text), shown);
        }
    }

    #[test]
    fn other_texts_stay() {
        for text in ["", "why?", "a=http://[::1]:1,b=http://b:2", "file:///a:b@c", "s3://b/a@b"] {
            assert_eq!(without_passwords(text), text);
        }
    }
}
