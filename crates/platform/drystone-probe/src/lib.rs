//! Coverage marks on rare branches, and failpoints for the simulator.
//!
//! # What it is
//! Two macros for use in a member's code, and the functions that the simulator uses to control
//! them. [`mark!`] counts how often a rare branch is taken. If a mark stays at zero during a long
//! simulation, the simulation does not cover that branch. [`mutant!`] is a failpoint that guards a
//! deliberate bug (a mutant). It is true when the simulator has activated the mutant to check that
//! the simulation finds the bug.
//!
//! # What it is not
//! These are not metrics or failpoints for a running server. Unless [`ACTIVE`] is true, both
//! macros compile to nothing and cannot be enabled.
//!
//! # The model
//! A simulation runs on one thread, so both macros use thread-local state. [`take_marks`] returns
//! the counts since the last call, and [`set_mutant`] selects the single active mutant. Names have
//! the form `crate.what`, in lowercase with underscores. `drystone-sim` has tables of all marks and
//! mutants, and its tests compare the tables with the source code.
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

/// True when marks are counted and mutants can be activated: built with `--cfg drystone_sim`, or with the
/// `testing` feature and debug assertions.
pub const ACTIVE: bool = cfg!(any(drystone_sim, all(feature = "testing", debug_assertions)));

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

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
