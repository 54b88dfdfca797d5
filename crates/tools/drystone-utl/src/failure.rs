//! Exit codes.

/// A failure with an exit code of its own. All others have 1.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub(crate) struct Failure {
    pub(crate) code: u8,
    text: String,
}

impl Failure {
    /// Arguments that cannot be used.
    pub(crate) fn arguments(text: &str) -> anyhow::Error {
        Self { code: 128, text: text.to_owned() }.into()
    }

    /// A format that does not exist, or that a command does not have.
    pub(crate) fn format(text: &str) -> anyhow::Error {
        Self { code: 4, text: text.to_owned() }.into()
    }
}
