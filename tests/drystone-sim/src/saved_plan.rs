//! A failing plan as a file: what was found, and everything that is needed to reproduce it.

use crate::attempt::Finding;
use crate::knobs::Knobs;
use crate::plan::{Plan, Put, Range, Txn, Watch};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Letters that a name takes from a rule, at most.
const RULE_CHARS_MAX: usize = 40;

/// A plan that failed when it was saved.
///
/// Saved as JSON. Unknown fields are ignored, and missing settings are those of `Knobs::default`,
/// so that a plan can still be run after changes of the simulator.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SavedPlan {
    /// The seed that it was found with; shrinking may have changed the plan's own.
    #[serde(default)]
    pub seed: u64,
    /// What was found then.
    pub found: Finding,
    /// The mutant that was active, if one was. Saved plans have the field under this name.
    #[serde(default)]
    pub planted: Option<String>,
    /// What was run.
    pub plan: Plan,
}

impl SavedPlan {
    /// The name of its file: checker, rule and seed, in letters that every file system takes.
    #[must_use]
    pub fn file_name(&self) -> String {
        let rule: String = slug(&self.found.rule).chars().take(RULE_CHARS_MAX).collect();
        let checker = slug(&self.found.judge);
        format!("{checker}-{}-{}.json", rule.trim_end_matches('-'), self.seed)
    }

    /// The file's text, with one line for each step, and without the fields that have their default.
    ///
    /// # Errors
    /// None that is known: every plan can be written.
    pub fn to_json(&self) -> serde_json::Result<String> {
        let defaults = json!({
            "knobs": Knobs::default(),
            "Put": Put::default(),
            "Range": Range::default(),
            "Txn": Txn::default(),
            "watch": Watch::default(),
        });
        let mut value = serde_json::to_value(self)?;
        omit(&defaults, &mut value);
        Ok(value.to_string().replace("{\"at_ms\"", "\n{\"at_ms\"") + "\n")
    }

    /// Reads a file's text.
    ///
    /// # Errors
    /// The text is no saved plan.
    pub fn from_json(text: &str) -> serde_json::Result<Self> {
        serde_json::from_str(text)
    }
}

fn omit(defaults: &Value, value: &mut Value) {
    value.as_array_mut().into_iter().flatten().for_each(|item| omit(defaults, item));
    for (name, field) in value.as_object_mut().into_iter().flatten() {
        if let Some(inner) = field.as_object_mut() {
            inner.retain(|key, it| defaults[name].get(key) != Some(it));
        }
        omit(defaults, field);
    }
}

fn slug(text: &str) -> String {
    let letter = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' };
    let dashed: String = text.chars().map(letter).collect();
    dashed.split('-').filter(|part| !part.is_empty()).collect::<Vec<_>>().join("-")
}
