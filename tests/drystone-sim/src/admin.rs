//! Operator tasks: online restores, joins and replacements. It is the fifth part of each run.

mod members;
mod restore;

use crate::tenants::Broken;
use std::fmt;

/// Runs this part of a seed. `trace` gets what happens.
pub(crate) fn run(seed: u64, mut trace: impl FnMut(fmt::Arguments<'_>)) -> Result<(), Broken> {
    restore::run(seed, &mut trace)?;
    members::run(seed, &mut trace)
}
