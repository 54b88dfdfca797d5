//! The violations that the checkers found.

use std::fmt;

/// How many violations a [`Verdict`] keeps; further ones are only counted.
pub const VIOLATIONS_MAX: usize = 64;

/// A violated rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The name of the checker, such as `witness`.
    pub judge: &'static str,
    /// The name of the rule, as in the table of the crate's README.
    pub rule: &'static str,
    /// The actual and the expected observation.
    pub text: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}: {}", self.judge, self.rule, self.text)
    }
}

impl std::error::Error for Violation {}

/// All violations, in the order in which they were found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    violations: Vec<Violation>,
    left_out: usize,
}

impl Verdict {
    /// True when there are no violations.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        self.violations.is_empty()
    }

    /// The first [`VIOLATIONS_MAX`] violations.
    #[must_use]
    pub fn violations(&self) -> &[Violation] {
        &self.violations
    }

    /// How many violations were dropped.
    #[must_use]
    pub fn left_out(&self) -> usize {
        self.left_out
    }

    /// True when there is a violation of `rule`.
    #[must_use]
    pub fn breaks(&self, rule: &str) -> bool {
        self.violations.iter().any(|violation| violation.rule == rule)
    }

    /// Adds a violation. The text is only formatted if it is kept.
    pub fn add(&mut self, checker: &'static str, rule: &'static str, text: fmt::Arguments<'_>) {
        if self.violations.len() < VIOLATIONS_MAX {
            self.violations.push(Violation { judge: checker, rule, text: text.to_string() });
        } else {
            self.left_out += 1;
        }
    }

    /// Adds the violations of another verdict.
    pub fn extend(&mut self, other: Verdict) {
        self.left_out += other.left_out;
        for violation in other.violations {
            if self.violations.len() < VIOLATIONS_MAX {
                self.violations.push(violation);
            } else {
                self.left_out += 1;
            }
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for violation in &self.violations {
            writeln!(f, "{violation}")?;
        }
        if self.left_out > 0 {
            writeln!(f, "and {} more", self.left_out)?;
        }
        Ok(())
    }
}
