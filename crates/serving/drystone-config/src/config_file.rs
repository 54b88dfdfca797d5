//! `--config-file`: as in etcd, the file replaces all flags and variables, except those for joining a cluster.

use crate::file::{self, Origin};
use crate::flags::{all, variable};
use crate::note::Note;
use crate::security::is_left_off;
use crate::usage::UsageError;
use crate::values::{Given, Source, Values};
use std::collections::BTreeMap;

/// Reads the file, and names the flags and variables that it displaces.
///
/// # Errors
/// The file is invalid, or it displaces a setting for a protection that it leaves off.
pub(crate) fn read(
    path: &str,
    flags: &Values,
    environment: &BTreeMap<String, String>,
    notes: &mut Vec<Note>,
) -> Result<Values, UsageError> {
    let message = "loaded server configuration, other configuration command line flags and \
                environment variables will be ignored if provided";
    notes.push(Note::info(message).with("path", path));
    let mut values = file::read(path, Origin::ConfigFile, notes)?;

    let mut ignored = Vec::new();
    let mut refused = Vec::new();
    for flag in all().filter(|flag| flag.name != "config-file") {
        let variable = variable(flag.name);
        let by_flag = flags.given(flag.name).map(|given| (&given.spelled, &given.text));
        let by_variable = environment.get_key_value(&variable).filter(|(_, it)| !it.is_empty());
        let is_in_file = values.given(flag.name).is_some_and(|given| !given.text.is_empty());

        // `member replace` advises these flags. Without them, the member might bootstrap a second cluster.
        let is_for_joining = flag.name.starts_with("join") && !is_in_file;
        let set_by_flag = by_flag.filter(|(_, text)| !text.is_empty());
        if let Some((spelled, text)) = set_by_flag.or(by_variable).filter(|_| is_for_joining) {
            let source = if set_by_flag.is_some() { Source::Flag } else { Source::Variable };
            values.set(flag, Given { text: text.clone(), source, spelled: spelled.clone() });
            continue;
        }

        for (spelled, text) in by_flag.into_iter().chain(by_variable) {
            let list = if is_left_off(flag, text, &values) { &mut refused } else { &mut ignored };
            list.push(spelled.clone());
        }
    }

    if !ignored.is_empty() {
        notes.push(Note::warn(format!("ignored because of --config-file: {}", ignored.join(", "))));
    }
    if !refused.is_empty() {
        return Err(UsageError::config(format!(
            "cannot use {} with --config-file, which ignores all flags and environment variables. \
             {path} leaves this protection off. Move the settings into that file, or remove them",
            refused.join(", ")
        )));
    }
    Ok(values)
}
