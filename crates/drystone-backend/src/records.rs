//! Walks over whole tables.

use crate::{BackendError, Read, Table};
use std::ops::{Bound, ControlFlow};

/// Visits the records of a table in the order of their keys, until `visit` fails.
///
/// # Errors
/// That of the store, or else that of `visit`.
pub fn try_for_each_record<E: From<BackendError>>(
    store: &dyn Read,
    table: Table,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
) -> Result<(), E> {
    let mut outcome = Ok(());
    store.scan(table, (Bound::Unbounded, Bound::Unbounded), &mut |key, value| {
        outcome = visit(key, value);
        if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    outcome
}
