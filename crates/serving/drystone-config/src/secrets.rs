//! Settings as logs, reports and debug pages show them: without secrets.

use drystone_common::url::without_passwords;

/// Whether the value of this flag is a secret that must not be logged or printed.
pub fn is_secret(name: &str) -> bool {
    ["discovery-password", "discovery-token", "join-password"].contains(&name)
}

/// Whether the value of a flag that is not secret contains the key of a secret.
pub(crate) fn contains_secret_key(name: &str, value: &str) -> bool {
    let is_key = |(at, word): (usize, &str)| {
        let word = word.to_lowercase();
        let key = word.split([':', '=']).next().unwrap_or_default();
        let has_separator = key.len() < word.len();
        // In `username: token:abc`, token is a user's name.
        let is_user = at == 0 && name.ends_with("-user");
        // Only the discovery block has keys with these names.
        let is_short_key = name.starts_with("discovery-") && ["password", "token"].contains(&key);
        is_secret(key) || is_short_key && !is_user && (has_separator || at > 0)
    };
    !is_secret(name)
        && value.contains([' ', '\t', '\n', ':', '='])
        && value.split_whitespace().enumerate().any(is_key)
}

/// The value of a flag, with `...` for what is secret in it.
pub(crate) fn masked(name: &str, value: &str) -> String {
    match value.split_once(':') {
        _ if is_secret(name) => "...".to_owned(),
        // As for `etcdctl --user`, people write the password behind the name.
        Some((user, _)) if matches!(name, "discovery-user" | "join-user") => format!("{user}:..."),
        _ => without_passwords(value),
    }
}

/// The arguments of a command line, with `...` for each secret. They need not be valid.
pub fn without_secrets(args: &[String]) -> Vec<String> {
    let mut before = "";
    let mut shown = Vec::with_capacity(args.len());
    for arg in args {
        let value = masked(before.trim_start_matches('-'), arg);
        shown.push(match value.split_once('=') {
            Some((flag, text)) => format!("{flag}={}", masked(flag.trim_start_matches('-'), text)),
            None => value,
        });
        before = arg;
    }
    shown
}

/// A message that may quote arguments or URLs, with `...` for each secret.
pub(crate) fn masked_message(message: &str) -> String {
    let word = |word: &str| match word.split_once('=') {
        Some((flag, _)) if is_secret(flag.trim_start_matches('-')) => format!("{flag}=..."),
        _ => without_passwords(word),
    };
    message.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_of_the_command_line_are_not_shown() {
        for (args, shown) in [
            ("--name=a --name b", "--name=a --name b"),
            ("--discovery-password=b=c --name d", "--discovery-password=... --name d"),
            ("-discovery-token b=c --name d", "-discovery-token ... --name d"),
            (
                "--discovery-user=a:b --discovery-user a",
                "--discovery-user=a:... --discovery-user a",
            ),
            ("--backup-url=s3://k:a=b@c/d", "--backup-url=s3://k:...@c/d"),
            ("--backup-url s3://k:a=b@c/d", "--backup-url s3://k:...@c/d"),
        ] {
            let args: Vec<String> = args.split(' ').map(str::to_owned).collect();
            assert_eq!(without_secrets(&args).join(" "), shown);
        }
    }
}
