//! A cluster as a script sees it: each call runs the simulation until its result is known.

use super::{Event, World};
use crate::checkers::replay::{Record, Replay};
use crate::clock::{MILLISECOND, Micros, SECOND};
use crate::generate::{crash, draw_passing_fault};
use crate::host::{Deltas, Input};
use crate::plan::{Fault, Moment};
use crate::random::Draw as _;
use crate::rule::{Broken, ensure, failed};
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{self as pb, InternalRaftRequest};
use drystone_backend::Backend;
use drystone_machine::command::{AuthCommand, Command, TenancyChange};
use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::tenancy::Tenant;
use drystone_machine::{Answer, FeatureLevel, Identity, Machine, header};
use drystone_probe::mark;
use drystone_raft::MessageKind;
use drystone_types::Entry;
use prost::Message as _;
use std::sync::Arc;

/// Much longer than any series of faults.
const WAIT_MAX: Micros = 120 * SECOND;
const PROPOSAL_TIMEOUT: Micros = 2 * SECOND;

pub(crate) type Outcome = Result<Answer, EtcdError>;

/// The proposals of a script.
#[derive(Debug, Default)]
pub(super) struct Proposals {
    pub(super) awaited: Option<u64>,
    abandoned: Vec<Bytes>,
}

impl Proposals {
    /// A proposal that has timed out is lost unless it is in a log already, so that its fate can be found out.
    pub(super) fn is_abandoned(&self, input: &Input) -> bool {
        match input {
            Input::Propose { data, .. } => self.abandoned.contains(data),
            Input::Peer(message) if message.kind == MessageKind::Propose => {
                message.entries.iter().any(|entry| self.abandoned.contains(&entry.data))
            }
            _ => false,
        }
    }
}

/// A user whose login never gets old.
pub(crate) fn identity(user: &str) -> Identity {
    Identity { user: user.to_owned(), ..Identity::server() }
}

pub(crate) fn encode(id: u64, user: &str, command: Command) -> Bytes {
    let header = Some(header(id, Some(&identity(user))));
    let mut request = InternalRaftRequest { header, ..Default::default() };
    let extension = command.put_into(&mut request);
    [request.encode_to_vec(), extension].concat().into()
}

impl World {
    /// Waits for the feature level, and enables authentication.
    pub(crate) fn begin_script(&mut self) -> Result<(), Broken> {
        let is_raised =
            |it: &Self| it.machine().membership().feature_level() > FeatureLevel::INITIAL;
        self.wait_for("the feature level rises", is_raised)?;

        let add = pb::AuthUserAddRequest { name: "root".into(), ..Default::default() };
        let grant = pb::AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() };
        for command in [
            AuthCommand::UserAdd(add),
            AuthCommand::UserGrantRole(grant),
            AuthCommand::AuthEnable(Default::default()),
        ] {
            self.command("root", Command::Auth(command))?.map_err(failed)?;
        }
        Ok(())
    }

    /// Drops the rest of the plan, and ends the faults.
    pub(crate) fn calm(&mut self) {
        self.queue.retain(|_, event| !matches!(event, Event::Step(_)));
        self.heal();
    }

    /// The cluster must recover as at the end of any run.
    pub(crate) fn end_script(&mut self) {
        self.calm();
        self.settle_in(0);
        while self.run_event() {}
    }

    /// Runs until `is_done` holds, and returns true, or until the time `end`.
    pub(crate) fn run_until(
        &mut self,
        end: Micros,
        is_done: impl Fn(&Self) -> bool,
    ) -> Result<bool, Broken> {
        while !is_done(self) {
            if self.next_at().is_none_or(|at| at > end) {
                self.now = self.now.max(end);
                return Ok(false);
            }
            ensure(self.run_event(), "the run continues", self.now)?;
        }
        Ok(true)
    }

    pub(crate) fn pass(&mut self, ms: u64) -> Result<(), Broken> {
        self.run_until(self.now + ms * MILLISECOND, |_| false).map(drop)
    }

    pub(crate) fn wait_for(
        &mut self,
        rule: &'static str,
        is_done: impl Fn(&Self) -> bool,
    ) -> Result<(), Broken> {
        ensure(self.run_until(self.now + WAIT_MAX, is_done)?, rule, self.now)
    }

    /// Injects a fault. Half of them kill the leader, now or while it handles the next entry.
    pub(crate) fn disturb(&mut self) {
        let rng = &mut self.timing;
        let moment =
            rng.pick(&[Moment::Now, Moment::InSync, Moment::AfterSync, Moment::AfterApply]);
        let fault = match rng.percent(50) {
            true => Fault::CrashLeader { crash: crash(rng), moment, ms: rng.magnitude(10, 4_000) },
            false => draw_passing_fault(rng, &self.knobs),
        };
        self.trace.record(self.now, format_args!("fault: {fault:?}"));
        self.strike(fault);
    }

    /// Proposes a command for which nobody waits.
    pub(crate) fn submit(&mut self, m: usize, command: Command) {
        self.input(m, Input::Propose { id: 0, data: encode(0, "root", command) });
    }

    pub(crate) fn change(&mut self, user: &str, change: TenancyChange) -> Result<Outcome, Broken> {
        self.command(user, Command::Tenancy(change))
    }

    pub(crate) fn command(&mut self, user: &str, command: Command) -> Result<Outcome, Broken> {
        let index = self.commit(user, command)?;
        Ok(self.log()[index].outcome.clone().expect("it was found by its outcome").answer)
    }

    /// Commits a command exactly once, and returns its index.
    pub(crate) fn commit(&mut self, user: &str, command: Command) -> Result<usize, Broken> {
        let deadline = self.now + WAIT_MAX;
        let from = self.log().len();
        loop {
            let id = self.fresh_id();
            self.trace.record(self.now, format_args!("{user} proposes ({id}): {command:?}"));
            let mut is_decided = self.offer(id, encode(id, user, command.clone()))?;

            // Once a later proposal is committed, the first one either is committed too or never will be.
            while !is_decided {
                ensure(self.now < deadline, "the cluster commits again", &command)?;
                let id = self.fresh_id();
                is_decided = self.offer(id, self.own_attributes(0, id).encode_to_vec().into())?;
            }
            match self.index_of(id, from) {
                Some(index) => return Ok(index),
                None => mark!("sim.command_lost"),
            }
        }
    }

    /// Proposes at any member that serves; true if the entry is committed in time.
    fn offer(&mut self, id: u64, data: Bytes) -> Result<bool, Broken> {
        let m = self.any_server()?;
        self.call_in_segment();
        let from = self.log().len();
        self.proposals.awaited = Some(id);
        self.input(m, Input::Propose { id, data: data.clone() });

        let is_committed =
            self.run_until(self.now + PROPOSAL_TIMEOUT, |it| it.index_of(id, from).is_some())?;
        self.proposals.abandoned.extend((!is_committed).then_some(data));
        Ok(is_committed)
    }

    pub(crate) fn any_server(&mut self) -> Result<usize, Broken> {
        let servers = |it: &Self| {
            let serves = |m: &usize| it.hosts[*m].process.as_ref().is_some_and(|it| it.serves());
            Vec::from_iter((0..it.hosts.len()).filter(serves))
        };
        self.wait_for("a member serves again", |it| !servers(it).is_empty())?;
        let servers = servers(self);
        Ok(self.timing.pick(&servers))
    }

    fn index_of(&self, id: u64, from: usize) -> Option<usize> {
        let log = self.log();
        (from..log.len()).find(|at| log[*at].outcome.as_ref().is_some_and(|it| it.request == id))
    }

    fn replay(&self) -> &Replay {
        self.checkers.replay.as_ref().expect("the scenario has a script")
    }

    pub(crate) fn log(&self) -> &[Record] {
        &self.replay().log
    }

    /// The state machine of a member that has applied the whole log. While there is none, that of the replay.
    pub(crate) fn machine(&self) -> &Machine {
        self.current().map_or(&self.replay().machine, |process| process.apply.machine())
    }

    fn current(&self) -> Option<&crate::host::Process> {
        let mut running = self.hosts.iter().filter_map(|host| host.process.as_ref());
        running.find(|process| process.applied_index() == self.replay().machine.applied().index)
    }

    /// A copy of the store of [`Self::machine`].
    pub(crate) fn copy_store(&self) -> Result<Arc<dyn Backend>, Broken> {
        Ok(match self.current() {
            Some(process) => {
                Deltas::open(process.deltas.store.engine().fork()).map_err(failed)?.store
            }
            None => Arc::new(self.replay().store.fork()),
        })
    }

    pub(crate) fn snapshot(&self) -> drystone_mvcc::Snapshot {
        self.machine().reader().snapshot()
    }

    pub(crate) fn revision(&self) -> i64 {
        self.machine().reader().revision()
    }

    pub(crate) fn tenant(&self, name: &str) -> Arc<Tenant> {
        self.machine().auth().tenant(name).expect("the tenant was added").clone()
    }

    /// False if the run has no script, so that the reference model must check the member.
    pub(super) fn compare_with_replay(
        &mut self,
        m: usize,
        entries: &[Entry],
        outcomes: &[drystone_machine::Outcome],
    ) -> bool {
        let script = self.checkers.replay.as_mut().zip(self.knobs.scenario.script_checker());
        let (Some((replay, checker)), Some(process)) = (script, &self.hosts[m].process) else {
            return false;
        };

        let committed = replay.committed(self.now, entries);
        if let Err((rule, text)) =
            committed.and_then(|()| replay.compare(process.apply.machine(), entries, outcomes))
        {
            self.blame(m, checker, rule, text);
        }
        true
    }
}
