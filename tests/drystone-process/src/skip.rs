//! Tests that need a tool which a contributor may not have.

/// Reports that a test, or a part of it, does not run without `needed`.
///
/// # Panics
/// If the variable `CI` is set: there, a test that passes must have run.
#[track_caller]
pub fn skip(needed: &str) {
    let is_ci = std::env::var_os("CI").is_some_and(|value| !value.is_empty());
    assert!(!is_ci, "this test needs {needed}, and must not be skipped in CI");
    eprintln!("skipped: needs {needed}");
}
