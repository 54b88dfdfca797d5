//! The `ETCD_*` variables.

use super::args::refuse_two_names;
use super::flags::{Flag, OLD_NAMES, all, find, is_old, variable};
use super::gates::Gates;
use super::note::Note;
use super::usage::UsageError;
use super::values::{Given, Source, Values};
use std::collections::BTreeMap;

/// Set by unit files and images as information, and not a flag. etcd warns about it.
const VERSION: &str = "ETCD_VERSION";
/// Allows an architecture that etcd does not support.
const UNSUPPORTED_ARCH: &str = "ETCD_UNSUPPORTED_ARCH";
/// Enables etcd's internal assertions. Drystone's are always enabled.
const VERIFY: &str = "ETCD_VERIFY";
/// Architectures that etcd supports, by Go's names.
const SUPPORTED_ARCHS: &[&str] = &["amd64", "arm64", "ppc64le", "s390x"];

/// The environment variables of this process, without those whose names are not UTF-8.
pub fn variables() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os().filter_map(|(name, value)| {
        Some((name.into_string().ok()?, value.to_string_lossy().into_owned()))
    })
}

/// The variables of all flags, each with the name of the flag that it sets.
fn known() -> BTreeMap<String, (&'static str, &'static Flag)> {
    let today = all().map(|flag| (variable(flag.name), (flag.name, flag)));
    let old = OLD_NAMES.iter().filter_map(|(old, new)| Some((variable(old), (*old, find(new)?))));
    today.chain(old).collect()
}

/// Adds the values of variables to those of flags. Empty variables are ignored.
///
/// etcd logs the values of variables, including unknown ones. Drystone logs only their names,
/// because a mistyped variable may hold a password.
///
/// # Errors
/// A variable and its flag are both set, or a value is invalid. Variables that etcd 3.7 no longer
/// knows are ignored in these cases.
pub(super) fn merge(
    values: &mut Values,
    environment: &BTreeMap<String, String>,
    notes: &mut Vec<Note>,
) -> Result<(), UsageError> {
    let known = known();
    let mut old = Vec::new();
    let has_backup = !values.text("backup-url").is_empty()
        || environment.get(&variable("backup-url")).is_some_and(|url| !url.is_empty());

    for (name, value) in environment.iter().filter(|(name, _)| name.starts_with("ETCD_")) {
        if name == VERSION {
            notes.push(Note::warn("cannot set special environment variable").with("key", VERSION));
            continue;
        }
        let Some((spelling, flag)) = known.get(name) else {
            if name != UNSUPPORTED_ARCH && name != VERIFY {
                let note = Note::warn("unrecognized environment variable");
                notes.push(note.with("environment-variable", name));
            }
            continue;
        };
        if value.is_empty() {
            continue;
        }

        if !has_backup
            && flag.name.starts_with("backup-")
            && !is_usable_for_backup(flag, value, values)
        {
            // People's own backup scripts use these names, for a count or for minutes.
            notes.push(ignored(name, "--backup-url is not set"));
            continue;
        }
        if is_old(spelling) {
            old.push((name, value, *flag));
            continue;
        }

        // As in etcd, a variable must not repeat a flag of the command line.
        if let Some(before) = values.given(flag.name) {
            if before.spelled == format!("--{spelling}") {
                return Err(UsageError::shadowed(name));
            }
            refuse_two_names(flag, &before.spelled, &format!("--{spelling}"))?;
        }
        flag.kind.check(value).map_err(|reason| {
            UsageError::config(format!("invalid value {value:?} for {name}: {reason}"))
                .with_hint(format!("{name} takes {}", flag.kind.expects()))
        })?;
        take(name, value, flag, values, notes);
    }

    // After all others, so that the current name of a flag takes precedence over an old one.
    for (name, value, flag) in old {
        take_old(name, value, flag, values, notes);
    }
    Ok(())
}

/// Takes a variable with a flag's old name, or warns if it cannot be used.
fn take_old(name: &str, value: &str, flag: &Flag, values: &mut Values, notes: &mut Vec<Note>) {
    let usable = match values.given(flag.name) {
        Some(given) => Err(format!("{} is also set", given.spelled)),
        None => flag.kind.check(value),
    };
    match usable {
        Ok(()) => take(name, value, flag, values, notes),
        Err(reason) => notes.push(ignored(name, &reason)),
    }
}

fn ignored(name: &str, reason: &str) -> Note {
    Note::warn(format!("ignored environment variable: {reason}")).with("environment-variable", name)
}

fn is_usable_for_backup(flag: &Flag, value: &str, values: &Values) -> bool {
    let mut tried = Values::default();
    let given = Given { text: value.to_owned(), source: Source::Variable, spelled: String::new() };
    tried.set(flag, given);
    !values.is_set(flag.name)
        && flag.kind.check(value).is_ok()
        && super::backup::check(&tried, &Gates::default()).is_ok()
}

fn take(name: &str, value: &str, flag: &Flag, values: &mut Values, notes: &mut Vec<Note>) {
    let note = Note::info("recognized and used environment variable");
    notes.push(note.with("variable-name", name));
    let given =
        Given { text: value.to_owned(), source: Source::Variable, spelled: name.to_owned() };
    values.set(flag, given);
}

/// Refuses a variable that is one typing mistake away from a protection of Drystone's own, if `values`
/// leave that protection off. Near etcd's names, scripts and images have variables of their own.
pub(super) fn refuse_misspelled(
    environment: &BTreeMap<String, String>,
    values: &Values,
) -> Result<(), UsageError> {
    let is_set = |name| !values.text(name).is_empty();
    let backup_key = is_set("backup-url").then_some("backup-key-file");
    let protections = ["initial-auth-file", "audit-log-path"].into_iter().chain(backup_key);

    for meant in protections.filter(|name| !is_set(name)).map(variable) {
        let is_near = |(name, value): &(&String, &String)| {
            !value.is_empty() && strsim::osa_distance(name, &meant) == 1
        };
        if let Some((name, _)) = environment.iter().find(is_near) {
            return Err(UsageError::config(format!(
                "unrecognized environment variable {name}; rename it to {meant}, or unset it"
            )));
        }
    }
    Ok(())
}

/// Refuses an architecture that etcd does not support, unless `ETCD_UNSUPPORTED_ARCH` names it.
pub(super) fn check_arch(
    arch: &str,
    environment: &BTreeMap<String, String>,
) -> Result<(), UsageError> {
    let named = environment.get(UNSUPPORTED_ARCH).is_some_and(|named| named == arch);
    if SUPPORTED_ARCHS.contains(&arch) || named {
        return Ok(());
    }
    Err(UsageError::config(format!(
        "refusing to run on unsupported architecture since {UNSUPPORTED_ARCH} is not set: set \
         it to {arch} to run anyway"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unsupported_architecture_must_be_named() {
        let named = |value: &str| BTreeMap::from([(UNSUPPORTED_ARCH.to_owned(), value.to_owned())]);
        assert!(check_arch("amd64", &BTreeMap::new()).is_ok());
        assert!(check_arch("riscv64", &BTreeMap::new()).is_err());
        assert!(check_arch("riscv64", &named("arm")).is_err());
        assert!(check_arch("riscv64", &named("riscv64")).is_ok());
    }
}
