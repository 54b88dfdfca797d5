//! No typing mistake makes an error or a warning quote a password.

use crate::check;
use drystone_config::initial_auth::InitialAuth;

/// A mistake in the middle of it leaves one half whole.
const SECRET: &str = "zqzq7zqzq";
const HALF: &str = "zqzq";

/// Every text that differs by one character or one repeated line, from the secret's key onward.
fn mistakes(text: &str) -> Vec<String> {
    let mut all = Vec::new();
    for at in text.find('^').unwrap()..text.len() - 1 {
        let text = text.replace('^', "");
        let (before, after) = text.split_at(at);
        all.push(format!("{before}{}", &after[1..]));
        for typed in [":", ": ", "=", " ", ",", "\n", "!", "&", "*", "@", "\"", "{", "[", "|"] {
            all.push(format!("{before}{typed}{after}"));
            all.push(format!("{before}{typed}{}", &after[1..]));
        }
    }

    // The most common second mistakes: the line is repeated, or indented too far.
    let unspaced = text.replace('^', "").replace(": $", ":$");
    for line in unspaced.lines().filter(|line| line.contains('$')) {
        all.push(unspaced.replace(line, &format!("{line}\n{line}")));
        all.push(unspaced.replace(line, &format!("  {line}")));
    }
    all.iter().map(|text| text.replace('$', SECRET)).collect()
}

/// `^` marks where the mistakes begin, and `$` is the secret.
fn variants(template: &str) -> Vec<String> {
    [mistakes(template), mistakes(&template.replace('$', SECRET))].concat()
}

#[test]
fn no_mistake_in_the_auth_file_shows_a_password() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut errors = 0;
    for template in [
        "users:\n  root:\n^    password: $\n  app:\n",
        "users:\n  root: ^{password: $}\n",
        "users: {root: ^{password: $}, app: {password: $}}\n",
        "users:\n  root:\n    ^password-file: $\n",
        "tenants:\n  shop:\n    quota: 1MiB\n^    password: $\n",
        "tenants: {shop: {quota: 1MiB^, password: $}}\n",
    ] {
        for text in variants(template) {
            std::fs::write(&file, &text).unwrap();
            if let Err(error) = InitialAuth::read(file.path().to_str().unwrap()) {
                assert!(!error.contains(HALF) && !error.contains('@'), "{text}\n{error}");
                errors += 1;
            }
        }
    }
    assert!(errors > 1_000, "{errors}");
}

#[test]
fn ordinary_values_may_mention_a_token() {
    let text = "initial-cluster-token: token:abc\nname: my token 1\n";
    let (report, code) = check("--config-file", text, &[], &[]);
    assert_eq!(code, 0, "{report}");
}

#[test]
fn no_mistake_in_the_configuration_file_shows_a_password() {
    for (flag, template) in [
        ("--settings-dir", "log-level: info\n^join-password: $\n"),
        ("--config-file", "name: a\n^join-password: $\n"),
        ("--config-file", "discovery-config: {client: {auth: {username: a^, password: $}}}\n"),
        ("--config-file", "discovery-config:\n^  token: $\n"),
    ] {
        for text in variants(template) {
            let (report, _) = check(flag, &text, &[], &[]);
            let shown = report.lines().find(|line| line.contains(HALF));
            assert_eq!(shown, None, "{text}");
        }
    }
}
