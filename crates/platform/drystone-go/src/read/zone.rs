//! The words that name the zone of a time.

use super::is_digits;

/// Abbreviations of the time zone database, with their offsets in minutes. Some have several.
const NAMES: &[(&[&str], &[i32])] = &[
    (&["hst"], &[-600]),
    (&["akst", "hdt"], &[-540]),
    (&["akdt"], &[-480]),
    (&["pst"], &[-480, 480]),
    (&["pdt", "mst"], &[-420]),
    (&["mdt"], &[-360]),
    (&["cst"], &[-360, -300, 480]),
    (&["cdt"], &[-300, -240]),
    (&["est"], &[-300]),
    (&["edt", "ast"], &[-240]),
    (&["nst"], &[-210]),
    (&["adt"], &[-180]),
    (&["ndt"], &[-150]),
    (&["z", "utc", "gmt", "wet"], &[0]),
    (&["cet", "met", "west", "bst", "wat"], &[60]),
    (&["ist"], &[60, 120, 330]),
    (&["cest", "mest", "eet", "cat", "sast"], &[120]),
    (&["eest", "msk", "eat", "idt"], &[180]),
    (&["pkt"], &[300]),
    (&["wib"], &[420]),
    (&["hkt", "awst", "wita"], &[480]),
    (&["jst", "kst", "wit"], &[540]),
    (&["acst"], &[570]),
    (&["aest", "chst"], &[600]),
    (&["acdt"], &[630]),
    (&["aedt"], &[660]),
    (&["nzst"], &[720]),
    (&["nzdt"], &[780]),
];

/// For a name of several zones without an offset, the meanings that count if the reader's own zone has that offset.
/// The rare ones are left out, because zones with other names share them: New York has the offsets of Havana's CST.
pub(super) fn usual_meanings(words: &[&str]) -> Option<&'static [i32]> {
    match *words {
        ["pst"] => Some(&[-480]),
        ["cst"] => Some(&[-360, 480]),
        ["cdt"] => Some(&[-300]),
        ["ist"] => Some(&[330]),
        _ => None,
    }
}

/// The offsets that some words in lower case can mean, in minutes east of UTC. Empty if they are no zone.
pub(super) fn offsets(words: &[&str]) -> Vec<i32> {
    match *words {
        [word] => {
            // People, `date -d` and JavaScript mean east by `UTC+1`. Only the variable TZ means west.
            let after_name = word.strip_prefix("utc").or(word.strip_prefix("gmt"));
            offset(after_name.unwrap_or(word)).map_or_else(|| named(word).to_vec(), |it| vec![it])
        }
        ["utc" | "gmt", number] => Vec::from_iter(offset(number)),
        // Go and Helm print the name after the offset.
        [number, name] => {
            let agrees = |minutes: &i32| match (named(name), offset(name)) {
                ([], None) => is_like_a_name(name),
                (known, again) => known.contains(minutes) || again == Some(*minutes),
            };
            Vec::from_iter(offset(number).filter(agrees))
        }
        _ => Vec::new(),
    }
}

fn named(word: &str) -> &'static [i32] {
    NAMES.iter().find(|(names, _)| names.contains(&word)).map_or(&[], |(_, offsets)| offsets)
}

fn is_like_a_name(word: &str) -> bool {
    let is_letters = word.bytes().all(|byte| byte.is_ascii_lowercase());
    is_letters && (3..=5).contains(&word.len()) && word.ends_with('t')
}

/// `+1`, `+01`, `+0100`, `+01:00` or `+5:30`.
fn offset(word: &str) -> Option<i32> {
    let digits = word.strip_prefix(['+', '-'])?;
    let (hours, minutes) = match digits.split_once(':') {
        Some(parts) => parts,
        None if digits.len() == 4 => digits.split_at_checked(2)?,
        None => (digits, "00"),
    };
    if !is_digits(hours) || hours.len() > 2 || !is_digits(minutes) || minutes.len() != 2 {
        return None;
    }
    let (hours, minutes): (i32, i32) = (hours.parse().ok()?, minutes.parse().ok()?);
    let sign = if word.starts_with('-') { -1 } else { 1 };
    (hours < 24 && minutes < 60).then_some(sign * (hours * 60 + minutes))
}
