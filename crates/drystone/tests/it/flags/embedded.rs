//! An embedded server gets each flag as the binary does, or is told that it does not.

use super::table::ROWS;
use super::with_companions;
use drystone_config::{Invocation, Note, Settings, parse_process};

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
fn an_embedded_server_gets_the_same_settings_as_the_binary() {
    for row in ROWS {
        let given = with_companions(row, row.good);
        let args = Vec::from_iter(given.iter().map(|(row, it)| format!("--{}={it}", row.name)));
        let Some(binary) = of_the_binary(&args) else { continue };

        let embedded = Settings::parse(&args, []).unwrap();
        let values = |settings: &Settings| format!("{:?}", settings.config());
        assert_eq!(values(&embedded), values(&binary), "{}", row.name);
    }
}

#[test]
fn flags_that_need_the_whole_process_cause_a_note_unless_the_server_has_it() {
    for flag in ["--memory-mlock=true", "--auto-repair=true", "--log-level=warn"] {
        let args = [flag.to_owned()];
        assert!(is_noted(Settings::parse(&args, []).unwrap().notes(), flag));
        assert!(!is_noted(of_the_binary(&args).unwrap().notes(), flag));
    }
}
