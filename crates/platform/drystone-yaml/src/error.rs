//! Why a text cannot be read.

/// A mistake in the text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct Error {
    /// The first line is 1.
    pub line: usize,
    /// What is wrong.
    pub reason: String,
}

impl Error {
    /// The error for `reason` in `line`.
    pub fn new(line: usize, reason: impl Into<String>) -> Self {
        Self { line, reason: reason.into() }
    }
}
