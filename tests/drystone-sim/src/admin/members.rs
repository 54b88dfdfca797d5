//! Runs the decisions of `--join` and `member replace` on a real membership, while processes stop and lose their
//! disks, and commands die after any step. Consensus is reduced to "a majority of the voters runs".

use crate::random::{Draw as _, Purpose, stream};
use crate::tenants::cluster::failed;
use crate::tenants::{Broken, equal};
use drystone_admin::{join, replace};
use drystone_api::adminpb::{self as pb, ClusterSurvey};
use drystone_api::etcdserverpb::InternalRaftRequest;
use drystone_api::membershippb::{Attributes, ClusterMemberAttrSetRequest};
use drystone_backend::MemBackend;
use drystone_machine::{Change, FeatureLevel, Machine, MachineConfig, Member};
use drystone_types::{Entry, EntryKind, MemberId, Term};
use prost::Message as _;
use rand::Rng as _;
use rand::rngs::StdRng;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

const STEPS: usize = 80;
const FOUNDERS: usize = 3;
const HOSTS: usize = 5;

#[derive(Clone, Debug)]
struct Host {
    name: String,
    urls: Vec<String>,
    /// The ID on its disk, and whether it wants a vote.
    data: Option<(u64, bool)>,
    is_up: bool,
}

struct World {
    machine: Machine,
    hosts: Vec<Host>,
    used_ids: BTreeSet<u64>,
    random: StdRng,
}

pub(super) fn run(seed: u64, trace: &mut impl FnMut(fmt::Arguments<'_>)) -> Result<(), Broken> {
    let mut world = World::bootstrap(stream(seed, Purpose::Replacements))?;
    for _ in 0..STEPS {
        let at = world.random.random_range(0..world.hosts.len());
        match world.random.random_range(0..12) {
            0 => world.hosts[at].is_up = false,
            1 => world.lose_disk(at),
            2..5 => {
                let (moves, dies) = (world.random.percent(30), world.random.percent(30));
                world.replace(at, moves, dies)?;
            }
            _ => world.run_member(at)?,
        }
    }
    trace(format_args!("replace: {:?}", world.hosts));

    // The operator starts every machine, and replaces each member that does not come back.
    for at in (0..world.hosts.len()).cycle().take(8 * world.hosts.len()) {
        (0..3).try_for_each(|_| world.run_member(at))?;
        if !world
            .survey()
            .members
            .iter()
            .any(|it| it.name == world.hosts[at].name && it.report.is_some())
        {
            world.replace(at, false, false)?;
        }
    }
    let survey = world.survey();
    let running = survey.members.iter().filter(|it| it.report.is_some()).count();
    let has_standing_learner = world.hosts.iter().any(|host| matches!(host.data, Some((_, false))));
    equal(
        "reruns bring every member back",
        &survey,
        has_standing_learner || (running, survey.members.len()) == (HOSTS, HOSTS),
        true,
    )
}

impl World {
    fn bootstrap(random: StdRng) -> Result<Self, Broken> {
        let host = |n| Host {
            name: format!("m{n}"),
            urls: vec![format!("http://m{n}:2380")],
            data: None,
            is_up: true,
        };
        let machine =
            Machine::open(Arc::new(MemBackend::new()), MachineConfig::default()).map_err(failed)?;
        let mut world = Self {
            machine,
            hosts: (0..HOSTS).map(host).collect(),
            used_ids: BTreeSet::new(),
            random,
        };

        for at in 0..FOUNDERS {
            let id = world.random.random();
            world.change(&Change::Add(Member {
                id,
                peer_urls: world.hosts[at].urls.clone(),
                ..Member::default()
            }))?;
            world.start(at, id, true)?;
        }
        Ok(world)
    }

    fn apply(&mut self, kind: EntryKind, data: bytes::Bytes) -> Result<bool, Broken> {
        let entry = Entry { index: self.machine.applied().index.next(), term: Term(1), kind, data };
        Ok(self.machine.apply(&[entry], Duration::ZERO).map_err(failed)?.outcomes[0].answer.is_ok())
    }

    fn change(&mut self, change: &Change) -> Result<bool, Broken> {
        self.apply(EntryKind::ConfChange, change.encode(0))
    }

    fn is_majority(&self, counts: impl Fn(&Host) -> bool) -> bool {
        let voters = self.machine.membership().conf_state().voters;
        let votes = |host: &&Host| {
            host.data.is_some_and(|(id, _)| voters.contains(&MemberId(id))) && counts(host)
        };
        2 * self.hosts.iter().filter(votes).count() > voters.len()
    }

    fn survey(&self) -> ClusterSurvey {
        let has_quorum = self.is_majority(|host| host.is_up);
        let describe = |member: &Member| {
            let runs = self
                .hosts
                .iter()
                .any(|host| host.is_up && host.data.is_some_and(|(id, _)| id == member.id));
            let report = pb::Report {
                is_current: has_quorum,
                leader: has_quorum.into(),
                details: Some(pb::Details {
                    reachable: self.used_ids.iter().copied().collect(),
                    ..Default::default()
                }),
                ..Default::default()
            };
            pb::Member { report: runs.then_some(report), ..member.into() }
        };
        let members = self.machine.membership().members().map(describe).collect();
        ClusterSurvey {
            members,
            former_members: self.machine.former_members().to_vec(),
            max_learners: 1,
            ..Default::default()
        }
    }

    /// Only a minority loses its data.
    fn lose_disk(&mut self, at: usize) {
        if self.is_majority(|host| host.name != self.hosts[at].name) {
            self.hosts[at].data = None;
        }
    }

    fn start(&mut self, at: usize, id: u64, votes: bool) -> Result<(), Broken> {
        equal(
            "no member starts empty under an ID that has run",
            &id,
            self.used_ids.insert(id),
            true,
        )?;
        self.hosts[at].data = Some((id, votes));

        let attributes = Attributes {
            name: self.hosts[at].name.clone(),
            client_urls: self.hosts[at].urls.clone(),
        };
        let set =
            ClusterMemberAttrSetRequest { member_id: id, member_attributes: Some(attributes) };
        let request =
            InternalRaftRequest { cluster_member_attr_set: Some(set), ..Default::default() };
        self.apply(
            EntryKind::Normal,
            [request.encode_to_vec(), FeatureLevel::SUPPORTED.raise([MemberId(id)])]
                .concat()
                .into(),
        )
        .map(drop)
    }

    /// One step of a process with `--join`.
    fn run_member(&mut self, at: usize) -> Result<(), Broken> {
        self.hosts[at].is_up = true;
        let Host { name, urls, data, .. } = self.hosts[at].clone();
        let members = self.survey().members;
        if !self.is_majority(|host| host.is_up) {
            return Ok(());
        }

        match (data, join::next_step(&members, &name, &urls)) {
            (Some((old, _)), _)
                if members
                    .iter()
                    .any(|it| replace::is_awaited(it) && replace::succeeds(it, old)) =>
            {
                self.hosts[at].data = None
            }
            (Some((id, true)), _) => drop(self.change(&Change::Promote(MemberId(id)))?),
            (None, Ok(join::Step::Start { id, votes })) => self.start(at, id, votes)?,
            (None, Ok(join::Step::AddLearner)) => {
                let learner = Member {
                    id: self.random.random(),
                    peer_urls: urls,
                    is_learner: true,
                    ..Member::default()
                };
                self.change(&Change::Add(learner))?;
            }
            _ => {}
        }
        Ok(())
    }

    fn replace(&mut self, at: usize, moves: bool, dies: bool) -> Result<(), Broken> {
        let Ok(old) = replace::resolve(&self.survey(), &self.hosts[at].name).cloned() else {
            return Ok(());
        };
        let urls =
            Vec::from_iter(moves.then(|| format!("http://h{}:2380", self.random.random::<u32>())));

        let mut step = replace::next_step(&self.survey(), &old, &urls);
        if step == Ok(replace::Step::Remove) {
            self.change(&Change::Remove(MemberId(old.id)))?;
            equal(
                "a replacement keeps the quorum",
                &old,
                self.is_majority(|host| host.is_up),
                true,
            )?;
            if dies {
                return Ok(());
            }
            step = replace::next_step(&self.survey(), &old, &urls);
            equal(
                "a removal is followed by an addition",
                &step,
                matches!(step, Ok(replace::Step::AddLearner(_))),
                true,
            )?;
        }

        let member = |it: pb::Member| Member {
            id: it.id,
            name: it.name,
            peer_urls: it.peer_urls,
            is_learner: true,
            ..Member::default()
        };
        let change = match step {
            Ok(replace::Step::AddLearner(new)) => Change::Add(member(new)),
            Ok(replace::Step::Update(new)) => Change::Update(member(new)),
            _ => return Ok(()),
        };
        equal("the cluster accepts the replacement", &change, self.change(&change)?, true)?;
        if moves {
            (self.hosts[at].urls, self.hosts[at].data) = (urls, None);
        }
        Ok(())
    }
}
