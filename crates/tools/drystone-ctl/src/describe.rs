//! The command line as a `clap` command, for manual pages and completion.

use crate::cli::with_examples;
use crate::tree;

/// Describes all commands and their flags.
#[must_use]
pub fn describe(name: &'static str) -> clap::Command {
    let program = if name == "ctl" { "drystone ctl" } else { name };
    with_examples(tree::ctl(), program, &[]).name(name)
}

/// Describes `drystone ui`.
#[must_use]
pub fn describe_ui() -> clap::Command {
    with_examples(tree::ui(), "drystone ui", &[])
}

#[cfg(test)]
mod tests {
    use super::{describe, describe_ui};

    #[test]
    fn the_description_is_one_that_clap_accepts() {
        describe("etcdctl").debug_assert();
        describe_ui().debug_assert();
    }
}
