//! The command line as a `clap` command, for manual pages and completion.

use crate::tree::{ROOT, UI};

/// Describes all commands and their flags.
#[must_use]
pub fn describe(name: &'static str) -> clap::Command {
    let program = if name == "ctl" { "drystone ctl" } else { name };
    ROOT.describe(program, &[]).name(name)
}

/// Describes `drystone ui`.
#[must_use]
pub fn describe_ui() -> clap::Command {
    UI.describe("drystone ui", &[])
}

#[cfg(test)]
mod tests {
    use super::describe;

    #[test]
    fn the_description_is_one_that_clap_accepts() {
        describe("etcdctl").debug_assert();
    }
}
