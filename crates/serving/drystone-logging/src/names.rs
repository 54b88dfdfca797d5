//! Members' names, which a line gives beside their IDs.

use parking_lot::RwLock;
use std::collections::BTreeMap;

/// The fields that hold a member's ID.
const FIELDS: [&str; 3] = ["leader", "member", "peer"];
/// A process may run many servers in turn, as tests do.
const NAMES_MAX: usize = 1_024;

static NAMES: RwLock<BTreeMap<u64, String>> = RwLock::new(BTreeMap::new());

/// From now on, a field such as `peer` with this ID is followed by `peer-name`.
pub fn name_member(id: u64, name: &str) {
    let mut names = NAMES.write();
    if names.len() >= NAMES_MAX {
        names.clear();
    }
    if !name.is_empty() {
        names.insert(id, name.to_owned());
    }
}

pub(crate) fn of(field: &str, value: &str) -> Option<String> {
    let id = FIELDS.contains(&field).then(|| u64::from_str_radix(value, 16).ok())??;
    NAMES.read().get(&id).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_known_id_is_followed_by_its_name() {
        name_member(0x005e_ed1d, "m3");
        let lines = crate::testing::logged(drystone_config::LogFormat::Json, || {
            tracing::info!(peer = %"5eed1d", leader = %"bad1d", key = %"5eed1d", "hello");
        });
        let fields = r#""peer":"5eed1d","peer-name":"m3","leader":"bad1d","key":"5eed1d"}"#;
        assert!(lines[0].trim_end().ends_with(fields), "{lines:?}");
    }
}
