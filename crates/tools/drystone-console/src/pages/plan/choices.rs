//! What a plan's form says about its keys: which ones the visitor saw, and which ones they unchecked.
//!
//! A listed key has the field `listed.KEY` with its action, and the checkbox `ticked.KEY`. Without
//! that checkbox, the key is excluded. `unlisted` counts the writes that have no checkbox.

use crate::parts::hidden;
use crate::visit::Visit;
use bytes::Bytes;
use drystone_inspect::revert::{Action, Plan, Step};
use drystone_inspect::text::{escape, unescape};
use drystone_inspect::{Error, Result};
use maud::{Html, html};
use std::collections::{BTreeMap, BTreeSet};

/// New writes that are named as differences.
const ADDED_MAX: usize = 200;

pub(in crate::pages) struct Choices {
    /// The revision of the plan.
    pub(in crate::pages) since: i64,
    /// With the names of their actions.
    checked: BTreeMap<Bytes, String>,
    pub(in crate::pages) unchecked: BTreeSet<Bytes>,
    unlisted: u64,
}

impl Choices {
    /// Fails unless the form says which plan the visitor saw, and how much of it.
    pub(in crate::pages) fn of(posted: &Visit) -> Result<Self> {
        let (Some(since), Some(unlisted)) = (posted.number("since")?, posted.number("unlisted")?)
        else {
            return Err(Error::Invalid(
                "this request does not include a plan. Open the plan again and confirm it".into(),
            ));
        };

        let mut checked = BTreeMap::new();
        let mut unchecked = BTreeSet::new();
        for (name, action) in &posted.params {
            let Some(escaped) = name.strip_prefix("listed.") else { continue };
            let key = Bytes::from(unescape(escaped)?);
            if posted.has(&format!("ticked.{escaped}")) {
                checked.insert(key, action.clone());
            } else {
                unchecked.insert(key);
            }
        }
        Ok(Self { since, checked, unchecked, unlisted })
    }

    /// Whether `plan` skips a key that the visitor wanted to write.
    pub(in crate::pages) fn are_skipped_by(&self, plan: &Plan) -> Result<bool> {
        for step in plan.steps(|action| !action.writes())? {
            if self.checked.contains_key(&step?.key) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The first keys for which `plan` does not do what the visitor saw. Pinning the revision keeps
    /// most new keys out, but a lease can end without a write, and a revert's record can grow.
    pub(in crate::pages) fn differences(&self, plan: &Plan) -> Result<Vec<Bytes>> {
        let mut missing = self.checked.clone();
        let mut unseen = 0;
        let mut added = Vec::new();
        for step in plan.steps(Action::writes)? {
            let step = step?;
            match missing.get(&step.key) {
                Some(action) if action == step.action.name() => drop(missing.remove(&step.key)),
                Some(_) => {}
                None => {
                    unseen += 1;
                    let is_named = unseen > self.unlisted && added.len() < ADDED_MAX;
                    added.extend(is_named.then_some(step.key));
                }
            }
        }
        Ok(missing.into_keys().chain(added).collect())
    }
}

pub(super) fn checkbox(step: &Step, is_checked: bool) -> Html {
    let key = escape(&step.key);
    html! {
        (hidden(&format!("listed.{key}"), step.action.name()))
        input type="checkbox" name=(format!("ticked.{key}")) checked[is_checked] aria-label=(key);
    }
}

/// Keeps keys excluded in a form that has no checkboxes for them.
pub(in crate::pages) fn exclusions(keys: &BTreeSet<Bytes>) -> Html {
    html! { @for key in keys { (hidden(&format!("listed.{}", escape(key)), "")) } }
}
