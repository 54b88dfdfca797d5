//! What `drystone ctl` prints, which scripts read.
//!
//! `tests/data/ctl/` holds transcripts. Each runs on a new server, from its first line to its last:
//!
//! * `$ words` runs a command; quotes are `'`.
//! * `~ words` does, and compares with `#` for each number: times, sizes, places in the log.
//! * `@NAME words` does, and remembers the lease that was granted; `{NAME}` is its id from then on.
//! * `< text` behind a command is a line of its standard input.
//! * `& words` starts a command that does not end by itself; `until text` waits for this text in
//!   its output, and ends it.
//!
//! Below a command stand the lines of its output behind `|`, those of standard error behind `!`,
//! and the exit code behind `=` where it is not 0. Binary output is written field by field.
//!
//! With `DRYSTONE_COMPAT_RECORD=1` the test writes the transcripts anew. That is for new commands;
//! what was released stays.

use crate::server::Server;
use prost::encoding::{WireType, decode_key, decode_varint};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::Stdio;

/// The advertised peer address, which a single member never dials. The member's id comes from it, and
/// from that the first digits of leases. With a random port their widths would differ from run to run.
/// With this one the id has 16 digits, and leases begin with a zero, which shows their padding.
const PEER: &str = "127.0.0.1:12381";

/// Names for what differs from run to run.
#[derive(Default)]
struct Mask {
    /// Text and what stands for it, the longest first.
    texts: Vec<(String, String)>,
    leases: BTreeMap<String, String>,
}

impl Mask {
    fn of(server: &Server) -> Self {
        let mut mask = Self::default();
        let status = server.ask_json(&["endpoint", "status"]);
        let header = &status[0]["Status"]["header"];
        mask.hide_id(header["cluster_id"].as_u64().unwrap(), "cluster");
        mask.hide_id(header["member_id"].as_u64().unwrap(), "member");
        mask.hide(server.urls.client_address().to_owned(), "client");
        mask.hide(PEER.to_owned(), "peer");
        mask
    }

    fn hide(&mut self, text: String, name: &str) {
        self.texts.push((text, format!("{{{name}}}")));
        self.texts.sort_by_key(|(text, _)| std::cmp::Reverse(text.len()));
    }

    /// Ids are printed in decimal and in hexadecimal digits.
    fn hide_id(&mut self, id: u64, name: &str) {
        self.hide(id.to_string(), name);
        self.hide(format!("{id:x}"), name);
    }

    fn text(&self, text: &str) -> String {
        self.texts.iter().fold(text.to_owned(), |text, (from, to)| text.replace(from, to))
    }

    /// Finds the id of a lease that was granted: the second word, or the number named `ID`.
    fn remember_lease(&mut self, name: &str, printed: &str) {
        let words = printed.split(|letter: char| !letter.is_ascii_alphanumeric());
        let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
        let id: u64 = match words.iter().position(|word| *word == "ID") {
            Some(place) => words[place + 1].parse().unwrap(),
            None => u64::from_str_radix(words[1], 16).unwrap(),
        };
        self.leases.insert(format!("{{{name}}}"), format!("{id:x}"));
        self.hide(id.to_string(), name);
        self.hide(format!("{id:016x}"), name);
    }

    /// Words with the ids of leases in them.
    fn words(&self, line: &str) -> Vec<String> {
        let fill = |word: String| {
            self.leases.iter().fold(word, |word, (name, id)| word.replace(name.as_str(), id))
        };
        split(line).into_iter().map(fill).collect()
    }
}

/// Words between spaces; what stands between two `'` is one word.
fn split(line: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut is_quoted = false;
    for letter in line.chars() {
        match letter {
            '\'' => is_quoted = !is_quoted,
            ' ' if !is_quoted => words.push(String::new()),
            _ => words.last_mut().unwrap().push(letter),
        }
    }
    words
}

/// `#` for each number; columns that numbers made wider are as wide as others.
fn without_numbers(text: &str) -> String {
    let mut masked = String::new();
    for letter in text.chars() {
        let letter = if letter.is_ascii_digit() { '#' } else { letter };
        let repeats = matches!(letter, '#' | ' ' | '-' | '─') && masked.ends_with(letter);
        if !repeats {
            masked.push(letter);
        }
    }
    masked.replace("#.#", "#").replace("#ms", "#s").replace("#µs", "#s")
}

/// Fields of an encoded message, with their numbers. What can be read as a message is one.
fn fields(mut bytes: &[u8]) -> Option<String> {
    let mut text = Vec::new();
    while !bytes.is_empty() {
        let (number, kind) = decode_key(&mut bytes).ok()?;
        let value = match kind {
            WireType::Varint => decode_varint(&mut bytes).ok()?.to_string(),
            WireType::LengthDelimited => {
                let length = usize::try_from(decode_varint(&mut bytes).ok()?).ok()?;
                let (value, rest) = bytes.split_at_checked(length)?;
                bytes = rest;
                match fields(value) {
                    Some(fields) if !value.is_empty() => format!("{{ {fields} }}"),
                    _ => format!("\"{}\"", value.escape_ascii()),
                }
            }
            _ => return None,
        };
        text.push(format!("{number}: {value}"));
    }
    Some(text.join(", "))
}

/// Output as lines of a transcript.
fn lines(bytes: &[u8], mask: &Mask, sign: char) -> Vec<String> {
    if bytes.is_empty() {
        return Vec::new();
    }
    let is_text = |byte: &u8| *byte >= b' ' || matches!(byte, b'\n' | b'\t');
    let text = match std::str::from_utf8(bytes) {
        Ok(text) if bytes.iter().all(is_text) => text.to_owned(),
        _ => format!("message {}\n", fields(bytes).unwrap()),
    };
    let text = mask.text(&text);
    let ends = text.strip_suffix('\n');
    let mut lines: Vec<String> = ends
        .unwrap_or(&text)
        .split('\n')
        .map(|line| format!("{sign} {line}").trim_end().to_owned())
        .collect();
    if ends.is_none() {
        lines.push("= no newline".to_owned());
    }
    lines
}

/// Runs a command to its end.
fn run(server: &Server, mask: &mut Mask, line: &str, input: &str) -> Vec<String> {
    let (sign, words) = line.split_once(' ').unwrap();
    let words = mask.words(words);
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let mut command = server.ctl(&words);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    // A command that ends before it has read everything is no fault.
    let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
    let output = child.wait_with_output().unwrap();
    if let Some(name) = sign.strip_prefix('@') {
        mask.remember_lease(name, &String::from_utf8_lossy(&output.stdout));
    }
    let mut printed = lines(&output.stdout, mask, '|');
    printed.extend(lines(&output.stderr, mask, '!'));
    if sign == "~" {
        printed = printed.iter().map(|line| without_numbers(line)).collect();
    }
    match output.status.code() {
        Some(0) => {}
        Some(code) => printed.push(format!("= exit {code}")),
        None => printed.push("= killed".to_owned()),
    }
    printed
}

/// Runs a command until its output holds a text.
fn run_until(server: &Server, mask: &Mask, line: &str, text: &str) -> Vec<String> {
    let words = mask.words(line);
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let mut child = server.ctl(&words).stdout(Stdio::piped()).spawn().unwrap();
    let mut printed = String::new();
    let mut output = BufReader::new(child.stdout.take().unwrap());
    while !printed.contains(text) && output.read_line(&mut printed).unwrap() > 0 {}
    child.kill().unwrap();
    child.wait().unwrap();
    lines(printed.as_bytes(), mask, '|')
}

/// The transcript as it is now, from the commands of the released one.
fn transcript(server: &Server, released: &str) -> String {
    let mut mask = Mask::of(server);
    let mut now = String::new();
    let mut say = |line: &str| {
        now.push_str(line);
        now.push('\n');
    };
    let is_step = |line: &&str| !line.starts_with(['|', '!', '=']);
    let mut steps = released.lines().filter(is_step).peekable();
    while let Some(line) = steps.next() {
        say(line);
        let printed = match line.chars().next() {
            None | Some('#') => continue,
            Some('&') => {
                let until = steps.next().unwrap();
                say(until);
                run_until(server, &mask, &line[2..], until.strip_prefix("until ").unwrap())
            }
            _ => {
                let mut input = String::new();
                while let Some(text) = steps.next_if(|line| line.starts_with('<')) {
                    say(text);
                    input.push_str(text[1..].trim_start());
                    input.push('\n');
                }
                run(server, &mut mask, line, &input)
            }
        };
        printed.iter().for_each(|line| say(line));
    }
    now
}

fn compare(name: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/ctl").join(name);
    let released = std::fs::read_to_string(&path).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let advertised = format!("--initial-advertise-peer-urls=http://{PEER}");
    let cluster = format!("--initial-cluster=default=http://{PEER}");
    let server = Server::start(folder.path(), &[&advertised, &cluster]);
    let now = transcript(&server, &released);
    if std::env::var_os("DRYSTONE_COMPAT_RECORD").is_some() {
        std::fs::write(&path, now).unwrap();
        return;
    }
    for (number, (released, now)) in released.lines().zip(now.lines()).enumerate() {
        assert_eq!(now, released, "{name}, line {}", number + 1);
    }
    assert_eq!(now.lines().count(), released.lines().count(), "{name} has another length");
}

#[test]
fn keys() {
    compare("keys.txt");
}

#[test]
fn transactions_and_watches() {
    compare("transactions.txt");
}

#[test]
fn leases() {
    compare("leases.txt");
}

#[test]
fn members_and_endpoints() {
    compare("cluster.txt");
}

#[test]
fn users_and_roles() {
    compare("auth.txt");
}
