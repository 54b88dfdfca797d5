use super::*;

const OWN: MemberId = MemberId(1);
const LEADER: MemberId = MemberId(2);
const THIRD: MemberId = MemberId(3);
const HASH: HashKv = HashKv { hash: 7, compact_revision: 3, revision: 9 };

/// A damaged member of three, with every proof.
fn proved(health: Health) -> Situation {
    let peer = Peer {
        members: ConfState { voters: vec![OWN, LEADER, THIRD], learners: Vec::new() },
        commit: Some(Commit { leader: LEADER, history: HistoryId(5), store_bytes: 1_000 }),
        hash: Some(HASH),
        terms: CommittedTerms::parse("terms=2:4:9"),
    };
    Situation {
        may_repair: true,
        history: HistoryId(5),
        knows_term: true,
        repairs: REPAIRS_MAX - 1,
        room_bytes: Some(1_100),
        peers: BTreeMap::from([(LEADER, peer.clone()), (THIRD, peer)]),
        ..Situation::new(OWN, health)
    }
}

fn third(situation: &mut Situation) -> &mut Peer {
    situation.peers.get_mut(&THIRD).unwrap()
}

fn commits(situation: &mut Situation) -> impl Iterator<Item = &mut Commit> {
    situation.peers.values_mut().filter_map(|peer| peer.commit.as_mut())
}

#[test]
fn a_repair_begins_only_with_every_proof() {
    use {Obstacle::*, Step::*};
    type Change = fn(&mut Situation);
    let no_room = Keep(NoRoom { needed_bytes: 1_100 });
    let cases: [(Change, Step); 19] = [
        (|_| {}, BeginRepair),
        (|it| it.may_repair = false, Keep(NotAllowed)),
        (|it| it.knows_term = false, Keep(UnknownTerm)),
        (|it| drop(it.peers.remove(&THIRD)), Keep(NoSoundMajority)),
        (|it| third(it).commit = None, Keep(NoCommit)),
        (|it| third(it).commit.as_mut().unwrap().leader = THIRD, Keep(NoCommit)),
        (|it| commits(it).for_each(|commit| commit.leader = MemberId(4)), Keep(NoCommit)),
        (|it| commits(it).for_each(|commit| commit.leader = OWN), HandOver),
        (|it| it.history = HistoryId::NONE, Keep(UnknownHistory)),
        (
            |it| commits(it).for_each(|commit| commit.history = HistoryId::NONE),
            Keep(UnknownHistory),
        ),
        (|it| it.history = HistoryId(6), Keep(OtherHistory)),
        (|it| it.terms = CommittedTerms::parse("terms=1:1:3"), BeginRepair),
        (|it| it.terms = CommittedTerms::parse("terms=1:1:4"), Keep(Forked)),
        (|it| third(it).hash = None, Keep(NoAgreement)),
        (|it| third(it).hash = Some(HashKv { hash: 8, ..HASH }), Keep(NoAgreement)),
        (|it| third(it).hash = Some(HashKv { compact_revision: 4, ..HASH }), Keep(NoAgreement)),
        (|it| it.room_bytes = Some(1_099), no_room),
        (|it| it.room_bytes = None, no_room),
        (|it| it.repairs = REPAIRS_MAX, Exit),
    ];
    for health in [Health::Degraded, Health::Quarantined, Health::Damaged] {
        for (change, expected) in cases {
            let mut situation = proved(health);
            change(&mut situation);
            assert_eq!(situation.next_step(), expected, "{situation:?}");
        }
    }
}

#[test]
fn a_member_with_a_failing_disk_keeps_its_vote_while_the_others_need_it() {
    let mut situation = Situation { repairs: REPAIRS_MAX, ..proved(Health::Degraded) };
    third(&mut situation).commit = None;
    assert_eq!(situation.next_step(), Step::Keep(Obstacle::NoCommit));
}

#[test]
fn no_other_state_leads_to_a_repair() {
    for (health, may_rejoin, expected) in [
        (Health::Sound, true, Step::Run),
        (Health::CatchingUp, true, Step::Run),
        (Health::Rejoining, true, Step::Run),
        (Health::Repairing, true, Step::FinishRepair),
        (Health::Lost(Loss::Log), true, Step::Rejoin),
        (Health::Lost(Loss::Log), false, Step::Keep(Obstacle::NotAllowed)),
        (Health::Lost(Loss::History), true, Step::Keep(Obstacle::OtherHistory)),
    ] {
        assert_eq!(Situation { may_rejoin, ..proved(health) }.next_step(), expected, "{health:?}");
    }
}

#[test]
fn the_most_severe_finding_names_the_state() {
    let mut findings = Findings::default();
    assert_eq!(Health::of(findings), Health::Sound);
    type Find = fn(&mut Findings);
    let ascending: [(Find, Health); 7] = [
        (|it| it.is_rejoining = true, Health::Rejoining),
        (|it| it.lacks_entries = true, Health::CatchingUp),
        (|it| it.is_log_damaged = true, Health::Degraded),
        (|it| it.is_quarantined = true, Health::Quarantined),
        (|it| it.loss = Some(Loss::Store), Health::Lost(Loss::Store)),
        (|it| it.fails_to_start = true, Health::Damaged),
        (|it| it.is_moving_files = true, Health::Repairing),
    ];
    for (find, expected) in ascending {
        find(&mut findings);
        assert_eq!(Health::of(findings), expected);
    }
}
