//! A client that works beside a script, and whose requests the judge checks in segments.
//!
//! The judge's model knows neither tenants nor restores, so it cannot follow such a run's whole log. As on real
//! processes, each segment has a new key instead, and ends when a restore or a recovery replaces the state.

use super::World;
use crate::checkers::replay::{Record, on_wire};
use crate::knobs::Scenario;
use crate::random::Draw as _;
use drystone_api::etcdserverpb::{PutRequest, RangeRequest};
use drystone_api::mvccpb::Event;
use drystone_judge::{History, Request, Verdict, check_segment};
use drystone_probe::mark;

const SEGMENT_CALLS: usize = 16;

/// The calls on one key.
#[derive(Debug)]
pub(super) struct Segment {
    /// The newest entry of the log when it began.
    index: usize,
    /// Their places in the history.
    operations: Vec<usize>,
}

fn key(segment: usize) -> bytes::Bytes {
    format!("segment/{segment}").into()
}

impl World {
    /// Sends a write or a read to any member, and does not wait for the response.
    pub(super) fn call_in_segment(&mut self) {
        // The tenants' script predicts the revision of every response, so nobody else may write.
        if self.knobs.scenario == Scenario::Tenants {
            return;
        }

        if self.segments.last().is_none_or(|it| it.operations.len() == SEGMENT_CALLS) {
            self.segments.push(Segment { index: self.log().len() - 1, operations: Vec::new() });
        }

        let number = self.segments.len() - 1;
        let (key, value) = (key(number), self.fresh_id().to_string().into());
        let request = match self.timing.percent(40) {
            true => Request::Put(PutRequest { key, value, prev_kv: true, ..Default::default() }),
            false => Request::Range(RangeRequest { key, ..Default::default() }),
        };
        let m = self.timing.pick(&Vec::from_iter(0..self.hosts.len()));
        let call = self.call(m, request);
        self.segments[number].operations.push(call.operation);
    }

    pub(super) fn check_segments(&self) -> Verdict {
        let mut verdict = drystone_judge::revisions(&self.history);
        for (number, Segment { index, operations }) in self.segments.iter().enumerate() {
            let operations = operations.iter().map(|at| self.history.operations[*at].clone());
            let mut history = History { operations: operations.collect(), ..History::default() };
            verdict
                .extend(check_segment(&mut history, &events(&self.log()[*index..], &key(number))));
            if !history.log.is_empty() {
                mark!("sim.segment_checked");
            }
        }
        verdict
    }
}

/// What a watcher of the key receives until revisions are skipped, or a request of the plan deletes it.
fn events(log: &[Record], key: &[u8]) -> Vec<Event> {
    let steps = log.iter().zip(&log[1..]).map(|(before, after)| (&before.state, &after.state));
    let steps = steps.take_while(|(before, after)| after.revision <= before.revision + 1);
    let changes =
        steps.map(|(before, after)| [before, after].map(|it| it.keys.get(key).map(on_wire)));
    let changes =
        changes.filter(|[before, after]| before != after).take_while(|it| it[1].is_some());
    changes.map(|[prev_kv, kv]| Event { kv, prev_kv, ..Event::default() }).collect()
}
