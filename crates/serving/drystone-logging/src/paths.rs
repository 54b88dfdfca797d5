//! Readable paths for a member that addresses its directories by their descriptors.

use std::borrow::Cow;
use std::path::Path;

const DESCRIPTORS: &str = "/proc/self/fd/";

/// Replaces each `/proc/self/fd/N` that names an open directory with that directory's current path.
#[must_use]
pub fn with_real_paths(text: &str) -> Cow<'_, str> {
    let Some((head, tail)) = text.split_once(DESCRIPTORS) else { return text.into() };

    let mut out = head.to_owned();
    for part in tail.split(DESCRIPTORS) {
        let rest = part.trim_start_matches(|digit: char| digit.is_ascii_digit());
        let link = Path::new(DESCRIPTORS).join(&part[..part.len() - rest.len()]);
        let real = link.read_link().ok().filter(|_| link.is_dir());
        out.push_str(&real.unwrap_or(link).to_string_lossy());
        out.push_str(rest);
    }
    out.into()
}
