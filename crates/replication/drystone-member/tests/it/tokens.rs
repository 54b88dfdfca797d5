//! What becomes of simple tokens.

use crate::bench::applier_config;
use drystone_backend::MemBackend;
use drystone_machine::TokenChange;
use drystone_member::Applier;
use std::sync::Arc;

/// What it stands for may have removed users and changed passwords.
#[test]
fn a_snapshot_ends_all_simple_tokens() {
    let mut applier =
        Applier::<u64>::open(Arc::new(MemBackend::new()), applier_config(1, 1)).unwrap();
    let done = applier.install(Arc::new(MemBackend::new())).unwrap();
    assert_eq!(done.tokens, [TokenChange::AllDropped]);
}
