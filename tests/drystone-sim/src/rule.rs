//! How scripts report a broken rule.

use drystone_judge::Violation;
use std::fmt::{Debug, Display};

/// The rule that is broken, and how.
pub(crate) type Broken = (&'static str, String);

pub(crate) fn failed(error: impl Display) -> Broken {
    ("an intact store returns no error", error.to_string())
}

pub(crate) fn judged(violation: Violation) -> Broken {
    (violation.rule, violation.text)
}

pub(crate) fn ensure(holds: bool, rule: &'static str, found: impl Debug) -> Result<(), Broken> {
    if holds { Ok(()) } else { Err((rule, format!("{found:?}"))) }
}

pub(crate) fn equal<T: PartialEq + Debug>(
    rule: &'static str,
    about: &dyn Debug,
    found: T,
    expected: T,
) -> Result<(), Broken> {
    ensure(found == expected, rule, format_args!("{about:?}: {found:?}, and not {expected:?}"))
}
