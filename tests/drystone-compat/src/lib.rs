//! Checks that the data of every release opens whole, and that programs that follow the last release's
//! documentation keep working.
//!
//! The crate has no code of its own. Its tests use flags, commands, metrics and data directories as
//! programs and operators do. `tests/data/README.md` says how the fixtures were made, and when one may change.
