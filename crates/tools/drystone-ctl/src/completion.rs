//! Shell completion scripts, generated from the tree of commands.

use clap_complete::Shell;

use crate::describe::describe;
use crate::go;

/// The name that the scripts complete. `drystone completion` covers `drystone ctl`.
const PROGRAM: &str = "etcdctl";

/// The script for the shell that the arguments name; the error is etcdctl's.
pub(crate) fn script(args: &[Vec<u8>]) -> Result<Vec<u8>, String> {
    let [name] = args else {
        return Err(format!("accepts 1 arg(s), received {}", args.len()));
    };
    let shell = match name.as_slice() {
        b"bash" => Shell::Bash,
        b"zsh" => Shell::Zsh,
        b"fish" => Shell::Fish,
        b"powershell" => Shell::PowerShell,
        _ => {
            let name = go::quote(name);
            return Err(format!("invalid argument {name} for \"{PROGRAM} completion\""));
        }
    };
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut describe(PROGRAM), PROGRAM, &mut script);
    Ok(script)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_complete_commands_flags_and_values() {
        for shell in ["bash", "zsh", "fish", "powershell"] {
            let script = String::from_utf8(script(&[shell.into()]).unwrap()).unwrap();
            for word in ["etcdctl", "move-leader", "timetolive", "write-out", "DESCEND"] {
                // PowerShell's scripts have no values.
                let left_out = shell == "powershell" && word == "DESCEND";
                assert!(left_out || script.contains(word), "{shell}: {word}");
            }
        }
    }

    #[test]
    fn other_shells_are_refused() {
        let refused = |args: &[&str]| {
            script(&args.iter().map(|arg| arg.as_bytes().to_vec()).collect::<Vec<_>>()).unwrap_err()
        };
        assert_eq!(refused(&["csh"]), "invalid argument \"csh\" for \"etcdctl completion\"");
        assert_eq!(refused(&[]), "accepts 1 arg(s), received 0");
    }
}
