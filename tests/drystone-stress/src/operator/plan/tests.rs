use super::*;
use crate::operator::network::Cut;
use std::collections::HashSet;
use std::mem::discriminant;

#[test]
fn a_seed_repeats_its_plan() {
    assert_eq!(Plan::draw(7), Plan::draw(7));
    assert_ne!(Plan::draw(7), Plan::draw(8));
}

#[test]
fn plans_have_every_step_and_every_fault_of_every_file_and_end_with_a_recovery() {
    let mut steps = HashSet::new();
    let mut damages = HashSet::new();
    for plan in (0..2_000).map(Plan::draw) {
        assert_eq!(plan.steps.last(), Some(&Step::Recover));
        for step in plan.steps {
            steps.insert(discriminant(&step));
            if let Step::Damage(_, damage) = step {
                damages.insert((discriminant(&damage.file), discriminant(&damage.fault)));
            }
        }
    }
    assert_eq!((steps.len(), damages.len()), (26, 5 * 4));
}

#[test]
fn every_subset_of_three_members_gets_slow_disks() {
    let mut subsets = HashSet::new();
    for plan in (0..500).map(Plan::draw).filter(|plan| plan.members == 3) {
        for round in plan.steps.split(|step| *step == Step::Recover) {
            let is_slow = |n| {
                round
                    .iter()
                    .any(|step| matches!(step, Step::Fault(who, Fault::SlowDisk(_)) if *who == Who::Member(n)))
            };
            subsets.insert([0, 1, 2].map(is_slow));
        }
    }
    assert_eq!(subsets.len(), 8);
}

#[test]
fn commands_do_not_change_the_faults_of_a_seed() {
    for seed in (0..200).filter(|seed| !sweep::is_due(*seed)) {
        let faults = Plan::select(seed, Selection::Faults);
        let all = Plan::select(seed, Selection::All);
        assert_eq!((all.members, all.options), (faults.members, faults.options));

        let commands = all.steps.strip_suffix(faults.steps.as_slice()).unwrap();
        assert!(commands.last().is_none_or(|step| *step == Step::Recover));
        assert!(!faults.steps.iter().any(|step| matches!(step, Step::Task(_))));
    }
}

#[test]
fn gray_plans_often_hang_a_partly_cut_leader_and_keep_a_healthy_cluster_busy() {
    let mut hung = Vec::new();
    let mut busy = Vec::new();
    for plan in (0..100).map(|seed| Plan::select(seed, Selection::Gray)) {
        for round in plan.steps.split_inclusive(|step| *step == Step::Recover) {
            let Step::MoveLeader(Who::Member(leader)) = round[0] else { panic!("{round:?}") };
            let is_cut = matches!(round[3], Step::Fault(Who::Member(n), Fault::Cut(Cut::Between(_))) if n == leader);
            if is_cut && round.contains(&Step::Fault(Who::Member(leader), Fault::HungDisk)) {
                hung.push(plan.members);
            }
            if round[3] == Step::Gray(Gray::Busy(leader)) {
                busy.push(plan.members);
            }
        }
    }
    for sizes in [hung, busy] {
        assert!(sizes.len() >= 25 && sizes.contains(&3) && sizes.contains(&5), "{sizes:?}");
    }
}

#[test]
fn chaos_rounds_have_every_fault_and_end_them_all() {
    let mut faults = HashSet::new();
    for round in chaos_rounds(0, 3).take(200) {
        assert_eq!(round.last(), Some(&Step::Resume(Who::All)));
        faults.extend(round.iter().filter_map(|step| match step {
            Step::Fault(_, fault) => Some(fault.name()),
            _ => None,
        }));
    }
    assert_eq!(faults.len(), 9, "{faults:?}");
}

#[test]
fn any_four_seeds_give_every_task_with_generated_commands_an_outage_on_tight_disks() {
    for selection in [Selection::All, Selection::Commands] {
        let tasks = |seeds: std::ops::Range<u64>, is_counted: fn(&Order) -> bool| {
            let steps = seeds.flat_map(|seed| Plan::select(seed, selection).steps);
            HashSet::<_>::from_iter(steps.filter_map(|step| match step {
                Step::Task(order) if is_counted(&order) => Some(discriminant(&order.task)),
                _ => None,
            }))
        };
        assert_eq!(tasks(0..1_000, |_| true).len(), 19);

        // Three of the others are variants of `RestoreTo`, and four are sequences of faults and checks.
        let is_hit = |it: &Order| {
            matches!(it.overlap, Some(Overlap::Outage { .. })) && it.room_percent.is_some()
        };
        assert!((0..100).all(|first| tasks(first..first + 4, is_hit).len() == 12));
    }
}
