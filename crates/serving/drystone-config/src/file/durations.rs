//! Durations that the file gives as bare numbers. etcd reads them as nanoseconds; people write seconds or
//! milliseconds.

use crate::flags::{Flag, is_own};
use crate::note::Note;
use crate::usage::UsageError;
use drystone_go::format_nanoseconds;

const MILLISECOND: i64 = 1_000_000;

/// A number that is meant as nanoseconds is a multiple of this.
fn step(flag: &Flag) -> i64 {
    match flag.name {
        "backup-interval" => 10 * MILLISECOND,
        _ if is_own(flag) => 1_000 * MILLISECOND,
        _ => MILLISECOND,
    }
}

/// Refuses a number that was meant in another unit. For etcd's keys it only warns: a file with which etcd
/// starts must start Drystone too.
pub(super) fn check_number(
    path: &str,
    flag: &Flag,
    nanoseconds: i64,
    notes: &mut Vec<Note>,
) -> Result<(), UsageError> {
    if nanoseconds % step(flag) == 0 {
        return Ok(());
    }
    let meaning = format_nanoseconds(nanoseconds);
    let message = format!(
        "{path}: {nanoseconds} means {meaning}, because a number without a unit is read as \
         nanoseconds"
    );
    let advice = "write the duration with a unit, such as 30s, 720h or 30d";
    if is_own(flag) {
        return Err(UsageError::config(format!("{message}; {advice}")));
    }
    notes.push(Note::warn(format!("{message}; {advice}")).with("key", path));
    Ok(())
}
