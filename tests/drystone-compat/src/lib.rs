//! Programs and data of earlier releases, which must go on working.
//!
//! The crate has no code of its own. Its tests use flags, commands, metrics and data directories as
//! programs and operators of released versions do. A test that
//! fails here means that somebody's program, script or data stops working with the next release.
//! Change the product then, not the test.
//!
//! `tests/data/README.md` says how the files of expected output were made.
