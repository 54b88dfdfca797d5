//! Hides the secrets in text of any syntax.

use super::{fields, names};
use std::ops::Range;

pub(crate) fn placeholder(bytes: usize) -> String {
    format!("<hidden, {bytes} byte{}>", if bytes == 1 { "" } else { "s" })
}

/// Returns nothing if there is no secret.
pub(crate) fn hide(text: &str) -> Option<String> {
    let mut secrets = fields::find(text);
    let others = private_keys(text)
        .chain(url_passwords(text))
        .chain(dsn_passwords(text))
        .chain(xml_elements(text));
    secrets.extend(others.filter(|range| !range.is_empty()));
    if secrets.is_empty() {
        return None;
    }
    secrets.sort_by_key(|range| range.start);
    let mut secrets = secrets.into_iter().peekable();
    let mut out = String::new();
    let mut end = 0;
    while let Some(secret) = secrets.next() {
        out += &text[end..secret.start];
        end = secret.end;
        while let Some(overlap) = secrets.next_if(|next| next.start <= end) {
            end = end.max(overlap.end);
        }
        out += &placeholder(end - secret.start);
    }
    Some(out + &text[end..])
}

/// Whether there is a secret in the readable parts of `bytes`.
pub(crate) fn is_in(bytes: &[u8]) -> bool {
    hide(&String::from_utf8_lossy(bytes)).is_some()
}

/// The bodies of PEM blocks. One without an end takes the rest of the text.
fn private_keys(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices("-----BEGIN ").filter_map(|(at, begin)| {
        let (label, rest) = text[at + begin.len()..].split_once("-----")?;
        let rest = rest.trim_start();
        let start = text.len() - rest.len();
        let body = rest.split("-----").next()?.trim_end();
        label.contains("PRIVATE KEY").then_some(start..start + body.len())
    })
}

/// As in `user:password@tcp(host)/database`.
fn dsn_passwords(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices("@tcp(").filter_map(|(end, mark)| {
        let word = text[..end].rsplit(mark).next()?.rsplit([' ', '\n', '"']).next()?;
        Some(end - word.split_once(':')?.1.len()..end)
    })
}

fn xml_elements(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices("</").filter_map(|(end, _)| {
        let (name, content) = text[..end].rsplit_once('<')?.1.split_once('>')?;
        (!name.starts_with('/') && names::is_secret(name)).then(|| end - content.len()..end)
    })
}

fn url_passwords(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices("://").filter_map(|(at, mark)| {
        let start = at + mark.len();
        let url = text[start..].split(mark).next()?.split([' ', '\t', '\n', '"']).next()?;
        let authority = url.split('/').next()?;
        let (user, rest) = authority.split_once(':')?;
        // People leave slashes in passwords unescaped. But after a port, a slash begins the path.
        let is_port = rest.rsplit(':').next()?.parse::<u16>().is_ok() || user.starts_with('[');
        let end = match authority.rfind('@') {
            Some(end) => end,
            None if is_port => return None,
            None => url.find('@')?,
        };
        Some(start + user.len() + 1..start + end)
    })
}
