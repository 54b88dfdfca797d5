//! Compares an output with the manual, line by line and word by word.
//!
//! IDs, timestamps and column widths are always masked, and one line of `...` stands for lines that the
//! page omits. These marks mask more:
//!
//! * `varies`: numbers, hashes and the scale of units. Member names and addresses are still compared.
//! * `any-leader`: which member leads.
//! * `any-row-order`: the order of the lines.
//! * `any-url-order`: the order within a line that lists URLs.

/// A word with at least this many hexadecimal digits is an ID.
const ID_DIGITS_MIN: usize = 12;

/// Text that depends on an election, and what it counts as.
const LEADER_DEPENDENT: [(&str, &str); 4] = [
    ("leader", "follower"),
    ("voter  healthy", "follower  healthy"),
    ("B, true", "B, false"),
    ("replace member m3", "replace member m2"),
];

pub(super) fn matches(shown: &str, printed: &str, marks: &str) -> bool {
    let printed = lines(printed, marks);
    // The omission may be the first line.
    let shown = &format!("\n{shown}");
    let Some((head, tail)) = shown.split_once("\n...\n") else {
        return printed == lines(shown, marks);
    };

    let rest = printed.strip_prefix(&*lines(head, marks));
    rest.is_some_and(|rest| rest.ends_with(&lines(tail, marks)))
}

/// The masked words of each line, without blank lines and table borders.
fn lines(output: &str, marks: &str) -> Vec<Vec<String>> {
    let lines = output.lines().filter(|line| !line.trim().is_empty() && !line.contains('─'));
    let mut lines = Vec::from_iter(lines.map(|line| words(line, marks)));
    if marks.contains("any-row-order") {
        lines.sort();
    }
    lines
}

fn words(line: &str, marks: &str) -> Vec<String> {
    // In `migrate status`, timing decides which members have a last equal hash yet.
    let mut line = match line.split_once("│ revision ") {
        Some((cells, _)) => format!("{cells}│ │"),
        None => line.to_owned(),
    };
    if marks.contains("any-leader") {
        line = LEADER_DEPENDENT.iter().fold(line, |line, (from, to)| line.replace(from, to));
    }

    // Punctuation is compared too, but must not stick to an ID or a number.
    for sign in ["│", ",", "=", "\"", "`", "/", "(", ")", ";", ": ", ". ", ".revert"] {
        line = format!("{line} ").replace(sign, &format!(" {sign} "));
    }
    let varies = marks.contains("varies");
    let mut words = Vec::from_iter(line.split_whitespace().map(|it| mask(it, varies).to_owned()));
    if marks.contains("any-url-order") && line.matches("http").count() > 1 {
        words.sort();
    }
    words
}

fn mask(word: &str, varies: bool) -> &str {
    let is_hex = |text: &str| text.bytes().all(|it| it.is_ascii_hexdigit());
    let is_number = word.starts_with(|it: char| it.is_ascii_digit());
    // A hash may have no digit at all, but neither has the word "added".
    let is_hash = is_hex(word) && (word.len() > 5 || word.contains(char::is_numeric));
    let is_address = word.contains(':') && (word.ends_with("2379") || word.ends_with("2380"));

    match word {
        _ if word.split('-').all(|part| part.len() >= ID_DIGITS_MIN && is_hex(part)) => "<id>",
        _ if is_number && word.contains('T') && word.ends_with('Z') => "<time>",
        _ if varies && (is_number || is_hash) && !is_address => "<number>",
        "kB" | "MB" | "GB" | "TB" if varies => "B",
        "ms" | "min" if varies => "s",
        _ => word,
    }
}

#[test]
fn a_wrong_word_or_a_missing_row_is_noticed_on_any_line() {
    const HEAD: &str = "│ 8e9e05c52164694d │ m1 │ leader │ 12 kB │ d1da8c1 │\n";
    const ROW: &str = "m2 at http://10.0.0.2:2379,http://b since 2026-12-31T04:08:55Z\n";
    const ALL: &str = "varies any-leader any-row-order any-url-order";
    let shown = format!("{HEAD}{ROW}");

    // Each change, and the only mark that allows it.
    for (old, new, mark) in [
        ("│ 8e9e05c52164694d ", "┌─┐\n│91bc3c398fb3c14", Some("")),
        ("08:55Z", "09:01.5Z", Some("")),
        ("12 kB │ d1da8c1", "1.1 MB │ 37bf700c", Some("varies")),
        ("12", "13", Some("varies")),
        ("leader", "follower", Some("any-leader")),
        (&shown, &format!("{ROW}{HEAD}"), Some("any-row-order")),
        ("10.0.0.2:2379,http://b", "b,http://10.0.0.2:2379", Some("any-url-order")),
        ("since", "until", None),
        ("leader", "learner", None),
        ("m2", "m3", None),
        ("10.0.0.2", "10.0.0.3", None),
        ("d1da8c1", "", None),
        (ROW, "", None),
        (ROW, &ROW.repeat(2), None),
    ] {
        let printed = shown.replace(old, new);
        assert_eq!(matches(&shown, &printed, mark.unwrap_or(ALL)), mark.is_some(), "{printed}");
        assert_eq!(matches(&shown, &printed, ""), mark == Some(""), "{printed}");
    }
}

#[test]
fn the_lines_around_an_omission_are_compared() {
    assert!(matches("one\n...\nfour\n", "one\ntwo\nthree\nfour\n", ""));
    assert!(matches("...\nfour\n", "three\nfour\n", ""));
    assert!(!matches("...\nfour\n", "four\nfive\n", ""));
    for printed in ["two\nthree\nfour\n", "one\ntwo\nthree\n"] {
        assert!(!matches("one\n...\nfour\n", printed, ""), "{printed}");
    }
}
