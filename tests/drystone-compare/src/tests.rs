use super::latencies::Latencies;
use super::table::Target;
use super::*;
use serde_json::Value;

fn json(done: u64, cpu: [f64; 2]) -> Value {
    serde_json::json!({
        "bench": "put",
        "load": {
            "done": done, "errors": 2, "seconds": 2.0, "per_second": 500.0,
            "latency_us": { "mean": 1.0, "p50": 10.5, "p90": 2.0, "p99": 99.0, "max": 4.0 },
        },
        "servers": [
            { "pid": 1, "cpu_seconds": cpu[0], "rss_bytes": 1000 },
            { "pid": 2, "cpu_seconds": cpu[1], "rss_bytes": 500 },
        ],
    })
}

#[test]
fn the_driver_s_report() {
    let measure = Measure::read(&json(1_000, [0.5, 0.25]), 2).unwrap();
    let expected =
        Measure { per_second: 500.0, p50_us: 10.5, p99_us: 99.0, cost: 750.0, errors: 2.0 };
    assert_eq!(measure, expected);
    assert!(Measure::read(&json(1_000, [0.5, 0.25]), 3).is_err());
    assert!(Measure::read(&json(0, [0.5, 0.25]), 2).is_err());
    let mut missing = json(1_000, [0.5, 0.25]);
    missing["events_missing"] = 3.into();
    assert!(Measure::read(&missing, 2).is_err());
}

#[test]
fn the_median_is_a_run() {
    let run = |cost, p99_us| Measure { cost, p99_us, ..Measure::default() };
    let median = Measure::median([run(3.0, 1.0), run(1.0, 2.0), run(2.0, 9.0)]);
    assert_eq!(median, run(2.0, 9.0));
}

#[test]
fn the_table_lists_missed_floors() {
    let put = Target { name: "put", unit: "CPU µs", floor: 0.3, goal: 0.2 };
    let theirs = Measure { cost: 100.0, p50_us: 5.0, p99_us: 50.0, ..Measure::default() };
    let good = Measure { cost: 30.0, p99_us: 40.0, ..theirs };
    let mut table = Table::new("ours".into(), "theirs".into(), true);
    table.add(put, &[[good, theirs]]);
    assert_eq!(table.missed(), [] as [&str; 0]);
    let text = table.to_string();
    assert!(text.contains("| **0.300** | 0.3 | 0.2 | floor |"), "{text}");
    table.add(put, &[[Measure { cost: 31.0, ..good }, theirs]]);
    table.add(put, &[[Measure { p50_us: 6.0, ..good }, theirs]]);
    table.add(put, &[[Measure { p99_us: 51.0, ..good }, theirs]]);
    table.add(put, &[[Measure { errors: 1.0, ..good }, theirs]]);
    table.add(put, &[[Measure::of(0.0), Measure::of(0.0)]]);
    assert_eq!(table.missed().len(), 5);
}

#[test]
fn several_rounds_give_the_range_of_their_ratios() {
    let put = Target { name: "put", unit: "CPU µs", floor: 0.3, goal: 0.2 };
    let mut table = Table::new("ours".into(), "theirs".into(), true);
    table.add(put, &[[3.0, 10.0], [1.0, 20.0], [2.0, 8.0]].map(|round| round.map(Measure::of)));
    let text = table.to_string();
    assert!(text.contains("| 2.00 / 10.0 CPU µs | **0.200** (0.050 to 0.300) |"), "{text}");
}

#[test]
fn a_long_workload_runs_only_if_it_is_named() {
    let runs = |only| {
        let mut selected = workloads::all(true).into_iter().filter(|it| it.is_named(only));
        selected.any(|it| it.targets[0].name.starts_with("five minutes"))
    };
    assert_eq!(["", "TLS", "five minutes"].map(runs), [false, false, true]);
}

#[test]
fn the_median_turn_goes_by_the_ratio_and_hides_no_error() {
    let mut turns = [[1.0, 2.0], [2.0, 20.0], [3.0, 10.0]].map(|turn| turn.map(Measure::of));
    turns[0][0].errors = 4.0;
    let [ours, theirs] = Measure::median_turn(turns);
    assert_eq!((ours.cost, theirs.cost, ours.errors), (3.0, 10.0, 4.0));
}

#[test]
fn the_p99_of_several_turns_is_that_of_all_their_requests() {
    let turn = |buckets: &[(u64, u64)]| serde_json::json!({ "load": { "errors": 1, "latency_buckets_us": buckets } });
    let mut all = Latencies::default();
    all.add(&turn(&[(1_000, 495), (2_000, 5)])).unwrap();
    all.add(&turn(&[(1_000, 490), (9_000, 10)])).unwrap();
    assert_eq!((all.p99().cost, all.p99().errors), (2.0, 2.0));
    all.add(&turn(&[(8_000, 1)])).unwrap();
    assert_eq!(all.p99().cost, 8.0);
}

#[test]
fn a_row_has_the_latencies_of_all_turns() {
    let mut turns = latencies::Turns::default();
    for (cost, micros, count) in [(1.0, 100, 60), (2.0, 200, 38), (3.0, 900, 2)] {
        turns.measures.push([cost, 10.0].map(Measure::of));
        for (side, all) in turns.latencies.iter_mut().enumerate() {
            let load =
                serde_json::json!({ "errors": 0, "latency_buckets_us": [(micros + side, count)] });
            all.add(&serde_json::json!({ "load": load })).unwrap();
        }
    }
    let row = turns.row().map(|side| (side.cost, side.p50_us, side.p99_us));
    assert_eq!(row, [(2.0, 100.0, 900.0), (10.0, 101.0, 901.0)]);
}

#[test]
fn without_histograms_the_p99_of_several_turns_is_the_highest() {
    let mut all = Latencies::default();
    for p99 in [2_000, 9_000, 3_000] {
        let latency = serde_json::json!({ "p50": p99 / 2, "p99": p99 });
        all.add(&serde_json::json!({ "load": { "errors": 0, "latency_us": latency } })).unwrap();
    }
    assert_eq!((all.p50_us(), all.p99().cost), (4_500.0, 9.0));
    assert!(all.add(&serde_json::json!({ "load": { "errors": 0 } })).is_err());
}

#[test]
fn the_cost_of_pods_has_leases_and_later_work() {
    let mut report = json(1_000, [0.5, 0.0]);
    report["load"]["bytes"] = 9_000_000.into();
    report["updates"] = serde_json::json!({ "leases": { "bytes": 1_000_000, "errors": 1 } });
    let measure = pods::per_megabyte(&report, Duration::from_millis(250)).unwrap();
    assert_eq!((measure.cost, measure.errors), (75.0, 3.0));
}

#[test]
fn the_names_of_replaced_rows_select_the_pods() {
    for name in ["pods", "mix", "nodes", "Kubernetes", "Kubernetes, 100,000 nodes"] {
        let mut all = workloads::all(true);
        all.retain(|workload| workload.is_named(name));
        assert!(all.len() == 1 && all[0].needs_pods(), "{name}");
    }
}

#[test]
fn each_limit_of_the_large_run_is_checked() {
    use large::{Figures, missed};
    let small = Figures {
        event_p99_ms: 10.0,
        watchers_behind: 0.0,
        per_second_during: 450.0,
        per_second_outside: 500.0,
        errors: 0.0,
    };
    assert_eq!(missed(&small, &Figures { event_p99_ms: 20.0, ..small }), [] as [&str; 0]);
    for large in [
        Figures { event_p99_ms: 21.0, ..small },
        Figures { watchers_behind: 1.0, ..small },
        Figures { per_second_during: 440.0, ..small },
        Figures { errors: 1.0, ..small },
    ] {
        assert_eq!(missed(&small, &large).len(), 1, "{large:?}");
    }
}

#[test]
fn a_count_may_rise_by_five_percent_and_must_be_recorded() {
    let recorded = "# A comment.\nput 1000\nrange 200\n";
    let check = |put| recorded::check(recorded, &[("put", put), ("range", 100.0)]);
    assert!(check(1_050.0).unwrap().contains("| put | 1050 | 1000 | 1.050 |"));
    assert!(check(1_051.0).unwrap_err().to_string().contains("above the recorded count: put."));
    assert!(recorded::check(recorded, &[("list", 1.0)]).is_err());
}
