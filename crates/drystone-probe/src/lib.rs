//! Coverage marks on rare branches, and failpoints for the simulator.
//!
//! # What it is
//! Two macros for the code of a member, and the functions with which a simulator controls them.
//! [`mark!`] counts that a rare branch was taken; a long simulation in which a mark stays at zero
//! does not cover that branch. [`mutant!`] is a failpoint: it is true when the simulator has
//! activated this mutant, a deliberate bug, to check that the simulation finds it.
//!
//! # What it is not
//! It is no metric, and no failpoint of a running server: without `--cfg drystone_sim` both macros
//! compile to nothing, and nothing can be switched on.
//!
//! # The model
//! A simulation runs in one thread, so both use thread-local state: [`take_marks`] returns the
//! counts since the last call, [`set_mutant`] selects the one mutant that is active from now on.
//! Names are `crate.what`, in lower case with underscores; `drystone-sim` keeps the tables of both,
//! and its tests compare them with the sources.
//!
//! # Example
//! ```
//! fn read(cached: bool) -> u32 {
//!     if !cached {
//!         drystone_probe::mark!("example.cache_missed");
//!     }
//!     if drystone_probe::mutant!("example.off_by_one") { 2 } else { 1 }
//! }
//!
//! assert_eq!(read(false), 1);
//! # if !drystone_probe::ACTIVE {
//! assert!(drystone_probe::take_marks().is_empty(), "it counts in a simulation only");
//! # }
//! ```

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

/// True when marks are counted and mutants can be activated: built with `--cfg drystone_sim`.
pub const ACTIVE: bool = cfg!(drystone_sim);

thread_local! {
    static MARKS: RefCell<BTreeMap<&'static str, u64>> = const { RefCell::new(BTreeMap::new()) };
    static MUTANT: Cell<Option<&'static str>> = const { Cell::new(None) };
}

/// Counts that a branch was taken, in a simulation.
#[macro_export]
macro_rules! mark {
    ($name:literal) => {
        if $crate::ACTIVE {
            $crate::count($name);
        }
    };
}

/// True when the mutant of this name is active, in a simulation; otherwise false, at no cost.
#[macro_export]
macro_rules! mutant {
    ($name:literal) => {
        $crate::ACTIVE && $crate::is_mutant_active($name)
    };
}

/// Counts a mark of this thread. Use [`mark!`].
pub fn count(name: &'static str) {
    MARKS.with_borrow_mut(|marks| *marks.entry(name).or_default() += 1);
}

/// The marks that this thread passed since the last call, with their counts.
#[must_use]
pub fn take_marks() -> BTreeMap<&'static str, u64> {
    MARKS.take()
}

/// Activates the mutant of this name in this thread, or none, in place of the one before.
pub fn set_mutant(name: Option<&'static str>) {
    MUTANT.set(name);
}

/// Whether the mutant of this name is active in this thread. Use [`mutant!`].
#[must_use]
pub fn is_mutant_active(name: &str) -> bool {
    MUTANT.get() == Some(name)
}

mod deprecated;
#[doc(hidden)]
pub use deprecated::*;
