use super::check;
use crate::Run;
use std::time::Duration;

fn checked(json: &str) -> Result<String, String> {
    check(&serde_json::from_str(json).unwrap()).map_err(|error| error.to_string())
}

#[test]
fn an_error_that_etcd_does_not_give_is_wrong() {
    let line = |text: &str, count: u64| {
        let error = format!(r#"{{"request":"put","text":"{text}","count":{count}}}"#);
        format!(r#"{{"writes":9,"slowest_ms":4,"wrong":[],"errors":[{error}]}}"#)
    };
    let seen = checked(&line("etcdserver: request timed out", 2)).unwrap();
    assert_eq!(seen, "9 writes, the slowest took 4 ms; 2 x put: etcdserver: request timed out");
    let wrong = checked(&line("etcdserver: server stopped", 2)).unwrap_err();
    assert_eq!(wrong, "errors that etcd does not give: 2 x put: etcdserver: server stopped");
    let many = checked(&line("etcdserver: request timed out", 81)).unwrap_err();
    assert!(many.starts_with("81 errors, more than etcd gives"), "{many}");
}

#[test]
fn a_lost_write_is_wrong_without_any_error() {
    let json = r#"{"writes":9,"slowest_ms":4,"errors":[],"wrong":["load/1 was written 3 times"]}"#;
    assert_eq!(checked(json).unwrap_err(), "1 times: load/1 was written 3 times");
    let nothing = r#"{"writes":0,"slowest_ms":0,"errors":[],"wrong":[]}"#;
    assert_eq!(checked(nothing).unwrap_err(), "nothing was written");
}

#[test]
fn a_run_is_one_line() {
    let right =
        Run { seed: 7, seen: Ok("fine".into()), took: Duration::from_millis(1500), kept: None };
    assert_eq!(right.to_string(), "seed 7, 1.5s: right: fine");
    let wrong = Run { seen: Err("lost".into()), kept: Some("/x".into()), ..right };
    assert_eq!(wrong.to_string(), "seed 7, 1.5s: WRONG: lost; data and logs are kept in /x");
}
