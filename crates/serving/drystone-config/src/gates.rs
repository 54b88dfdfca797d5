//! Feature gates: `--feature-gates=NAME=true,NAME=false`.

use super::note::Note;
use std::collections::BTreeMap;

/// How mature a feature is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Alpha,
    Beta,
}

impl Stage {
    fn name(self) -> &'static str {
        match self {
            Self::Alpha => "ALPHA",
            Self::Beta => "BETA",
        }
    }
}

/// A feature gate, as metrics and logs show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Feature {
    /// Its name.
    pub name: &'static str,
    /// `ALPHA` or `BETA`.
    pub stage: &'static str,
    /// Whether it is enabled.
    pub open: bool,
}

/// One of etcd's feature gates.
struct Gate {
    name: &'static str,
    stage: Stage,
    /// Whether it is enabled by default.
    default: bool,
    /// Why changing it has no effect, if it has none.
    idle: Option<&'static str>,
}

const fn gate(name: &'static str, stage: Stage, default: bool) -> Gate {
    Gate { name, stage, default, idle: None }
}

const fn idle(name: &'static str, stage: Stage, default: bool, why: &'static str) -> Gate {
    Gate { name, stage, default, idle: Some(why) }
}

/// Compares stores before a member serves clients. Enabled by default, unlike in etcd.
pub(crate) const INITIAL_CORRUPT_CHECK: &str = "InitialCorruptCheck";
/// Compares hashes of compacted revisions. Enabled by default, unlike in etcd.
pub(crate) const COMPACT_HASH_CHECK: &str = "CompactHashCheck";

/// Replicates the remaining TTLs of leases.
pub(crate) const LEASE_CHECKPOINT: &str = "LeaseCheckpoint";
/// Stores them.
pub(crate) const LEASE_CHECKPOINT_PERSIST: &str = "LeaseCheckpointPersist";

const ALL_ALPHA: &str = "AllAlpha";
const ALL_BETA: &str = "AllBeta";

const GATES: &[Gate] = &[
    gate(COMPACT_HASH_CHECK, Stage::Alpha, true),
    idle(
        "FastLeaseKeepAlive",
        Stage::Beta,
        true,
        "a lease keepalive never waits for entries that do not concern its lease",
    ),
    gate(INITIAL_CORRUPT_CHECK, Stage::Alpha, true),
    idle(
        LEASE_CHECKPOINT,
        Stage::Alpha,
        true,
        "the remaining TTLs of leases are always replicated",
    ),
    idle(
        LEASE_CHECKPOINT_PERSIST,
        Stage::Alpha,
        true,
        "the remaining TTLs of leases are always stored",
    ),
    // Of etcd 3.8.
    idle("NonBlockingDefrag", Stage::Beta, true, "defragmentation never blocks requests"),
    idle(
        "PriorityRequest",
        Stage::Alpha,
        false,
        "lease revocations are never rejected because of overload",
    ),
    idle(
        "SetMemberLocalAddr",
        Stage::Alpha,
        false,
        "the operating system chooses the local address for connections to peers",
    ),
    idle("StopGRPCServiceOnDefrag", Stage::Alpha, false, "defragmentation never blocks requests"),
    idle(
        "TxnModeWriteWithSharedBuffer",
        Stage::Beta,
        true,
        "Drystone has no shared transaction buffer",
    ),
];

/// The gates that were set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Gates {
    named: BTreeMap<&'static str, bool>,
}

impl Gates {
    /// Reads the flag's value. Adds a note for each gate that has no effect.
    ///
    /// # Errors
    /// etcd's messages for invalid values.
    pub(crate) fn parse(text: &str, notes: &mut Vec<Note>) -> Result<Self, String> {
        let mut gates = Self::default();
        for item in text.split(',').map(str::trim).filter(|item| !item.is_empty()) {
            let (name, value) =
                item.split_once('=').ok_or_else(|| format!("missing bool value for {item}"))?;
            let name = name.trim();
            let value = value.trim();
            let open = super::numbers::parse_bool(value).ok_or_else(|| {
                format!(
                    "invalid value of {name}={value}, err: strconv.ParseBool: parsing {value:?}: \
                     invalid syntax"
                )
            })?;
            let known = GATES.iter().map(|gate| gate.name).chain([ALL_ALPHA, ALL_BETA]);
            let Some(known) = known.into_iter().find(|known| *known == name) else {
                return Err(format!("unrecognized feature gate: {name}"));
            };
            gates.set(known, open, notes);
        }
        Ok(gates)
    }

    /// Whether a gate was set by its own name.
    pub(crate) fn is_named(&self, name: &str) -> bool {
        self.named.contains_key(name)
    }

    /// All gates, with `AllAlpha` and `AllBeta`.
    pub(crate) fn features(&self) -> Vec<Feature> {
        let stages = [(ALL_ALPHA, Stage::Alpha), (ALL_BETA, Stage::Beta)];
        let all = stages.map(|(name, stage)| {
            let open = self.named.get(name).copied().unwrap_or(false);
            Feature { name, stage: stage.name(), open }
        });
        let named = GATES.iter().map(|gate| Feature {
            name: gate.name,
            stage: gate.stage.name(),
            open: self.is_open(gate.name),
        });
        all.into_iter().chain(named).collect()
    }

    /// Enables or disables a gate. Adds a note if that has no effect.
    pub(crate) fn set(&mut self, name: &'static str, open: bool, notes: &mut Vec<Note>) {
        self.named.insert(name, open);
        let found = GATES.iter().find(|gate| gate.name == name);
        if let Some(Gate { idle: Some(why), default, .. }) = found
            && open != *default
        {
            let message = format!("--feature-gates={name}={open} has no effect: {why}");
            notes.push(Note::warn(message));
        }
    }

    /// Whether a gate is enabled: by its own name, by `AllAlpha` or `AllBeta`, or by default.
    pub(crate) fn is_open(&self, name: &str) -> bool {
        let Some(gate) = GATES.iter().find(|gate| gate.name == name) else { return false };
        let all = match gate.stage {
            Stage::Alpha => ALL_ALPHA,
            Stage::Beta => ALL_BETA,
        };
        *self.named.get(name).or_else(|| self.named.get(all)).unwrap_or(&gate.default)
    }
}

/// A line for each gate, for the help.
pub(super) fn help() -> String {
    let line = |Feature { name, stage, open }| {
        format!("    {name}=true|false ({stage} - default={open})\n")
    };
    let mut lines = Vec::from_iter(Gates::default().features().into_iter().map(line));
    lines.sort();
    lines.concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<(Gates, Vec<Note>), String> {
        let mut notes = Vec::new();
        Ok((Gates::parse(text, &mut notes)?, notes))
    }

    #[test]
    fn a_name_beats_its_stage_and_that_the_default() {
        let (gates, _) = parse("").unwrap();
        assert!(gates.is_open(INITIAL_CORRUPT_CHECK));
        let (gates, _) = parse("CompactHashCheck=true,AllAlpha=false").unwrap();
        assert!(gates.is_open(COMPACT_HASH_CHECK) && !gates.is_open(INITIAL_CORRUPT_CHECK));
        assert!(gates.is_open("FastLeaseKeepAlive"), "another stage");
        let (_, notes) = parse("StopGRPCServiceOnDefrag=true, FastLeaseKeepAlive=true").unwrap();
        assert_eq!(notes.len(), 1, "{notes:?}");
    }

    #[test]
    fn invalid_gates_are_refused_with_etcds_error() {
        assert_eq!(parse("Frob=true").unwrap_err(), "unrecognized feature gate: Frob");
        assert_eq!(parse("AllBeta").unwrap_err(), "missing bool value for AllBeta");
        assert!(parse("AllBeta=x").unwrap_err().starts_with("invalid value of AllBeta=x, err:"));
    }
}
