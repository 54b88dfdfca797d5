//! The version of the running program.

use std::sync::OnceLock;

static VERSION: OnceLock<&str> = OnceLock::new();

/// The version, such as `0.3.0+1a2b3c4d`. In a program that only embeds the libraries, it has no
/// commit suffix.
#[must_use]
pub fn get() -> &'static str {
    VERSION.get().copied().unwrap_or(env!("CARGO_PKG_VERSION"))
}

/// Called once by the binary. If a library knew the commit, each commit would rebuild all crates.
pub fn set(version: &'static str) {
    VERSION.get_or_init(|| version);
}
