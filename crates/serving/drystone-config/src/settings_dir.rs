//! `--settings-dir`: a configuration file with the files that it names, which can be copied anywhere as a whole.

use crate::file::{self, Origin};
use crate::note::Note;
use crate::usage::UsageError;
use crate::values::Values;
use std::path::Path;

/// Fills in the settings that no flag or variable has set.
pub(crate) fn merge(values: &mut Values, notes: &mut Vec<Note>) -> Result<(), UsageError> {
    let dir = values.text("settings-dir").to_owned();
    if dir.is_empty() {
        return Ok(());
    }

    let in_dir = |name: &str| Path::new(&dir).join(name).display().to_string();
    let file = file::read(&in_dir("drystone.yaml"), Origin::SettingsDir, notes)?;
    values.client_allowed_cns.clone_from(&file.client_allowed_cns);

    for (flag, given) in file.iter() {
        if values.is_set(flag.name) {
            continue;
        }

        let mut given = given.clone();
        if flag.name.ends_with("-file") && !given.text.is_empty() {
            given.text = in_dir(&given.text);
        }
        values.set(flag, given);
    }
    Ok(())
}
