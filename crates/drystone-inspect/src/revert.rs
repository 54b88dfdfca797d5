//! Puts keys back as they were, with ordinary transactions: first a [`Plan`], then [`Plan::apply`].

mod apply;
mod newer;
mod plan;
mod step;

pub use apply::{Outcome, Report};
pub use plan::{Options, Plan};
pub use step::{Action, Step};
