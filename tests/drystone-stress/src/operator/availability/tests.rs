use super::exemption::EXEMPTIONS;
use super::*;

const EXEMPT: Option<Exemption> = Some(EXEMPTIONS[0].0);

#[test]
fn every_exemption_is_a_documented_difference() {
    let page = include_str!("../../../../../docs/reference/differences.md");
    for (exemption, _) in EXEMPTIONS {
        let item = format!("\n- {}", exemption.0);
        assert!(page.contains(&item), "differences.md lacks the item:{item}");
    }
}

#[test]
fn without_exemptions_every_member_that_served_in_etcd_is_required() {
    assert_eq!(required(&[0, 1, 2], &[None; 3]), [0, 1, 2]);
    assert_eq!(required(&[1], &[None; 3]), [1]);
}

#[test]
fn an_exemption_covers_the_others_only_if_they_need_that_vote() {
    assert_eq!(required(&[0, 1, 2], &[EXEMPT, None, None]), [1, 2]);
    assert_eq!(required(&[1, 2], &[EXEMPT, None, None]), [1, 2]);
    assert!(required(&[0, 1], &[EXEMPT, None, None]).is_empty());
    assert!(required(&[1], &[EXEMPT, None, None]).is_empty());
}

#[test]
fn a_round_in_which_etcd_served_wrong_data_requires_nothing() {
    for (broken, steps_left) in [(Property::RightAnswers, 2), (Property::ManualWorks, 4)] {
        let observations = [Step::Probe, Step::Recover, Step::Resume(Who::All), Step::Probe]
            .map(|step| Observation { step, leader: None, faults: Vec::new(), serving: vec![0] });
        let mut baseline = Baseline { observations: observations.into(), ..Baseline::default() };

        baseline.end(Step::Recover, &broken.broken_by(anyhow!("a failure")));

        assert_eq!(baseline.observations.len(), steps_left);
    }
}
