//! Manual pages and shell completion, generated from the declarations that also parse the command lines.

use anyhow::{Context, bail};
use clap::{Args, Command, CommandFactory, Parser};
use clap_complete::Shell;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

const COMPLETION_EXAMPLES: &str = "\
Examples:
  # Enable completion in the current bash session
  source <(drystone completion bash)

  # Install completion for fish
  drystone completion fish > ~/.config/fish/completions/drystone.fish";

const MAN_EXAMPLES: &str = "\
Examples:
  # Write the man pages, then read one
  mkdir man
  drystone man man
  man man/drystone-ctl-put.1";

const CONFIG_EXAMPLES: &str = "\
Examples:
  # Check a configuration file without starting a server
  drystone config check --config-file /etc/drystone/config.yaml";

/// Print a shell completion script for drystone.
#[derive(Debug, Parser)]
#[command(bin_name = "drystone completion", after_help = COMPLETION_EXAMPLES)]
struct Completion {
    /// The shell to generate the script for.
    shell: Shell,
}

/// Write the man pages, one per command, into an existing directory.
#[derive(Debug, Parser)]
#[command(bin_name = "drystone man", after_help = MAN_EXAMPLES)]
struct Man {
    /// The directory to write the man pages to.
    directory: PathBuf,
}

/// The command line of the whole binary for `clap`: the server, and the subcommands.
pub(crate) fn describe() -> Command {
    let completion = Completion::augment_args(
        Command::new("completion").about("Print a shell completion script"),
    );
    let man = Man::augment_args(Command::new("man").about("Write the man pages"));
    let bench = drystone_bench::describe().name("bench");
    let check = Command::new("check")
        .about("Check a server's flags, environment variables and configuration file")
        .override_usage("drystone config check [server flags]")
        .after_help(CONFIG_EXAMPLES);
    let config = Command::new("config")
        .about("Work with a server's configuration")
        .override_usage("drystone config check [server flags]")
        .after_help(CONFIG_EXAMPLES)
        .disable_help_subcommand(true)
        .subcommand(check);
    drystone_config::describe("drystone").version(env!("CARGO_PKG_VERSION")).subcommands([
        drystone_ctl::describe("ctl"),
        drystone_ctl::describe_ui(),
        drystone_utl::describe("utl"),
        drystone_proxy::describe_gateway(),
        drystone_proxy::describe_grpc_proxy(),
        bench,
        drystone_init::Init::command(),
        config,
        completion,
        man,
    ])
}

/// `drystone completion SHELL`.
pub(crate) fn completion(args: Vec<OsString>) -> anyhow::Result<()> {
    let wanted = Completion::parse_from(args);
    let mut script = Vec::new();
    clap_complete::generate(wanted.shell, &mut describe(), "drystone", &mut script);

    // The other shells offer flags only after a dash. In bash, the server's flags would bury the commands.
    let script = String::from_utf8(script)?.replace(
        r#"compgen -W "${opts}" -- "${cur}""#,
        r#"compgen -W "${opts}" -X "$([[ -n ${cur} ]] || echo '-*')" -- "${cur}""#,
    );
    Ok(std::io::Write::write_all(&mut std::io::stdout(), script.as_bytes())?)
}

/// `drystone man DIRECTORY`.
pub(crate) fn man(args: Vec<OsString>) -> anyhow::Result<()> {
    let Man { directory } = Man::parse_from(args);
    if !directory.is_dir() {
        bail!("{} is not a directory; create it first", directory.display());
    }

    let mut command = describe().disable_help_subcommand(true);
    command.build();
    write_pages(&command, &directory)
        .with_context(|| format!("cannot write the man pages to {}", directory.display()))
}

fn write_pages(command: &Command, directory: &Path) -> std::io::Result<()> {
    for subcommand in command.get_subcommands().filter(|it| !it.is_hide_set()) {
        write_pages(subcommand, directory)?;
    }

    let page = clap_mangen::Man::new(command.clone());
    let mut text = Vec::new();
    page.render(&mut text)?;
    // The library has no setting for this heading.
    let text = String::from_utf8_lossy(&text)
        .replace(".SH EXTRA\nExamples:\n", ".SH EXAMPLES\n")
        .replace(".SH EXTRA\n", ".SH NOTES\n");
    std::fs::write(directory.join(page.get_filename()), text)
}

#[cfg(test)]
mod tests {
    use super::{Command, Path, describe};
    use clap::Arg;

    const REFERENCE_START: &str = "\
# Commands

<!-- Generated. Update it with `UPDATE=1 cargo test -p drystone --bin drystone`. -->

The commands of `drystone`, as `--help` and the man pages describe them. A command also takes the flags of the commands above it.
Without a command, `drystone` runs the server, whose flags are in [Configuration](configuration.md).
";

    fn for_reference(arg: Arg) -> Arg {
        let is_switch = arg.is_require_equals_set();
        let arg = arg.hide_env_values(true);
        if is_switch { arg.hide_possible_values(true) } else { arg }
    }

    /// The sections of a command's subcommands, and of theirs.
    fn sections(command: &Command, path: &str) -> String {
        let heading = "#".repeat(1 + path.split(' ').count());
        let visible = command.get_subcommands().filter(|it| !it.is_hide_set());
        String::from_iter(visible.map(|subcommand| {
            let path = format!("{path} {}", subcommand.get_name());
            let alone = subcommand.clone().bin_name(&path).disable_help_subcommand(true);
            let help = alone.mut_args(for_reference).term_width(120).render_help().to_string();
            let help = String::from_iter(help.lines().flat_map(|line| [line.trim_end(), "\n"]));
            format!("\n{heading} {path}\n\n```text\n{help}```\n{}", sections(subcommand, &path))
        }))
    }

    #[test]
    fn the_command_reference_is_current() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/commands.md");
        let page = REFERENCE_START.to_owned() + &sections(&describe(), "drystone");
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(&path, &page).unwrap();
        }
        assert!(
            std::fs::read_to_string(&path).is_ok_and(|found| found == page),
            "docs/reference/commands.md is out of date: UPDATE=1 cargo test -p drystone --bin drystone"
        );
    }

    #[test]
    fn the_description_of_the_whole_binary_is_one_that_clap_accepts() {
        describe().debug_assert();
    }

    #[test]
    fn the_help_names_every_command() {
        let parsed = drystone_config::parse_process(["--help".to_owned()], []);
        let Ok(drystone_config::Invocation::Print(help)) = parsed else { panic!("no help") };
        let help = help.stdout + &help.stderr;
        for command in describe().get_subcommands() {
            let name = command.get_name();
            assert!(help.contains(&format!("drystone {name} ")), "{name}");
        }
    }
}
