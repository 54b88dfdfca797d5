use super::*;
use drystone_api::etcdserverpb::InternalRaftRequest;
use drystone_types::HardState;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

/// A log with these terms and request ids.
fn log(entries: &[(u64, u64)]) -> Vec<Entry> {
    let entry = |(&(term, id), index)| {
        let header = Some(drystone_machine::header(id, None));
        let data = InternalRaftRequest { header, ..Default::default() }.encode_to_vec().into();
        Entry { term: Term(term), index: LogIndex(index), data, kind: EntryKind::Normal }
    };
    entries.iter().zip(1..).map(entry).collect()
}

fn terms_of(log: &[Entry]) -> CommittedTerms {
    let mut terms = CommittedTerms::default();
    terms.add_entries(log);
    terms
}

fn position(entry: &Entry) -> Applied {
    Applied { index: entry.index, term: entry.term }
}

/// What a member recovers whose log is truncated after `start` entries.
fn recovered(log: &[Entry], start: usize, commit: usize) -> Recovered {
    Recovered {
        hard_state: HardState { commit: LogIndex(commit as u64), ..HardState::default() },
        start: log[..start].last().map(position).unwrap_or_default(),
        entries: log[start..].to_vec(),
        ..Recovered::default()
    }
}

#[test]
fn a_fork_is_found_whichever_side_is_ahead_in_index_or_term() {
    type Entries = &'static [(u64, u64)];
    let common = [(1, 0), (2, 0), (2, 5)];
    let cases: [(Entries, Entries, bool); 11] = [
        (&[(3, 0), (3, 6)], &[(3, 0), (3, 7)], true),
        (&[(3, 0), (3, 6), (3, 8), (4, 0)], &[(3, 0), (3, 7)], true),
        (&[(3, 0), (3, 0), (3, 6)], &[(3, 0), (3, 0), (3, 7), (3, 8)], true),
        (&[(3, 0), (3, 0)], &[(3, 0), (3, 7)], true),
        (&[(2, 6), (2, 8), (2, 9)], &[(3, 0)], true),
        (&[(2, 6)], &[(3, 0), (3, 7), (3, 8)], true),
        (&[(2, 6), (3, 0)], &[(3, 0)], true),
        (&[(5, 0)], &[(3, 0), (3, 7), (6, 0)], true),
        (&[(3, 0), (4, 0), (4, 6)], &[(3, 0), (3, 7)], true),
        (&[(3, 0), (3, 6), (4, 0)], &[(3, 0)], false),
        (&[(3, 0), (3, 6)], &[], false),
    ];
    for (current, copy, is_fork) in cases {
        let [one, other] = [current, copy].map(|rest| terms_of(&log(&[&common, rest].concat())));
        assert_eq!(one.contradicts(&other), is_fork, "{one} {other}");
        assert_eq!(other.contradicts(&one), is_fork, "{other} {one}");
    }
}

#[test]
fn stored_terms_outlast_the_log_but_not_an_older_copy_of_it() {
    let current = log(&[(1, 0), (2, 0), (2, 5), (2, 6), (2, 7)]);
    let copy = log(&[(1, 0), (2, 0), (2, 8), (2, 9), (2, 10)]);
    let truncated = recovered(&current, 4, 5);
    assert!(!CommittedTerms::default().resume(&truncated).contradicts(&terms_of(&copy)));
    assert_eq!(terms_of(&current[..3]).resume(&truncated), terms_of(&current));
    for commit in 0..=copy.len() {
        let resumed = terms_of(&current).resume(&recovered(&copy, 0, commit));
        assert_eq!(resumed, terms_of(&copy[..commit]));
    }
}

#[test]
fn members_of_one_log_never_contradict_each_other_whatever_they_skip_or_forget() {
    let mut rng = StdRng::seed_from_u64(1);
    for _ in 0..50 {
        let mut term = 1;
        let entries = (1..=200).map(|id| {
            term += u64::from(rng.random_bool(0.3));
            (term, if rng.random_bool(0.5) { id } else { 0 })
        });
        let log = log(&entries.collect::<Vec<_>>());
        let mut seen = vec![terms_of(&log)];
        let mut terms = CommittedTerms::default();
        for (at, entry) in log.iter().enumerate() {
            match rng.random_range(0..20) {
                0 => {}
                1 => terms.add(position(entry), None),
                2 => {
                    let stored = seen[rng.random_range(0..seen.len())].clone();
                    terms = stored.resume(&recovered(&log, rng.random_range(0..=at), at + 1));
                }
                _ => terms.add(position(entry), Some(entry)),
            }
            assert!(terms.spans.len() <= TERMS_MAX);
            let other = &seen[rng.random_range(0..seen.len())];
            assert!(!terms.contradicts(other) && !other.contradicts(&terms), "{terms} {other}");
            seen.push(terms.clone());
        }
    }
}

#[test]
fn terms_are_read_as_they_were_written_and_other_text_proves_nothing() {
    let terms = terms_of(&log(&[(1, 0), (2, 0), (2, u64::MAX), (3, 0)]));
    assert_eq!(terms.to_string(), "terms=1:1:1,2:2:3:3:ffffffffffffffff,3:4:4:0");
    assert_eq!(CommittedTerms::parse(&format!("data id=2 {terms} later")), terms);
    for text in ["", "data id=2", "terms=", "terms=1:2", "terms=1:1:1,é", "terms=1:1:1:1:1:1"] {
        assert_eq!(CommittedTerms::parse(text), CommittedTerms::default(), "{text}");
    }
}
