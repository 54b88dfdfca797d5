//! What `config check` makes of whole configurations.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod security;
mod typing_mistakes;

/// The report and the exit code for a file that is given with `flag`.
fn check(flag: &str, text: &str, args: &[&str], variables: &[(&str, &str)]) -> (String, u8) {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("drystone.yaml");
    std::fs::write(&file, text).unwrap();

    let path = if flag == "--settings-dir" { dir.path() } else { &file };
    let args = args.iter().map(|arg| (*arg).to_owned());
    let variables = variables.iter().map(|(name, it)| ((*name).to_owned(), (*it).to_owned()));
    drystone_config::report(args.chain([format!("{flag}={}", path.display())]), variables, |_| {
        Ok(())
    })
}
