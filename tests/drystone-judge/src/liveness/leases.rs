//! Leases last exactly as long as their owners renew them.

use super::Findings;
use super::record::{Call, Conditions, Lease, Record, Span, Voter, gaps, overlap};
use std::time::Duration;

const EARLY: &str = "lease-early";
const KEPT: &str = "lease-kept";
const PUNCTUAL: &str = "lease-punctual";
const BOUNDED: &str = "lease-bounded";
const PROMPT: &str = "renewal-prompt";

pub(super) fn check(record: &Record, findings: &mut Findings) {
    let elections = Vec::from_iter(record.elections());
    let end = record.phases.last().map_or(Duration::ZERO, |phase| phase.span.end);
    let is_calm = |span: &Span| {
        span.end < end && record.is_faultless(span) && !elections.iter().any(|it| overlap(it, span))
    };

    let renewals = record.leases.iter().flat_map(|lease| &lease.renewals);
    let mut renewed = Vec::from_iter(renewals.filter_map(|it| it.answer?.then_some(it.span.end)));
    renewed.sort();

    for lease in &record.leases {
        lifetime(record, lease, findings);
        if lease.renewals.is_empty() {
            punctual(record, lease, is_calm, findings);
            bounded(record, lease, &elections, &renewed, findings);
        }
    }
    prompt(record, is_calm, findings);
}

/// When a client first learned that the lease had ended.
fn ended_at(lease: &Lease) -> Option<Duration> {
    let calls = lease.renewals.iter().chain(&lease.lookups);
    calls.filter(|it| it.answer == Some(false)).map(|it| it.span.end).min()
}

fn lifetime(record: &Record, lease: &Lease, findings: &mut Findings) {
    let Lease { id, ttl, .. } = lease;
    let successes = lease.renewals.iter().filter(|it| it.answer == Some(true));
    let renewed = successes.map(|it| it.span.start).max().unwrap_or(lease.granted.start);
    let Some(ended) = ended_at(lease) else {
        if renewed > lease.granted.end + *ttl {
            findings.count(KEPT);
        }
        return;
    };

    let text =
        format!("lease {id:x} of {ttl:?} was renewed at {renewed:.1?}, and gone at {ended:.1?}");
    findings.count(EARLY);
    if ended < renewed + *ttl {
        findings.add(EARLY, format_args!("{text}"));
    } else if have_renewals_arrived(record, lease, &(renewed..ended)) {
        findings.count(KEPT);
        findings.add(KEPT, format_args!("{text}, although further renewals arrived on time"));
    }
}

/// Whether renewals reached every member that may have been the leader, directly or through a working voter.
fn have_renewals_arrived(record: &Record, lease: &Lease, span: &Span) -> bool {
    let is_used = |member: &usize| {
        let sent = lease.renewals.iter().filter(|it| it.member == *member);
        let gaps = gaps(span, sent.map(|it| it.span.start..it.span.start));
        gaps.iter().all(|gap| gap.end - gap.start < lease.ttl / 2)
    };
    let reach_all = |conditions: &Conditions| {
        let used = Vec::from_iter(conditions.members().filter(is_used));
        let is_reached = |n: usize| used.iter().any(|it| *it == n || conditions.connects(*it, n));
        !used.is_empty()
            && conditions.members().all(|n| conditions.voters[n] == Voter::Absent || is_reached(n))
    };
    record.stalled(span) < lease.ttl / 3 && record.affecting(span).all(reach_all)
}

/// A dead client's lease expires on time.
fn punctual(
    record: &Record,
    lease: &Lease,
    is_calm: impl Fn(&Span) -> bool,
    findings: &mut Findings,
) {
    let is_healthy = |until: Duration| {
        let life = lease.granted.start..until;
        is_calm(&life) && record.affecting(&life).all(|it| !it.is_busy)
    };
    let life_max = lease.ttl + record.lateness_max();
    let is_late = |call: &&Call<bool>| {
        call.answer == Some(true)
            && record.elapsed(&(lease.granted.end..call.span.start)) > life_max
    };

    if let Some(late) = lease.lookups.iter().find(is_late).filter(|it| is_healthy(it.span.end)) {
        let Lease { id, ttl, granted, .. } = lease;
        let text = format!("lease {id:x} of {ttl:?} was granted at {:.1?}", granted.end);
        findings.count(PUNCTUAL);
        findings.add(PUNCTUAL, format_args!("{text}, and still lived at {:.1?}", late.span.start));
    } else if ended_at(lease).is_some_and(is_healthy) {
        findings.count(PUNCTUAL);
    }
}

/// Under any faults, a dead client's lease lasts no longer than its TTL and the outages. An election starts it again.
fn bounded(
    record: &Record,
    lease: &Lease,
    elections: &[Span],
    renewed: &[Duration],
    findings: &mut Findings,
) {
    let Lease { id, ttl, granted, .. } = lease;
    let mut is_checked = false;
    for lookup in lease.lookups.iter().filter(|it| it.answer == Some(true)) {
        let earlier = elections.iter().filter(|it| it.start < lookup.span.end);
        let start = earlier.map(|it| it.end).fold(granted.end, Duration::max);
        let life = start..lookup.span.start;
        if record.affecting(&life).any(|it| it.is_busy) {
            continue;
        }

        // The revocation needs a write too. A stalled leader may delay it until it is replaced.
        let written = record.writes.iter().filter(|it| it.answer.is_some());
        let last_write = written.filter(|it| it.span.end < life.end).map(|it| it.span.start).max();
        let served = served(record, renewed, &(start..last_write.unwrap_or(start)));
        let delay_max = record.affecting(&life).map(|it| record.recovery_max(it)).max();
        is_checked |= !served.is_zero() && !record.is_faultless(&life);
        if served > *ttl + delay_max.unwrap_or_default() {
            let text = format!("lease {id:x} of {ttl:?} still lived at {:.1?}", life.end);
            findings.add(BOUNDED, format_args!("{text}, after {served:.1?} without an outage"));
            break;
        }
    }
    if is_checked {
        findings.count(BOUNDED);
    }
}

/// The part of `span` in which renewals kept succeeding. `renewed` has the times at which they did, in order.
fn served(record: &Record, renewed: &[Duration], span: &Span) -> Duration {
    let [start, end] = [span.start, span.end].map(|at| renewed.partition_point(|it| *it < at));
    let pauses =
        renewed[start..end.max(start)].windows(2).map(|it| record.elapsed(&(it[0]..it[1])));
    pauses.map(|pause| pause.min(record.election_timeout / 2)).sum()
}

/// Renewals do not wait for a busy apply thread.
fn prompt(record: &Record, is_calm: impl Fn(&Span) -> bool, findings: &mut Findings) {
    let wait_max = record.lateness_max();
    for phase in record.phases.iter().filter(|phase| phase.conditions.is_busy) {
        let renewals = record.leases.iter().flat_map(|lease| &lease.renewals);
        let mut late = Vec::new();
        for call in renewals.filter(|it| phase.span.contains(&it.span.start)) {
            // Twice the limit leaves room for stalls.
            let window = call.span.start..call.span.start + 2 * wait_max;
            if !is_calm(&window) || record.elapsed(&window) <= wait_max {
                continue;
            }

            findings.count(PROMPT);
            if call.answer.is_none() || record.elapsed(&call.span) > wait_max {
                late.push(call);
            }
        }

        if let Some(first) = late.first() {
            let text = format!("{} renewals had no answer within {wait_max:?}", late.len());
            findings.add(PROMPT, format_args!("{text}, such as {first:.1?}"));
        }
    }
}
