//! Runs the scenarios that have a script. A script acts as operator and client of one or more [`World`]s.

use crate::knobs::Scenario;
use crate::plan::Plan;
use crate::report::Report;
use crate::world::World;
use crate::{backup, deltas, restore, tenants, transfers};

pub(crate) fn run(plan: Plan, keep_trace: bool) -> Report {
    let scenario = plan.knobs.scenario;
    let new = |seed| World::new(Plan { seed, ..plan.clone() }, keep_trace).with_load_rules();
    let mut first = new(plan.seed);
    let mut others = Vec::new();
    if matches!(scenario, Scenario::Transfers | Scenario::Restores) {
        others.push(new(!plan.seed));
    }

    let outcome = match scenario {
        Scenario::Clients | Scenario::Replacements => Ok(()),
        Scenario::Deltas => deltas::run(plan.seed, |line| first.trace.record(0, line)),
        Scenario::Tenants => tenants::run(&mut first),
        Scenario::Transfers => transfers::run([&mut first, &mut others[0]]),
        Scenario::Restores => restore::run(&mut first, &mut others[0]),
        Scenario::Backup => backup::run(&plan, &mut first.trace, &mut others),
    };

    // A script also stops when another checker has found something, which is then the cause.
    let has_cause = others.iter().chain([&first]).any(|world| world.checkers.is_full());
    match outcome {
        Err((rule, text)) if !has_cause => {
            first.checkers.add_violation(scenario.script_checker().unwrap_or("deltas"), rule, text)
        }
        Ok(()) if scenario.script_checker().is_none() => return first.run(),
        Ok(()) if scenario != Scenario::Backup => first.end_script(),
        _ => {}
    }

    let mut report = first.report();
    for other in others.into_iter().map(World::report) {
        report.trace_hash = report.trace_hash.rotate_left(1) ^ other.trace_hash;
        report.events += other.events;
        report.simulated += other.simulated;
        report.violations.extend(other.violations);
        report.counts.add(&other.counts);
        report.trace.extend(other.trace);
    }
    report
}
