//! An embedded server gets each flag as the binary does, or is told that it does not.

use super::table::ROWS;
use super::with_companions;
use drystone_config::{Invocation, Note, Parsed, Settings, parse, parse_process};

fn of_the_binary(args: &[String]) -> Option<Settings> {
    match parse_process(args.to_vec(), []) {
        Ok(Invocation::Run(settings)) => Some(*settings),
        _ => None,
    }
}

fn is_noted(notes: &[Note], flag: &str) -> bool {
    notes.iter().any(|note| note.message.starts_with(flag))
}

#[test]
fn no_way_of_starting_a_server_drops_a_flag_silently() {
    let mut refused = Vec::new();
    for row in ROWS {
        let given = with_companions(row, row.good);
        let args = Vec::from_iter(given.iter().map(|(row, it)| format!("--{}={it}", row.name)));
        let Some(binary) = of_the_binary(&args) else { continue };

        let embedded = Settings::parse(&args, []).unwrap();
        let all = |it: &Settings| format!("{:?} {:?}", it.config(), it.extra);
        assert_eq!(all(&embedded), all(&binary), "{}", row.name);

        match parse(args.clone(), []) {
            Ok(Parsed::Run { config, notes }) => {
                assert_eq!(format!("{config:?}"), format!("{:?}", binary.config()));
                let without = of_the_binary(&args[1..]).unwrap_or_else(|| binary.clone());
                let is_dropped = format!("{:?}", binary.extra) != format!("{:?}", without.extra);
                assert!(
                    !is_dropped || args[0] == "--auto-repair=false" || is_noted(&notes, &args[0]),
                    "a `Config` cannot hold --{}: end its row in flags.rs with `.needs(Needs::Settings)`",
                    row.name
                );
            }
            Ok(Parsed::Print(text)) => panic!("{text}"),
            Err(error) => {
                assert!(error.message.contains("Settings::parse"), "{error}");
                refused.push(row.name);
            }
        }
    }

    for name in ["initial-auth-file", "settings-dir", "audit-log-path", "join", "join-password"] {
        assert!(refused.contains(&name), "{name} is not among {refused:?}");
    }
}

#[test]
fn flags_that_need_the_whole_process_cause_a_note_unless_the_server_has_it() {
    for flag in ["--memory-mlock=true", "--auto-repair=true", "--log-level=warn"] {
        let args = [flag.to_owned()];
        let Ok(Parsed::Run { notes, .. }) = parse(args.clone(), []) else { panic!("{flag}") };
        assert!(is_noted(&notes, flag), "{notes:?}");
        assert!(is_noted(Settings::parse(&args, []).unwrap().notes(), flag));
        assert!(!is_noted(of_the_binary(&args).unwrap().notes(), flag));
    }
}

#[test]
fn an_empty_value_asks_for_nothing_and_a_refusal_shows_no_password() {
    let variable = |name: &str, value: &str| [(name.to_owned(), value.to_owned())];
    parse(["--join=".to_owned()], variable("ETCD_INITIAL_AUTH_FILE", "")).unwrap();

    let error = parse([], variable("ETCD_JOIN_USER", "root:hunter2")).unwrap_err().message;
    assert!(error.starts_with("ETCD_JOIN_USER=") && !error.contains("hunter2"), "{error}");
}
